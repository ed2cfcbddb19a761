"""The stage of `stop`: Sentinels and sidecars, then the replicas, then the primaries.

The order is what prevents a failover. A primary without replicas has nobody to hand over to, and nobody replaces it.
It saves every write that it has acknowledged before it exits. A run after a killed one finds the rest of that order.

Half a stop serves nobody. So after a signal, the run ends its phase and starts everything again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field

from shardwright.app.executor import execute
from shardwright.app.job import Job, PlatformStep
from shardwright.app.last_copies import losses_of, refuse_hidden_keys
from shardwright.app.power.start import start
from shardwright.app.session import Session
from shardwright.app.site import Power
from shardwright.errors import ApplyError, PlanError, ShardwrightError
from shardwright.interrupts import Interrupt, postponed
from shardwright.members.replication.control.last_writes import (
    answering,
    mark_stopping,
    read_copies,
    refuse_writes,
    writes_paused,
)
from shardwright.members.replication.stop_hazards import CopyState, last_copy_hazards, stop_hazards
from shardwright.members.run_context import RunContext
from shardwright.members.settings.server_configuration import STOP_SECONDS
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Phase, Plan, Restart
from shardwright.model.process import seat_name
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.wording import count, listed

SIGNAL_LIMIT = 2 * STOP_SECONDS
"""Seconds for which a signal waits: servers may have to save their data, and to load it again."""
_MARK = "mark the stop"
_ENDING = "finish an earlier stop"
_SENTINELS = "stop Sentinels and sidecars"
_PAUSE = "pause writes"
_REFUSE = "refuse writes"
_REPLICAS = "stop replicas"
_PRIMARIES = "stop primaries"


@dataclass(frozen=True, slots=True)
class MarkStopping:
    """Note on a server that a stop has begun, so that `status` can name it if the run is killed."""

    node: Seat

    def __str__(self) -> str:
        return f"mark {self.node} as stopping"


@dataclass(frozen=True, slots=True)
class PauseWrites:
    """Hold the writes of a primary back until it stops, and wait until its replicas have the earlier ones."""

    node: Seat

    def __str__(self) -> str:
        return f"pause writes on {self.node} until its replicas have them all"


@dataclass(frozen=True, slots=True)
class RefuseWrites:
    """Like `PauseWrites`, but clients get an error."""

    node: Seat

    def __str__(self) -> str:
        return f"refuse writes on {self.node}, which loses its volume, and wait until its replicas have them all"


@dataclass(frozen=True, slots=True)
class Stop(PlatformStep):
    """Stop a process until somebody starts it. A `dormant` one does not run, but the platform would start it."""

    node: Seat
    dormant: bool = False

    def __str__(self) -> str:
        name = seat_name(self.node)
        return f"keep {name} from starting by itself" if self.dormant else f"stop {name}"


StopStep = MarkStopping | PauseWrites | RefuseWrites | Stop


def stop(session: Session) -> None:
    """Stop all processes of the deployment, and read from the platform that none runs.

    Raises:
        ShardwrightError: the stop was refused, or a process did not end. The next run continues.
    """
    with postponed(SIGNAL_LIMIT) as interrupt, session.context() as context:
        job = _Stopping(session, session.site.power(), context, interrupt)
        try:
            with job.pauses:
                execute(session, job)
        except ShardwrightError:
            # A server that did not end needs a person. Before that, nothing speaks against serving on.
            has_ended_servers = not job.begun.isdisjoint((_ENDING, _REPLICAS, _PRIMARIES))
            if _MARK in job.begun and (interrupt.arrived or not has_ended_servers):
                _serve_again(session)
            raise


def _serve_again(session: Session) -> None:
    name = session.environment.spec.name
    session.warn(f"the stop did not finish, so {name} is started again")
    try:
        session.look()
        start(session)
    except ShardwrightError as error:
        text = f"{name} is still partly stopped: {error.message} [{error.code}]"
        session.warn(session.worded(f"{text}\n  hint: to serve clients again: shardwright start {ENVIRONMENT}"))


@dataclass
class _Stopping(Job[StopStep]):
    """If the run fails, closing `pauses` lets writes continue.

    `begun` has the names of the phases so far. `_servers` are those that run, and were not told to stop.
    """

    session: Session
    power: Power
    context: RunContext
    interrupt: Interrupt
    pauses: ExitStack = field(default_factory=ExitStack)
    begun: set[str] = field(default_factory=set)
    _servers: Sequence[Seat] = field(default=())
    subject = "the stop"

    def plan(self) -> Plan[StopStep]:
        running, ending = self.power.running(), self.power.ending()
        self._refuse_strangers(running)
        self._servers = [seat for seat in running if self.power.is_server(seat) and seat not in ending]
        others = [seat for seat in running if seat not in self._servers and seat not in ending]
        self.power.require_stoppable()
        refuse_hidden_keys(self.session, self._servers)
        servers = self._plan_servers()
        marks = [Phase(_MARK, tuple(map(MarkStopping, self._servers)))] if self._servers else []
        return Plan(
            (*marks, *_stopping(_ENDING, ending), *_stopping(_SENTINELS, others), *servers.phases), servers.hazards
        )

    def carry_out(self, phase: Phase[StopStep], progress: PhaseProgress) -> None:
        self._end_if_interrupted()
        self.begun.add(phase.name)
        if phase.name == _MARK:
            mark_stopping([step.node for step in phase.steps], self.context.transport)
            return
        if phase.name == _PAUSE:
            self.pauses.enter_context(writes_paused([step.node for step in phase.steps], self.context))
            return
        if phase.name == _REFUSE:
            refuse_writes([step.node for step in phase.steps], self.context)
            return
        seats = [step.node for step in phase.steps if isinstance(step, Stop) and not step.dormant]
        try:
            self.power.stop(seats, progress, last=phase.name == _PRIMARIES)
        except ShardwrightError:
            # Ctrl-C also ends a script on this machine. A start would take the processes that still save for running.
            if self.interrupt.arrived:
                self.power.stop(seats, progress)
            raise

    def rest(self, plan: Plan[StopStep]) -> Plan[StopStep]:
        self._end_if_interrupted()
        done, *left = (phase.name for phase in plan.phases)
        has_sentinels = self.session.environment.spec.sentinel is not None
        if has_sentinels and done in (_ENDING, _SENTINELS) and _SENTINELS not in left:
            # The Sentinels have just ended. They may have begun a failover.
            return self._plan_servers()
        return super().rest(plan)

    def announce(self, plan: Plan[StopStep]) -> None:  # noqa: ARG002 - as in `Job`
        self.context.announce([Restart(seat, "it stops") for seat in self._servers])

    def remarks(self, plan: Plan[StopStep]) -> Iterable[str]:
        return () if plan.steps else (f"nothing of {self.session.environment.spec.name} runs",)

    def finish(self) -> None:
        self.pauses.close()
        name = self.session.environment.spec.name
        if left := self.power.running():
            text = f"{count(len(left), 'process', 'processes')} of {name} still ran after the stop: {listed(left)}"
            raise ApplyError("stop-incomplete", text, hint="find out what starts them; then run the same command again")
        self.session.notes.append(f"nothing of {name} runs; to start it: shardwright start {ENVIRONMENT}")

    def _end_if_interrupted(self) -> None:
        if self.interrupt.arrived:
            raise ApplyError("interrupted", "a signal has ended the stop", hint="to stop, run the same command again")

    def _refuse_strangers(self, running: Sequence[Seat]) -> None:
        servers = self.session.environment.servers
        if strangers := answering({*servers.nodes, *servers.spares}.difference(running), self.context.transport):
            text = f"a server answers at {listed(strangers)}, but no deploy has started it, so it can't be stopped here"
            raise PlanError("stop-incomplete", text, hint="stop it with whatever runs it; or take it over first")

    def _plan_servers(self) -> Plan[StopStep]:
        spec = self.session.environment.spec
        copies, silences = read_copies(self._servers, self.context.transport)
        hazards = [*stop_hazards(copies, silences, sharded=spec.mode.sharded, aof=spec.persistence.aof)]
        losses = losses_of(self.session) if self._servers else {}
        if self._servers:
            text = f"{spec.name} serves no client until you start it again: {listed(sorted(self._servers))}"
            hazards.insert(0, Hazard(HazardKind.STOPS_SERVERS, spec.name, text))
            hazards += last_copy_hazards(self._servers, copies, losses)
        return Plan(tuple(self._server_phases(copies, losses)), tuple(hazards))

    def _server_phases(self, copies: Mapping[Seat, CopyState], losses: Mapping[Seat, str]) -> Iterator[Phase[StopStep]]:
        followed = [seat for seat, copy in copies.items() if copy.is_primary and copy.acknowledged]
        # Sentinels that still run would take a paused primary for a dead one.
        if followed and not self.power.sentinels_stay:
            yield Phase(_PAUSE, tuple(map(PauseWrites, followed)))
        elif losing := [seat for seat in followed if seat in losses]:
            yield Phase(_REFUSE, tuple(map(RefuseWrites, losing)))
        replicas = [seat for seat, copy in copies.items() if not copy.is_primary]
        yield from _stopping(_REPLICAS, replicas)
        primaries = [Stop(seat) for seat in self._servers if seat not in replicas]
        dormant = [Stop(seat, dormant=True) for seat in self.power.dormant()]
        yield Phase(_PRIMARIES, (*primaries, *dormant))


def _stopping(name: str, seats: Iterable[Seat]) -> Iterator[Phase[StopStep]]:
    if steps := tuple(map(Stop, seats)):
        yield Phase(name, steps)
