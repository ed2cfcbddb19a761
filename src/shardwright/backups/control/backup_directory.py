"""Backup sets as folders that only their owner can read. The manifest is moved in last, and marks a complete set."""

from __future__ import annotations

import glob
import hashlib
import os
import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from shardwright.backups.manifest import ENCRYPTED, MANIFEST, SIGNATURE, SPEC, USERS, from_json
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.backup import BackupSet

_RUN_ID = re.compile(r"-\d{8}T\d{6}Z-[0-9a-f]{4}$")
"""The suffix of each set's name."""
_FILES = (f".{MANIFEST}", SIGNATURE, ".*.done", *(n + end for n in ("*.rdb", USERS, SPEC) for end in ("", ENCRYPTED)))


def create_set(directory: Path, name: str, *, shared: bool = False) -> Path:
    """Create the folder of a set below `directory`, which is created too if it is missing.

    With `shared`, other users can enter a new `directory`.

    Raises:
        ApplyError: ``backup-not-written``.
    """
    with writing(directory):
        directory.mkdir(mode=0o755 if shared else 0o700, parents=True, exist_ok=True)
        folder = directory / name
        folder.mkdir(mode=0o700)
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
        raise ApplyError("backup-not-written", text, hint=hint) from error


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


def read_set(folder: Path) -> BackupSet:
    """Read the manifest of the set in `folder`.

    Raises:
        PlanError: ``backup-incomplete``: there is no manifest, or it can't be read.
    """
    try:
        return from_json((folder / MANIFEST).read_text("utf-8"))
    except (OSError, ValueError) as error:
        why = f"no {MANIFEST}" if isinstance(error, FileNotFoundError) else f"{MANIFEST}: {error}"
        hint = f"choose a complete one: shardwright backup list {_with_sets(folder)}"
        raise PlanError("backup-incomplete", f"{folder} is no complete backup ({why})", hint=hint) from error


def _with_sets(folder: Path) -> Path:
    """The directory to list for a folder that is no set: itself if it holds sets, else the one around it."""
    return folder if glob.glob(f"*/{MANIFEST}", root_dir=folder) else folder.parent


def delete_set(folder: Path) -> None:
    """Delete a set. Its manifest goes first, so a set that is half deleted is not listed as complete.

    Raises:
        ApplyError: ``backup-not-deleted``: the folder is not a backup, has other files, or is not yours.
    """
    if not _RUN_ID.search(folder.name):
        _require_set(folder)
    try:
        (folder / MANIFEST).unlink(missing_ok=True)
        sync(folder)
        for file in [file for pattern in _FILES for file in folder.glob(pattern)]:
            file.unlink(missing_ok=True)
        folder.rmdir()
    except OSError as error:
        text = f"{folder} can't be deleted: {error.strerror}"
        raise ApplyError("backup-not-deleted", text, hint=f"see what is there: ls -la {folder}") from error


def _require_set(folder: Path) -> None:
    """Refuse a folder that is not a backup. Other programs write a manifest.json, too."""
    try:
        read_set(folder)
    except PlanError as error:
        hint = f"see the backups there: shardwright backup list {_with_sets(folder)}"
        text = f"{folder} is not a backup, so it was not deleted"
        raise ApplyError("backup-not-deleted", text, hint=hint) from error


def delete_old_sets(newest: Path, cluster: str, keep: int, spared: Collection[Path] = ()) -> tuple[Path, ...]:
    """Delete all but the newest `keep` sets of `cluster`, and all interrupted ones. No other backup of it may run.

    Args:
        newest: the folder of a good set, which stays.
        cluster: the cluster's name.
        keep: how many sets stay; at least 1.
        spared: folders that stay, however old they are.

    Returns:
        The folders that were deleted.

    Raises:
        ApplyError: ``backup-not-deleted``.
    """
    others = [row for row in list_sets(newest.parent) if row[0] != newest]
    complete = [folder for folder, backup in others if backup is not None and backup.cluster == cluster]
    interrupted = [folder for folder, backup in others if backup is None and _RUN_ID.sub("", folder.name) == cluster]
    with writing(newest.parent):  # a set with a manifest may be good, even if this run can't read it
        interrupted = [folder for folder in interrupted if MANIFEST not in os.listdir(folder)]
    old = (*interrupted, *(folder for folder in complete[: max(0, len(complete) + 1 - keep)] if folder not in spared))
    for folder in old:
        delete_set(folder)
    return old


