"""The tasks of Redis's atomic slot migration: reads them, cancels them, and waits for those of an earlier run.

An import on the target and an export on the source have the same ID. A server has one task at a time. A task outlives
the run that started it, and a target retries a failed import every second, for ever.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from shardwright.engines.known_modules import SEARCH
from shardwright.engines.product import Capability
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase, PhaseKind, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import CancelImport
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Answer, Command, Reply, Silence
from shardwright.modes.cluster.commands import commands
from shardwright.modes.cluster.migration_commands import LIST_TASKS, cancel_task
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.server_features import supports
from shardwright.ports import Transport
from shardwright.server.load import ServerLoad
from shardwright.server.modules import loaded_module
from shardwright.server.replies import info_of, number, parse_fields, printable
from shardwright.waiting import Wait

LIMIT = 3600.0
"""Seconds after which an import is cancelled."""
START_LIMIT = 30.0
"""Seconds in which the source must accept an import. Redis has no limit of its own for that."""
RETRIES = 3
"""Retries after which an import is cancelled."""
TIMEOUT = 30.0
"""Seconds for one exchange."""
PHASE = "move slots"
_TRIM_DISABLED = "Trim is disabled by module"
_COUNT_TWICE: tuple[Command, ...] = (("MULTI",), ("DBSIZE",), ("INFO", "keyspace"), ("EXEC",))
_STARTING = frozenset(
    {"none", "connecting", "auth-reply", "send-handshake", "handshake-reply", "send-syncslots", "syncslots-reply"}
)


@dataclass(frozen=True, slots=True)
class Task:
    """One import or export, as its server lists it. `error` is the reason of its last failure."""

    id: str
    is_import: bool
    slots: SlotSet
    state: str
    error: str
    retries: int

    @property
    def is_completed(self) -> bool:
        """Whether the slots have changed their owner."""
        return self.state == "completed"

    @property
    def is_failed_export(self) -> bool:
        """Whether the source serves the slots again. It keeps the task, in case the target retries."""
        return not self.is_import and self.state == "failed"

    @property
    def is_running(self) -> bool:
        """Whether the server still works on it."""
        return self.state not in ("completed", "canceled") and not self.is_failed_export

    def why_stuck(self, waited: float) -> str:
        """Why a running import should be cancelled, after `waited` seconds; empty if it should not."""
        # After each move, RediSearch makes its server refuse the next one for up to 5 s.
        awaits_module = _TRIM_DISABLED in self.error and waited < START_LIMIT
        if self.retries >= RETRIES and self.state == "failed" and not awaits_module:
            return f"it failed {self.retries + 1} times: {self.error}"
        if waited >= LIMIT or (waited >= START_LIMIT and self.state in _STARTING):
            return f"its state is {self.state!r} after {waited:.0f} s" + (f": {self.error}" if self.error else "")
        return ""


def text_in(answer: Answer, position: int = 0) -> str:
    """One reply of an answer as text; empty if it is an error, or missing."""
    reply = None if isinstance(answer, Silence) else answer[position]
    return reply.decode("utf-8", "replace") if isinstance(reply, bytes) else ""


def tasks_of(answer: Answer) -> list[Task]:
    """The tasks in an answer whose last reply is that to `LIST_TASKS`. Empty if the server did not list any."""
    rows = None if isinstance(answer, Silence) else answer[-1]
    return [_task(row) for row in rows if isinstance(row, list)] if isinstance(rows, list) else []


def find_task(answer: Answer, task_id: str) -> Task | None:
    """The newest task with this ID; None if the server has none, as after a restart."""
    return next((task for task in tasks_of(answer) if task.id == task_id), None)


def _task(row: list[Reply]) -> Task:
    words = [word.decode("utf-8", "replace") if isinstance(word, bytes) else str(word) for word in row]
    fields = dict(zip(words[::2], words[1::2], strict=False))
    return Task(
        id=fields.get("id", ""),
        is_import=fields.get("operation") == "import",
        slots=SlotSet.parse(fields.get("slots", "").replace(" ", ",")),
        state=printable(fields.get("state", "")),
        error=printable(fields.get("last_error", ""), 300),
        retries=number(fields, "retries"),
    )


def cancel_import(task_id: str, source: Seat | None, target: Seat, transport: Transport) -> Task | None:
    """Cancel an import, unless it has just completed. Returns it as the target lists it afterwards.

    The `source` is told only once the target has given up: it would accept writes again, which the target never gets.
    """
    task = find_task(transport.ask({target: [cancel_task(task_id), LIST_TASKS]}, timeout=TIMEOUT)[target], task_id)
    if source is not None and task is not None and not task.is_running and not task.is_completed:
        transport.ask({source: [cancel_task(task_id)]}, timeout=TIMEOUT)
    return task


def drop_failed_exports(sources: Collection[Seat], transport: Transport) -> None:
    """Cancel the exports that have failed. Until then, their slots can't move key by key."""
    answers = transport.ask(dict.fromkeys(sources, (LIST_TASKS,)), timeout=TIMEOUT)
    failed = {seat: task for seat, answer in answers.items() for task in tasks_of(answer) if task.is_failed_export}
    if failed:
        transport.ask({seat: [cancel_task(task.id)] for seat, task in failed.items()}, timeout=TIMEOUT)


