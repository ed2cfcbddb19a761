"""Moves slots with Redis's atomic slot migration: the target fetches a snapshot and later writes, then takes the slots.

Redis does not wait for the target's replicas, and the source deletes its keys at once. Nothing can hold either back: a
pause of writes cancels the import. So slots move in windows. The next one starts only when the target's replicas have
the last one, and a window is cancelled if their link stalls. If the target dies, at most one window is at risk.

Each window costs the source a fork, whose time grows with its data. So windows grow with the data, too.

The first window of a step has one slot. If it can't be imported, the step moves key by key. Later windows do not: a
replica that takes over deletes the keys in the slots of its primary's last failed import, also those that came by key.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from shardwright.engines.product import Capability
from shardwright.errors import ApplyError
from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.run_context import RunContext
from shardwright.model.consent import require_allowed
from shardwright.model.progress import reporting
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Answer, Command, ReplyError, Silence
from shardwright.model.wording import count
from shardwright.modes.cluster.control.migration.move_hazards import index_hazards
from shardwright.modes.cluster.control.migration.redis_atomic_indexes import ArrivingIndexes
from shardwright.modes.cluster.control.migration.redis_atomic_replicas import await_copies
from shardwright.modes.cluster.control.migration.redis_atomic_tasks import (
    LIMIT,
    PHASE,
    TIMEOUT,
    await_deferred_trims,
    await_tasks,
    await_trim,
    cancel_import,
    drop_failed_exports,
    find_task,
    text_in,
)
from shardwright.modes.cluster.control.migration.replication_watch import STALLED, replica_lags
from shardwright.modes.cluster.control.migration.slot_windows import WINDOW, Window, windows
from shardwright.modes.cluster.control.observation.databases import count_outside
from shardwright.modes.cluster.migration_commands import DESCRIBE_IMPORT_COMMANDS, LIST_TASKS, import_slots
from shardwright.modes.cluster.server_features import supports
from shardwright.modes.cluster.state import ClusterState
from shardwright.server.replies import number, parse_fields, printable
from shardwright.server.work import move_work
from shardwright.waiting import Wait

SMALLEST = 32 * 2**20
"""Bytes of a window, on a source with up to 1 GiB."""
SHARE = 1 / 32
"""The share of a larger source's data in one window."""
_HAS_INDEXES = "the target has the search indexes, and RediSearch can crash if it gets them again"
_INFO: Command = ("INFO", "replication", "stats")
_LOOK: tuple[Command, ...] = (("CLUSTER", "INFO"), _INFO, LIST_TASKS)


@dataclass(frozen=True, slots=True)
class _Import:
    """A window whose task runs, and its target at the start: how many commands had failed there, and its replicas."""

    window: Window
    task_id: str
    errors: int
    replicas: int