def require_newer_set(folder: Path) -> None:
    """Refuse to delete the newest good set of a cluster.

    Raises:
        PlanError: ``backup-newest``.
    """
    rows = list_sets(folder.parent)
    backup = next((backup for other, backup in rows if other == folder), None)
    if backup is None:
        return
    for other, newer in reversed(rows):
        if other == folder:
            text = f"{backup.cluster} has no newer good backup than {folder}"
            raise PlanError("backup-newest", text, hint=f"back up again first; or delete it yourself: rm -r {folder}")
        if newer is not None and newer.cluster == backup.cluster and not damage(other, newer):
            return


def find_set(place: Path, cluster: str) -> Path:
    """Return the folder of a set: `place` itself, or else the newest complete set of `cluster` below it.

    Raises:
        ObservationError: ``backups-unreadable``.
        PlanError: ``backup-incomplete``: there is none.
    """
    if (place / MANIFEST).exists():
        return place
    found = [folder for folder, backup in list_sets(place) if backup is not None and backup.cluster == cluster]
    if not found:
        hint = f"see what is there: shardwright backup list {place}"
        raise PlanError("backup-incomplete", f"{place} holds no complete backup of {cluster}", hint=hint)
    return found[-1]


def newer_torn_set(place: Path, chosen: Path, cluster: str) -> Path | None:
    """Return the newest set that `find_set` has passed over for `chosen`. One without a manifest may still be running."""
    if place == chosen:
        return None
    unusable = [folder for folder, backup in list_sets(place) if backup is None and os.path.exists(folder / MANIFEST)]
    return max((f for f in unusable if _RUN_ID.sub("", f.name) == cluster and f.name > chosen.name), default=None)


def list_sets(directory: Path) -> list[tuple[Path, BackupSet | None]]:
    """Return the folders below `directory`, the oldest set first; with None for a folder that has no complete set.

    Raises:
        ObservationError: ``backups-unreadable``.
    """
    found: list[tuple[Path, BackupSet | None]] = []
    try:
        for folder in sorted(entry for entry in directory.iterdir() if entry.is_dir()):
            try:
                backup = read_set(folder)
                found.append((folder, None if is_torn(folder, backup) else backup))
            except PlanError:
                found.append((folder, None))
    except OSError as error:
        text = f"{directory} can't be read: {error.strerror}"
        hint = "give the directory that you named with --to"
        raise ObservationError("backups-unreadable", text, hint=hint) from error
    return sorted(found, key=lambda row: row[1].made if row[1] else "")


def interrupted_set(directory: Path, cluster: str) -> Path | None:
    """Return the folder of the last set of `cluster`, if that has no manifest."""
    found = [folder for folder in directory.glob(f"{cluster}-*") if _RUN_ID.sub("", folder.name) == cluster]
    return max(found) if found and not (max(found) / MANIFEST).exists() else None


def is_torn(folder: Path, backup: BackupSet) -> bool:
    """Return whether a file of the set is missing, or a snapshot has the wrong size. Reads no file."""
    try:
        cut = any((folder / shard.file).stat().st_size != shard.size for shard in backup.shards)
    except OSError:
        return True
    return cut or not all((folder / file).exists() for file in backup.files)


def checksum(path: Path) -> str:
    """Return the SHA-256 of a file, in hexadecimal digits."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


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