def await_trim(target: Seat, context: RunContext) -> None:
    """Wait until `target` has deleted the keys of a failed import. Until then, it refuses a move by key."""

    def trims() -> int:
        answer = context.transport.ask({target: [("CLUSTER", "INFO")]}, timeout=TIMEOUT)[target]
        return number(parse_fields(text_in(answer)), "cluster_slot_migration_active_trim_running")

    Wait(context.clock, START_LIMIT, 0.05).still_missing(trims)


def await_deferred_trims(views: Mapping[Seat, NodeView], context: RunContext) -> bool:
    """Wait until these servers have deleted the keys that have left them. Returns whether any still had some.

    RediSearch defers that for some seconds, until its older queries have ended. Redis does not report a deferred
    deletion, so these keys would look like the only copies.
    """
    seats = []
    for seat, view in views.items():
        is_primary = view.myself.primary_id is None
        if is_primary and loaded_module(view.modules, SEARCH) and supports(view, Capability.ATOMIC_SLOT_IMPORT):
            seats.append(seat)

    def still_deferred() -> str:
        for seat, answer in context.transport.ask(dict.fromkeys(seats, _COUNT_TWICE), timeout=TIMEOUT).items():
            if _has_departed_keys(answer):
                return f"{seat} has yet to delete the keys that have moved"
        return ""

    if not seats or not still_deferred():
        return False
    Wait(context.clock, START_LIMIT, 0.5, progress=context.progress, phase=PHASE).still_missing(still_deferred)
    return True


def _has_departed_keys(answer: Answer) -> bool:
    """Judge the answer to `_COUNT_TWICE`. DBSIZE leaves out the keys that are due for deletion, but INFO counts them."""
    match None if isinstance(answer, Silence) else answer[-1]:
        case [int(served), bytes(info)]:
            return sum(ServerLoad.of(info_of(info)).databases.values()) > served
    return False


def await_tasks(seats: Collection[Seat], context: RunContext) -> bool:
    """Wait until none of these servers has a task. As a repair, cancel stuck imports. Returns whether any had one."""
    wait = Wait(context.clock, LIMIT, 0.2, progress=context.progress, phase=PHASE)
    any_was_busy = False
    cancelled: set[CancelImport] = set()
    for waited in wait:
        answers = context.transport.ask(dict.fromkeys(seats, (LIST_TASKS,)), timeout=TIMEOUT)
        running = {seat: task for seat, answer in answers.items() for task in tasks_of(answer) if task.is_running}
        if not running:
            break
        any_was_busy = True
        wait.tell(f"{next(iter(running))} still moves slots since an earlier run")
        stuck = {
            CancelImport(seat, t.id, t.slots) for seat, t in running.items() if t.is_import and t.why_stuck(waited)
        }
        if steps := tuple(sorted(stuck - cancelled, key=str)):
            context.record.extend([Phase("cancel imports", steps, Until.DONE, TIMEOUT, kind=PhaseKind.REPAIR)])
            context.transport.ask({step.node: commands(step, context.transport) for step in steps}, timeout=TIMEOUT)
            cancelled |= stuck
    return any_was_busy
