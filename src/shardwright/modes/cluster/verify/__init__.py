"""`verify`: checks whether the cluster matches the topology. Pure; one file for each group of checks.

Every check uses each node's own view. One node's word is not enough: a cluster can report `ok` with all slots covered,
and still have no working replica, two owners of a slot, or nodes of another cluster. Passed checks are findings, too,
so that the report shows what was checked.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.members.replication.down_members import missing_names
from shardwright.members.replication.unsaved_copies import unsaved_findings
from shardwright.members.settings.capacity_findings import client_limits
from shardwright.members.settings.running_servers import failing_disks, running
from shardwright.model.report import Finding, Report, Severity
from shardwright.modes.cluster.shard_rows import shard_rows, slots_elsewhere, spare_rows
from shardwright.modes.cluster.spares import idle_members, view_without_hold
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify.balance import balance
from shardwright.modes.cluster.verify.copies import copies
from shardwright.modes.cluster.verify.endpoints import endpoints
from shardwright.modes.cluster.verify.functions import functions
from shardwright.modes.cluster.verify.membership import membership
from shardwright.modes.cluster.verify.memory import memory
from shardwright.modes.cluster.verify.ownership import lost_shards, ownership
from shardwright.modes.cluster.verify.survival import survival

__all__ = ["copies", "endpoints", "functions", "membership", "ownership", "verify"]

_GRAVEST_FIRST = (Severity.ERROR, Severity.WARNING, Severity.INFO, Severity.OK)


def verify(topology: Topology, state: ClusterState, extra_findings: Iterable[Finding] = ()) -> Report:
    """Check `state` against `topology`.

    Args:
        topology: the wanted topology.
        state: the current state.
        extra_findings: findings of other checks, for example of canary keys or hosts.

    Returns:
        The report, with the most severe findings first. It is healthy if no finding is an error.
    """
    views = {seat: view for seat, view in state.views.items() if not seat.redirects}
    for spare in idle_members(topology, state):
        views[spare] = view_without_hold(topology, views[spare])
    found = [
        *lost_shards(state),
        *membership(topology, state),
        *ownership(topology, state),
        *copies(topology, state),
        *survival(topology, state),
        *endpoints(state),
        *functions(state),
        *running(topology, views),
        *failing_disks(state.views),
        *unsaved_findings(state.views),
        *client_limits(topology, state.views),
        *memory(topology, state),
        *balance(topology, state),
        *extra_findings,
    ]
    found.sort(key=lambda finding: _GRAVEST_FIRST.index(finding.severity))
    return Report(
        topology.name,
        topology.product,
        tuple(found),
        shard_rows(topology, state),
        elsewhere=slots_elsewhere(topology, state),
        spares=spare_rows(topology, state),
        missing=missing_names(topology.down, state.silences.values()),
    )
