"""`plan`: the phases that bring servers and Sentinels to the state that `cluster.yml` asks for. Pure.

Replicas come first, unless a single server grows: Sentinels that start to watch then find them at once. Then come settings
that can be changed live, and last everything that needs a restart or a failover. A new plan after any phase gives the
remaining ones. A held replica is released only when it has its copy.

Sentinels that name the wrong primary all stop watching before any of them watches the right one. Otherwise, one with a
higher epoch would convince the others again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from shardwright.errors import PlanError, ServersSilent
from shardwright.members.replication.held_servers import (
    COPY_DELAY,
    as_if_released,
    awaits_first_copy,
    is_held,
    is_unsynced,
    without_hold,
)
from shardwright.members.replication.older_replicas import refuse_older_replicas, refuse_stranding
from shardwright.members.replication.recopy import recopy_hazards, to_recopy, with_copied_successors
from shardwright.members.replication.silence_remedies import refusal_hint, unreached
from shardwright.members.replication.sync_memory import require_sync_memory
from shardwright.members.replication.takeover import takeover_hazards
from shardwright.members.settings.leftovers import lost_defaults
from shardwright.members.settings.resize import waiting_settings_phase
from shardwright.members.settings.setting_hazards import setting_hazards
from shardwright.members.settings.setting_trials import buffer_steps, setting_phases, setting_steps, untried_settings
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import (
    Aim,
    Configure,
    Failover,
    ForceFullResync,
    Hazard,
    Phase,
    Plan,
    Promote,
    Replicate,
    Step,
    Until,
    steps_of,
)
from shardwright.model.saved_plan import digest
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import Monitor, StopMonitoring
from shardwright.model.servers import settings_on
from shardwright.modes.sentinel.choose_primary import choose_primary, discarded_writes
from shardwright.modes.sentinel.fingerprint import basis
from shardwright.modes.sentinel.forget_lost import forget_phases
from shardwright.modes.sentinel.leaving import leaving_phases, released_persistence_phases
from shardwright.modes.sentinel.rolling_restart import keeps_its_role, rolling_restart
from shardwright.modes.sentinel.standalone import promotion_hazards, refuse_watched
from shardwright.modes.sentinel.state import State, awaits_release, busy, outvoted, serves_alone
from shardwright.modes.sentinel.switchover import cleanup_phase
from shardwright.modes.sentinel.topology import PRIORITY, Topology, option_change
from shardwright.modes.sentinel.vanished_servers import vanished_hazards
from shardwright.server.temporary_settings import HIDDEN

COPY_LIMIT = 3600.0
"""Time limit in seconds for a full copy to the replicas."""
LIMIT = 60.0
"""Time limit in seconds for other phases. It outlasts one TILT of a Sentinel, which takes 30 s."""


def plan(topology: Topology, state: State) -> Plan:
    """The phases that remain to be done; none if everything is as `cluster.yml` asks.

    Raises:
        ObservationError: ``nodes-silent``.
        PlanError: ``sentinels-unsettled``, ``primary-renamed``, ``primary-foreign``, ``primary-unclear``,
            ``not-alone``, ``engine-older``, ``downgrades``, ``upgrade-path``, ``sync-lacks-memory``.
    """
    vanished = vanished_hazards(topology, state)
    refuse_silent(topology, state)
    if waiting := busy(state):
        hint = f"wait until it ends (TILT takes 30 s), and run again. If it persists: shardwright status {ENVIRONMENT}"
        raise PlanError("sentinels-unsettled", waiting, hint=hint)
    refuse_other_names(topology, state)
    refuse_watched(state)
    primary, fingerprint = choose_primary(topology, state), digest(basis(topology, state))
    leader = state.servers[primary]
    wrong = [s for s, w in state.watches.items() if w.primary != leader.at or leader.primary or outvoted(w, state)]
    idle = {seat: replace(state.sentinels[seat], watch=None) for seat in wrong}
    state = replace(state, sentinels={**state.sentinels, **idle})
    state = _without_stranded_holds(topology, state)
    leaving = tuple(leaving_phases(topology, state))
    rolled, hazards = rolling_restart(topology, state, primary, _settings(topology, state, primary, rolled=()))
    state = replace(state, differing=with_copied_successors(state.differing, steps_of(rolled)))
    recopies, recopy_risks = _recopies(topology, state, primary)
    watches = tuple(_watches(topology, state, primary))
    watch = Phase("watch the primary", watches, Until.INTRODUCED, LIMIT, aim=Aim.WATCH)
    first, early, late = list[Phase](), list[Phase](), list[Phase]()
    if keeps_its_role(topology, state, primary):
        late.append(watch)
    elif serves_alone(topology, state) and leader.writable:
        # Once a replica has a copy, a crashed primary leaves its role to that one, and only Sentinels can promote it.
        first.append(watch)
    else:
        early.append(watch)
    copying: tuple[Step, ...] = (
        *_buffers(topology, state, primary),
        *_releases(topology, state, [primary]),
        *_replicas(topology, state, primary),
    )
    replicas = [seat for seat in topology.nodes if seat != primary]
    phases = (
        *_repairs(state, primary, wrong),
        *first,
        Phase("copy the primary", copying, Until.REPLICATING, COPY_LIMIT, aim=Aim.REPLICATE),
        cleanup_phase(state, primary),
        Phase("release new replicas", tuple(_releases(topology, state, replicas)), Until.REPLICATING, LIMIT),
        *early,
        Phase("set the Sentinels", tuple(_options(topology, state)), Until.CONFIGURED, LIMIT),
        *recopies,
        *(() if leaving else forget_phases(state)),
        *_settings(topology, state, primary, rolled),
        *rolled,
        *late,
        *leaving,
        waiting_settings_phase(topology, state.servers, {*state.outdated, *state.restarted}),
        *released_persistence_phases(topology, state),
    )
    hazards = (
        *vanished,
        *discarded_writes(topology, state, primary),
        *promotion_hazards(state),
        *recopy_risks,
        *takeover_hazards(rolled),
        *hazards,
        *changed_setting_hazards(topology, state),
    )
    made = Plan(tuple(phase for phase in phases if phase is not None and phase.steps), hazards, fingerprint)
    refuse_older_replicas(made.steps, state.servers, state.outdated)
    refuse_stranding(made.steps, state.followed, state.servers, state.upgraded)
    return made


def _without_stranded_holds(topology: Topology, state: State) -> State:
    views = dict(state.servers)
    for seat in state.stranded:
        settings = as_if_released(views[seat].settings, settings_on(topology, seat.host))
        views[seat] = replace(views[seat], settings=settings)
    return replace(state, servers=views)


def changed_setting_hazards(topology: Topology, state: State) -> tuple[Hazard, ...]:
    """The hazards of changed settings. A primary gets its first replicas before its settings."""
    views = state.staying
    named = {watch.primary for watch in state.watches.values()}
    # In a failover, the replicas move before all Sentinels name the new primary. It ends before any setting changes.
    fails_over = len(named) > 1 or any("failover_in_progress" in watch.doubts for watch in state.watches.values())
    for seat, view in views.items() if not named or fails_over or serves_alone(topology, state) else ():
        if view.load.replicas is not None:
            views[seat] = replace(view, load=replace(view.load, replicas=len(topology.nodes) - 1))
    # A former primary becomes a replica before it gets its settings, so it needs no replicas.
    for seat, view in views.items() if named else ():
        if view.at not in named and seat != topology.asked_primary:
            views[seat] = replace(view, load=replace(view.load, replicas=None))
    return setting_hazards(topology, views, lambda _: topology.name)


def refuse_silent(topology: Topology, state: State) -> None:
    """Refuse to plan while a server or Sentinel does not answer.

    Raises:
        ObservationError: ``nodes-silent``.
    """
    everyone = (*topology.all_servers, *topology.all_sentinels)
    missing = [seat for seat in everyone if seat in state.silences]
    if missing:
        lines = "\n".join(f"- {seat}: {state.silences[seat].detail}" for seat in missing)
        who = "the server" if topology.standalone else f"{len(missing)} of {len(everyone)} servers and Sentinels"
        text = f"{who} did not answer:\n{lines}"
        silences = [state.silences[seat] for seat in missing]
        hint = refusal_hint(silences, len(everyone))
        raise ServersSilent(text, len(missing), len(everyone), hint=hint, unreached=unreached(silences))


def refuse_other_names(topology: Topology, state: State) -> None:
    """Reject Sentinels that watch a primary under another name. With two names, they would fail it over twice."""
    for seat, view in state.sentinels.items():
        if others := sorted(view.names - {topology.primary_name}):
            text = f"{seat} watches a primary {others[0]}, and cluster.yml calls it {topology.primary_name}"
            hint = (
                f"write  primary_name: {others[0]}; or, on each Sentinel: SENTINEL REMOVE {others[0]}; then run again"
            )
            raise PlanError("primary-renamed", text, hint=hint)


def _repairs(state: State, primary: Seat, wrong: Sequence[Seat]) -> Iterator[Phase]:
    """Stop one `wrong` Sentinel after the other; then end a deadlock in which all servers are replicas."""
    for seat in wrong:
        yield Phase("forget the wrong primary", (StopMonitoring(seat),), Until.DETACHED, LIMIT)
    if state.servers[primary].primary is not None:
        yield Phase("promote a replica", (Promote(primary),), Until.DETACHED, LIMIT, aim=Aim.PROMOTE)


def _replicas(topology: Topology, state: State, primary: Seat) -> Iterator[Replicate | ForceFullResync]:
    """A held replica gets a step even if it follows the primary already, so that the phase waits for its copy."""
    for seat in topology.nodes:
        view = state.servers[seat]
        if seat != primary and (view.primary != state.servers[primary].at or awaits_first_copy(view)):
            yield Replicate(seat, primary)
        elif seat != primary and view.released:
            # It was to leave, and a Sentinel has attached it again. Only a new link tells the primary its real address.
            yield Replicate(seat, primary)
            yield ForceFullResync(seat, primary)


def _buffers(topology: Topology, state: State, primary: Seat) -> list[Configure]:
    return buffer_steps(topology, primary, state.servers[primary], state.replicas_of(primary))


def _releases(topology: Topology, state: State, seats: Sequence[Seat]) -> Iterator[Configure]:
    """Let held servers be offered, feed replicas and be elected. The guard does that, too, but may have ended."""
    wanted = {HIDDEN.name: HIDDEN.default}
    wanted |= {name: value for name, value in topology.settings if name in (HIDDEN.name, COPY_DELAY, PRIORITY)}
    for seat in seats:
        if is_held(state.servers[seat]) or awaits_release(state.servers[seat]):
            yield from (replace(step, change=None) for step in setting_steps(seat, state.servers[seat], wanted))


def _recopies(topology: Topology, state: State, primary: Seat) -> tuple[list[Phase], list[Hazard]]:
    """A new full copy for each replica that differs from the primary, one after the other."""
    linked = [seat for seat, followed in state.links.items() if followed == primary]
    view = state.servers[primary]
    phases, hazards = list[Phase](), list[Hazard]()
    for seat in topology.nodes:
        if seat in linked and seat in to_recopy(state.differing):
            require_sync_memory(primary, view.memory, state.memory.get(primary, 0))
            phases.append(Phase("copy again", (ForceFullResync(seat, primary),), Until.REPLICATING, COPY_LIMIT))
            hazards += recopy_hazards(seat, state.differing[seat].text, primary, view, len(linked) - 1)
    return phases, hazards


def _watches(topology: Topology, state: State, primary: Seat) -> Iterator[Monitor]:
    return (Monitor(seat, primary) for seat in topology.sentinels if state.sentinels[seat].watch is None)


def _options(topology: Topology, state: State) -> Iterator[Configure]:
    for seat, watch in state.watches.items():
        for name, value in topology.options:
            if watch.options.get(name) != value and not seat.leaving:
                yield Configure(seat, name, value, change=option_change(name, watch.options.get(name, ""), value))


def _settings(topology: Topology, state: State, primary: Seat, rolled: Sequence[Phase]) -> tuple[Phase, ...]:
    """Correct settings live. Skips the priority of the next primary while a failover needs it."""
    asked = {seat: view for seat, view in state.staying.items() if seat not in topology.left_out}
    differs: list[Configure] = []
    for seat, view in asked.items():
        wanted = settings_on(topology, seat.host)
        differs += setting_steps(seat, view, without_hold(wanted) if is_unsynced(view) else wanted)
        differs += setting_steps(seat, view, state.own_settings.get(seat, {}))
    for seat, view in state.staying.items():
        differs += setting_steps(seat, view, lost_defaults(topology, view.settings))
    failover = next((step for step in steps_of(rolled) if isinstance(step, Failover)), None)
    lent = {(failover.node, PRIORITY)} if failover is not None else set()
    earlier = {*_buffers(topology, state, primary), *_releases(topology, state, topology.nodes)}
    differs = [step for step in differs if step not in earlier and step.setting not in topology.resize.waiting]
    untried = untried_settings(differs, asked)
    doubted = {pair for pair in untried if pair[0] in {name for _, name in state.refused}}
    steps = [s for s in differs if (s.node, s.setting) not in lent | state.refused and s.pair not in doubted]
    memory = {seat: view.memory for seat, view in asked.items()}
    return setting_phases(steps, untried - doubted, [primary], memory)
