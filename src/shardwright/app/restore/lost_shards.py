"""The use case `restore --into lost-shards`: a deploy that brings lost shards back with the keys of a backup.

The other shards keep their data. `modes.cluster.control.refill` keeps clients from seeing a part of the keys.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from functools import partial, reduce
from operator import or_, sub

from shardwright.app.backup.local_engine import keep_local_engine, local_modules
from shardwright.app.restore import keys as restore
from shardwright.app.restore.planned_servers import planned_rooms, planned_targets
from shardwright.app.restore.preflight import require_copyable, require_fit, require_running_fit
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import ask
from shardwright.backups.control.restore_keys import HiddenKeyWriter, failed
from shardwright.backups.control.restore_proof import ServerWatch, differing_samples, missing_keys, require_none
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_keys import read_keys
from shardwright.backups.control.snapshot_server import loaded_snapshot
from shardwright.errors import PlanError
from shardwright.model.backup import ShardSnapshot
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import worded
from shardwright.model.report import Finding, Severity
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import SlotSet, slot_of
from shardwright.modes.cluster.control.observe import read_state
from shardwright.modes.cluster.control.refill import Refill, plan_refill, refill
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.run_context import RunContext
from shardwright.server.commands import FLUSH_ALL


def announcement(source: SetReader) -> str:
    """Return what a dry run can say without the servers."""
    return f"would restore the lost shards from {source.folder}, made {source.backup.made}"


def require_possible(session: Session, source: SetReader) -> None:
    """Refuse a backup that the servers which do not run yet could not take. Those that run are asked later.

    Raises:
        ShardwrightError: see `require_fit`, `require_room` and `require_copyable`.
    """
    session.find_servers()
    assert isinstance(session.mode, ClusterMode)
    topology = session.mode.topology
    with session.context() as context:
        state = read_state(topology, context.transport)
    followed = {node.primary_id for node in state.nodes.values()}
    lost = [owner.slots for owner in state.strangers if owner.slots and owner.id not in followed]
    missing = [seat for seat in topology.nodes if seat not in state.nodes]
    shards = [ShardState("", slots, 0, seat, ()) for slots, seat in zip(lost, missing, strict=False)]
    if snapshots := _snapshots_for(source, shards):
        hosts = session.site.resources()
        targets = planned_targets(session.environment, hosts)
        require_fit(source, snapshots, targets)
        restore.require_room(session, snapshots, shards, planned_rooms(session.environment, hosts))
        require_copyable(session, source, snapshots, targets)


def preview(session: Session, source: SetReader) -> None:
    """Add the steps of `restore_lost` to the session's notes. Changes nothing. For errors, see there."""
    session.find_servers()
    with session.context() as context:
        made = _plan(session, context, source)
    session.notes += worded((*made.before, made.restore, *made.after)) or (_why_no_keys(made),)
    if made.shards and (refusal := missing_consent(made.hazards, session.request.allow, "the restore")):
        raise refusal


def restore_lost(session: Session, context: RunContext, source: SetReader) -> tuple[Finding, ...]:
    """Restore the slots that have lost all copies. A deploy must follow.

    Raises:
        ShardwrightError: see `plan_refill` and `refill`; or a key could not be written.
    """
    spec, transport, made = session.environment.spec, context.transport, _plan(session, context, source)
    if not made.shards:
        refill(made, context, tuple, tuple)
        folder = shlex.quote(str(source.folder))
        hint = f"if keys are missing: shardwright restore {ENVIRONMENT} --from {folder} --shard NAME"
        return (Finding("not-restored", Severity.WARNING, spec.name, _why_no_keys(made), hint),)
    if refusal := missing_consent(made.hazards, context.allowed, "the restore"):
        raise refusal
    watch = ServerWatch((shard.primary for shard in made.shards), transport)

    def check() -> None:
        for text in watch.losses():
            raise failed(text)

    refill(made, context, lambda: _write(session, context, source, made.shards, check), check)
    text = f"the slots {{}} are restored from {source.backup.name}; writes after {source.backup.made} are missing"
    done = (Finding("restored", Severity.INFO, shard.name, text.format(shard.slots)) for shard in made.shards)
    return *done, *restore.omissions(source, spec)


def _plan(session: Session, context: RunContext, source: SetReader) -> Refill:
    assert isinstance(session.mode, ClusterMode)
    made = plan_refill(session.mode.topology, context, partial(_shards_with_keys, session, source))
    if made.shards:
        _require_slots(source, reduce(or_, (shard.slots for shard in made.shards)))
        restore.require_memory(session, source.backup.shards, made.shards, context.transport)
        require_running_fit(session, source, _snapshots_for(source, made.shards), made.shards, context.transport)
    return made


def _snapshots_for(source: SetReader, shards: Sequence[ShardState]) -> list[ShardSnapshot]:
    return [snapshot for snapshot in source.backup.shards if any(snapshot.slots & shard.slots for shard in shards)]


def _why_no_keys(made: Refill) -> str:
    if not made.unowned:
        return "no shard is lost, so there are no keys to write"
    return (
        f"{len(made.unowned):,} slots are assigned without a restore: a server has their keys, or the backup has none"
    )


def _require_slots(source: SetReader, slots: SlotSet) -> None:
    if lacking := reduce(sub, (one.slots for one in source.backup.shards), slots):
        hint = f"use another backup: shardwright backup list {source.folder.parent}"
        raise PlanError("backup-damaged", f"{source.folder} lacks the lost slots {lacking}", hint=hint)


def _shards_with_keys(session: Session, source: SetReader, slots: SlotSet) -> list[str]:
    """The shards of the backup with keys in these slots. Its manifest can't tell: it counts no keys that expire."""
    _require_slots(source, slots)
    found = []
    for snapshot in source.backup.shards:
        if wanted := snapshot.slots & slots:
            program, modules = keep_local_engine(session), local_modules(session.environment.spec)
            with source.plain(snapshot.file) as file, loaded_snapshot(program, file, modules) as reader:
                if any(slot_of(row[0]) in wanted for _, rows in read_keys(reader, values=False) for row in rows):
                    found.append(snapshot.shard)
    return found


def _write(
    session: Session, context: RunContext, source: SetReader, shards: Sequence[ShardState], check: Callable[[], None]
) -> None:
    """Replace the keys of the new primaries, and prove the result."""
    transport, backup = context.transport, source.backup
    for shard in shards:
        ask(transport, shard.primary, FLUSH_ALL)
    writers = [HiddenKeyWriter(shard, transport, check=check) for shard in shards]
    for snapshot in _snapshots_for(source, shards):
        with restore.loaded(session, source, snapshot, keep_local_engine(session), context) as reader:
            restore.require_readable(reader, writers[0])
            restore.write_keys(snapshot, reader, writers, context)
            require_none(differing_samples(writers, reader))
    require_none(missing_keys(writers, backup.expiring, exact=True, marked=False))
    check()
    restore.save(restore.snapshots_needed(session, shards), backup, context)
