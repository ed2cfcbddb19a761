"""Finds the spares that stay in the cluster, as primaries without slots. Pure.

Clients remember the servers that once had their slots, and most look for a new owner only after a `MOVED`. A server
outside the cluster answers `CLUSTERDOWN` instead, and gives new clients an empty map. So a server that was in a shard
stays a member for as long as it runs. A spare that never was in one stays outside: no client knows it.
"""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.replication.held_servers import as_if_released
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.state import ClusterState, StrangerState
from shardwright.modes.cluster.topology import Topology

QUIET_SECONDS = 5.0
"""A spare that leaves is reset once it has redirected no client for so long."""
REDIRECT_LIMIT = 40.0
"""Seconds after which it is reset anyway. Lettuce reads the map at most every 30 s, and some clients never do."""


def redirecting_spares(topology: Topology, state: ClusterState) -> list[Seat]:
    """The spares that are members without a shard now, and stay so."""
    spares = []
    for seat in topology.spares:
        node = state.nodes.get(seat)
        if seat.stays_as_spare and node is not None and node.idle and is_listed(seat, state):
            spares.append(seat)
    return spares


def is_listed(seat: Seat, state: ClusterState) -> bool:
    """Whether an owner of slots and this node know each other."""
    node = state.nodes[seat]
    return any(owner.slots and node.id in owner.knows and owner.id in node.knows for owner in state.nodes.values())


def view_without_hold(topology: Topology, spare: NodeView) -> NodeView:
    """The view of a spare, as if it were released. The guard holds it at each start, and it feeds no replica anyway."""
    return replace(spare, settings=as_if_released(spare.settings, settings_on(topology, spare.seat.host)))


def silent_spare(state: ClusterState, stranger: StrangerState) -> Seat | None:
    """The seat of this node, if it is a spare that stays in `cluster.yml`."""
    for seat, silence in state.absent.items():
        is_its_address = (silence.address, silence.port) == (stranger.address, stranger.port)
        if is_its_address and seat.stays_as_spare and stranger.may_be_spare:
            return seat
    return None
