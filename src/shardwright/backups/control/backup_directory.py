"""Backup sets as folders that only their owner can read. The manifest is moved in last, and marks a complete set."""

from __future__ import annotations

import glob
import hashlib
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import BinaryIO

from shardwright.backups.manifest import GIT_IGNORE, MANIFEST, from_json, is_file_of_set
from shardwright.backups.ownership import is_named_by
from shardwright.backups.retention import ListedSet
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.backup import BackupSet
from shardwright.model.backup_owner import Owner
from shardwright.model.backup_place import Place, cluster_of, place_arguments, time_of
from shardwright.ports import Clock
from shardwright.spec.local_files.regular_files import read_stored
from shardwright.whole_files import exists

NOT_WRITTEN = "backup-not-written"
HASHED = 1 << 20
"""Bytes that `checksum` reads at a time."""


def create_set(directory: Path, name: str, *, shared: bool = False) -> Path:
    """Create the folder of a set below `directory`, which is created too if it is missing.

    With `shared`, other users can enter a new `directory`. Inside a checkout, Git ignores the set.

    Raises:
        ApplyError: ``backup-not-written``.
    """
    with writing(directory):
        directory.mkdir(mode=0o755 if shared else 0o700, parents=True, exist_ok=True)
        folder = directory / name
        folder.mkdir(mode=0o700)
        # Each set has its own file: `directory` may be the project itself, with a file of the user's.
        if any(os.path.exists(parent / ".git") for parent in folder.resolve().parents):
            (folder / GIT_IGNORE).write_text("# Written by shardwright: a backup has all your data.\n*\n")
        return folder


@contextmanager
def writing(place: Path) -> Iterator[None]:
    """Turn an `OSError` into an error that names `place`.

    Raises:
        ApplyError: ``backup-not-written``.
    """
    try:
        yield
    except OSError as error:
        hint = "free space there, and back up with --resume; or give another directory with --to"
        text = f"{place}: the backup can't be written: {error.strerror or error}"
        raise ApplyError(NOT_WRITTEN, text, hint=hint) from error


def create_file(path: Path) -> BinaryIO:
    """Create a file that only its owner can read."""
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")


def sync(path: Path) -> None:
    """Write a file or a directory to its disk."""
    opened = os.open(path, os.O_RDONLY)
    try:
        os.fsync(opened)
    finally:
        os.close(opened)


def read_set(folder: Path, origin: Place | None = None) -> BackupSet:
    """Read the manifest of the set in `folder`. `origin`: the remote set that it is a copy of.

    Raises:
        PlanError: ``backup-incomplete``: there is no manifest, or it can't be read.
    """
    try:
        return from_json(read_stored(folder / MANIFEST))
    except (OSError, ValueError) as error:
        why = _fault(error)
        around = origin.parent if origin else _with_sets(folder)
        hint = f"choose a complete one: shardwright backup list {place_arguments(around)}"
        raise PlanError("backup-incomplete", f"{origin or folder} is no complete backup ({why})", hint=hint) from error


def _fault(error: OSError | ValueError) -> str:
    if isinstance(error, FileNotFoundError):
        return f"no {MANIFEST}"
    return f"{MANIFEST}: {error.strerror if isinstance(error, OSError) else error}"


def _with_sets(folder: Path) -> Path:
    """The directory to list for a folder that is no set: itself if it holds sets, else the one around it."""
    return folder if glob.glob(f"*/{MANIFEST}", root_dir=folder) else folder.parent


def delete_set(folder: Path) -> None:
    """Delete a set. Its manifest goes first, so a set that is half deleted is not listed as torn.

    In a folder that the user has renamed, it goes last: nothing else tells a second run that this is a backup.

    Raises:
        ApplyError: ``backup-not-deleted``: the folder is not a backup, has other files, or is not yours.
    """
    if not cluster_of(folder.name):
        _require_set(folder)
    try:
        manifest = [folder / MANIFEST]
        others = [file for file in folder.iterdir() if is_file_of_set(file.name)]
        for files in (manifest, others) if cluster_of(folder.name) else (others, manifest):
            for file in files:
                file.unlink(missing_ok=True)
            sync(folder)
        folder.rmdir()
    except OSError as error:
        text = f"{folder} can't be deleted: {error.strerror}"
        raise ApplyError("backup-not-deleted", text, hint=f"see what is there: ls -la {folder}") from error


