"""The use case `backup`: saves a snapshot of every shard, as one set in a local directory.

Only one server at a time makes a snapshot, so no host needs memory for two. After the last snapshot, the slots must
have the same owners as before the first one. Otherwise, keys could be in two snapshots, or in none.
"""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from shardwright.adapters import run_metadata
from shardwright.app.backup.data_access import (
    connect,
    finish_restore,
    free_memory,
    members,
    undisturbed,
    unfinished_restore,
    without_differing_replicas,
)
from shardwright.app.backup.local_engine import local_engine
from shardwright.app.backup.second_copy import Retention, copy_backup, read_destination
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import UNANSWERED, ask, read_functions, read_info, read_loads
from shardwright.backups.control.backup_directory import create_set, delete_old_sets, interrupted_set, list_sets
from shardwright.backups.control.copy_shard import NOT_SENT, ShardCopier
from shardwright.backups.control.set_writer import SetWriter
from shardwright.backups.manifest import SPEC, USERS
from shardwright.backups.retention import before_collapse, collapse_finding
from shardwright.backups.sources import copy_step
from shardwright.errors import ApplyError, PlanError, ShardwrightError
from shardwright.model.backup import BackupSet, CopyShard, ShardSnapshot
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.shard_state import ShardState
from shardwright.modes.run_context import RunContext
from shardwright.server.function_libraries import hashes
from shardwright.server.replies import product_of, text_of

TRIES = 2
SETTLE_SECONDS, PAUSE = 60.0, 0.5


@dataclass(frozen=True, slots=True)
class BackupPlan:
    """What a backup copies: one step for each shard."""

    steps: tuple[CopyShard, ...]
    shards: tuple[ShardState, ...]


def plan_backup(session: Session, context: RunContext) -> BackupPlan:
    """Choose the server that copies each shard; changes nothing.

    Raises:
        ShardwrightError: the cluster is not whole or half restored, or a server lacks memory.
    """
    transport = context.transport
    shards = session.mode.settled_shards(transport)
    if name := unfinished_restore(shards, transport):
        text = f"the cluster holds only a part of the backup {name}"
        raise PlanError("restore-unfinished", text, hint=f"{finish_restore(name)}  Then back up")
    loads = read_loads(transport, members(shards))
    memory = free_memory(session, loads)
    sources = without_differing_replicas(session, shards, context)
    return BackupPlan(tuple(copy_step(shard, loads, memory) for shard in sources), shards)


def preview_backup(session: Session) -> None:
    """Add the steps of a backup to the session's notes. For errors, see `plan_backup`."""
    read_destination(session.environment.spec, session.request.copy_to, session.request.via)
    session.find_servers()
    with session.context() as context:
        session.notes += map(str, plan_backup(session, context).steps)
    session.pending = True


def back_up(session: Session) -> None:
    """Make the backup that the request asks for, and add to the session's notes where it is."""
    folder, backup = save_set(session)
    session.notes.append(f"backed up {backup}: {folder}")


def save_set(session: Session) -> tuple[Path, BackupSet]:
    """Save a backup set. If that fails, remove it; but after a full disk, keep the shards that are complete.

    Returns:
        The folder of the set, and its manifest.

    Raises:
        ShardwrightError: the cluster is not whole, a server refused, slots kept moving, or a file can't be written.
    """
    spec, request = session.environment.spec, session.request
    assert request.to is not None
    cluster, second = spec.name, read_destination(spec, request.copy_to, request.via)
    with undisturbed(session) as context:
        plan = plan_backup(session, context)
        resumed = interrupted_set(request.to, cluster) if request.resume else None
        folder = resumed or create_set(request.to, f"{cluster}-{session.run_id}", shared=bool(request.group))
        writer = SetWriter(folder, request.recipients, request.signing_key, request.group)
        try:
            writer.check()
            with local_engine(request.server) as program:
                copier = ShardCopier(context, partial(connect, session), writer, program, session.warn)
                backup = _copied(session, plan, copier)
            writer.finish(backup)
        except BaseException as error:
            full = isinstance(error, ApplyError) and error.code == "backup-not-written"
            if not (resumed or (full and any(folder.glob("*.rdb*")))):
                shutil.rmtree(folder, ignore_errors=True)
            raise
        spared = _sets_to_spare(session, folder, backup)
        if second is None:
            _keep_newest(folder, cluster, request.keep, spared, context)
            return folder, backup
    with session.context() as context:  # a slow copy must not block deploys
        copy_backup(spec, folder, backup, second, Retention(request.keep, [old.name for old in spared]), context)
        try:
            with session.locked():
                _keep_newest(folder, cluster, request.keep, spared, context)
        except PlanError as error:
            session.warn(f"no old backup was deleted: {error.message}")
    return folder, backup


