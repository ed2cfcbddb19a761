"""`RollingReboot`: the job of `reboot`, for both modes. It knows hosts only as `Machine`.

Each host gets a note before each stage that must not be repeated blindly. Roles are never noted: they are read again
before each handover and each reboot, and the rest of the plan follows from them and from the notes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from shardwright.app.job import HostStep, Job
from shardwright.app.reboot.resume import Task
from shardwright.engines import Version
from shardwright.engines.known_modules import SEARCH
from shardwright.errors import ApplyError, PlanError
from shardwright.members.replication.control.await_saved import await_saved
from shardwright.members.replication.control.compare_indexes import replicas_without_index
from shardwright.members.replication.control.compare_replicas import differing_replicas
from shardwright.members.replication.control.copy_buffers import buffer_hazards
from shardwright.members.replication.control.disk_cause import LOOK_CLOSER
from shardwright.members.replication.control.last_copies import read_last_copy_hazards
from shardwright.members.replication.control.save_files import rewrite_aofs
from shardwright.members.replication.maintenance import (
    Group,
    after,
    downtime_hazards,
    handover_hazards,
    handovers,
    next_host,
    require_readable,
    require_stranded_first,
    stranded_hosts,
    with_lacking_indexes,
)
from shardwright.members.replication.roll import may_have_damaged_aof
from shardwright.members.replication.sync_memory import require_sync_memory
from shardwright.members.replication.unsaved_copies import unsaved
from shardwright.members.run_context import RunContext
from shardwright.model.consent import require_allowed
from shardwright.model.option_words import ENVIRONMENT, LOGS_LINE
from shardwright.model.plan import Failover, Hazard, Phase, Plan, Restart, Until
from shardwright.model.progress import PhaseProgress
from shardwright.model.reboot import BootState, Note, Turn
from shardwright.model.seat import Seat
from shardwright.model.start_state import storage_losses
from shardwright.modes.mode import Maintenance
from shardwright.server.modules import may_have_module
from shardwright.waiting import Wait


@dataclass(frozen=True, slots=True)
class HandOver(HostStep):
    """Move one primary off the host."""

    failover: Failover


@dataclass(frozen=True, slots=True)
class Patch(HostStep):
    """Run the user's command or operations."""


@dataclass(frozen=True, slots=True)
class Reboot(HostStep):
    """Reboot the host, and wait until it is back."""


@dataclass(frozen=True, slots=True)
class RestartReplaced(HostStep):
    """On a host that needs no reboot, restart the processes whose program was replaced."""


@dataclass(frozen=True, slots=True)
class CatchUp(HostStep):
    """Wait until the shards with a server on the host have copied all that their primaries had after its return."""


@dataclass(frozen=True, slots=True)
class Spread:
    """After the last host, move one primary for the sake of balance."""

    failover: Failover

    def __str__(self) -> str:
        return f"{self.failover}, to spread the primaries"


RebootStep = HandOver | Patch | Reboot | RestartReplaced | CatchUp | Spread


CATCH_UP_LIMIT = 600.0
"""Seconds for linked replicas to reach their primaries, and for the rewrite of an append-only file."""
TRIES = 3
"""How often a failover is planned for one shard before the run gives up."""


class Machine(Protocol):
    """One host. Each method may raise `ShardwrightError`."""

    def look(self) -> BootState:
        """Read its boot ID and its note."""

    def keep(self, note: Note) -> None:
        """Write its note."""

    def forget(self) -> None:
        """Remove its note."""

    def needs_reboot(self) -> bool:
        """Whether its system asks for a reboot."""

    def patch(self, *, resumed: bool) -> None:
        """Run the user's command or operations. `resumed`: an earlier run may have started them."""

    def engine(self) -> tuple[str, Version]:
        """Refuse the host if its servers could not start again. Returns the engine that they would start with."""

    def reboot(self, boot: str) -> None:
        """Reboot it unless its ID is no longer `boot`, and wait until it is back."""

    def restart_replaced(self) -> None:
        """Restart the servers and Sentinels whose program was replaced. Call `engine` first."""


