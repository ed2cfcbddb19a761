"""`status`: one look at a cluster, and the checks that need no more. It imports nothing that plans or changes."""

from __future__ import annotations

from shardwright.members.replication.primary_findings import primary_findings
from shardwright.members.replication.silence_remedies import lacking_rights
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.members_behind import with_members_behind
from shardwright.members.security.control.password_rotation import refused
from shardwright.members.security.control.read_users import read_users, with_other_password
from shardwright.members.security.password_findings import standing_findings
from shardwright.model.report import Finding, Report
from shardwright.modes.cluster.control.observation.hidden_keys import hidden_keys
from shardwright.modes.cluster.control.observation.observe import read_fitted_state
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify import verify
from shardwright.modes.cluster.verify.users import users


def status(topology: Topology, context: RunContext) -> Report:
    """Make the checks of `prove` that neither write nor read keys. Only the first look waits for silent servers.

    Raises:
        ObservationError: see `look_logged_in`.
    """
    fitted, state = look_logged_in(topology, context)
    found = [
        *primary_findings({seat: node.view for seat, node in state.nodes.items() if node.slots}),
        *hidden_keys(state, context.transport),
        *user_findings(fitted, state, context),
        *context.status_certificates(state.nodes, state.silences.values()),
    ]
    if context.rotation is not None and context.security.restricts:
        found += standing_findings(context.rotation.survey(state.nodes).standings)
    servers = {seat: node.view for seat, node in state.nodes.items()}
    return with_members_behind(verify(fitted, state, found), servers, (), state.silences.values(), context.rotation)


def look_logged_in(topology: Topology, context: RunContext) -> tuple[Topology, ClusterState]:
    """Like `read_fitted_state`, but raises an error if all servers refuse the login.

    Raises:
        ObservationError: ``password-refused`` or ``user-lacks-rights``.
    """
    fitted, state = read_fitted_state(topology, context.transport)
    if not state.nodes and {silence.reason for silence in state.silences.values()} == {"unauthorised"}:
        seats, rotation = sorted(state.silences), context.rotation
        refusal = refused(seats, context.security) if rotation is None else rotation.refusal(seats)
        raise lacking_rights(state.silences) or refusal
    return fitted, state


def user_findings(topology: Topology, state: ClusterState, context: RunContext) -> list[Finding]:
    """Findings about users, and about replicas that would log in to a new primary with a wrong password."""
    told = read_users(context.transport, state.nodes, context.security, refusals=bool(context.security.users))
    differing = with_other_password(told, context.security.replication)
    return [*users(topology, state, told, context.security, unlike=differing)]
