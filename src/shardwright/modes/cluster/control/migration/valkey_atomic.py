"""Moves slots with Valkey's atomic slot migration. For that of Redis, see `redis_atomic`.

The source streams a snapshot and all later changes, then hands over all slots in one step. If a migration fails, the
source keeps all slots and keys.

The source then deletes all keys of these slots at once, and answers neither clients nor other nodes meanwhile. So the
slots of a large source move in windows. The servers also can't limit the bandwidth of a migration. To keep a limit, the
windows are small, with pauses in between.

A migration continues on the servers when the run that started it is killed. If one is still running, this module waits
for it and starts no other. The next look at the cluster shows which slots it moved.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.model.progress import Moment, Progress, ProgressEvent
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Answer, Command, ReplyError, Silence
from shardwright.modes.cluster.control.migration.slot_windows import WINDOW, windows
from shardwright.modes.cluster.control.observation.databases import read_load
from shardwright.modes.cluster.migration_commands import CANCEL, migrate_slots
from shardwright.ports import Clock, Transport
from shardwright.server.work import move_work
from shardwright.waiting import Wait

LIMIT = 3600.0
"""Seconds after which a migration is cancelled."""
TIMEOUT = 30.0
"""Seconds for one exchange."""
MOST_KEYS = 100_000
"""Keys of a window. A source deletes that many in a fraction of a second."""
_ENDS = frozenset({"success", "failed", "cancelled"})
_ASK: Command = ("CLUSTER", "GETSLOTMIGRATIONS")


def migrate_atomically(
    steps: Sequence[MigrateSlots], transport: Transport, clock: Clock, progress: Progress, pace: BandwidthLimit
) -> dict[MigrateSlots, str]:
    """Carry out all steps. Returns the steps that failed, and why."""
    if not steps:
        return {}
    sources = {step.node for step in steps}
    if await_running(sources, transport, clock, progress):
        return dict.fromkeys(steps, "slots were still moving since an earlier run; they have moved now")
    if pace.limited or any(read_load(source, transport, TIMEOUT).keys > MOST_KEYS for source in sorted(sources)):
        return _in_windows(steps, transport, clock, progress, pace)
    return _at_once(steps, transport, clock, progress)


def _in_windows(
    steps: Sequence[MigrateSlots], transport: Transport, clock: Clock, progress: Progress, pace: BandwidthLimit
) -> dict[MigrateSlots, str]:
    """Move one window of each source at a time.

    After a failed window, the rest of its step is skipped; slots that have moved stay moved.
    """
    queues: dict[Seat, list[MigrateSlots]] = {}
    for step in steps:
        queues.setdefault(step.node, []).append(step)
    room = pace.share(WINDOW, len(queues))
    rows = {
        node: iter([window for step in own for window in windows(step, room, transport, most_keys=MOST_KEYS)])
        for node, own in queues.items()
    }
    failed: dict[MigrateSlots, str] = {}
    done, total = 0, sum(len(step.slots) for step in steps)

    def tell_of_all(event: ProgressEvent) -> None:
        progress(replace(event, done=done, of=total))

    while rows:
        now = {node: window for node, rest in rows.items() if (window := next(rest, None)) is not None}
        rows = {node: rest for node, rest in rows.items() if node in now}
        going = [window for window in now.values() if window.step not in failed]
        pace.begin()
        ended = _at_once([window.part for window in going], transport, clock, tell_of_all)
        failed |= {window.step: ended[window.part] for window in going if window.part in ended}
        done += sum(len(window.slots) for window in going if window.part not in ended)
        tell_of_all(ProgressEvent(Moment.WAITING, "move slots", "atomic migration"))
        pace.spend(sum(window.size for window in going))
    return failed


def _at_once(
    steps: Sequence[MigrateSlots], transport: Transport, clock: Clock, progress: Progress
) -> dict[MigrateSlots, str]:
    """Start all steps at once and wait for them.

    Each source queues its own migrations. Returns the steps that failed, and why.
    """
    by_source: dict[Seat, list[MigrateSlots]] = {}
    for step in steps:
        by_source.setdefault(step.node, []).append(step)
    begun = {n: [migrate_slots(s.slots, s.target_id) for s in own] for n, own in by_source.items()}
    answers = transport.ask(begun, timeout=TIMEOUT)
    failed: dict[MigrateSlots, str] = {}
    for node, own in by_source.items():
        failed |= _refused(own, answers[node])
    return failed | _await_ends([s for s in steps if s not in failed], transport, clock, progress)


def _await_ends(
    steps: Sequence[MigrateSlots], transport: Transport, clock: Clock, progress: Progress
) -> dict[MigrateSlots, str]:
    failed: dict[MigrateSlots, str] = {}
    running, total = list(steps), sum(len(s.slots) for s in steps)
    if not running:
        return failed
    wait = Wait(clock, LIMIT, 0.02, progress=progress, phase="move slots")
    wait.work = ServerWork(transport, {step.node for step in steps}, move_work)
    for look, _ in enumerate(wait):
        answers = transport.ask({s.node: [_ASK] for s in running}, timeout=TIMEOUT)
        for step in list(running):
            state, message = _state(step, answers[step.node])
            if state in _ENDS:
                running.remove(step)
                if state != "success":
                    failed[step] = f"{state}: {message or 'no reason given'}"
        left = sum(len(s.slots) for s in running)
        wait.tell("atomic migration", total - left, total)
        if not running:
            break
        if look > 0:
            wait.pause = min(wait.pause * 1.5, 0.5)
    for step in running:
        transport.ask({step.node: [CANCEL]}, timeout=TIMEOUT)
        failed[step] = f"not done after {LIMIT:.0f} s; cancelled, the source keeps the slots"
    return failed


def await_running(nodes: Iterable[Seat], transport: Transport, clock: Clock, progress: Progress) -> bool:
    """Wait until no source is migrating slots. Returns whether any source was."""
    asked = {node: [_ASK] for node in nodes}
    wait = Wait(clock, LIMIT, 0.2, progress=progress, phase="move slots")
    any_was_busy = False
    for _ in wait:
        answers = transport.ask(asked, timeout=TIMEOUT)
        busy = [node for node, answer in answers.items() if any(_moving(job) for job in _jobs(answer))]
        if not busy:
            break
        any_was_busy = True
        wait.tell(f"{busy[0]} still moves slots since an earlier run")
    return any_was_busy


def _moving(job: Mapping[str, str]) -> bool:
    return job.get("operation", "").upper() == "EXPORT" and job.get("state") not in _ENDS


def _refused(steps: Sequence[MigrateSlots], answer: Answer) -> Mapping[MigrateSlots, str]:
    if isinstance(answer, Silence):
        return dict.fromkeys(steps, f"{answer.seat}: {answer.detail}")
    pairs = zip(steps, answer, strict=False)
    return {step: reply.message for step, reply in pairs if isinstance(reply, ReplyError)}


def _state(step: MigrateSlots, answer: Answer) -> tuple[str, str]:
    """State and message of the newest migration of exactly these slots to this target; empty if none is listed."""
    if isinstance(answer, Silence):
        return "failed", f"{answer.seat}: {answer.detail}"
    for job in _jobs(answer):
        slots = SlotSet.parse(job.get("slot_ranges", "").replace(" ", ","))
        if job.get("target_node") == step.target_id and slots == step.slots:
            return job.get("state", ""), job.get("message", "").strip()
    return "", ""


def _jobs(answer: Answer) -> list[dict[str, str]]:
    """The migrations that the server lists, newest first. The server sends each as a flat list of names and values."""
    rows = answer[0] if not isinstance(answer, Silence) and answer else None
    lists = [row for row in rows if isinstance(row, list)] if isinstance(rows, list) else []
    words = [[w.decode("utf-8", "replace") if isinstance(w, bytes) else str(w) for w in row] for row in lists]
    return [dict(zip(row[::2], row[1::2], strict=False)) for row in words]