class SlotImports:
    """Carries out the imports of one phase. After the first failure, it starts no further window.

    Args:
        before: the state that the phase was planned on.
        context: the ports and options of the run.

    Attributes:
        failed: the steps that ended early, and why. Another try may succeed. Slots that have moved stay moved.
    """

    def __init__(self, before: ClusterState, context: RunContext) -> None:
        self._before, self._context, self._transport = before, context, context.transport
        self._queues: dict[MigrateSlots, deque[Window]] = {}
        self._by_key: dict[MigrateSlots, str] = {}
        self._rests: dict[MigrateSlots, SlotSet] = {}
        self._failure = ""
        self._moved = self._total = 0
        self.failed: dict[MigrateSlots, str] = {}

    def run(self, steps: Sequence[MigrateSlots]) -> dict[MigrateSlots, MigrateSlots]:
        """Import what `steps` plan to import. Returns the moves that are left, each with the step that it stands for.

        Raises:
            ApplyError: ``replicas-unconfirmed``; ``step-refused`` if a target has dropped keys, or can't save an index.
            PlanError: ``hazard-not-allowed``, if a move by key would leave a search index behind.
        """
        able = {seat for seat, view in self._before.views.items() if supports(view, Capability.ATOMIC_SLOT_IMPORT)}
        if sources := able.intersection(step.node for step in steps):
            drop_failed_exports(sorted(sources), self._transport)
        if imports := [step for step in steps if step.imported]:
            self._import_all(imports)
        if self._failure:
            self.failed = dict.fromkeys(steps, self._failure)
            return {}
        for step, reason in self._by_key.items():
            with reporting(
                self._context.progress, "change to key by key", f"{count(len(step.slots), 'slot')}; {reason}"
            ):
                await_trim(step.target, self._context)
        by_key = {}
        for step in self._by_key:
            if slots := self._rests.get(step, step.slots):
                by_key[replace(step, slots=slots, atomic=False, imported=False)] = step
        rests = by_key | {step: step for step in steps if not step.imported}
        # The first plan may have counted on an import to bring the search indexes.
        hazards = [*index_hazards(rests, self._before, self._transport)]
        require_allowed(hazards, self._context.allowed, "the move by key")
        return rests

    def _import_all(self, steps: Sequence[MigrateSlots]) -> None:
        targets = sorted({step.target for step in steps})
        if await_tasks(sorted({*targets, *(step.node for step in steps)}), self._context):
            self._failure = "slots were still moving since an earlier run"
            return
        pace = BandwidthLimit(self._context.clock, self._context.bytes_per_second)
        obstacles = self._obstacles(targets)
        if self._failure:
            return
        indexes = ArrivingIndexes(steps, self._before, self._context)
        for step in steps:
            if step.target in obstacles:
                self._by_key[step] = obstacles[step.target]
                continue
            if step in indexes.indexed and indexes.carriers.get(step.target) != step:
                self._by_key[step] = _HAS_INDEXES
                continue
            room = max(SMALLEST, self._before.nodes[step.node].view.load.dataset * SHARE)
            room = min(room, pace.share(WINDOW, len(targets)))
            self._queues[step] = deque(windows(step, room, self._transport, probe=True))
            if step in indexes.indexed:
                self._queues[step] = deque([self._queues[step][0]])
            self._total += sum(len(window.slots) for window in self._queues[step])
        carriers = indexes.indexed & self._queues.keys()
        self._failure = await_copies(
            {step.target for step in (*self._queues, *indexes.indexed)}, self._before, self._context
        )
        while self._queues and not self._failure:
            chosen = self._next_windows()
            pace.begin()
            self._await_ends(self._start(chosen))
            receivers = {window.step.target for window in chosen}
            self._failure = self._failure or await_copies(receivers, self._before, self._context)
            pace.spend(sum(window.size for window in chosen))
        if not self._failure:
            indexes.save()
            for step in carriers - self._by_key.keys():
                self._by_key[step], self._rests[step] = _HAS_INDEXES, step.slots - step.slots.take(1)
        await_deferred_trims({step.node: self._before.views[step.node] for step in steps}, self._context)

    def _obstacles(self, targets: Sequence[Seat]) -> dict[Seat, str]:
        """The targets on which an import would lose keys, and why. Redis would report no error."""
        obstacles = {}
        for seat, answer in self._transport.ask(
            dict.fromkeys(targets, (DESCRIBE_IMPORT_COMMANDS,)), timeout=TIMEOUT
        ).items():
            if isinstance(answer, Silence):
                self._fail(f"{seat}: {answer.detail}")
            elif not isinstance(answer[0], list) or not all(answer[0]):
                obstacles[seat] = f"{seat} does not list all commands that an import needs, such as RESTORE"
        holders = [self._before.nodes[seat] for seat in targets if self._before.nodes[seat].view.keys]
        owned, loads = {node.seat: node.slots for node in holders}, {node.seat: node.view.load for node in holders}
        for seat, keys in count_outside(owned, loads, self._transport, TIMEOUT).items():
            if keys != 0:
                obstacles[seat] = f"{seat} may have keys in slots that it does not own, which an import would delete"
        return obstacles

    def _next_windows(self) -> list[Window]:
        """Windows that share no server. Their steps go last: a source needs a moment before it can fork again."""
        chosen: list[Window] = []
        busy: set[Seat] = set()
        for step in list(self._queues):
            if busy.isdisjoint((step.node, step.target)):
                busy.update((step.node, step.target))
                queue = self._queues.pop(step)
                chosen.append(queue.popleft())
                if queue:
                    self._queues[step] = queue
        return chosen

    def _start(self, chosen: Iterable[Window]) -> list[_Import]:
        by_target = {window.step.target: window for window in chosen}
        requests = {target: (_INFO, import_slots(window.slots)) for target, window in by_target.items()}
        started = []
        for target, answer in self._transport.ask(requests, timeout=TIMEOUT).items():
            if isinstance(answer, Silence):
                self._fail(f"{target}: {answer.detail}")
            elif isinstance(refusal := answer[1], ReplyError):
                self._give_up(by_target[target], f"{target} refuses the import: {printable(refusal.message)}")
            else:
                info = text_in(answer)
                started.append(_Import(by_target[target], text_in(answer, 1), _errors(info), len(replica_lags(info))))
        return started

    def _await_ends(self, running: list[_Import]) -> None:
        wait = Wait(self._context.clock, LIMIT, 0.005, 0.5, self._context.progress, PHASE, routine=False)
        wait.work = ServerWork(self._transport, {one.window.step.node for one in running}, move_work)
        for waited in wait:
            ends = [end for one in running for end in (one.window.step.node, one.window.step.target)]
            answers = self._transport.ask(dict.fromkeys(ends, _LOOK), timeout=TIMEOUT)
            running = [one for one in running if not self._has_ended(one, answers, waited)]
            wait.tell("atomic migration", self._moved, self._total)
            if not running:
                return
        self._fail(f"{running[0].window.step.node} has not given up its slots after {LIMIT:.0f} s")

    def _has_ended(self, one: _Import, answers: Mapping[Seat, Answer], waited: float) -> bool:
        """Judge one look at both ends of an import. Cancel it if it must not go on."""
        source, target = one.window.step.node, one.window.step.target
        ours, theirs = answers[target], answers[source]
        task = find_task(ours, one.task_id)
        if task is None or task.state == "canceled":
            reason = ours.detail if isinstance(ours, Silence) else task.error if task else "it has forgotten its import"
            self._fail(f"{target}: {reason}")
            return True
        if task.is_completed:
            export = find_task(theirs, one.task_id)
            if export is not None and export.is_running:
                return False
            _require_no_errors(one, ours)
            self._moved += len(one.window.slots)
            if isinstance(theirs, Silence):
                self._fail(f"{source}: {theirs.detail}")
            return True
        trouble, stuck = _trouble(one, theirs, ours), task.why_stuck(waited)
        if not trouble and not stuck:
            return False
        task = cancel_import(one.task_id, None if isinstance(theirs, Silence) else source, target, self._transport)
        if task is not None and task.is_completed:
            return False
        if trouble or task is None or task.is_running:
            self._fail(f"the import on {target} ends early: {trouble or stuck}")
        else:
            self._give_up(one.window, f"{target} can't import from {source}: {stuck}")
        return True

    def _give_up(self, window: Window, reason: str) -> None:
        """Move the step key by key if this is its first window. Otherwise, end the phase."""
        if window.slots == window.step.slots.take(1):
            dropped = (window, *self._queues.pop(window.step, ()))
            self._total -= sum(len(one.slots) for one in dropped)
            self._by_key[window.step] = reason
        else:
            self._fail(reason)

    def _fail(self, reason: str) -> None:
        self._failure = self._failure or reason


