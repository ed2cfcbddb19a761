"""Saves a snapshot of every shard as one set: which servers send them, and the copying.

After the last snapshot, the slots must have the same owners as before the first one. Otherwise, keys could be in two
snapshots, or in none.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from shardwright.adapters import run_metadata
from shardwright.adapters.scratch import ScratchDirectory
from shardwright.app.backup.copy_attempt import CopyAttempt
from shardwright.app.backup.data_access import (
    finish_restore,
    has_restore_marker,
    members,
    read_memory,
    read_starts,
    unfinished_restore,
    without_differing_replicas,
)
from shardwright.app.backup.local_engine import LocalEngine
from shardwright.app.backup.owner import owner_of
from shardwright.app.session import Session
from shardwright.backups.control.ask_servers import (
    ask,
    ask_info,
    read_functions,
    read_loads,
    read_module_data,
)
from shardwright.backups.control.backup_directory import NOT_WRITTEN, create_set, interrupted_set, writing
from shardwright.backups.control.set_writer import SetWriter
from shardwright.backups.manifest import SPEC, USERS
from shardwright.backups.sources import copy_step, still_valid
from shardwright.engines import Version
from shardwright.errors import ApplyError, PlanError
from shardwright.imports.mark import READ_MARK, mark_in
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet, CopyShard, ShardSnapshot, SnapshotCheck
from shardwright.model.backup_place import PARTIAL, TIME_FORMAT, Place, Remote
from shardwright.model.option_words import ENVIRONMENT, STATUS_LINE
from shardwright.model.progress import reporting
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.server_modules import SearchIndexes
from shardwright.model.shard_state import ShardState
from shardwright.ports import Clock, Transport
from shardwright.server.fork_memory import Fork
from shardwright.server.function_libraries import hashes
from shardwright.server.replies import product_of, text_of
from shardwright.spec.local_files.vaulted_files import plain_file
from shardwright.waiting import Wait

TRIES = 2
SETTLE_SECONDS, PAUSE = 60.0, 0.5


@dataclass(frozen=True, slots=True)
class Sources:
    """The shards as a backup has found them, with the step that copies each.

    `down` names those that it leaves out. `forks` has all servers with data. For `data_mounts`, see `BackupSet`.
    """

    steps: tuple[CopyShard, ...]
    shards: tuple[ShardState, ...]
    down: tuple[str, ...]
    forks: Mapping[Seat, Fork]
    data_mounts: Mapping[str, str]


def choose_sources(session: Session, context: RunContext) -> Sources:
    """Choose the server that copies each shard; changes nothing.

    Raises:
        ShardwrightError: the cluster is not whole or half restored, or a server lacks memory.
    """
    transport = context.transport
    shards, down = _shards(session, transport)
    if down and has_restore_marker(shards, transport):
        text = "the cluster holds only a part of a backup"
        raise PlanError(
            "restore-unfinished",
            text,
            hint=f"first repair the cluster, and finish that restore. To see what is wrong:  {STATUS_LINE}",
        )
    if not down and (name := unfinished_restore(shards, transport)):
        text = f"the cluster holds only a part of the backup {name}"
        raise PlanError("restore-unfinished", text, hint=f"before you back up, {finish_restore(name)}")
    if mark := mark_in(ask(transport, shards[0].primary, READ_MARK)[0]):
        session.warn(f"{mark}, so this backup may lack keys of it [import-unfinished]")
    loads = read_loads(transport, members(shards))
    starts = read_starts(session)
    memory, forks = read_memory(session, loads, starts)
    mounts = {seat.name: start.data_mount for seat, start in starts.items() if start.data_mount}
    sound = without_differing_replicas(session, shards, context)
    return Sources(tuple(copy_step(shard, loads, memory) for shard in sound), shards, down, forks, mounts)


def _shards(session: Session, transport: Transport) -> tuple[tuple[ShardState, ...], tuple[str, ...]]:
    """See `Mode.serving_shards`. Shards may be down only if the request accepts a partial backup."""
    shards, down = session.mode.serving_shards(transport)
    if down and not session.request.partial:
        text = f"the cluster is not healthy: {'; '.join(f'no primary in {name}' for name in down)}"
        hint = (
            f"shardwright deploy {ENVIRONMENT}  until the cluster is proved; or back up the other shards now: --partial"
        )
        raise PlanError("slots-unsettled", text, hint=hint)
    return shards, down


def save_set(session: Session, context: RunContext, sources: Sources, place: Place) -> tuple[Path, BackupSet]:
    """Save a set in `place`, or in a directory that ends with the run if that is remote. Return folder and manifest.

    If that fails, remove the set; but after a full disk, keep the shards that are complete. Steps enter the run's record
    only when the set is complete: until then, there is no backup, and the servers are as they were.

    Raises:
        ShardwrightError: a server refused, slots kept moving, or a file can't be written.
    """
    if isinstance(place, Path):
        return _save_in(place, session, context, sources, place)
    scratch = ScratchDirectory()
    folder, backup = _save_in(session.resources.enter_context(scratch), session, context, sources, place)
    # `restic forget` groups snapshots by the folder's parent, so that must be the same in each run.
    with writing(folder):
        return scratch.lift(folder), backup


def _save_in(
    directory: Path, session: Session, context: RunContext, sources: Sources, place: Place
) -> tuple[Path, BackupSet]:
    request, owner = session.request, owner_of(session.environment, session.platform)
    signing_key = session.resources.enter_context(plain_file(request.signing_key, session.environment.decrypt))
    name = owner.set_name(run_metadata.now().strftime(TIME_FORMAT))
    resumed = interrupted_set(directory, owner) if request.resume else None
    folder = resumed or create_set(directory, name, shared=bool(request.group))
    writer = SetWriter(folder, request.recipients, signing_key, request.group)
    try:
        writer.check()
        with ExitStack() as held:
            copying = _Copying(session, context, writer, LocalEngine(request.server, held))
            backup = replace(copying.copy_all(sources), owner=owner)
            _, engine = copying.engine.get()
        _let_second_pass(backup, context.clock)
        context.require_lock()
        writer = writer.renamed(backup.name)
        writer.finish(backup)
    except BaseException as error:
        full = isinstance(error, ApplyError) and error.code == NOT_WRITTEN
        resumable = isinstance(place, Path) and full and any(writer.folder.glob("*.rdb*"))
        if not (resumed or resumable):
            shutil.rmtree(writer.folder, ignore_errors=True)
        if isinstance(error, ApplyError) and full and isinstance(place, Remote):
            error.hint = "set TMPDIR to a directory with free space for the whole backup"
        raise
    session.steps.add(*(copying.steps[snapshot.shard] for snapshot in backup.shards))
    if engine is not None and backup.checked in (SnapshotCheck.CHECKSUM, SnapshotCheck.TRANSFER):
        found = _not_loaded(backup, *engine)
        session.warn(f"{found.message} [{found.code}]\n  hint: {found.hint}")
    return writer.folder, backup


def _let_second_pass(backup: BackupSet, clock: Clock) -> None:
    """Sets are ordered by their times, which count whole seconds. So the next one must not begin in that of this one."""
    Wait(clock, limit=1.0, pause=0.05).still_missing(lambda: run_metadata.started(run_metadata.now()) == backup.made)


def _not_loaded(backup: BackupSet, product: str, version: Version) -> Finding:
    text = f"{product} {version} on this machine can't read the snapshots of {backup.product} {backup.version}"
    if backup.checked is SnapshotCheck.CHECKSUM:
        text += ", so only their checksums were verified, and the number of keys is an estimate"
    else:
        text += ", and they have no checksum that could be verified. So no old backup is deleted for this one"
    hint = "name a server of that version on this machine: --data server=FILE"
    return Finding("snapshot-not-loaded", Severity.WARNING, backup.cluster, text, hint)


@dataclass
class _Copying:
    """The copying of all shards into one set. `steps` says for each shard how its snapshot has got there."""

    session: Session
    context: RunContext
    writer: SetWriter
    engine: LocalEngine
    steps: dict[str, str] = field(default_factory=dict)
    _snapshots: dict[str, ShardSnapshot] = field(default_factory=dict)

    def copy_all(self, sources: Sources) -> BackupSet:
        """Copy all shards. Try once more those whose snapshots were not complete, or are no longer valid.

        After a snapshot that was not complete, servers take turns: too many at once may have been the cause.

        Raises:
            ShardwrightError: ``backup-slots-moved``, or see `CopyAttempt.copy`.
        """
        self._resume(sources)
        alone = False
        for tries_left in reversed(range(TRIES)):
            pairs = zip(sources.steps, sources.shards, strict=True)
            missing = [(step, shard) for step, shard in pairs if shard.name not in self._snapshots]
            copied = partial(self._add, _ownership(sources.shards))
            attempt = CopyAttempt(self.session, self.context, self.writer, self.engine, copied, last_try=not tries_left)
            attempt.copy(missing, sources.forks, alone=alone)
            shards_now = self._settled_shards()
            if not attempt.failed and _ownership(sources.shards) == _ownership(shards_now):
                snapshots = [self._snapshots[shard.name] for shard in sources.shards]
                return _described(self.session, sources, snapshots, self.context.transport, self.writer)
            if tries_left:
                before, sources, alone = sources, choose_sources(self.session, self.context), attempt.failed
                self._snapshots = still_valid(self._snapshots, before.shards, sources.shards)
                for snapshot in self._snapshots.values():
                    self.writer.note(snapshot, _ownership(sources.shards))
        text = f"slots or primaries changed during the backup, {TRIES} times in a row"
        hint = f"wait until nothing changes the cluster, then back up again. To check: shardwright status {ENVIRONMENT}"
        raise ApplyError("backup-slots-moved", text, hint=hint)

    def _resume(self, sources: Sources) -> None:
        """Keep the shards that an interrupted run has copied from the same owners, unless its engine has refused them."""
        for shard in sources.shards:
            snapshot = self.writer.noted(shard.name, _ownership(sources.shards))
            if snapshot is not None and snapshot.checked is not SnapshotCheck.REFUSED:
                with reporting(self.context.progress, f"keep {shard.name} of {snapshot.made}") as keeping:
                    self._snapshots[shard.name], self.steps[shard.name] = snapshot, keeping.name

    def _add(self, ownership: str, step: CopyShard, snapshot: ShardSnapshot) -> None:
        self.writer.note(snapshot, ownership)
        self._snapshots[step.shard], self.steps[step.shard] = snapshot, str(step)

    def _settled_shards(self) -> tuple[ShardState, ...]:
        """Look at the shards again. If a failover is under way, wait until it is over.

        Raises:
            PlanError: ``slots-unsettled``: the cluster is still not whole after a minute.
        """
        context = self.context
        for _ in Wait(context.clock, SETTLE_SECONDS, PAUSE):
            try:
                return _shards(self.session, context.transport)[0]
            except PlanError as error:
                unsettled = error
        raise unsettled


def _ownership(shards: Sequence[ShardState]) -> str:
    return "; ".join(shard.ownership for shard in shards)


def _described(
    session: Session, sources: Sources, snapshots: Sequence[ShardSnapshot], transport: Transport, writer: SetWriter
) -> BackupSet:
    """Add the users and `cluster.yml` to the set, and return its manifest."""
    shards = sources.shards
    first = shards[0].primary
    (listed,) = ask(transport, first, ("ACL", "LIST"))
    users = [text_of(line) for line in listed] if isinstance(listed, list) else []
    files = {USERS: "".join(f"{line}\n" for line in users).encode(), SPEC: session.environment.content}
    product, version = product_of(ask_info(transport, first))
    loaded = [read_module_data(transport, shard.primary) for shard in shards]
    return BackupSet(
        name=writer.folder.name.removesuffix(PARTIAL) + (PARTIAL if sources.down else ""),
        cluster=session.environment.spec.name,
        made=min(snapshot.made for snapshot in snapshots),
        product=product,
        version=version,
        tool_version=run_metadata.tool_version(),
        shards=tuple(snapshots),
        functions=hashes({n: code for shard in shards for n, code in read_functions(transport, shard.primary).items()}),
        users=tuple(line.split()[1] for line in users),
        files=dict(writer.add(name, data) for name, data in files.items()),
        missing_shards=sources.down,
        data_mounts=sources.data_mounts,
        modules=tuple({one.name: replace(one, arguments=()) for modules, _ in loaded for one in modules}.values()),
        indexes=SearchIndexes.of_all([indexes for _, indexes in loaded]),
    )
