"""Puts data on disk that a run has moved or written, before the run says that it has succeeded.

Servers save by their own schedule. Until then, a power cut would take keys that were safe on another disk before the run.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from shardwright.app.data_safety.missing_keys import newest_record
from shardwright.app.session import Session
from shardwright.errors import ApplyError
from shardwright.members.replication.control.save_files import await_fsync, rewrite_aofs, save_snapshots
from shardwright.members.run_context import RunContext
from shardwright.model.backup import SaveSnapshot
from shardwright.model.option_words import LOGS_LINE
from shardwright.model.plan import Configure, Failover, Phase, RewriteAof, Step, Until, steps_of
from shardwright.model.progress import reporting
from shardwright.model.report import Report
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.servers import staying_servers
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.wording import count
from shardwright.modes.mode import RunResult
from shardwright.waiting import STALL_LIMIT

_PHASE = "save to disk"


def save_moved_data(session: Session, context: RunContext, result: RunResult) -> None:
    """After a deploy: save the shards whose slots have moved, and the servers whose snapshots have come to matter.

    Raises:
        ApplyError: ``persistence-failing``.
    """
    persistence, report = session.environment.spec.persistence, result.report
    names = {*_with_moved_slots(session, report)}
    # With its old keys on its disk, an emptied primary would import their slots after a crash.
    emptied = {row.node for row in report.spares if row.role == "spare" and not row.keys} if names else set()
    if not persistence.aof:
        names.update(_with_old_snapshots(session))
    rows = (row for shard in report.shards for row in (shard.primary, *shard.replicas))
    names &= {row.node for row in rows if row is not None and row.keys}
    names = names | emptied if persistence.uses_disk else emptied
    seats = [seat for seat in staying_servers(session.mode.servers) if seat.name in names]
    if persistence.aof:
        sync_append_only_files(session, context, seats)
    elif seats:
        with reporting(session.progress, _PHASE, count(len(seats), "server")):
            phase = _phase(seats, map(SaveSnapshot, seats))
            session.steps.extend([phase])
            _require_saved(save_snapshots(seats, phase, context))


def sync_append_only_files(session: Session, context: RunContext, seats: Collection[Seat]) -> None:
    """Return when the append-only files of these servers, if they have any, are on disk with all writes so far.

    Raises:
        ApplyError: ``persistence-failing``.
    """
    persistence = session.environment.spec.persistence
    if not seats or not persistence.aof or persistence.fsync == "always":
        return
    if persistence.fsync == "everysec":
        _require_saved(await_fsync(seats, _phase(seats), context))
        return
    # The server leaves its file to the kernel, but it syncs a new one.
    with reporting(session.progress, _PHASE, count(len(seats), "server")):
        phase = _phase(seats, map(RewriteAof, seats))
        session.steps.extend([phase])
        _require_saved(rewrite_aofs([*seats], phase, context))


def _with_moved_slots(session: Session, report: Report) -> Iterator[str]:
    """The members of shards that have got slots. The record of the last deploy shows the moves of a killed run."""
    if not session.environment.spec.mode.sharded:
        return
    has_moved = any(isinstance(step, MigrateSlots | FinishSlot) for step in steps_of(session.steps.phases))
    # Only a deploy renews the record, so other verbs would save again and again.
    record = newest_record(session) if session.request.command is Command.DEPLOY else None
    for shard in report.shards:
        has_new_slots = record is not None and all(shard.slots - earlier.slots for earlier in record.counts)
        if shard.primary is not None and (has_moved or has_new_slots):
            yield from (row.node for row in (shard.primary, *shard.replicas))


def _with_old_snapshots(session: Session) -> Iterator[str]:
    """New primaries, whose snapshots may be older than those of the former ones, and servers with new save points."""
    for step in steps_of(session.steps.phases):
        if isinstance(step, Failover) or (isinstance(step, Configure) and step.setting == "save"):
            yield step.node.name


def _phase(seats: Collection[Seat], steps: Iterable[Step] = ()) -> Phase:
    return Phase(_PHASE, tuple(steps), Until.WHOLE, STALL_LIMIT * len(seats))


def _require_saved(failures: dict[Seat, str]) -> None:
    for seat, why in failures.items():
        hint = f"don't stop its shard. Repair the cause, and run the same command again. Its log:  {LOGS_LINE} {seat}"
        raise ApplyError(
            "persistence-failing", f"{seat} has its keys in memory, wanted them on its disk: {why}", hint=hint
        )
