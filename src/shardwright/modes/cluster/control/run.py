"""One complete run on a cluster: `converge`, then `verify`. `ClusterMode` calls `form_and_verify` for each deploy.

This module knows neither hosts nor pods. The caller passes in its own findings about them.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cache, partial

from shardwright.errors import ShardwrightError
from shardwright.members.replication.clocks import with_clock_hazards
from shardwright.members.replication.control.await_saved import await_saved_for_proof
from shardwright.members.replication.control.compare_replicas import (
    compare_replicas,
    differing_replicas,
)
from shardwright.members.replication.control.copy_buffers import with_buffer_hazards
from shardwright.members.replication.control.distance import distance
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.replication.held_servers import RELEASE_LIMIT, still_held
from shardwright.members.replication.recopy import with_allowed_copies
from shardwright.members.replication.stale_plan import refuse_stale_plan
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.revoke_access import Revocations
from shardwright.members.security.password_phases import closes_before_restarts, with_closing
from shardwright.members.settings.control.module_data import refuse_module_removal
from shardwright.members.settings.restart_needs import outdated_findings
from shardwright.model.new_processes import NewProcesses
from shardwright.model.plan import Configure, Failover, Forget, Phase, Plan, Restart, Until, steps_of
from shardwright.model.price import Price
from shardwright.model.report import Finding, Severity
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.spec_change import Layout
from shardwright.modes.cluster.control.converge import Outcome, await_views, converge, layout_of, spread_primaries
from shardwright.modes.cluster.control.growth import expected_state
from shardwright.modes.cluster.control.migration.move_hazards import with_move_hazards
from shardwright.modes.cluster.control.migration.time_series import refresh_time_series, with_refreshes
from shardwright.modes.cluster.control.observation.hidden_keys import refuse_restart_with_hidden_keys
from shardwright.modes.cluster.control.observation.observe import read_fitted_state, read_state, refit
from shardwright.modes.cluster.control.observation.price_plan import price_plan
from shardwright.modes.cluster.control.observation.read_restart_needs import (
    RestartNeeds,
    outdated_by_view,
    restart_needs,
)
from shardwright.modes.cluster.control.observation.used_spares import with_used_spares
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner
from shardwright.modes.cluster.control.phases.sync_delay import AwaitedSyncs
from shardwright.modes.cluster.control.phases.wait import PhaseWait, not_whole
from shardwright.modes.cluster.control.proof import RunResult, prove
from shardwright.modes.cluster.election_times import failed_flag_limit
from shardwright.modes.cluster.foreign_members import may_be_deleted_pods
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.plan.failovers import failover_phases
from shardwright.modes.cluster.plan.fingerprint import Basis, basis
from shardwright.modes.cluster.plan.refusals import refuse_replicas_without_keys
from shardwright.modes.cluster.plan.rolling_restart import RollingRestart
from shardwright.modes.cluster.shard_copies import leading_nodes
from shardwright.modes.cluster.spares import stop_hazards
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.cluster.wave_advice import with_wave_advice
from shardwright.ports import Transport
from shardwright.waiting import Wait

WHOLE_LIMIT = 30.0
"""Seconds that a cluster has to become whole before it is verified, if no step is left."""
BAN = 70.0
"""Seconds after which a forgotten node could come back: the servers refuse it for 60 s, plus a margin."""
UNPLACED = "failovers that spread the primaries, because the new pods have no nodes yet"


@dataclass(frozen=True, slots=True)
class PlanPreview:
    """A plan that is only shown, with its cost and the basis that it was made from."""

    made: Plan
    price: Price
    basis: Basis
    layout: Layout
    is_settled: bool = False


def preview_plan(topology: Topology, context: RunContext, new: NewProcesses | None = None) -> PlanPreview:
    """Make the plan that `form_and_verify` would carry out, including password changes, and its price. Changes nothing.

    For `new`, see `Mode.preview_plan`.

    Raises:
        ObservationError: ``password-refused``, or an error of `plan`.
        PlanError: an error of `plan`.
    """
    rotation = context.rotation
    if rotation is None:
        return _foreseen(topology, context, context.transport, new)
    found = rotation.survey(topology.living)
    rotation.refuse_strangers(found)
    rotation.refuse_unknown_rules(found)
    rotation.require_login(found)
    if found.open:
        context = context.with_open_servers()
    transport = rotation.transport_with_working_logins(found)
    return _foreseen(topology, context, transport, new, Revocations(rotation, found))


def _foreseen(
    topology: Topology,
    context: RunContext,
    transport: Transport,
    new: NewProcesses | None,
    logins: Revocations | None = None,
) -> PlanPreview:
    """Make the plan, with the changes of `logins` before and after it.

    The supervisor reports which servers need a restart. Without one, only the servers' own views show it.
    """
    if new is not None:
        fitted, state = expected_state(topology, replace(context, transport=transport), new)
    else:
        fitted, state = read_fitted_state(topology, transport)
        if may_be_deleted_pods(state):
            fitted, state = refit(topology, await_views(topology, replace(context, transport=transport)), transport)
    coming = {seat for seat, view in (*state.views.items(), *state.resting.items()) if view.is_expected}
    fitted = with_used_spares(fitted, state, transport, context.allowed)
    comparison = compare_replicas(state.links, replace(context, transport=transport), deep=context.deep)
    state = replace(state, differing=with_allowed_copies(comparison.differing, comparison.links, context.allowed))
    basis_of = basis(fitted, state)
    if context.supervisor is None:
        expected = outdated_by_view(fitted, state, context)
    else:
        fitted, known = restart_needs(fitted, state, context.supervisor, transport)
        state = known.with_dropped_settings(fitted, state)
        expected = known.add(fitted, state) if context.restart else state
    made = own_plan = plan(fitted, expected)
    moves = any(phase.until in (Until.MOVED, Until.CLOSED) for phase in made.phases)  # they may bring hidden keys back
    if not moves and any(isinstance(step, Restart) for step in made.steps):
        refuse_restart_with_hidden_keys(state, transport)
    refuse_module_removal(fitted, state.views, transport)
    before, after = logins.rotation.forecast(logins.servers) if logins is not None else ((), ())
    has_open_servers = logins is not None and logins.servers.open
    seats = [seat for seat in topology.living if seat not in coming]
    hazards = context.tls.hazards(seats) if context.tls is not None else ()
    rest = with_closing(made.phases, after, context.security) if has_open_servers else (*made.phases, *after)
    phases = (*before, *context.encryption_phases(seats), *rest)
    made = with_move_hazards(made, topology, state, replace(context, transport=transport))
    made = with_buffer_hazards(made, state.views, state.data_of, fitted.settings, replace(context, transport=transport))
    made = with_clock_hazards(made, state.views)
    made = replace(made, phases=with_refreshes(phases, fitted, state), hazards=(*hazards, *made.hazards))
    made = replace(made, postponed=stop_hazards(fitted, state))
    if logins is not None:
        made = logins.forecast(made)
    round_trip = 0.0 if made.empty else distance(state.nodes.keys() - coming, transport, context.clock)
    cost = with_wave_advice(price_plan(made, state, transport, round_trip), own_plan, fitted, expected)
    if any(not seat.host for seat in coming):
        cost = replace(cost, gaps=(*cost.gaps, UNPLACED))
    return PlanPreview(made, cost, basis_of, layout_of(fitted, state))


def form_and_verify(
    topology: Topology,
    context: RunContext,
    *,
    canary: bool = True,
    extra_findings: Iterable[Finding] = (),
    saved_plan: SavedPlan | None = None,
    before_proof: Callable[[], object] = tuple,
) -> RunResult:
    """Change the cluster into `topology`, then verify it.

    Args:
        topology: the wanted topology.
        context: the ports and options of the run.
        canary: write a canary key in every shard.
        extra_findings: more findings for the report.
        saved_plan: a saved plan that the user has read.
        before_proof: is called after the last step.

    Raises:
        ShardwrightError: an error of `converge`. An unhealthy cluster is not an error, but a finding.
    """
    try:
        return _form_and_verify(topology, context, canary, extra_findings, saved_plan, before_proof)
    except ShardwrightError as error:
        error.done = context.record.words
        raise


def _form_and_verify(
    topology: Topology,
    context: RunContext,
    canary: bool,
    extra_findings: Iterable[Finding],
    saved_plan: SavedPlan | None,
    before_proof: Callable[[], object],
) -> RunResult:
    reviewed = saved_plan.steps if saved_plan is not None else None
    with context.recording_rotation():
        has_open_servers = _admit(topology, context, saved_plan)
    before_restart: Callable[[], object] = tuple
    if has_open_servers:
        context = context.with_open_servers()
        if closes_before_restarts(context.security):
            before_restart = cache(partial(_retire, topology, context, reviewed))
    context.change_encryption(topology.living, reviewed)
    outcome = converge(topology, context, saved_plan=saved_plan, before_restart=before_restart)
    fitted = outcome.topology
    state = wait_until_whole(fitted, outcome.state, context)
    if saved_plan is None and not_whole(fitted, outcome.state) and not not_whole(fitted, state):
        state = wait_until_whole(fitted, spread_primaries(outcome, state, context), context)
    if await_saved_for_proof(state.views, context):
        state = wait_until_whole(fitted, read_state(fitted, context.transport), context)
    refresh_time_series(state, context)
    state, ghosts = _check_forgotten(fitted, state, outcome, context)
    postponed = stop_hazards(fitted, state)
    if not not_whole(fitted, state):
        _retire(fitted, context, reviewed)
        if (rotation := context.rotation) is not None and rotation.revokes:
            revocations = Revocations(rotation, rotation.survey(fitted.living))
            with context.recording_rotation():
                postponed += revocations.carry_out(context.progress, reviewed, context.down)
    outdated = outdated_findings(fitted, state.views, outcome.ages.outdated(fitted, state.views))
    found = [
        *extra_findings,
        *ghosts,
        *outdated,
        *_not_in_files(outcome.phases, context),
    ]
    comparison = None if context.record.words else outcome.comparison
    before_proof()
    report = prove(fitted, state, context, canary=canary, extra_findings=found, comparison=comparison)
    return RunResult(report, outcome, outcome.phases, postponed)


def _admit(topology: Topology, context: RunContext, saved_plan: SavedPlan | None) -> bool:
    """Make the servers accept the new password. A saved plan is checked before that.

    Returns:
        Whether servers have no password yet, and get their first one in this run.
    """
    rotation = context.rotation
    if rotation is None:
        return False
    if saved_plan is not None and any(rotation.forecast(rotation.survey(topology.living))[0]):
        seen = preview_plan(topology, context.for_saved_plan(saved_plan))
        refuse_stale_plan(saved_plan, seen.basis, seen.made)
    return rotation.admit(topology.living, context.progress)


def _retire(topology: Topology, context: RunContext, reviewed: Collection[str] | None) -> None:
    if context.rotation is not None:
        with context.recording_rotation():
            context.rotation.retire(topology.living, context.progress, read=reviewed)


def wait_until_whole(topology: Topology, state: ClusterState, context: RunContext) -> ClusterState:
    """Wait until the cluster is whole, or until the limit. Returns the last state.

    Servers that have just started need some seconds to find each other, even if there is no step left.
    """
    if not not_whole(topology, state):
        return state
    limit = WHOLE_LIMIT
    if any(node.cut for node in state.nodes.values()):
        limit += failed_flag_limit(topology)
    phase = Phase("wait for all nodes", (), Until.WHOLE, limit)
    waited = PhaseWait(topology, context).wait(phase, state, lambda: False)
    return waited.state or read_state(topology, context.transport)


def await_ready(topology: Topology, context: RunContext) -> None:
    """See `Mode.await_ready`. Unlike `wait_until_whole`, it sends no repairs."""
    topology, state = refit(topology, await_views(topology, context), context.transport)
    if not_whole(topology, state):
        state = _await_copies(topology, context)
    await_saved_for_proof(state.views, context)
    refresh_time_series(state, context)
    if not not_whole(topology, state) and _held(topology, state):
        wait = Wait(context.clock, RELEASE_LIMIT, 0.2)
        wait.still_missing(lambda: _held(topology, read_state(topology, context.transport)))


def keep_majority(topology: Topology, context: RunContext) -> None:
    """See `Mode.spread_primaries`. Unlike a deploy, it leaves all other differences from `topology` alone."""
    topology, state = read_fitted_state(topology, context.transport)
    runner = PhaseRunner(topology, context, RestartNeeds())
    for _ in topology.shards:
        if not_whole(topology, state) or state.open_slots:
            return
        phases = failover_phases(topology, state, RollingRestart((), (), leading_nodes(topology, state)))
        links = {step.node: step.primary for step in steps_of(phases[:1]) if isinstance(step, Failover)}
        if not links or differing_replicas(links, context):
            return
        refuse_replicas_without_keys(state, Plan(phases[:1]))
        context.announce([*steps_of(phases)])
        runner.carry_out(phases[0], state, last=False)
        state = wait_until_whole(topology, await_views(topology, context), context)
        refresh_time_series(state, context)


def _await_copies(topology: Topology, context: RunContext) -> ClusterState:
    """Wait until the cluster is whole. The limit counts from the end of the last load or full copy."""
    patience = WHOLE_LIMIT + failed_flag_limit(topology)
    wait = Wait(context.clock, patience, 0.1, longest_pause=1.0, progress=context.progress, phase="wait for all nodes")
    wait.work = ServerWork(context.transport, topology.nodes)
    syncs = AwaitedSyncs(context.transport)
    try:
        for _ in wait:
            state = read_state(topology, context.transport)
            unmet = not_whole(topology, state)
            if not unmet:
                break
            syncs.expect(state)
            syncs.hasten()
            seat, lack = next(iter(unmet.items()))
            wait.tell(f"{seat}: {lack}")
    finally:
        is_outdated = syncs.restore()
    return read_state(topology, context.transport) if is_outdated else state


def _held(topology: Topology, state: ClusterState) -> str:
    return still_held({seat: state.nodes[seat].view for seat in topology.nodes if seat in state.nodes})


def _check_forgotten(
    topology: Topology, state: ClusterState, outcome: Outcome, context: RunContext
) -> tuple[ClusterState, list[Finding]]:
    """If the run forgot nodes, check that they stay forgotten.

    An ID comes back from a member that still lists it, or from its own server. One look at all members rules out the
    first. The second needs a wait until the servers' ban is over, but only if such a server may exist.
    """
    if not outcome.forgot:
        return state, []
    steps = [step for step in steps_of(outcome.phases) if isinstance(step, Forget)]
    silent = {step.id for step in steps if step.may_return} & outcome.forgot.keys()
    if silent:
        left = max(outcome.forgot[node_id] for node_id in silent) + BAN - context.clock.now()
        if context.look_again is not None:
            context.look_again(left)
            return state, []
        detail = f"that {len(silent)} stay forgotten when the servers' ban on them is over, within {BAN:.0f} s"
        wait = Wait(context.clock, left, 1.0, progress=context.progress, phase="verify")
        wait.still_missing(lambda: detail if wait.waited < left else "")
    state = read_state(topology, context.transport)
    back = [stranger for stranger in state.strangers if stranger.id in outcome.forgot]
    if not back and state.silences:  # nothing is proved, and the report names the silent members
        return state, []
    if not back:
        proof = f" again, {BAN:.0f} s later" if silent else ", and other servers answer at their addresses"
        message = f"no node lists the {len(outcome.forgot)} forgotten identities{proof}"
        return state, [Finding("stay-forgotten", Severity.OK, topology.name, message)]
    hint = "stop the server there, or run CLUSTER RESET HARD on it; then run the deploy again"
    text = "was removed from the cluster, but is listed again by {} of our nodes"
    return state, [
        Finding("forgotten-came-back", Severity.ERROR, f"{s.address}:{s.port}", text.format(len(s.known_by)), hint)
        for s in back
    ]


def _not_in_files(phases: Iterable[Phase], context: RunContext) -> Iterator[Finding]:
    """A warning if this run has changed settings on running servers but writes no configuration files."""
    rotation = context.rotation
    if rotation is None or rotation.writes_files or context.left_out:
        return
    steps = [step for step in steps_of(phases) if isinstance(step, Configure)]
    lent = {(step.node, step.setting) for step in steps if step.temporary}
    kept = [step for step in steps if (step.node, step.setting) not in lent]
    if kept:
        names, servers = sorted({step.setting for step in kept}), len({step.node for step in kept})
        text = f"{', '.join(names)} changed on {servers} running servers, and this run writes no configuration files"
        hint = "run the deploy, too: a server that restarts reads the old value from its file"
        yield Finding("setting-files", Severity.WARNING, "files", text, hint)
