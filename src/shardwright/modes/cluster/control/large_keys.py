"""The size from which a key is too large for MIGRATE, which blocks both nodes until the key has arrived."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.model.report import Finding
from shardwright.modes.cluster.control.migrate_errors import MIGRATE_MS, PATIENT_SHARE
from shardwright.modes.cluster.election_times import node_timeout
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.rates import BY_KEY
from shardwright.modes.cluster.server_features import can_import_slots, moves_atomically
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.replication.control.large_keys import SizeLimit, large_key_findings
from shardwright.modes.run_context import RunContext


def large_keys(topology: Topology, state: ClusterState, context: RunContext) -> Iterator[Finding]:
    """See `large_key_findings`."""
    primaries = {seat: node.view for seat, node in state.nodes.items() if node.role is Role.PRIMARY and node.slots}
    limit = _move_limit(topology)
    importing = can_import_slots(state.views.values())
    limits = {seat: limit for seat, view in primaries.items() if not importing and not moves_atomically(view)}
    loads = {seat: view.load for seat, view in primaries.items()}
    return large_key_findings(topology.name, loads, limits, context.transport, context.progress, deep=context.deep)


def _move_limit(topology: Topology) -> SizeLimit:
    """A key must move within the first try, and before the other nodes take its source for failed."""
    first_try, silence = MIGRATE_MS / 1000, PATIENT_SHARE * node_timeout(topology)
    seconds = min(first_try, silence)
    harm = f"a move of its slot may block two nodes for {seconds:g} s or more, and fail"
    return SizeLimit(int(seconds * BY_KEY.bytes), harm, "raise cluster-node-timeout" if silence < first_try else "")
