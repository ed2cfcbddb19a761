"""`find_drift`: reads all nodes once and compares them with `cluster.yml`. Changes nothing and writes no canary key."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from shardwright.members.run_context import RunContext
from shardwright.members.security.control.read_users import read_users, with_other_password
from shardwright.members.security.control.revoke_access import Revocations
from shardwright.members.security.password_findings import unnamed_findings
from shardwright.members.settings.control.monitor_clients import monitor_findings
from shardwright.model.auth_state import AuthState
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.observation.observe import observe
from shardwright.modes.cluster.control.proof import RunResult
from shardwright.modes.cluster.drift import drift_report, find_differences
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify.users import users
from shardwright.server.host_drift import HostDrift
from shardwright.server.logins import valid
from shardwright.server.running_settings import readable_settings


def _logins(state: ClusterState, context: RunContext) -> tuple[Mapping[Seat, AuthState], list[Finding]]:
    """Which declared users and passwords the nodes accept, and what they have beyond these."""
    rotation = context.rotation
    if rotation is None or not rotation.security.restricts:
        return {}, []
    found = rotation.survey(state.nodes)
    return found.standings, [*unnamed_findings(found.standings), *Revocations(rotation, found).findings()]


def find_drift(topology: Topology, context: RunContext, hosts: HostDrift | None = None) -> RunResult:
    """Report every difference; healthy if there is none.

    Args:
        topology: the declared topology.
        context: the ports and options of the run.
        hosts: differences on the hosts; None if the hosts were not checked.
    """
    transport = context.transport
    names = sorted({*readable_settings(), *(name for name, _ in (*topology.live, *topology.settings))})
    observation = observe(transport, (*topology.nodes, *topology.spares), names)
    fitted = keep_observed_shards(topology, merge_views(observation, topology.spares))
    state = merge_views(observation, fitted.spares)
    state = replace(state, nodes={seat: node for seat, node in state.nodes.items() if not seat.redirects})
    told = read_users(transport, state.nodes, context.security)
    standings, leftovers = _logins(state, context)
    wanted = valid(context.security)
    differing = with_other_password(told, context.security.replication)
    rows = find_differences(
        fitted,
        state,
        unlike=differing,
        users=(*users(fitted, state, told, context.security, unlike=differing), *leftovers),
        logins={e: ", ".join(sorted(s.takes)) for e, s in standings.items() if s.takes != wanted},
        unlike_users={e: sorted(s.to_set | s.to_limit) for e, s in standings.items()},
        files=None if hosts is None else hosts.files,
        starts=None if hosts is None else hosts.starts,
        hosts=(*(() if hosts is None else hosts.rows), *context.encryption_drift([*state.nodes])),
    )
    return RunResult(drift_report(fitted, state, rows, hosts, monitor_findings(state.views, transport)))
