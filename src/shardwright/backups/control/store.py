"""`Store`: what commands need of a place with backup sets, whether it is a directory or a remote."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager
from itertools import takewhile
from pathlib import Path
from typing import Protocol

from shardwright.backups.control import programs
from shardwright.backups.control.backup_directory import DirectoryStore, damage
from shardwright.backups.control.remote_stores import remote_store
from shardwright.backups.retention import ListedSet
from shardwright.errors import ObservationError, PlanError
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place, Remote, cluster_of, is_on_hosts, place_arguments
from shardwright.model.progress import Progress, no_progress


class Listing(Protocol):
    """The sets of one place, or of several. It raises the errors of a `Store`."""

    def newest_first(self, cluster: str = "") -> Iterator[ListedSet]:
        """Yield the sets, by the times in their names. A remote may skip those not of `cluster`.

        Each manifest is read only when it is due. One that can't be read concerns only its own set. A set that could
        not be restored stays so, or a run could pass it over, and then find no reason to say why.
        """


class Store(Listing, Protocol):
    """A place with sets, or one set. Its names are listed once, however often it is asked.

    Methods raise ``backups-unreadable`` and ``backup-program-missing``.
    """

    def is_set(self) -> bool:
        """Return whether the place itself is a set."""

    def is_missing(self) -> bool:
        """Return whether the place is known not to exist, and the first backup would create it."""

    def fetched(self, name: str) -> AbstractContextManager[Path]:
        """Provide a folder on this machine with the files of a set. An empty `name` is the place itself."""

    def read_record(self, name: str) -> bytes:
        """Return a small file that is stored beside the sets. Raises `FileNotFoundError` if there is none."""

    def delete(self, names: Sequence[str]) -> None:
        """Delete sets. Raises ``backup-not-deleted``, ``backup-repository-locked``."""


def open_store(place: Place, seconds: float = programs.SECONDS, progress: Progress = no_progress) -> Store:
    """Return the store at `place`.

    Args:
        place: a directory or a remote.
        seconds: limits each call of restic or rclone that moves no snapshots.
        progress: is told when restic waits for a lock.
    """
    return DirectoryStore(place) if isinstance(place, Path) else remote_store(place, seconds, progress)


def read_within[Result](place: Place, seconds: float, read: Callable[[Store], Result]) -> Result:
    """Call `read` with the store at `place`, in a thread: on a hard NFS mount, it waits as long as the server is down.

    Raises:
        ShardwrightError: ``backups-unreadable`` if there is no answer within `seconds`; or the errors of `read`.
    """
    result: Future[Result] = Future()

    def work() -> None:
        try:
            result.set_result(read(open_store(place, seconds)))
        except Exception as error:  # raised again by the caller's thread
            result.set_exception(error)

    threading.Thread(target=work, daemon=True).start()
    try:
        return result.result(seconds)
    except TimeoutError:
        hint = f"see its server: findmnt -T {place}" if isinstance(place, Path) else "see whether its server runs"
        text = f"{place} gave no answer within {seconds:.0f} s"
        raise ObservationError("backups-unreadable", text, hint=hint) from None


def sets_to_choose_from(store: Listing, owner: Owner) -> Iterator[ListedSet]:
    """Like `Store.newest_first`, for a restore. A failed download must not make that take older or foreign data.

    Raises:
        ObservationError: ``backups-unreadable``: the remote fails to give the manifest of a set that may be the one.
    """
    has_own = False
    for listed in store.newest_first(owner.cluster):
        if listed.is_unseen and not has_own:
            raise unseen_set(listed, "may be the newest backup of this deployment")
        if listed.is_whole_of(owner.cluster) and listed.owner is not None and owner.matches(listed.owner):
            has_own = True
        yield listed


def unseen_set(listed: ListedSet, doubt: str) -> ObservationError:
    """The error of a restore that can't choose without a manifest that the remote fails to give."""
    hint = "run the same command again; or name the folder of the backup that you want (in a deploy: as from_backup): "
    hint += f"shardwright backup list {place_arguments(listed.folder.parent)}"
    text = f"{listed.folder} {doubt}, but can't be read: {listed.fault}"
    return ObservationError("backups-unreadable", text, hint=hint)


def newest_set(sets: Iterable[ListedSet], cluster: str) -> tuple[ListedSet | None, list[ListedSet]]:
    """Return the newest whole set of `cluster`, and the newer ones that are torn or partial, the newest first.

    A set without a manifest is not among them, because it may still be running.
    """
    others: list[ListedSet] = []
    for listed in sets:
        if listed.is_whole_of(cluster):
            return listed, [other for other in others if other.folder.name > listed.folder.name]
        if listed.has_manifest and cluster_of(listed.folder.name) == cluster:
            others.append(listed)
    return None, others


def delete_backup(folder: Place, progress: Progress = no_progress) -> None:
    """Delete one set, but not the newest good one of a deployment.

    Raises:
        ShardwrightError: ``backup-newest``, or see `Store`.
    """
    store = open_store(folder.parent, progress=progress)
    by_hand = f": rm -r {folder}"
    if isinstance(folder, Remote):
        by_hand = f" on a host: rm -r {folder.address}" if is_on_hosts(folder) else f" with {folder.program}"
    found = next((listed for listed in store.newest_first() if listed.folder.name == folder.name), None)
    if found is not None and found.is_unseen:
        text = f"{folder} may be the newest good backup, but can't be read: {found.fault}"
        hint = f"run the same command again; or delete it yourself{by_hand}"
        raise ObservationError("backups-unreadable", text, hint=hint)
    if found is not None and (backup := found.backup) is not None and not backup.partial:
        rows = takewhile(lambda listed: listed.folder.name != folder.name, store.newest_first())
        newer = (listed for listed in rows if listed.is_whole_of(backup.cluster))
        if (owner := backup.owner) is not None:
            newer = (listed for listed in newer if listed.owner is not None and owner.matches(listed.owner))
        if not any(_is_good(store, listed) for listed in newer):
            text = f"{backup.cluster} has no newer good backup than {folder}"
            text += f", which is of {backup.owner}" if backup.owner else ""
            raise PlanError("backup-newest", text, hint=f"back up again first; or delete it yourself{by_hand}")
    store.delete([folder.name])


def _is_good(store: Store, listed: ListedSet) -> bool:
    assert listed.backup is not None
    with store.fetched(listed.folder.name) as files:
        return not damage(files, listed.backup)
