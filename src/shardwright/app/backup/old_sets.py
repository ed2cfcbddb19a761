"""What follows a backup in each place that has it: the warning about a collapse of keys, and `--keep`."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice

from shardwright.app.backup.loaded_sets import loaded_names
from shardwright.app.session import Session
from shardwright.backups.control.store import open_store
from shardwright.backups.ownership import likely_own, may_delete
from shardwright.backups.retention import Collapse, Expiry, ListedSet, collapse_finding
from shardwright.errors import ApplyError, ObservationError
from shardwright.model.backup import BackupSet, SnapshotCheck
from shardwright.model.backup_place import Place, place_arguments, time_of
from shardwright.model.progress import reporting
from shardwright.model.wording import count


@dataclass(slots=True)
class _Survey:
    """What one pass over a place has found. Lists have the newest first.

    Attributes:
        has_arrived: whether the new set is whole there.
        spared: the sets that stay, because they have far more keys than the later ones.
        loaded: the newest set that a server has loaded, which stays too.
        unseen: the sets whose manifests the remote has failed to give. Each might be one of these two kinds.
        expired: the deployment's own sets that `keep` leaves no room for.
        doubtful: those that would be expired, if they were known to be its own.
        foreign: how many whole sets belong to other deployments of this name.
        digests: those that the deployment has had in its sets.
    """

    has_arrived: bool = False
    spared: list[ListedSet] = field(default_factory=list)
    loaded: Place | None = None
    unseen: list[Place] = field(default_factory=list)
    expired: list[Place] = field(default_factory=list)
    doubtful: list[Place] = field(default_factory=list)
    foreign: int = 0
    digests: set[str] = field(default_factory=set)


class OldSets:
    """The other sets of a deployment in one place, listed once. Without `keep`, only the previous one matters.

    A place may take backups without showing them. That is no error: nothing is compared or deleted there.
    A partial backup is compared with no other, and replaces none. Nor does one that may be damaged unnoticed.

    Attributes:
        keep: how many whole sets stay; None if nothing may be deleted.
    """

    def __init__(self, session: Session, place: Place, newest: BackupSet, keep: int | None) -> None:
        self._session, self._place, self._newest = session, place, newest
        assert newest.owner is not None
        self._owner = newest.owner
        self._store = open_store(place, progress=session.progress)
        self.keep = None if newest.partial or newest.checked is SnapshotCheck.TRANSFER else keep
        self._found = _Survey() if newest.partial else self._look()

    @property
    def kept_names(self) -> list[str]:
        """The names of the sets that stay, however old they are."""
        folders = (*(listed.folder for listed in self._found.spared), self._found.loaded, *self._found.unseen)
        return [folder.name for folder in folders if folder is not None]

    @property
    def owner_digests(self) -> set[str]:
        """The digests that the deployment has had in these sets."""
        return {self._owner.digest, *self._found.digests}

    def _look(self) -> _Survey:
        try:
            loaded = self._loaded_names()
            return self._compare_with_previous() if self.keep is None else self._survey(self.keep, loaded)
        except ObservationError as error:
            self._delete_nothing(f"{error.message} [{error.code}]")
            return _Survey()

    def _loaded_names(self) -> set[str]:
        try:
            return set() if self.keep is None else loaded_names(self._store, self._newest.cluster)
        except (OSError, ObservationError) as error:
            reason = error.message if isinstance(error, ObservationError) else error
            self._delete_nothing(f"{reason} [backups-unreadable]")
            return set()

    def _delete_nothing(self, reason: str) -> None:
        if self.keep is not None:
            self._session.warn(f"no old backup was deleted: {reason}")
        self.keep = None

    def _compare_with_previous(self) -> _Survey:
        cluster, name = self._newest.cluster, self._newest.name
        rows = likely_own(self._store.newest_first(cluster), self._owner)
        previous = islice((one for one in rows if one.is_whole_of(cluster) and one.folder.name != name), 1)
        return _Survey(spared=list(filter(Collapse(self._newest).spares, previous)))

    def _survey(self, keep: int, loaded: set[str]) -> _Survey:
        newest, found = self._newest, _Survey()
        collapse, among_own, among_all = Collapse(newest), Expiry(newest, keep), Expiry(newest, keep)

        # A whole set is foreign unless `likely_own` lets it through.
        def counted() -> Iterator[ListedSet]:
            for listed in self._store.newest_first(newest.cluster):
                found.foreign += listed.is_whole_of(newest.cluster)
                yield listed

        for listed in likely_own(counted(), self._owner):
            found.foreign -= listed.is_whole_of(newest.cluster)
            if listed.folder.name == newest.name:
                found.has_arrived = listed.backup is not None
                continue
            if listed.is_unseen:
                found.unseen.append(listed.folder)
            if collapse.spares(listed):
                found.spared.append(listed)
            is_old = among_all.ends(listed)
            if not may_delete(self._owner, listed, time_of(newest.name)):
                if is_old and listed.backup is not None:
                    found.doubtful.append(listed.folder)
                continue
            if listed.owner is not None:
                found.digests.add(listed.owner.digest)
            if found.loaded is None and listed.backup is not None and listed.backup.name in loaded:
                found.loaded = listed.folder
            if among_own.ends(listed):
                found.expired.append(listed.folder)
        return found

    def warn_of_collapse(self) -> None:
        """Name each set that is spared."""
        for listed in reversed(self._found.spared):
            assert listed.backup is not None
            found = collapse_finding(listed.folder, listed.backup, self._newest)
            self._session.warn(f"{found.message} [{found.code}]\n  hint: {found.hint}")

    def delete(self) -> None:
        """Delete the sets that `keep` leaves no room for, but only if the new one has arrived whole.

        Raises:
            ApplyError: ``backup-not-deleted``.
        """
        if self.keep is None:
            return
        newest, loaded = self._newest, self._found.loaded
        if not self._found.has_arrived:
            text = f"{self._place / newest.name} is not whole after it was written, so no old backup was deleted"
            hint = f"see the backups there: shardwright backup list {place_arguments(self._place)}"
            raise ApplyError("backup-not-deleted", text, hint=hint)
        self._report_others()
        expired = self._found.expired[::-1]
        if loaded is not None and loaded in expired:
            expired.remove(loaded)
            check = f"shardwright backup check {place_arguments(self._place / newest.name)}"
            self._session.notes.append(f"kept {loaded.name} until a newer backup has been loaded: {check}")
        if not expired:
            return
        names = [folder.name for folder in expired]
        self._session.steps.add(*(f"delete {folder}" for folder in expired))
        with reporting(self._session.progress, f"delete old backups in {self._place}", ", ".join(names)):
            self._store.delete(names)

    def _report_others(self) -> None:
        """Say why the place has more than `keep` sets of this name. Otherwise it could fill up unnoticed."""
        cluster = self._newest.cluster
        if due := self._found.doubtful:
            text = f"kept {count(len(due), 'old backup')} that may belong to another deployment named {cluster}"
            hint = f"if you no longer need the oldest: shardwright backup delete {place_arguments(due[-1])}"
            self._session.warn(f"{text} [backup-ambiguous]\n  hint: {hint}")
        if foreign := self._found.foreign:
            text = f"kept {count(foreign, 'backup')} of other deployments named {cluster} in {self._place}"
            self._session.notes.append(text)