def _errors(info: str) -> int:
    """How many commands have failed that the server got from its primary, or from the source of an import."""
    return number(parse_fields(info), "unexpected_error_replies")


def _trouble(one: _Import, source: Answer, target: Answer) -> str:
    """What makes it unsafe to go on with a running import, by the answers of its ends to `_LOOK`."""
    step, info = one.window.step, text_in(target, 1)
    if isinstance(source, Silence):
        return f"{step.node}: {source.detail}"
    for seat, answer in ((step.node, source), (step.target, target)):
        if parse_fields(text_in(answer)).get("cluster_state") != "ok":
            return f"{seat} reports that the cluster is down"
    if _errors(info) > one.errors:
        return "some of its commands have failed (see the server's log)"
    if sum(lag < STALLED for lag in replica_lags(info)) < one.replicas:
        return f"one of its replicas has lost its link, or has confirmed nothing for {STALLED} s"
    return ""


def _require_no_errors(one: _Import, target: Answer) -> None:
    errors = _errors(text_in(target, 1)) - one.errors
    if errors > 0:
        raise ApplyError(
            "step-refused",
            f"'{PHASE}' stops: {one.window.step.target} has imported the slots {one.window.slots}, but could not run "
            f"{count(errors, 'command')} with their keys. These keys may be lost",
            hint="the server's log has the commands and their errors; fix the cause, and restore the keys from a backup",
        )
