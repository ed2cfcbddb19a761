"""Refuses a restore that the servers can't take, before it changes anything. A preview makes the same checks.

Servers that run are asked. Those that don't are judged by `cluster.yml`, and by what their hosts have installed.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from itertools import chain

from shardwright.app.backup.local_engine import keep_local_engine, local_modules
from shardwright.app.restore.clocks import require_server_clocks
from shardwright.app.session import Session
from shardwright.backups.backup_modules import index_hazards, module_refusals, unlisted_modules
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_server import NO_MODULE, loaded_snapshot
from shardwright.backups.control.snapshot_trial import copy_refusals, read_target, rule_hazards
from shardwright.backups.restore_target import RestoreTarget, database_refusals, format_refusals, unfit
from shardwright.engines.listpack_fault import Release, listpack_warning
from shardwright.engines.snapshot_formats import format_in
from shardwright.engines.version import Version
from shardwright.errors import ApplyError, PlanError
from shardwright.model.backup import BackupSet, ShardSnapshot
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Hazard
from shardwright.model.progress import reporting
from shardwright.model.server_modules import SearchIndexes
from shardwright.model.shard_state import ShardState
from shardwright.ports import Transport


def running_targets(shards: Sequence[ShardState], transport: Transport) -> list[RestoreTarget]:
    """What the servers of `shards` can take. Replicas count, too: an older one skips the values that it can't read."""
    return [read_target(transport, seat) for shard in shards for seat in (shard.primary, *shard.replicas)]


def require_running_fit(
    session: Session,
    source: SetReader,
    snapshots: Sequence[ShardSnapshot],
    shards: Sequence[ShardState],
    transport: Transport,
    *,
    flushes: bool = False,
) -> None:
    """Ask the servers of `shards`, and call `require_fit` and `require_copyable` for them.

    `flushes`: the restore empties these servers first, which also drops their search indexes.
    """
    targets = running_targets(shards, transport)
    if flushes:
        targets = [replace(target, indexes=SearchIndexes()) for target in targets]
    require_fit(session, source, snapshots, targets)
    refuse(module_refusals(source.backup, session.environment.spec.modules, targets))
    require_server_clocks(session, source, shards, transport)
    require_copyable(session, source, snapshots, targets)


def require_format(source: SetReader, snapshots: Sequence[ShardSnapshot], targets: Sequence[RestoreTarget]) -> None:
    """Raise ``backup-does-not-fit`` unless the servers can read the format of the snapshots."""
    formats = sorted({format_in(source.head(snapshot)) for snapshot in snapshots}, reverse=True)
    refuse(chain.from_iterable(format_refusals(source.backup, number, targets) for number in formats))


def require_fit(
    session: Session, source: SetReader, snapshots: Sequence[ShardSnapshot], targets: Sequence[RestoreTarget]
) -> None:
    """Raise ``backup-does-not-fit`` if no way to restore can bring these snapshots to the servers."""
    require_format(source, snapshots, targets)
    refuse(database_refusals(snapshots, targets))
    for target in targets:
        warn_of_listpacks(session, source.backup, (target.product, target.versions))


def warn_of_listpacks(session: Session, backup: BackupSet, reader: Release) -> None:
    """Warn once if this release may misread some values of the backup."""
    if warning := listpack_warning((backup.product, Version.parse(backup.version)), reader):
        session.announcements.give([warning])


def require_copyable(
    session: Session, source: SetReader, snapshots: Sequence[ShardSnapshot], targets: Sequence[RestoreTarget]
) -> None:
    """Load each snapshot on this machine, and compare it with what the servers can take. Check the memory before.

    Raises:
        ShardwrightError: ``local-engine-failed``, ``snapshot-refused``, ``restore-engine-older``,
            ``local-module-missing``, ``backup-does-not-fit``, or see `require_indexes`.
    """
    require_indexes(session, source, targets)
    with closing(trial_loads(session, source, snapshots)) as loads:
        for snapshot, reader in loads:
            refuse(copy_refusals(snapshot, reader, targets))
            require_consent(session, rule_hazards(snapshot, reader))


def trial_loads(
    session: Session, source: SetReader, snapshots: Sequence[ShardSnapshot]
) -> Generator[tuple[ShardSnapshot, Transport]]:
    """Yield each snapshot while a throw-away server has it. For errors, see `require_copyable`."""
    spec = session.environment.spec
    program = keep_local_engine(session)
    modules = local_modules(spec, program)
    with reporting(session.progress, "try the snapshots on this machine"):
        for snapshot in snapshots:
            try:
                with source.plain(snapshot.file) as file, loaded_snapshot(program, file, modules) as reader:
                    yield snapshot, reader
            except ApplyError as error:
                if error.code == NO_MODULE and (unlisted := unlisted_modules(source.backup, spec.modules)):
                    raise unfit(f"{unlisted}: {error.message}", "list it under modules") from None
                raise


def require_indexes(session: Session, source: SetReader, targets: Sequence[RestoreTarget]) -> None:
    """Raise ``hazard-not-allowed`` if copying the keys would lose search indexes."""
    require_consent(session, index_hazards(source.backup, targets))


def require_consent(session: Session, hazards: Iterable[Hazard]) -> None:
    """Raise ``hazard-not-allowed`` at once. These hazards are not left to the plan: later checks depend on them."""
    if refusal := missing_consent(tuple(hazards), session.request.allow, "the restore"):
        raise refusal


def refuse(refusals: Iterable[PlanError]) -> None:
    """Raise the first of `refusals`, if there is one."""
    for refusal in refusals:
        raise refusal