_BEGIN: Phase[RebootStep] = Phase("give each host a note", ())
_CHECK: Phase[RebootStep] = Phase("check that the servers can start again", ())
_END: Phase[RebootStep] = Phase("note the skipped hosts as done", ())


@dataclass(frozen=True, slots=True)
class _Check:
    """What a patched host has answered: whether it is to reboot, and the engine that its servers would start with."""

    reboots: bool
    product: str
    version: Version


@dataclass
class RollingReboot(Job[RebootStep]):
    """Gives each host its turn, and then spreads the primaries. After an error, no later host is touched.

    Attributes:
        machines: the hosts, in the order of the spec.
        task: what to do on each.
        servers: reads and changes the roles.
        context: the connections and options of the run.
        prove: verifies the deployment at the end, and returns whether it is healthy.
        turns: how far each host has come; at first, the result of `earlier_turns`.
        due: the hosts that get a turn in this run, once it is planned.
    """

    machines: Mapping[str, Machine]
    task: Task
    servers: Maintenance
    context: RunContext
    prove: Callable[[], bool]
    turns: dict[str, Turn] = field(default_factory=dict)
    due: list[str] = field(default_factory=list)
    _host: str = ""
    """The host whose turn it is; empty between turns."""
    _checks: dict[str, _Check] = field(default_factory=dict)
    _seats: Sequence[Seat] = ()
    _failovers_in_a_row: int = 0
    subject = "the reboot"

    def plan(self) -> Plan[RebootStep]:
        """See `Job.plan`.

        Raises:
            PlanError: ``handover-to-older``, ``engine-older``, ``sync-lacks-memory``, ``reboot-need-unknown``,
                ``replica-differs``.
        """
        self.due = [name for name in self.machines if self._is_due(name)]
        if not self.due and not self.turns:
            return Plan()
        groups = self.servers.look()
        self._seats = [member.seat for group in groups for member in group.members]
        require_stranded_first(groups, self.due)
        if not self.task.patches:  # nothing will bring another engine
            for name in sorted(stranded_hosts(groups).intersection(self.due)):
                require_readable(groups, name, *self.machines[name].engine())
        hazards = [hazard for name in self.due for hazard in downtime_hazards(groups, name)]
        hazards += self._last_copy_hazards()
        hazards += self._buffer_hazards(groups)
        mode_hazards = self.servers.hazards(self.due)
        self.context.keys.allow(hazards)
        self._require_memory(groups)
        lacking = self._replicas_without_index(groups)
        phases = (_BEGIN, *self._phases(with_lacking_indexes(groups, lacking)))
        for step in _failovers(phases):
            if step.node in lacking:
                raise _unfit_successor(step, f"{lacking[step.node]}, and so does each other replica that could")
        return Plan(phases, (*hazards, *mode_hazards, *handover_hazards(groups, _failovers(phases))))

    def carry_out(self, phase: Phase[RebootStep], progress: PhaseProgress) -> None:
        """See `Job.carry_out`."""
        self._failovers_in_a_row = self._failovers_in_a_row + 1 if self.delegates(phase) else 0
        if phase is _BEGIN:
            self._note_all(Turn.WAITING, [name for name in self.machines if name not in self.turns])
        elif phase is _CHECK:
            self._check(self._host)
        elif phase is _END:
            self._note_all(Turn.DONE, self._unfinished(self.machines))
        for step in phase.steps:
            self._take(step, progress)

    def rest(self, plan: Plan[RebootStep]) -> Plan[RebootStep]:
        """See `Job.rest`. Roles may change at any time, so it reads them and plans again.

        Raises:
            PlanError: ``handover-to-older``, ``engine-older``.
            ApplyError: ``does-not-converge``, or the servers do not settle.
        """
        if any(isinstance(step, Patch | Reboot | RestartReplaced) for step in plan.phases[0].steps):
            # The check or the catch-up follows. Each waits for the servers itself.
            return super().rest(plan)
        if not self._host and (waiting := self._unfinished(self.due)):
            self._host = self._next(self.servers.look(), waiting)
        groups = self._settle_on_disk(self._host, excused=self._host)
        phases = tuple(self._phases(with_lacking_indexes(groups, self._replicas_without_index(groups))))
        if phases:
            self._require_possible(phases[0], groups)
        return Plan(phases)

    def delegates(self, phase: Phase[RebootStep]) -> bool:
        """See `Job.delegates`: the mode carries out failovers."""
        return any(isinstance(step, HandOver | Spread) for step in phase.steps)

    def announce(self, plan: Plan[RebootStep]) -> None:
        """See `Job.announce`."""
        hosts = {step.host for step in plan.steps if isinstance(step, Reboot | RestartReplaced)}
        restarts = [Restart(seat, "its host reboots") for seat in self._seats if seat.host in hosts]
        self.context.announce([*_failovers(plan.phases), *restarts])

    def finish(self) -> None:
        """If the deployment is healthy, remove the notes, so that the next run starts over."""
        if not self.prove() or not self.turns:
            return
        # The note that goes last tells a later run why the others are missing.
        names = sorted(self.turns)
        self._note(names[-1], Turn.ENDED)
        for name in names:
            self.machines[name].forget()

    def _settle_on_disk(self, name: str, *, excused: str) -> Sequence[Group]:
        """Like `Maintenance.settle`. The shards of the host `name` also have their copies on disk then."""
        groups = self.servers.settle(excused)
        for _ in range(TRIES):
            shards = _shards_on(name, groups)
            views = {member.seat: member.view for group in shards for member in group.members}
            if not unsaved(views):
                return groups
            change = await_saved(views, self.context)
            groups = self.servers.settle(excused)
            if not change:
                return groups
        text = f"after {TRIES} waits for the append-only files in the shards of {name}: {change}"
        raise ApplyError("does-not-converge", text, hint=LOOK_CLOSER)

    def _replicas_without_index(self, groups: Sequence[Group]) -> dict[Seat, str]:
        links: dict[Seat, Seat] = {}
        for group in groups:
            if may_have_module(group.primary.view.modules, SEARCH):
                links |= {member.seat: group.primary.seat for member in group.replicas}
        return replicas_without_index(links, self.context)

    def _turn(self, name: str) -> Turn:
        return self.turns.get(name, Turn.WAITING)

    def _unfinished(self, names: Iterable[str]) -> list[str]:
        return [name for name in names if self._turn(name) is not Turn.DONE]

    def _is_due(self, name: str) -> bool:
        turn = self._turn(name)
        if turn is not Turn.WAITING:
            return turn is not Turn.DONE
        return not self.task.if_needed or self.machines[name].needs_reboot() or self.task.patches

    def _next(self, groups: Sequence[Group], waiting: Sequence[str]) -> str:
        if self._host in waiting:
            return self._host
        begun = [name for name in waiting if self._turn(name) is not Turn.WAITING]
        return next_host(groups, begun or waiting)

    def _phases(self, groups: Sequence[Group]) -> Iterator[Phase[RebootStep]]:
        """All that is left to do, if the roles are as in `groups`."""
        waiting = self._unfinished(self.due)
        for position in range(len(waiting)):
            name = self._next(groups, waiting)
            waiting.remove(name)
            failovers = self._handovers(groups, name, waiting, is_next=position == 0)
            yield from self._host_phases(name, failovers)
            groups = after(groups, failovers)
        if self._unfinished(self.machines.keys() - self.due):
            yield _END
        if stranded_hosts(groups):
            return
        for failover in self.servers.spread(groups):
            yield Phase("spread the primaries", (Spread(failover),))

    def _handovers(
        self, groups: Sequence[Group], name: str, waiting: Sequence[str], *, is_next: bool
    ) -> list[Failover]:
        if self._turn(name) is Turn.RETURNING:
            return []
        try:
            return handovers(groups, name, waiting)
        except PlanError:
            if is_next:
                raise
            return []  # a replica that is too old now may be new enough after its own turn

    def _host_phases(self, name: str, failovers: Sequence[Failover]) -> Iterator[Phase[RebootStep]]:
        turn = self._turn(name)
        handing_over = [Phase("hand over", (HandOver(name, str(failover), failover),)) for failover in failovers]
        if self.task.patches and turn in (Turn.WAITING, Turn.PATCHING):
            # The command may disturb the servers, so the primaries leave before it.
            yield from handing_over
            yield Phase(f"patch {name}", (Patch(name, "patch"),))
            yield _CHECK
            yield self._going_down(name)
        elif turn is not Turn.RETURNING:
            # The host needs no patch, or has it. The check takes time, so the handover comes after it.
            if name not in self._checks:
                yield _CHECK
            yield from handing_over
            yield self._going_down(name)
        yield Phase(f"wait for the replicas of {name}", (CatchUp(name, "wait for its replicas"),))

    def _going_down(self, name: str) -> Phase[RebootStep]:
        check = self._checks.get(name)
        if check is not None and not check.reboots:
            step = RestartReplaced(name, "restart the processes whose program was replaced")
            return Phase(f"check for replaced programs on {name}", (step,))
        is_undecided = check is None and self.task.if_needed and self.task.patches
        return Phase(f"reboot {name}", (Reboot(name, "reboot if it asks for that" if is_undecided else "reboot"),))

    def _require_possible(self, phase: Phase[RebootStep], groups: Sequence[Group]) -> None:
        """Refuse the next phase by the roles that were just read."""
        # A host may have come back from its reboot with a wrong clock.
        require_allowed(handover_hazards(groups, _failovers([phase])), self.context.allowed, self.subject)
        if self.delegates(phase) and self._failovers_in_a_row >= TRIES * len(groups):
            found = f"{self._host} still has a primary" if self._host else "the primaries are not spread"
            hint = "something else changes this deployment at the same time; stop it and run again"
            raise ApplyError("does-not-converge", f"after {TRIES} failovers for each shard, {found}", hint=hint)
        if any(isinstance(step, HandOver | Patch | Reboot | RestartReplaced) for step in phase.steps):
            require_stranded_first(groups, [self._host])
            if (check := self._checks.get(self._host)) is not None:
                failovers = [step.failover for step in phase.steps if isinstance(step, HandOver)]
                self._require_readable(after(groups, failovers), check)

    def _require_readable(self, groups: Sequence[Group], check: _Check) -> None:
        try:
            require_readable(groups, self._host, check.product, check.version)
        except PlanError:
            # The command has left the old engine, as under a hold. Once that is gone, the next run must repeat it.
            if self._turn(self._host) is Turn.PATCHED:
                self._note(self._host, Turn.WAITING)
            raise

    def _last_copy_hazards(self) -> Iterator[Hazard]:
        supervisor, seats = self.context.supervisor, self._seats
        losses = storage_losses(supervisor.started()) if supervisor is not None else {}
        for name in self.due:
            stopping = [seat for seat in seats if seat.host == name]
            yield from read_last_copy_hazards(stopping, seats, losses, self.context.transport)

    def _buffer_hazards(self, groups: Sequence[Group]) -> Iterator[Hazard]:
        shards = [group.views for group in groups]
        restarted = [seat for shard in shards for seat in shard if seat.host in self.due]
        return buffer_hazards(restarted, shards, (), self.context)

    def _require_memory(self, groups: Sequence[Group]) -> None:
        starts = self.context.supervisor.started() if self.context.supervisor is not None else {}
        for group in groups:
            primary = group.primary
            sends_copy = group.replicas and any(member.seat.host in self.due for member in group.members)
            if sends_copy and primary.view.keys and primary.seat in starts:
                require_sync_memory(primary.seat, primary.memory, starts[primary.seat].memory)

    def _take(self, step: RebootStep, progress: PhaseProgress) -> None:
        match step:
            case HandOver() | Spread():
                self._fail_over(step.failover)
            case Patch():
                self._patch(step.host)
            case Reboot():
                self._reboot(step.host)
            case RestartReplaced():
                self.machines[step.host].restart_replaced()
                self._note(step.host, Turn.RETURNING)
            case CatchUp():
                self._await_replicas(step.host, progress)
                self._note(step.host, Turn.DONE)
                self._host = ""
                progress.result = f"host {len(self.due) - len(self._unfinished(self.due))} of {len(self.due)} is done"

    def _note(self, name: str, turn: Turn, boot: str = "") -> None:
        self.context.require_lock()
        self.machines[name].keep(Note(self.task.digest, turn, boot))
        self.turns[name] = turn

    def _note_all(self, turn: Turn, names: Sequence[str]) -> None:
        for name in names:
            self._note(name, turn)

    def _fail_over(self, step: Failover) -> None:
        for difference in differing_replicas({step.node: step.primary}, self.context).values():
            raise _unfit_successor(step, difference.text)
        self.servers.fail_over(step)

    def _patch(self, name: str) -> None:
        resumed = self.turns[name] is Turn.PATCHING
        self._note(name, Turn.PATCHING)
        self.machines[name].patch(resumed=resumed)
        self._note(name, Turn.PATCHED)

    def _check(self, name: str) -> None:
        machine = self.machines[name]
        reboots = self.turns[name] is Turn.REBOOTING or not self.task.if_needed or machine.needs_reboot()
        self._checks[name] = _Check(reboots, *machine.engine())
        members = [member for group in self.servers.settle(name) for member in group.members]
        damaged = [member.seat for member in members if member.seat.host == name and may_have_damaged_aof(member.view)]
        if not damaged:
            return
        phase = Phase("rewrite append-only files", (), Until.CONFIGURED, CATCH_UP_LIMIT)
        for seat, why in rewrite_aofs(damaged, phase, self.context).items():
            text = f"{name} was not rebooted, because {seat} could not rewrite its append-only file: {why}"
            hint = f"fix what the server reports, then run the same command again. To read more:  {LOGS_LINE} {seat}"
            raise ApplyError("restart-failed", text, hint=hint)

    def _reboot(self, name: str) -> None:
        state = self.machines[name].look()
        # The reboot that an earlier run has asked for may have happened by now.
        boot = state.note.boot if state.note and self.turns[name] is Turn.REBOOTING else state.boot
        self._note(name, Turn.REBOOTING, boot)
        self.machines[name].reboot(boot)
        self._note(name, Turn.RETURNING)

    def _await_replicas(self, name: str, progress: PhaseProgress) -> None:
        groups = self._settle_on_disk(name, excused="")
        shards = _shards_on(name, groups)
        wanted: dict[Seat, int] = {}
        for group in shards:
            wanted |= {one.seat: group.primary.offset for one in group.replicas if one.seat not in group.stranded}

        def lag() -> str:
            offsets = {member.seat: member.offset for group in self.servers.settle() for member in group.members}
            for seat, offset in wanted.items():
                if offsets[seat] < offset:
                    return f"{seat} is {offset - offsets[seat]:,} bytes behind its primary"
            return ""

        def timed_out(detail: str) -> ApplyError:
            return ApplyError("wait-timed-out", f"after {CATCH_UP_LIMIT:.0f} s, {detail}", hint=LOOK_CLOSER)

        Wait(self.context.clock, CATCH_UP_LIMIT, progress=progress.progress, phase=progress.name).until(lag, timed_out)


def _unfit_successor(step: Failover, difference: str) -> PlanError:
    hint = f"sync it again: shardwright deploy {ENVIRONMENT} --allow recopies-replica  then run the same command again"
    return PlanError("replica-differs", f"{step.node} can't take over: {difference}", hint=hint)


def _failovers(phases: Sequence[Phase[RebootStep]]) -> list[Failover]:
    return [step.failover for phase in phases for step in phase.steps if isinstance(step, HandOver | Spread)]


def _shards_on(name: str, groups: Sequence[Group]) -> list[Group]:
    """The shards that have a member on this host."""
    return [group for group in groups if len(group.beyond(name)) < len(group.members)]
