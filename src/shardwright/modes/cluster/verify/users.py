"""Checks the users of all nodes."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from shardwright.members.security.user_findings import Told, exposed, unread, user_findings
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.spec.model import Security


def users(
    topology: Topology, state: ClusterState, told: Told, security: Security, *, unlike: Collection[Seat]
) -> Iterator[Finding]:
    """The findings of `user_findings` and `unread`, and a warning if other hosts can reach servers that have no password."""
    yield from user_findings([shard.members for shard in topology.shards], told, security, unlike=unlike)
    yield from unread(state.nodes, told, security)
    if not security.requires_login:
        yield from exposed(topology.name, {seat: (view.address, view.port) for seat, view in state.views.items()}, told)
