"""Promotes or attaches replicas while other servers and Sentinels may be silent."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from shardwright.model.plan import Phase, Promote, Replicate, Until
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence, refusal_of
from shardwright.modes.phase_frame import timed_out
from shardwright.modes.run_context import RunContext
from shardwright.modes.sentinel.commands import fail_over, set_option
from shardwright.modes.sentinel.control.carry_out import PhaseRunner
from shardwright.modes.sentinel.control.observe import TIMEOUT, observe
from shardwright.modes.sentinel.parsing import parse_watch, sentinel_questions
from shardwright.modes.sentinel.plan import LIMIT
from shardwright.modes.sentinel.rejoin import rejoin_phases
from shardwright.modes.sentinel.state import Address, State, Watch
from shardwright.modes.sentinel.switchover import PREFERRED
from shardwright.modes.sentinel.topology import PRIORITY, Topology
from shardwright.modes.settings.control.read_restart_needs import RestartNeeds
from shardwright.ports import Transport
from shardwright.server.commands import config_set
from shardwright.server.replies import Unreadable, number
from shardwright.waiting import Wait

_DOWN_AFTER = "down-after-milliseconds"


def promote(topology: Topology, context: RunContext, seat: Seat, *, deposes: bool) -> None:
    """See `Mode.promote`.

    If the primary is silent, a Sentinel must do it. Only that raises the epoch, so that Sentinels which return accept the
    new primary. Otherwise the plan that follows tells the Sentinels.
    """
    state = observe(topology, context.transport)
    view = state.servers.get(seat)
    if view is None or view.primary is None:
        return
    if not deposes and any(other.primary is None for other in state.staying.values()):
        return
    if state.at(view.primary) is None and state.watches:
        sentinel, watch = next(iter(state.watches.items()))
        usual = dict(topology.settings)[PRIORITY]
        with (
            _accepting_old_links(sentinel, watch, topology.primary_name, context.transport),
            _preferring(seat, view.settings.get(PRIORITY, usual), usual, context.transport),
        ):
            _force_failover(topology, context, seat, state)
        return
    runner = PhaseRunner(topology, context, RestartNeeds(), whole=False)
    runner.carry_out(Phase("promote a replica", (Promote(seat),), Until.DETACHED, LIMIT), state)
    if others := tuple(Replicate(other, seat) for other in state.staying if other != seat):
        runner.carry_out(Phase("copy the primary", others, Until.DETACHED, LIMIT), state)


def rejoin(topology: Topology, context: RunContext) -> None:
    """See `Mode.rejoin`."""
    state = observe(topology, context.transport)
    runner = PhaseRunner(topology, context, RestartNeeds(), whole=False)
    for phase in rejoin_phases(topology, state):
        runner.carry_out(phase, state)


@contextmanager
def _accepting_old_links(sentinel: Seat, watch: Watch, name: str, transport: Transport) -> Iterator[None]:
    """In a forced failover, Valkey 9 takes no replica whose link has been down for ten times `down-after-milliseconds`.

    So raise that time for a moment. If the run is killed, the next deploy sets it back.
    """
    usual, silence = (number(watch.options, option) for option in (_DOWN_AFTER, "last-ok-ping-reply"))

    def set_to(milliseconds: int) -> None:
        transport.ask({sentinel: (set_option(name, _DOWN_AFTER, milliseconds),)}, timeout=TIMEOUT)

    set_to(usual + silence // 5)
    try:
        yield
    finally:
        set_to(usual)


@contextmanager
def _preferring(seat: Seat, before: str, usual: str, transport: Transport) -> Iterator[None]:
    """Make this replica the first choice of the Sentinels. After a restart, its guard keeps them from choosing it."""
    transport.ask({seat: (config_set(PRIORITY, PREFERRED),)}, timeout=TIMEOUT)
    priority = before  # unless it is promoted
    try:
        yield
        priority = usual
    finally:
        transport.ask({seat: (config_set(PRIORITY, priority),)}, timeout=TIMEOUT)


def _is_ready_for(replica: Address, watch: Watch) -> bool:
    """Whether the Sentinel has read the new priority of the replica, and can begin a failover."""
    row = watch.replicas.get(replica)
    return row is not None and row.priority == int(PREFERRED) and "failover_in_progress" not in watch.doubts


def _force_failover(topology: Topology, context: RunContext, seat: Seat, state: State) -> None:
    """Ask a Sentinel for a failover without a vote. It takes the replica with the lowest priority.

    It refuses while its news of the replicas is older than 5 s, and it reads them only every 10 s. So ask again.
    """
    phase = Phase("promote a replica", (Promote(seat),), Until.DETACHED, LIMIT)
    sentinel, former, name = next(iter(state.watches)), state.servers[seat].primary, topology.primary_name
    with context.frame.running(phase, str(seat), stepwise=True) as progress:
        done = context.record.begin(phase)
        refusal = ""
        for waited in Wait(context.clock, phase.limit, 0.5):
            watch = _watch_of(sentinel, name, context.transport)
            if watch is not None and watch.primary != former:
                return
            # No look follows the last one, so that one asks for nothing.
            if watch is not None and _is_ready_for(state.servers[seat].at, watch) and waited < phase.limit:
                answers = context.transport.ask({sentinel: (fail_over(name),)}, timeout=TIMEOUT)
                refusal = refusal_of(answers[sentinel])
                if not refusal:
                    done.update(phase.steps)
            progress.tell(refusal or f"{seat} is not the primary yet")
        progress.result = refusal
        hint = "take the silent hosts out of cluster.yml, and deploy: that needs no Sentinel to choose a replica"
        raise timed_out(phase.name, phase.limit, f"{sentinel} says {refusal or 'OK'}", hint)


def _watch_of(sentinel: Seat, name: str, transport: Transport) -> Watch | None:
    """Asks only this Sentinel: a look at all would wait for the silent ones."""
    answer = transport.ask({sentinel: sentinel_questions(name)}, timeout=TIMEOUT)[sentinel]
    with suppress(Unreadable):
        return None if isinstance(answer, Silence) else parse_watch(*answer[1:5])
    return None
