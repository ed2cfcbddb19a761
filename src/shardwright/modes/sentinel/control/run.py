"""The operations on a deployment with Sentinels: plan, deploy, verify, drill. They know neither hosts nor pods."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Any

from shardwright.errors import ShardwrightError
from shardwright.members.replication.consent import require_consent
from shardwright.members.replication.control.await_saved import await_saved_for_proof
from shardwright.members.replication.control.compare_replicas import (
    ReplicaComparison,
    compare_replicas,
    replica_findings,
)
from shardwright.members.replication.control.copy_buffers import with_buffer_hazards
from shardwright.members.replication.control.large_keys import large_key_findings
from shardwright.members.replication.recopy import with_allowed_copies
from shardwright.members.replication.stale_plan import unreviewed
from shardwright.members.run_context import RunContext
from shardwright.members.security.password_phases import closes_before_restarts, with_closing
from shardwright.members.settings.control.module_data import refuse_module_removal
from shardwright.members.settings.control.monitor_clients import monitor_findings
from shardwright.members.settings.restart_needs import needs_rewrite, outdated_findings
from shardwright.model.new_processes import NewProcesses
from shardwright.model.plan import Hazard, Phase, Plan, worded
from shardwright.model.price import Price
from shardwright.model.process import seat_name
from shardwright.model.progress import reporting
from shardwright.model.report import Finding, Report
from shardwright.model.saved_plan import SavedPlan, digest
from shardwright.model.seat import Seat
from shardwright.model.spec_change import Layout
from shardwright.modes.mode import DrillOrder
from shardwright.modes.sentinel.control import rejected_sentinels, sentinel_passwords
from shardwright.modes.sentinel.control.check_passwords import check_passwords
from shardwright.modes.sentinel.control.check_proxies import await_proxies, check_proxies
from shardwright.modes.sentinel.control.converge import (
    CONTACT_LIMIT,
    await_attached,
    await_contact,
    await_settled,
    converge,
    layout_of,
)
from shardwright.modes.sentinel.control.growth import await_primary, with_new_members
from shardwright.modes.sentinel.control.observe import observe, with_clients
from shardwright.modes.sentinel.control.read_restart_needs import outdated_by_view, restart_needs
from shardwright.modes.sentinel.control.single_writer import try_writes
from shardwright.modes.sentinel.fingerprint import basis
from shardwright.modes.sentinel.observed_copies import observed_copies
from shardwright.modes.sentinel.plan import changed_setting_hazards, plan, refuse_other_names, refuse_silent
from shardwright.modes.sentinel.prices import price
from shardwright.modes.sentinel.standalone import refuse_watched
from shardwright.modes.sentinel.state import State, incomplete, unsettled
from shardwright.modes.sentinel.switchover import with_early_expiry
from shardwright.modes.sentinel.topology import Topology
from shardwright.modes.sentinel.vanished_servers import vanished_hazards
from shardwright.modes.sentinel.verify import verify


@dataclass(frozen=True, slots=True)
class RunResult:
    """The report, the phases that were carried out, and the fingerprint of the first plan."""

    report: Report
    phases: tuple[Phase, ...] = ()
    fingerprint: str = ""
    postponed: tuple[Hazard, ...] = ()

    @property
    def changed(self) -> bool:
        """Whether any step was sent."""
        return any(phase.steps for phase in self.phases)

    @property
    def steps(self) -> tuple[str, ...]:
        """The steps that were done, in order and worded as in the plan."""
        return worded(self.phases)

    @property
    def identities(self) -> dict[Seat, str]:
        """Empty: only the nodes of a Redis Cluster have a lasting ID."""
        return {}


@dataclass(frozen=True, slots=True)
class PlanPreview:
    """A plan that is only shown, with its cost and the facts that it was made from."""

    made: Plan
    price: Price
    basis: Mapping[str, Any]
    layout: Layout
    is_settled: bool


def preview_plan(topology: Topology, context: RunContext, new: NewProcesses | None = None) -> PlanPreview:
    """Plan what `deploy` would do, and what that costs. Changes nothing. For `new`, see `Mode.preview_plan`.

    Raises:
        ObservationError: ``nodes-silent``, ``password-refused``.
        PlanError: see `plan`.
    """
    logins = sentinel_passwords.forecast(topology, context)
    context = logins.context
    state = await_primary(topology, context) if new is not None else observe(topology, context.transport)
    state = await_attached(topology, state, context)
    vanished_hazards(topology, state)  # says more than the silence of a host that took the place of a vanished one
    refuse_silent(topology, with_new_members(topology, state, new))
    refuse_module_removal(topology, state.servers, context.transport)
    facts = basis(topology, state)
    if context.supervisor is None:
        state = outdated_by_view(topology, state, context)
    else:
        topology, state, known = restart_needs(topology, state, context)
        state = known.add(topology, state) if context.restart else state
    state = with_new_members(topology, state, new)
    restarts, expected = rejected_sentinels.forecast(topology, state, context)
    comparison = compare_replicas(state.links, context, deep=context.deep)
    expected = replace(expected, differing=with_allowed_copies(comparison.differing, comparison.links, context.allowed))
    made = with_early_expiry(plan(topology, with_clients(topology, expected, context.transport)), state)
    made = with_buffer_hazards(made, state.servers, lambda _: topology.name, topology.settings, context)
    rest = (*made.phases, *logins.after)
    if logins.has_open_servers:
        rest = with_closing(made.phases, logins.after, context.security, partial(_restarts_with, state))
    phases = (*logins.before, *context.encryption_phases(topology.nodes), *restarts, *rest)
    made = Plan(phases, (*logins.hazards, *made.hazards), digest(facts))
    if logins.last is not None:
        made = logins.last.forecast(made, partial(_restarts_with, state))
    return PlanPreview(made, price(made, state), facts, layout_of(topology, state), not unsettled(state))


def _restarts_with(state: State, seat: Seat) -> Seat:
    """In a pod, a Sentinel has no start of its own."""
    if seat in state.supervised:
        return seat
    return next((server for server in state.servers if server.name == seat_name(seat)), seat)


def refuse_harmful_settings(topology: Topology, context: RunContext) -> list[Seat]:
    """Reject settings that would harm data or clients, unless the user allowed that, and another name of the primary.

    Call this before writing the files. For the result, see `Mode.refuse_harmful_settings`.

    Raises:
        ObservationError: ``password-refused``.
        PlanError: ``hazard-not-allowed``, ``primary-renamed``, ``not-alone``, ``host-vanished``, ``sentinel-moves``.
    """
    logins = sentinel_passwords.forecast(topology, context)
    context = logins.context
    topology, state, _ = restart_needs(topology, observe(topology, context.transport), context)
    context.keys.see(observed_copies(state))
    refuse_other_names(topology, state)
    refuse_watched(state)
    refuse_module_removal(topology, state.servers, context.transport)
    vanished = vanished_hazards(topology, state)
    state = with_clients(topology, state, context.transport)
    hazards = changed_setting_hazards(topology, state)
    require_consent(Plan((), (*vanished, *logins.hazards, *hazards), ""), context.allowed)
    return [seat for seat, view in state.servers.items() if needs_rewrite(topology, view)]


def deploy(
    topology: Topology,
    context: RunContext,
    saved_plan: SavedPlan | None,
    *,
    canary: bool,
    extra_findings: Iterable[Finding],
    before_proof: Callable[[], object] = tuple,
) -> RunResult:
    """Bring the servers and Sentinels to the state that `topology` asks for, then verify them.

    Raises:
        ShardwrightError: see `converge`. An unhealthy result raises nothing; it is in the report.
    """
    reviewed = saved_plan.steps if saved_plan is not None else None
    postponed: tuple[Hazard, ...] = ()
    try:
        before_restart: Callable[[], object] = tuple
        if _admit(topology, context):
            context = context.with_open_servers()
            if closes_before_restarts(context.security):
                before_restart = cache(partial(_retire, topology, context, reviewed))
        context.change_encryption(topology.nodes, reviewed)
        rejected_sentinels.restart(topology, context, saved_plan)
        outcome = converge(topology, context, saved_plan, before_restart)
        if not incomplete(outcome.topology, outcome.state):
            _retire(outcome.topology, context, reviewed)
            postponed = _revoke(outcome.topology, context, reviewed)
    except ShardwrightError as error:
        error.done = context.record.words
        raise
    topology, state = outcome.topology, outcome.state
    await_proxies(topology, state, context)
    outdated = outdated_findings(topology, state.servers, outcome.known.outdated(topology, state.servers))
    findings = [*extra_findings, *outdated]
    comparison = None if context.record.words else outcome.comparison
    before_proof()
    report = _prove(topology, state, context, canary=canary, extra_findings=findings, comparison=comparison)
    return RunResult(report, context.record.phases, outcome.first.fingerprint, postponed)


def _admit(topology: Topology, context: RunContext) -> bool:
    """Make servers and Sentinels accept and use the passwords of `cluster.yml`. They still accept the old ones.

    Returns whether servers have no password yet, and get their first one in this run.
    """
    logins = sentinel_passwords.forecast(topology, context)
    require_consent(Plan((), logins.hazards, ""), context.allowed)
    if context.rotation is not None and logins.before:
        sentinel_passwords.replace_leaked(topology, context, context.rotation, topology.all_servers)
        for before_files in (True, False):  # the order of the plan, also in a run that writes no files
            with context.recording_rotation():
                context.rotation.admit(topology.all_servers, context.progress, before_files=before_files)
            sentinel_passwords.admit(topology, context, context.rotation, before_files=before_files)
    return logins.has_open_servers


def _retire(topology: Topology, context: RunContext, reviewed: Collection[str] | None) -> None:
    """Make servers and Sentinels refuse the retired password, and clients without one.

    `reviewed` has the steps of a saved plan. If one is missing there, nothing is retired.
    """
    rotation = context.rotation
    if rotation is None:
        return
    if reviewed is not None and unreviewed(sentinel_passwords.forecast(topology, context).after, reviewed):
        return
    sentinel_passwords.retire(topology, context, rotation)
    with context.recording_rotation():
        rotation.retire(topology.all_servers, context.progress, read=reviewed)


def _revoke(topology: Topology, context: RunContext, reviewed: Collection[str] | None) -> tuple[Hazard, ...]:
    rotation = context.rotation
    if rotation is None or not rotation.revokes:
        return ()
    servers, sentinels = rotation.survey(topology.all_servers), sentinel_passwords.survey(topology, rotation)
    revocations = sentinel_passwords.revocations(rotation, servers, sentinels)
    with context.recording_rotation():
        return revocations.carry_out(context.progress, reviewed, context.down)


def await_ready(topology: Topology, context: RunContext) -> None:
    """See `Mode.await_ready`."""
    await_settled(topology, context)
    state = await_contact("replicas", CONTACT_LIMIT, topology, context)
    await_proxies(topology, state, context)
    await_saved_for_proof(state.staying, context)


def verify_only(
    topology: Topology, context: RunContext, *, canary: bool, extra_findings: Iterable[Finding]
) -> RunResult:
    """Verify the current state. Writes nothing but the canary key."""
    return RunResult(
        _prove(topology, observe(topology, context.transport), context, canary=canary, extra_findings=extra_findings)
    )


def drill(
    topology: Topology, context: RunContext, order: DrillOrder, *, canary: bool, extra_findings: Iterable[Finding]
) -> RunResult:
    """Stop the primary's server while a client writes, and verify before and after.

    Raises the errors of `drill_primary`.
    """
    from shardwright.modes.sentinel.control.drill import drill as drill_primary  # no other run needs it

    hosts = tuple(extra_findings)

    def prove(state: State, told: Iterable[Finding]) -> Report:
        return _prove(topology, state, context, canary=canary, extra_findings=(*hosts, *told))

    return RunResult(drill_primary(topology, context, order, prove), context.record.phases)


def _prove(
    topology: Topology,
    state: State,
    context: RunContext,
    *,
    canary: bool,
    extra_findings: Iterable[Finding],
    comparison: ReplicaComparison | None = None,
) -> Report:
    detail = "ask the server" if topology.standalone else "ask each server and Sentinel for its own view"
    with reporting(context.progress, "verify", detail, title="verify") as progress:
        context.keys.see(observed_copies(state))
        found = [*extra_findings, *context.keys.findings(topology.name)]
        if canary and state.servers:
            found += try_writes(topology, state, context.transport)
        found += replica_findings(topology.name, state.links, context, deep=context.deep, earlier=comparison)
        loads = {seat: server.load for seat, server in state.servers.items() if not server.primary}
        found += large_key_findings(topology.name, loads, {}, context.transport, context.progress, deep=context.deep)
        found += check_passwords(topology, state, context)
        found += check_proxies(topology, state, context.transport)
        found += monitor_findings(state.servers, context.transport)
        found += context.encryption_findings((*state.servers, *state.sentinels))
        report = verify(topology, state, found)
        progress.failed = not report.healthy
    return report
