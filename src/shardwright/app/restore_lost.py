"""The use case `restore --allow loses-shard`: a deploy that brings lost shards back with the keys of a backup.

The other shards keep their data. `modes.cluster.control.refill` keeps clients from seeing a part of the keys.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import reduce
from operator import sub
from pathlib import Path

from shardwright.app import restore
from shardwright.app.local_engine import local_engine
from shardwright.app.session import Session
from shardwright.errors import PlanError
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Phase, RestoreSlots, Until
from shardwright.model.report import Finding, Severity
from shardwright.model.shard_state import ShardState
from shardwright.modes.cluster.control.refill import plan_refill, refill
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.modes.run_context import RunContext
from shardwright.server.commands import FLUSH_ALL
from shardwright.storage.control.ask_servers import ask
from shardwright.storage.control.backup_directory import find_set
from shardwright.storage.control.restore_keys import HiddenKeyWriter, failed
from shardwright.storage.control.restore_proof import differing_samples, missing_data, require_none
from shardwright.storage.control.set_reader import SetReader


def restore_lost(session: Session, context: RunContext, place: Path) -> tuple[Finding, ...]:
    """Restore the slots that have lost all copies from the set in `place` (see `find_set`). A deploy must follow.

    Raises:
        ShardwrightError: see `open_set`, `plan_refill` and `refill`; or a key could not be written.
    """
    spec, mode, transport = session.environment.spec, session.mode, context.transport
    if not isinstance(mode, ClusterMode):
        raise PlanError("option-refused", "with Sentinels, there is only one shard", hint="leave out loses-shard")
    source = restore.open_backup(find_set(place, spec.name), session.options)
    made = plan_refill(mode.topology, context)
    if not made.shards:
        hint = f"if keys are missing: shardwright restore {ENVIRONMENT} --from DIRECTORY --shard NAME"
        return (Finding("not-restored", Severity.WARNING, spec.name, "no shard is lost, so no key was written", hint),)
    for shard in made.shards:
        if lacking := reduce(sub, (one.slots for one in source.backup.shards), shard.slots):
            hint = f"use another backup: shardwright backup list {source.folder.parent}"
            raise PlanError("backup-damaged", f"{source.folder} lacks the lost slots {lacking}", hint=hint)
    if refusal := missing_consent(made.hazards, context.allowed, "the restore"):
        raise refusal
    restore.require_memory(session, source.backup.shards, made.shards, transport)
    before = restore.primaries(made.shards, transport)

    def check() -> None:
        if restore.primaries(made.shards, transport) != before:
            raise failed(f"{' or '.join(before)} has restarted, or evicted keys during the restore")

    refill(made, context, lambda: _write(session, context, source, made.shards, check), check)
    text = f"the slots {{}} are restored from {source.backup.name}; writes after {source.backup.made} are missing"
    done = (Finding("restored", Severity.INFO, shard.name, text.format(shard.slots)) for shard in made.shards)
    return *done, *restore.omissions(source, spec)


def _write(
    session: Session, context: RunContext, source: SetReader, shards: Sequence[ShardState], check: Callable[[], None]
) -> None:
    """Replace the keys of the new primaries, and prove the result."""
    transport, backup = context.transport, source.backup
    steps = tuple(RestoreSlots(shard.primary, shard.slots) for shard in shards)
    context.record.extend([Phase("restore", steps, Until.LOADED, 0.0)])
    for shard in shards:
        ask(transport, shard.primary, FLUSH_ALL)
    writers = [HiddenKeyWriter(shard, transport, check=check) for shard in shards]
    with local_engine(session.options.server) as program:
        for snapshot in (one for one in backup.shards if any(one.slots & shard.slots for shard in shards)):
            with restore.loaded(source, snapshot, program, writers, context) as reader:
                restore.write_keys(snapshot, reader, writers, context)
                require_none(fault for writer in writers for fault in differing_samples(writer, reader))
    require_none(missing_data(writers, {}, backup.expiring, exact=True, marked=False))
    check()
    restore.save(restore.snapshots_needed(session, shards), backup, context)