def _require_set(folder: Path) -> None:
    """Refuse a folder that is not a backup. Other programs write a manifest.json, too."""
    try:
        read_set(folder)
    except PlanError as error:
        hint = f"see the backups there: shardwright backup list {place_arguments(_with_sets(folder))}"
        text = f"{folder} is not a backup, so it was not deleted"
        raise ApplyError("backup-not-deleted", text, hint=hint) from error


class DirectoryStore:
    """The sets in a directory of this machine: see `store.Store`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._unusable: dict[str, ListedSet] = {}

    def is_set(self) -> bool:
        """See `Store.is_set`."""
        return os.path.exists(self._directory / MANIFEST)

    def is_missing(self) -> bool:
        """See `Store.is_missing`."""
        try:
            self._directory.stat()
        except OSError as error:
            return isinstance(error, FileNotFoundError)
        return False

    def newest_first(self, cluster: str = "") -> Iterator[ListedSet]:  # noqa: ARG002
        """See `Store.newest_first`."""
        for name in self._names:
            listed = self._unusable.get(name) or _listed(self._directory / name)
            if listed.backup is None:
                self._unusable[name] = listed
            yield listed

    @cached_property
    def _names(self) -> list[str]:
        try:
            with os.scandir(os.path.join(self._directory, ".")) as entries:  # the dot needs the right to enter it
                names = [entry.name for entry in entries if _may_be_folder(entry)]
        except OSError as error:
            text = f"{self._directory} can't be read: {error.strerror}"
            hint = "give the directory that you named with --to"
            raise ObservationError("backups-unreadable", text, hint=hint) from error
        return sorted(names, key=lambda name: (time_of(name) or self._time_in_manifest(name), name), reverse=True)

    def _time_in_manifest(self, name: str) -> str:
        """For a folder that the user has renamed: when its set was made, written as in a name."""
        backup = _listed(self._directory / name).backup
        return "" if backup is None else re.sub("[-:]", "", backup.made)

    @contextmanager
    def fetched(self, name: str) -> Iterator[Path]:
        """See `Store.fetched`."""
        yield self._directory / name

    def read_record(self, name: str) -> bytes:
        """See `Store.read_record`."""
        return read_stored(self._directory / name)

    def delete(self, names: Sequence[str]) -> None:
        """See `Store.delete`."""
        for name in names:
            delete_set(self._directory / name)


def _may_be_folder(entry: os.DirEntry[str]) -> bool:
    try:
        return entry.is_dir()
    except OSError:  # a link to a place that this user can't enter, or to itself
        return True


def _listed(folder: Path) -> ListedSet:
    try:
        backup = from_json(read_stored(folder / MANIFEST))
    except FileNotFoundError:
        return ListedSet(folder, None, has_manifest=False)
    except (OSError, ValueError) as error:  # a manifest that this user can't read is still a manifest
        return ListedSet(folder, None, fault=_fault(error))
    sizes = {}
    for file in (*(shard.file for shard in backup.shards), *backup.files):
        with suppress(OSError):
            sizes[file] = os.stat(os.path.join(folder, file)).st_size
    return ListedSet.of(folder, backup, sizes)


def interrupted_set(directory: Path, owner: Owner) -> Path | None:
    """Return the folder of the last set of `owner`, if that has no manifest.

    Raises:
        ApplyError: ``backup-not-written``: it may have one.
    """
    found = [folder for folder in directory.glob(f"{owner.cluster}-*") if is_named_by(owner, folder.name)]
    with writing(directory):
        return max(found) if found and not exists(max(found) / MANIFEST) else None


def checksum(path: Path, clock: Clock | None = None) -> str:
    """Return the SHA-256 of a file, in hexadecimal digits. With `clock`, other threads can run, and stop this one."""
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while part := file.read(HASHED):
            digest.update(part)
            if clock is not None:
                clock.sleep(0)  # see `StoppableClock`
    return digest.hexdigest()


def damage(folder: Path, backup: BackupSet) -> dict[str, str]:
    """Return what is wrong with the files of a set, by their checksums: the name of each damaged file, and a text."""
    faults = {}
    files = [(shard.file, shard.sha256, f"{shard.shard}: {shard.file}") for shard in backup.shards]
    for file, wanted, called in (*files, *((file, wanted, file) for file, wanted in backup.files.items())):
        try:
            if (found := checksum(folder / file)) != wanted:
                faults[file] = f"{called} has sha256 {found[:12]}..., wanted {wanted[:12]}..."
        except OSError as error:
            faults[file] = f"{called}: {error.strerror}"
    return faults
