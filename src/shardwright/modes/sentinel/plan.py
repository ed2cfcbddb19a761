"""`plan`: the phases that bring servers and Sentinels to the state that `cluster.yml` asks for. Pure.

Replicas come first: when the Sentinels start to watch the primary, they find its replicas there. Then come settings
that can be changed live, and last everything that needs a restart or a failover. A new plan after any phase gives the
remaining ones.

One rule may surprise. If the Sentinels know a server, and it is not their primary, it becomes a replica without any
consent, although this replaces its data. The Sentinels would do the same some seconds later. By default, the server has
also accepted no writes since it lost its replicas, because of `min-replicas-to-write`. If no Sentinel knows a server
and it has keys, the plan is rejected instead.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from shardwright.errors import PlanError, ServersSilent
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Configure, Failover, Phase, Plan, Replicate, Until, steps_of
from shardwright.model.saved_plan import digest
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import Monitor
from shardwright.model.wording import count
from shardwright.modes.replication.setting_hazards import setting_hazards
from shardwright.modes.replication.setting_trials import setting_phases, setting_steps, untried_settings
from shardwright.modes.sentinel.fingerprint import basis
from shardwright.modes.sentinel.forget_lost import forget_phases
from shardwright.modes.sentinel.rolling_restart import rolling_restart
from shardwright.modes.sentinel.state import State, unsettled
from shardwright.modes.sentinel.topology import PRIORITY, Topology

COPY_LIMIT = 3600.0
"""Time limit in seconds for a full copy to the replicas."""
LIMIT = 30.0


def plan(topology: Topology, state: State) -> Plan:
    """The phases that remain to be done; none if everything is as `cluster.yml` asks.

    Raises:
        ObservationError: ``nodes-silent``.
        PlanError: ``sentinels-unsettled``, ``primary-renamed``, ``primary-foreign``, ``primary-unclear``,
            ``data-in-the-way``, ``downgrades``, ``upgrade-path``, ``sync-lacks-memory``.
    """
    refuse_silent(topology, state)
    if waiting := unsettled(state):
        hint = f"wait until the failover is over, then run again; if it stays so: shardwright status {ENVIRONMENT}"
        raise PlanError("sentinels-unsettled", waiting, hint=hint)
    _refuse_other_names(topology, state)
    primary = _primary(topology, state)
    rolled, hazards = rolling_restart(topology, state, primary)
    phases = (
        Phase("copy the primary", tuple(_replicas(topology, state, primary)), Until.REPLICATING, COPY_LIMIT),
        Phase("watch the primary", tuple(_watches(topology, state, primary)), Until.INTRODUCED, LIMIT),
        Phase("set the Sentinels", tuple(_options(topology, state)), Until.CONFIGURED, LIMIT),
        *forget_phases(state),
        *_settings(topology, state, primary, rolled),
        *rolled,
    )
    hazards = (*hazards, *setting_hazards(topology, state.servers, lambda _: topology.name))
    return Plan(tuple(phase for phase in phases if phase.steps), hazards, digest(basis(topology, state)))


def refuse_silent(topology: Topology, state: State) -> None:
    """Refuse to plan while a server or Sentinel does not answer.

    Raises:
        ObservationError: ``nodes-silent``.
    """
    everyone = (*topology.nodes, *topology.sentinels)
    missing = [seat for seat in everyone if seat in state.silences]
    if missing:
        lines = "\n".join(f"- {seat}: {state.silences[seat].detail}" for seat in missing)
        text = f"{len(missing)} of {len(everyone)} servers and Sentinels did not answer:\n{lines}"
        hint = f"shardwright deploy {ENVIRONMENT}  starts those that are down"
        raise ServersSilent(text, len(missing), len(everyone), hint=hint)


def _refuse_other_names(topology: Topology, state: State) -> None:
    """Reject Sentinels that watch a primary under another name. With two names, they would fail it over twice."""
    for seat, view in state.sentinels.items():
        if others := sorted(view.names - {topology.primary_name}):
            text = f"{seat} watches a primary {others[0]}, and cluster.yml calls it {topology.primary_name}"
            hint = (
                f"write  primary_name: {others[0]}; or, on each Sentinel: SENTINEL REMOVE {others[0]}; then run again"
            )
            raise PlanError("primary-renamed", text, hint=hint)


def _primary(topology: Topology, state: State) -> Seat:
    """The primary that the Sentinels name.

    If they watch none yet, it is a server without a primary of its own: one with replicas, else one with keys, else the
    first.
    """
    if state.named:
        if (named := state.primary) is not None:
            return named
        text = f"the Sentinels watch {state.called(state.named[0])}, which is no server of cluster.yml"
        hint = "put it back into cluster.yml; or stop these Sentinels, if they belong to another deployment"
        raise PlanError("primary-foreign", text, hint=hint)
    primaries = [seat for seat in topology.nodes if state.servers[seat].primary is None]
    followed = {view.primary for view in state.servers.values()}
    leading = [seat for seat in primaries if state.servers[seat].at in followed]
    holding = [seat for seat in primaries if state.servers[seat].keys]
    found = leading or holding or primaries[:1]
    if len(found) != 1:
        held = ", ".join(f"{seat} ({count(state.servers[seat].keys, 'key')})" for seat in found) or "none is a primary"
        text = f"no Sentinel watches a primary, and the servers do not show which one it is: {held}"
        hint = "make the right one the primary (REPLICAOF NO ONE), empty the others (FLUSHALL), then run again"
        raise PlanError("primary-unclear", text, hint=hint)
    return found[0]


def _replicas(topology: Topology, state: State, primary: Seat) -> Iterator[Replicate]:
    """Make all other servers replicas of the primary.

    Raises an error for data that the Sentinels would not replace themselves.
    """
    at = state.servers[primary].at
    known = {address for watch in state.watches.values() for address in watch.replicas}
    for seat in topology.nodes:
        view = state.servers[seat]
        if seat == primary or view.primary == at:
            continue
        if view.primary is None and view.keys and view.at not in known:
            text = (
                f"{seat} holds {count(view.keys, 'key')} that {primary} may not have, and would have to copy {primary}"
            )
            raise PlanError("data-in-the-way", text, hint=f"save what you need, then: FLUSHALL on {seat}; run again")
        yield Replicate(seat, primary)


def _watches(topology: Topology, state: State, primary: Seat) -> Iterator[Monitor]:
    return (Monitor(seat, primary) for seat in topology.sentinels if state.sentinels[seat].watch is None)


def _options(topology: Topology, state: State) -> Iterator[Configure]:
    for seat, watch in state.watches.items():
        for name, value in topology.options:
            if watch.options.get(name) != value:
                yield Configure(seat, name, value)


def _settings(topology: Topology, state: State, primary: Seat, rolled: Sequence[Phase]) -> tuple[Phase, ...]:
    """Correct settings live. Skips the priority of the next primary while a failover needs it."""
    wanted = {**dict(topology.settings), **dict(topology.live)}
    asked = {seat: view for seat, view in state.servers.items() if seat not in topology.left_out}
    differs = [step for seat, view in asked.items() for step in setting_steps(seat, view, wanted)]
    failover = next((step for step in steps_of(rolled) if isinstance(step, Failover)), None)
    lent = {(failover.node, PRIORITY)} if failover is not None else set()
    untried = untried_settings(differs, asked)
    doubted = {pair for pair in untried if pair[0] in {name for _, name in state.refused}}
    steps = [s for s in differs if (s.node, s.setting) not in lent | state.refused and s.pair not in doubted]
    memory = {seat: view.memory for seat, view in asked.items()}
    return setting_phases(steps, untried - doubted, [primary], memory)
