"""The stage of `backup`: saves a set, takes it to its places, and then deletes old ones.

Only the snapshots and the deletion of local sets need the lock: a slow copy must not block deploys.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from shardwright.app.backup.data_access import undisturbed
from shardwright.app.backup.host_place import logins_of, reachable, storage_of
from shardwright.app.backup.new_set import Sources, choose_sources, save_set
from shardwright.app.backup.old_sets import OldSets
from shardwright.app.backup.second_copy import Destination, Retention, copy_backup, read_destination
from shardwright.app.backup_places import note_place
from shardwright.app.executor import execute
from shardwright.app.job import Job
from shardwright.app.session import Session
from shardwright.backups.control.remote_stores import remote_store
from shardwright.backups.control.snapshot_server import refused
from shardwright.backups.retention import lack_of
from shardwright.engines.listpack_fault import is_listpack_refusal
from shardwright.errors import PlanError, ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.model.backup import BackupSet, CopyShard, SnapshotCheck
from shardwright.model.backup_place import Place, Remote, is_on_hosts, read_remote
from shardwright.model.plan import Phase, Plan
from shardwright.model.progress import PhaseProgress

_SNAPSHOTS = "copy the shards"


@dataclass(frozen=True, slots=True)
class Upload:
    """Move the set from this machine to its place."""

    remote: Remote

    def __str__(self) -> str:
        return f"upload to {self.remote}"


BackupStep = CopyShard | Upload | Destination


def back_up(session: Session) -> None:
    """Make the backup that the request asks for, and add to the session's notes where it is.

    Raises:
        ShardwrightError: the cluster is not whole, a server refused, slots kept moving, or a file can't be written.
    """
    request, place = session.request, session.request.to
    assert place is not None
    place = reachable(place, session.environment, session.platform)
    second = read_destination(session.environment.spec, request.copy_to, request.via)
    if isinstance(place, Remote):
        remote_store(place).require_usable()
    with ExitStack() as lock:
        context = lock.enter_context(undisturbed(session))
        execute(session, _Backup(session, context, place, second, lock))


@dataclass
class _Backup(Job[BackupStep]):
    """One backup.

    Attributes:
        context: reaches the servers while the lock is held.
        place: where the set goes.
        second: where a copy of it goes, if any.
        lock: holds the cluster's lock until it is closed.
    """

    session: Session
    context: RunContext
    place: Place
    second: Destination | None
    lock: ExitStack
    _sources: Sources = field(init=False)
    _folder: Path = field(init=False)
    _backup: BackupSet = field(init=False)
    subject = "the backup"

    def plan(self) -> Plan[BackupStep]:
        self._sources = choose_sources(self.session, self.context)
        transfers = [Phase(str(step), (step,)) for step in self._transfers]
        return Plan((Phase(_SNAPSHOTS, self._sources.steps), *transfers))

    def delegates(self, phase: Phase[BackupStep]) -> bool:
        """After a failover, other servers send the snapshots. So `save_set` reports and records which ones do."""
        return phase.name == _SNAPSHOTS

    def carry_out(self, phase: Phase[BackupStep], progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Job`
        match phase.steps:
            case (Upload(remote),) if is_on_hosts(remote):
                self._upload_through_host(remote)
            case (Upload(remote),):
                remote_store(remote, progress=self.session.progress).upload(self._folder)
            case (Destination() as second,):
                self._copy_to(second)
            case _:
                self._save()

    def remarks(self, plan: Plan[BackupStep]) -> Iterator[str]:  # noqa: ARG002 - as in `Job`
        for name in self._sources.down:
            yield f"would leave out {name}, which is down: the backup is partial"

    def finish(self) -> None:
        """Delete old sets. Which ones must go depends on the new set, so no plan can name them."""
        session, backup = self.session, self._backup
        with self._naming_the_backup("complete, in"):
            self._delete_old_sets()
            self.lock.close()
            self._delete_old_copies()
        if backup.partial:
            text = f"this backup is partial: {lack_of(backup)}; no old backup is deleted for it"
            session.warn(f"{text} [backup-partial]")
        with suppress(OSError):  # it only improves hints
            note_place(session.environment, session.request.reports, self.place)
        self._report_refusals()
        unloaded = ", checked without loading" if backup.checked is SnapshotCheck.ENGINE else ""
        session.notes.append(f"backed up {backup}{unloaded}: {self.place / backup.name}")

    def _report_refusals(self) -> None:
        """Only the known fault of some releases is no failure. After any other refusal, perhaps no server loads the set."""
        for snapshot in self._backup.shards:
            if snapshot.checked is not SnapshotCheck.REFUSED:
                continue
            error = refused(Path(snapshot.file), snapshot.refusal)
            if not is_listpack_refusal(snapshot.refusal):
                with self._naming_the_backup("unchecked, but kept in"):
                    raise error
            text = f"{error.message}. Its checksum is right, so the backup is kept, and replaces no checked one"
            self.session.warn(f"{text} [snapshot-not-loaded]\n  hint: {error.hint}")

    @property
    def _transfers(self) -> list[Upload | Destination]:
        upload = Upload(self.place) if isinstance(self.place, Remote) else None
        return [step for step in (upload, self.second) if step is not None]

    def _save(self) -> None:
        self._folder, self._backup = save_set(self.session, self.context, self._sources, self.place)
        if self._transfers:
            self.lock.close()

    def _copy_to(self, second: Destination) -> None:
        with self._naming_the_backup("complete, but only in"):
            old = self._old_sets
            keep = Retention(old.keep, old.kept_names, sorted(old.owner_digests))
            self._copy(second, keep)

    def _upload_through_host(self, remote: Remote) -> None:
        host = storage_of(remote, self.session.environment, self.session.platform).writer(remote.address)
        # The host deletes nothing: `finish` does, after it has compared the sets there.
        self._copy(Destination(remote.address, host, ""), Retention(None, (), ()))

    def _copy(self, to: Destination, keep: Retention) -> None:
        session = self.session
        with session.context() as context, logins_of(session.environment, session.platform) as connections:
            copy_backup(session.environment.spec, self._folder, self._backup, to, keep, context, connections)

    @cached_property
    def _old_sets(self) -> OldSets:
        old = OldSets(self.session, self.place, self._backup, self.session.request.keep)
        old.warn_of_collapse()
        return old

    def _delete_old_sets(self) -> None:
        old = self._old_sets
        if isinstance(self.place, Remote) or self.second is None:
            # A remote needs no lock, and without a transfer the run still has it.
            old.delete()
        elif old.keep is not None:
            # Another backup may have begun during the copy. Its set looks like an interrupted one.
            try:
                with self.session.locked():
                    OldSets(self.session, self.place, self._backup, old.keep).delete()
            except PlanError as error:
                self.session.warn(f"no old backup was deleted: {error.message}")

    def _delete_old_copies(self) -> None:
        request = self.session.request
        if request.keep_copies:
            copies = OldSets(self.session, read_remote(request.copy_to), self._backup, request.keep_copies)
            copies.warn_of_collapse()
            copies.delete()

    @contextmanager
    def _naming_the_backup(self, state: str) -> Iterator[None]:
        """Let an error say where the complete set is."""
        try:
            yield
        except ShardwrightError as error:
            error.context["backup"] = f"{state} {self.place / self._backup.name}"
            raise
