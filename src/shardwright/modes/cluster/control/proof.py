"""The proof of a cluster: what `verify` reads from the servers, and what ends each deploy. It loads nothing that plans."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from shardwright.members.replication.control.compare_replicas import (
    ReplicaComparison,
    replica_findings,
)
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.read_users import old_password_findings
from shardwright.members.security.control.revoke_access import Revocations
from shardwright.members.security.password_findings import standing_findings
from shardwright.members.settings.control.monitor_clients import monitor_findings
from shardwright.members.settings.restart_needs import outdated_findings
from shardwright.model.plan import Hazard, Phase, worded
from shardwright.model.progress import reporting
from shardwright.model.report import Finding, Report
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.canary_keys import check_canaries
from shardwright.modes.cluster.control.migration.large_keys import large_keys
from shardwright.modes.cluster.control.observation.hidden_keys import hidden_keys
from shardwright.modes.cluster.control.observation.read_restart_needs import (
    restart_needs,
)
from shardwright.modes.cluster.control.observation.shard_indexes import index_findings
from shardwright.modes.cluster.control.observation.status import look_logged_in, user_findings
from shardwright.modes.cluster.observed_copies import observed_copies
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.verify import verify

if TYPE_CHECKING:
    from shardwright.modes.cluster.control.converge import Outcome


@dataclass(frozen=True, slots=True)
class RunResult:
    """The result of a run.

    Attributes:
        report: the findings.
        outcome: the result of `converge`; None if the run was read-only.
        phases: the phases that were carried out.
        postponed: see `Plan`.
    """

    report: Report
    outcome: Outcome | None = None
    phases: tuple[Phase, ...] = ()
    postponed: tuple[Hazard, ...] = ()

    @property
    def changed(self) -> bool:
        """Whether any step was sent to a server."""
        return any(phase.steps for phase in self.phases)

    @property
    def fingerprint(self) -> str:
        """The fingerprint of the run's first plan; empty if the run made no plan."""
        return self.outcome.first.fingerprint if self.outcome is not None else ""

    @property
    def steps(self) -> tuple[str, ...]:
        """The steps that were carried out, in order, in words."""
        return worded(self.phases)

    @property
    def identities(self) -> dict[Seat, str]:
        """The node ID of each server; empty if the servers are not healthy."""
        if self.outcome is None or not self.report.servers_healthy:
            return {}
        return {seat: str(node.id) for seat, node in self.outcome.state.nodes.items()}


def verify_only(
    topology: Topology, context: RunContext, *, canary: bool = True, extra_findings: Iterable[Finding] = ()
) -> RunResult:
    """Read the state and verify it. Changes nothing except canary keys.

    Raises:
        ObservationError: ``password-refused``, if that is why no server can be read.
    """
    fitted, state = look_logged_in(topology, context)
    _, known = restart_needs(fitted, state, context.supervisor, context.transport)
    found = [*extra_findings, *outdated_findings(fitted, state.views, known.outdated(fitted, state.views))]
    return RunResult(prove(fitted, state, context, canary=canary, extra_findings=found))


def prove(
    topology: Topology,
    state: ClusterState,
    context: RunContext,
    *,
    canary: bool,
    extra_findings: Iterable[Finding] = (),
    comparison: ReplicaComparison | None = None,
) -> Report:
    """Verify `state` and return the report. With `canary`, also write a canary key in every shard.

    Only a run that has taken no step may give its `comparison`: see `replica_findings`.
    """
    with reporting(context.progress, "verify", "ask each server for its own view", title="verify") as progress:
        context.keys.see(observed_copies(state))
        extra = [*extra_findings, *context.keys.findings(topology.name)]
        if canary and state.nodes:
            extra += check_canaries(topology, state, context.transport, context.clock)
        extra += [
            *hidden_keys(state, context.transport),
            *index_findings(topology.name, state, context.transport, context.clock),
            *user_findings(topology, state, context),
            *_logins(topology, context),
        ]
        extra += replica_findings(topology.name, state.links, context, deep=context.deep, earlier=comparison)
        extra += large_keys(topology, state, context)
        extra += monitor_findings(state.views, context.transport)
        extra += context.encryption_findings(topology.living)
        report = verify(topology, state, extra)
        progress.failed = not report.healthy
    return report


def _logins(topology: Topology, context: RunContext) -> list[Finding]:
    """Findings about passwords. If an old password is known, new connections test whether servers still accept it."""
    rotation = context.rotation
    if rotation is None or not rotation.security.restricts:
        return []
    found = rotation.survey(topology.living)
    heard = {*found.standings, *found.unheard}
    judged = [seat for seat in topology.living if seat in heard]
    return [
        *standing_findings(found.standings, stale_files=rotation.stale_files),
        *old_password_findings(judged, rotation),
        *Revocations(rotation, found).findings(),
    ]