def _sets_to_spare(session: Session, folder: Path, newest: BackupSet) -> list[Path]:
    """Return the last sets before a collapse of keys, and warn of them: once, or whenever `keep` would delete sets."""
    rows = [(path, old) for path, old in list_sets(folder.parent) if old and old.cluster == newest.cluster]
    earlier = [(path, old) for path, old in rows if path != folder]
    precious = before_collapse([*(old for _, old in earlier), newest])
    candidates = earlier if session.request.keep else earlier[-1:]
    spared = [(path, old) for path, old in candidates if old in precious]
    for path, old in spared:
        found = collapse_finding(path, old, newest)
        session.warn(f"{found.message} [{found.code}]\n  hint: {found.hint}")
    return [path for path, _ in spared]


def _keep_newest(folder: Path, cluster: str, keep: int | None, spared: Sequence[Path], context: RunContext) -> None:
    """Delete old sets. The caller holds the lock, because a backup that is still running looks like an interrupted one."""
    for old in delete_old_sets(folder, cluster, keep, spared) if keep is not None else ():
        context.progress(ProgressEvent(Moment.FINISHED, f"delete {old}"))


def _copied(session: Session, plan: BackupPlan, copier: ShardCopier) -> BackupSet:
    """Copy all shards. Try again once if slots or primaries changed meanwhile, or if a snapshot was not complete.

    Raises:
        ShardwrightError: ``backup-slots-moved``, or see `ShardCopier.copy`.
    """
    for left in reversed(range(TRIES)):
        try:
            snapshots = [_copy(plan, n, copier) for n in range(len(plan.steps))]
        except ShardwrightError as error:
            if error.code not in (NOT_SENT, UNANSWERED) or not left:
                raise
            snapshots = []
        after = _settled_shards(session, copier.context)
        if snapshots and _ownership(plan.shards) == _ownership(after):
            return _described(session, after, snapshots, copier)
        if left:
            plan = plan_backup(session, copier.context)
    text = f"slots or primaries changed during the backup, {TRIES} times in a row"
    hint = f"wait until nothing changes the cluster, then back up again. To check: shardwright status {ENVIRONMENT}"
    raise ApplyError("backup-slots-moved", text, hint=hint)


def _copy(plan: BackupPlan, index: int, copier: ShardCopier) -> ShardSnapshot:
    shard, ownership = plan.shards[index], _ownership(plan.shards)
    if snapshot := copier.writer.noted(shard.name, ownership):
        copier.context.progress(ProgressEvent(Moment.FINISHED, f"keep {shard.name} of {snapshot.made}"))
        return snapshot
    snapshot = copier.copy(plan.steps[index], shard, members(plan.shards))
    copier.writer.note(snapshot, ownership)
    return snapshot


def _ownership(shards: Sequence[ShardState]) -> str:
    return "; ".join(shard.ownership for shard in shards)


def _settled_shards(session: Session, context: RunContext) -> tuple[ShardState, ...]:
    """Look at the shards again. If a failover is under way, wait until it is over.

    Raises:
        PlanError: ``slots-unsettled``: the cluster is still not whole after a minute.
    """
    limit = context.clock.now() + SETTLE_SECONDS
    while True:
        try:
            return session.mode.settled_shards(context.transport)
        except PlanError:
            if context.clock.now() > limit:
                raise
        context.clock.sleep(PAUSE)


def _described(
    session: Session, shards: Sequence[ShardState], snapshots: Sequence[ShardSnapshot], copier: ShardCopier
) -> BackupSet:
    """Add the users and `cluster.yml` to the set, and return its manifest."""
    transport, writer, first = copier.context.transport, copier.writer, shards[0].primary
    (listed,) = ask(transport, first, ("ACL", "LIST"))
    users = [text_of(line) for line in listed] if isinstance(listed, list) else []
    files = {USERS: "".join(f"{line}\n" for line in users).encode(), SPEC: session.environment.content}
    product, version = product_of(read_info(transport, first))
    return BackupSet(
        name=writer.folder.name,
        cluster=session.environment.spec.name,
        made=min(snapshot.made for snapshot in snapshots),
        product=product,
        version=version,
        tool_version=run_metadata.tool_version(),
        shards=tuple(snapshots),
        functions=hashes({n: code for shard in shards for n, code in read_functions(transport, shard.primary).items()}),
        users=tuple(line.split()[1] for line in users),
        files=dict(writer.add(name, data) for name, data in files.items()),
    )
