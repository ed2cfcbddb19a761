"""`resync_of`: what a cluster node copies when it comes back from a restart. Pure."""

from __future__ import annotations

from shardwright.members.replication.resync import Resync, resync
from shardwright.model.seat import Seat
from shardwright.modes.cluster.state import ClusterState


def resync_of(seat: Seat, state: ClusterState, *, at_once: bool = False) -> Resync | None:
    """How the node comes back as a replica, whatever its role is now. None if its shard has no other member."""
    shard = state.data_of(seat)
    mates = [node.view for other, node in state.nodes.items() if other != seat and state.data_of(other) == shard]
    return resync(state.nodes[seat].view, mates, at_once=at_once)
