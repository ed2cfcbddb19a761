"""Backup sets that restic, rclone or the storage of the hosts holds: see `store.Store`.

The programs run with the user's variables and configuration. A set is read by copying it to a private, temporary
directory, so it passes the same checks as a local one.
"""

from __future__ import annotations

import json
import os
import posixpath
import re
import shutil
import sys
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property, partial
from pathlib import Path, PurePath, PurePosixPath
from typing import Any

from shardwright.adapters.clock import RealClock
from shardwright.adapters.scratch import ScratchDirectory
from shardwright.backups.control import programs
from shardwright.backups.control.backup_directory import create_file
from shardwright.backups.control.set_reader import HEAD, DistantSnapshots
from shardwright.backups.manifest import MANIFEST, from_json, is_file_of_set
from shardwright.backups.retention import ListedSet
from shardwright.errors import ApplyError, ObservationError, PlanError
from shardwright.model.backup_place import (
    HOSTS,
    PARTIAL,
    HostFolders,
    Remote,
    cluster_of,
    place_arguments,
    secrets_in,
    time_of,
)
from shardwright.model.input_limits import RECORD_BYTES
from shardwright.model.masking import hide, is_secret_name
from shardwright.model.progress import Progress, no_progress
from shardwright.model.wording import duration, size
from shardwright.parallel import run_parallel
from shardwright.waiting import Wait

PRUNE_SECONDS = 3_600.0
LOCK_SECONDS = 600.0
"""How long restic waits for the lock of another client. Its own ``--retry-lock`` needs version 0.16."""
AT_ONCE = 4
"""Files that a host sends at a time. sshd allows ten sessions on a connection."""
REMEMBERED = 200
"""Manifests that stay in memory, because each takes a call. They are the first that are read, which are the newest."""
_LOCKED = "repository is already locked"
_NO_DIRECTORY = "directory not found"
_MORE_SPACE = "set TMPDIR to a directory with more free space"
_VARIABLES = ("RESTIC_", "RCLONE_", "AWS_", "AZURE_", "B2_", "GOOGLE_", "OS_", "ST_")
"""How the variables begin from which the programs read their logins."""
Sizes = Mapping[str, Mapping[str, int]]
"""The bytes of each file of each set. The set with the empty name is the place itself."""


def copy_commands(remote: Remote, directory: PurePath, name: str) -> tuple[tuple[str, ...], ...]:
    """Return the arguments of each call that copies the set `name` of `directory`. The manifest arrives last.

    `restic forget` groups snapshots by host and path, so both are the same for all sets of a cluster: the path is
    `directory`, without its other entries. Partial sets have a host of their own, and never push out whole ones.
    """
    if remote.program == "rclone":
        places = ("--", str(directory / name), (remote / name).address)
        return tuple(("copy", "--no-check-dest", rule, f"/{MANIFEST}", *places) for rule in ("--exclude", "--include"))
    host = f"shardwright-{cluster_of(name)}{'.partial' if name.endswith(PARTIAL) else ''}"
    backup = (*_repository(remote), "backup", "--quiet", f"--host={host}", f"--tag={name}")
    if not directory.is_absolute():  # on a host, which has nothing else there
        return ((*backup, str(directory)),)
    if not os.access(directory, os.R_OK):
        return ((*backup, str(directory / name)),)
    escaped = re.sub(r"[][*?\\]", r"\\\g<0>", str(directory).rstrip("/"))
    return ((*backup, *(f"--exclude={escaped}/{pattern}" for pattern in _other_names(name)), str(directory)),)


def unlock_command(remote: Remote) -> tuple[str, ...]:
    """Return the arguments with which restic removes the locks of dead clients. Those of running ones stay."""
    return *_repository(remote), "unlock", "--quiet"


def _other_names(name: str) -> Iterator[str]:
    """Patterns for all names but one. Before version 0.13, restic has no negation, and would save nothing."""
    for length, letter in enumerate(name):
        yield f"{name[:length]}[^\\{letter}]*"
        if length:
            yield name[:length]
    yield f"{name}?*"


def _repository(remote: Remote) -> tuple[str, ...]:
    return (f"--repo={remote.address}",) if remote.address else ()


def _hide_logins() -> None:
    for name, value in os.environ.items():
        if name.startswith(_VARIABLES):
            hide(*([value] if is_secret_name(name) else secrets_in(value)))


def _require_space(what: Remote, need: int, directory: Path) -> None:
    if need > (free := shutil.disk_usage(directory).free):
        text = f"{what} has {size(need)}, but {directory.parent} has {size(free)} free"
        raise PlanError("backup-lacks-space", text, hint=_MORE_SPACE)


class RemoteStore(ABC):
    """What all remote places have in common. For the arguments, see `open_store`."""

    def __init__(self, place: Remote, seconds: float, progress: Progress) -> None:
        self._place, self._seconds, self._progress = place, seconds, progress
        self._manifests: dict[str, bytes] = {}
        self._failures: dict[str, str] = {}
        _hide_logins()

    def is_set(self) -> bool:
        """See `Store.is_set`."""
        return MANIFEST in self._sizes.get("", ())

    def is_missing(self) -> bool:
        """See `Store.is_missing`. No backup creates a repository of restic, or the storage of the hosts."""
        return False

    def newest_first(self, cluster: str = "") -> Iterator[ListedSet]:
        """See `Store.newest_first`. The order is that of the times in the names."""
        for name in sorted(self._sizes, key=lambda name: (time_of(name), name), reverse=True):
            if name and (not cluster or cluster_of(name) in (cluster, "")):
                yield self._listed(name)

    def _listed(self, name: str) -> ListedSet:
        folder, sizes = self._place / name, self._sizes[name]
        if MANIFEST not in sizes:
            return ListedSet(folder, None, has_manifest=False)
        try:
            return ListedSet.of(folder, from_json(self._manifest(name)), sizes)
        except ValueError as error:
            return ListedSet(folder, None, fault=f"{MANIFEST}: {error}", is_unseen=name in self._failures)

    def _manifest(self, name: str) -> bytes:
        """Raises `ValueError` if this one manifest can't be had, and ``backups-unreadable`` if the place is at fault."""
        if name in self._manifests:
            return self._manifests[name]
        if name in self._failures:
            raise ValueError(self._failures[name])
        if self._sizes[name][MANIFEST] > RECORD_BYTES:
            raise ValueError(f"more than {RECORD_BYTES:,} bytes")
        try:
            text = self._read_manifest(name)
        except ObservationError:
            if not self._gives_other_manifest(name):
                raise
            # The place answers now. Only if this one fails again was it no short outage, which must not pass over a set.
            try:
                text = self._read_manifest(name)
            except ObservationError as error:
                self._failures[name] = error.message
                raise ValueError(error.message) from None
        if len(self._manifests) < REMEMBERED:
            self._manifests[name] = text
        return text

    def _read_manifest(self, name: str) -> bytes:
        with self._reading():
            return self._read(name, MANIFEST)

    def _gives_other_manifest(self, failed: str) -> bool:
        """Ask for two others at most: one that was read before, or the oldest; and the one in the middle."""
        names = sorted(name for name, sizes in self._sizes.items() if MANIFEST in sizes and name != failed)
        for name in dict.fromkeys([*self._manifests, *names][:1] + names[len(names) // 2 :][:1]):
            with suppress(ObservationError):
                self._read_manifest(name)
                return True
        return False

    @contextmanager
    def fetched(self, name: str) -> Iterator[Path]:
        """See `Store.fetched`.

        Raises:
            PlanError: ``backup-lacks-space``.
        """
        need = sum(self._sizes[name].values())
        with ScratchDirectory() as directory:
            _require_space(self._place / name, need, directory)
            with self._reading():
                folder = self._download(name, directory / "set", need)
            yield folder

    def upload(self, folder: Path) -> None:
        """Copy a complete set here. Raises ``backup-repository-locked``, or the errors of `programs.run`."""
        seconds = programs.limit(sum(file.stat().st_size for file in folder.iterdir()))
        for words in copy_commands(self._place, folder.parent.resolve(), folder.name):
            self._write(*words, seconds=seconds)

    def delete(self, names: Sequence[str]) -> None:
        """See `Store.delete`."""
        if unknown := [name for name in names if not self._is_ours(name)]:
            hint = f"see the backups there: shardwright backup list {place_arguments(self._place)}"
            text = f"{self._place / unknown[0]} is not a backup, so it was not deleted"
            raise ApplyError("backup-not-deleted", text, hint=hint)
        try:
            self._delete(names)
        except ApplyError as error:
            text = f"{', '.join(names)} in {self._place} can't be deleted: {error.message}"
            raise ApplyError("backup-not-deleted", text, hint="fix the reported problem, and run again") from error

    def _is_ours(self, name: str) -> bool:
        return bool(name) and name in self._sizes and bool(cluster_of(name) or self._has_our_manifest(name))

    def _has_our_manifest(self, name: str) -> bool:
        """Even if files are missing, as after an interrupted deletion."""
        if MANIFEST not in self._sizes[name]:
            return False
        try:
            from_json(self._manifest(name))
        except ValueError:
            return False
        return True

    def require_usable(self) -> None:
        """Find a wrong address or password before any server makes a snapshot. Needs no right to list."""
        with self._reading():
            self._probe()

    @cached_property
    def _sizes(self) -> Sizes:
        with self._reading():
            return self._list()

    @contextmanager
    def _reading(self) -> Iterator[None]:
        try:
            yield
        except (ApplyError, ValueError, KeyError, TypeError) as error:
            why = error.message if isinstance(error, ApplyError) else f"unknown answer ({error!r})"
            hint = f"check the address, and the variables or the configuration that {self._place.program} reads"
            raise ObservationError("backups-unreadable", f"{self._place} can't be read: {why}", hint=hint) from None

    def _run(self, *words: str, given: bytes = b"", seconds: float = 0) -> bytes:
        return programs.run(self._place.program, *words, given=given, seconds=seconds or self._seconds)

    def _write(self, *words: str, given: bytes = b"", seconds: float = 0) -> None:
        self._run(*words, given=given, seconds=seconds)

    @abstractmethod
    def read_record(self, name: str) -> bytes:
        """See `Store.read_record`."""

    @abstractmethod
    def write_record(self, name: str, data: bytes) -> None:
        """Store a small file beside the sets, or replace it. For errors, see `programs.run`."""

    @abstractmethod
    def _probe(self) -> None: ...

    @abstractmethod
    def _list(self) -> Sizes: ...

    @abstractmethod
    def _read(self, name: str, file: str) -> bytes: ...

    @abstractmethod
    def _download(self, name: str, target: Path, length: int) -> Path: ...

    @abstractmethod
    def _delete(self, names: Sequence[str]) -> None: ...


class _Rclone(RemoteStore):
    """Each set is a folder, as in a local directory."""

    def is_missing(self) -> bool:
        try:
            self._run("lsjson", "--dirs-only", "--", self._place.address)
        except ApplyError as error:
            return _NO_DIRECTORY in error.reason
        return False

    def read_record(self, name: str) -> bytes:
        if name not in self._sizes.get("", ()):
            raise FileNotFoundError(name)
        with self._reading():
            return self._read("", name)

    def write_record(self, name: str, data: bytes) -> None:
        self._run("rcat", "--", (self._place / name).address, given=data)

    def _probe(self) -> None:
        self._run("backend", "features", "--", self._place.address)

    def _list(self) -> Sizes:
        options = ("--recursive", "--max-depth=2", "--files-only", "--no-modtime", "--no-mimetype")
        sizes: dict[str, dict[str, int]] = defaultdict(dict)
        for entry in json.loads(self._run("lsjson", *options, "--", self._place.address)):
            name, _, file = entry["Path"].rpartition("/")
            sizes[name][file] = entry["Size"]
        return dict(sizes)

    def _read(self, name: str, file: str) -> bytes:
        return self._run("cat", "--", (self._place / name / file).address)

    def _download(self, name: str, target: Path, length: int) -> Path:
        source = (self._place / name).address
        self._run("copy", "--max-depth=1", "--", source, str(target), seconds=programs.limit(length))
        return target

    def _delete(self, names: Sequence[str]) -> None:
        for name in names:
            folder, files = self._place / name, self._sizes[name]
            is_renamed = not cluster_of(name)
            if MANIFEST in files and not is_renamed:  # see `delete_set` for the order
                self._run("deletefile", "--", (folder / MANIFEST).address)
            if ours := "".join(f"{file}\n" for file in files if is_file_of_set(file)):
                self._run("delete", "--files-from-raw=-", "--", folder.address, given=ours.encode())
            if MANIFEST in files and is_renamed:
                self._run("deletefile", "--", (folder / MANIFEST).address)
            with suppress(ApplyError):  # a bucket has no folders, and files of others keep theirs
                self._run("rmdir", "--retries=1", "--", folder.address)


class HostStore(RemoteStore):
    """Each set is a folder on the storage of the hosts. It gets there as a copy through a host, not by `upload`."""

    @property
    def _folders(self) -> HostFolders:
        assert self._place.folders is not None, "see `reachable`"
        return self._place.folders

    def read_record(self, name: str) -> bytes:
        if name not in self._sizes.get("", ()):
            raise FileNotFoundError(name)
        return self._read("", name)

    def write_record(self, name: str, data: bytes) -> None:
        self._folders.write((self._place / name).address, data.decode())

    def _probe(self) -> None:
        self._folders.require_writable(self._place.address)

    def _list(self) -> Sizes:
        return self._folders.sizes(self._place.address)

    def _parts(self, name: str, file: str, most: int = sys.maxsize) -> Iterator[bytes]:
        length = self._sizes[name][file]
        return self._folders.read(posixpath.join(self._place.address, name, file), length, min(length, most))

    def _read(self, name: str, file: str) -> bytes:
        return b"".join(self._parts(name, file))

    def _head(self, name: str, file: str) -> bytes:
        return b"".join(self._parts(name, file, HEAD))

    @contextmanager
    def fetched_without_snapshots(self, name: str) -> Iterator[tuple[Path, DistantSnapshots]]:
        """Like `fetched`, for a run whose hosts may read the snapshots themselves."""
        sizes = {file: length for file, length in self._sizes[name].items() if file.endswith(".rdb")}
        others = [file for file in self._sizes[name] if file not in sizes]
        with ScratchDirectory() as directory:
            download = partial(self._copy, name, directory)
            run_parallel(download, others, limit=AT_ONCE)
            heads = run_parallel(partial(self._head, name), sizes, limit=AT_ONCE)
            yield directory, DistantSnapshots(sizes, dict(zip(sizes, heads, strict=True)), download)

    def _download(self, name: str, target: Path, length: int) -> Path:  # noqa: ARG002 - each call has its own limit
        target.mkdir()
        run_parallel(partial(self._copy, name, target), self._sizes[name], limit=AT_ONCE)
        return target

    def _copy(self, name: str, directory: Path, file: str) -> None:
        """Download a file, unless `directory` has it."""
        source, target = self._place / name / file, directory / file
        if target.exists():
            return
        _require_space(source, self._sizes[name][file], directory)
        incoming = directory / f".{file}.incoming"
        try:
            with create_file(incoming) as copy:
                copy.writelines(self._parts(name, file))
            incoming.rename(target)
        except OSError as error:
            text = f"{source} can't be copied to {directory.parent}: {error.strerror}"
            raise PlanError("backup-lacks-space", text, hint=_MORE_SPACE) from error
        finally:
            incoming.unlink(missing_ok=True)

    def _delete(self, names: Sequence[str]) -> None:
        for name in names:
            files = self._sizes[name]
            manifest = [MANIFEST] if MANIFEST in files else []
            others = [file for file in files if is_file_of_set(file) and file != MANIFEST]
            ordered = manifest + others if cluster_of(name) else others + manifest  # see `delete_set`
            self._folders.delete((self._place / name).address, ordered)


class _Restic(RemoteStore):
    """Each set is a snapshot with the set's name as its tag. Version 0.2 had that name in the snapshot's path."""

    def __init__(self, place: Remote, seconds: float, progress: Progress) -> None:
        super().__init__(place, seconds, progress)
        self._only = place.name if cluster_of(place.name) else ""
        self._repository = place.parent if self._only else place
        self._options = _repository(self._repository)
        self._roots: dict[str, PurePosixPath] = {}

    def read_record(self, name: str) -> bytes:
        with self._reading():
            if ids := self._records(name):
                return self._ask("dump", ids[-1], f"/{name}")
        raise FileNotFoundError(name)

    def write_record(self, name: str, data: bytes) -> None:
        older = self._records(name)
        words = ("--quiet", "--host=shardwright", "--stdin", f"--stdin-filename=/{name}")
        self._write(*self._options, "backup", *words, given=data)
        if older:
            with suppress(ApplyError):  # the repository is append-only, or in use
                self._run(*self._options, "forget", "--quiet", *older)

    def _write(self, *words: str, given: bytes = b"", seconds: float = 0) -> None:
        """Wait while another client has the lock. A killed one would keep it for ever, so stale locks are removed."""

        def refusal() -> ApplyError | None:
            try:
                self._run(*words, given=given, seconds=seconds)
            except ApplyError as error:
                if _LOCKED not in error.reason:
                    raise
                with suppress(ApplyError):  # these credentials may not delete locks
                    self._run(*unlock_command(self._repository))
                return error
            return None

        wait = Wait(RealClock(), LOCK_SECONDS, 1, 30, self._progress, "wait for restic's lock", routine=False)
        wait.until(refusal, self._still_locked, lambda error: error.reason.strip().partition("\n")[0])

    def _still_locked(self, refusal: ApplyError) -> ObservationError:
        text = f"{self._repository} is still locked after {duration(LOCK_SECONDS)}: {refusal.message}"
        hint = "run again when that client has ended; if it was killed on another machine, wait 30 minutes first"
        return ObservationError("backup-repository-locked", text, hint=hint)

    def _records(self, name: str) -> list[str]:
        return [one["id"] for one in self._all if (one.get("hostname"), one["paths"]) == ("shardwright", [f"/{name}"])]

    @cached_property
    def _all(self) -> list[dict[str, Any]]:
        """All snapshots of the repository, the oldest first."""
        return json.loads(self._ask("snapshots", "--json")) or []

    def _ask(self, *words: str, seconds: float = 0) -> bytes:
        """Read without a lock, which would need the right to write."""
        return self._run(*self._options, "--no-lock", "--quiet", *words, seconds=seconds)

    def _probe(self) -> None:
        self._ask("cat", "config")

    @cached_property
    def _snapshots(self) -> dict[str, list[str]]:
        """The IDs for each set, the oldest first. Someone may have copied a set twice."""
        found: dict[str, list[str]] = defaultdict(list)
        for snapshot in self._all:
            if name := _name_of(snapshot):
                found[name].append(snapshot["id"])
        if self._only:
            return {"": found[self._only]} if self._only in found else {}
        return dict(found)

    def _list(self) -> Sizes:
        names = {ids[-1]: name for name, ids in self._snapshots.items()}
        sizes: dict[str, dict[str, int]] = {name: {} for name in names.values()}
        if not names:
            return sizes
        for result in json.loads(self._ask("find", "--json", *(f"--snapshot={one}" for one in names), "*")):
            name = names[result["snapshot"]]
            for entry in result["matches"]:
                path = PurePosixPath(entry["path"])
                if entry["type"] == "file" and path.parent.name == (name or self._only):
                    sizes[name][path.name], self._roots[name] = entry.get("size", 0), path.parent
        return sizes

    def _read(self, name: str, file: str) -> bytes:
        return self._ask("dump", self._snapshots[name][-1], str(self._roots[name] / file))

    def _download(self, name: str, target: Path, length: int) -> Path:
        self._ask("restore", self._snapshots[name][-1], f"--target={target}", seconds=programs.limit(length))
        return target / self._roots[name].relative_to("/")

    def _delete(self, names: Sequence[str]) -> None:
        if ids := [one for name in names for one in self._snapshots[name]]:
            self._write(*self._options, "forget", "--quiet", "--prune", *ids, seconds=PRUNE_SECONDS)


def _name_of(snapshot: Mapping[str, Any]) -> str:
    """The name of the set in a snapshot of restic; empty if it is not ours. One with several paths holds more."""
    paths, tags = snapshot["paths"], snapshot.get("tags") or ()
    names = (*tags, PurePosixPath(paths[0]).name) if len(paths) == 1 else ()
    return next(filter(cluster_of, names), "")


def remote_store(place: Remote, seconds: float = programs.SECONDS, progress: Progress = no_progress) -> RemoteStore:
    """Return the store of `place`. For the arguments, see `open_store`."""
    kinds: dict[str, type[RemoteStore]] = {"restic": _Restic, "rclone": _Rclone, HOSTS: HostStore}
    return kinds[place.program](place, seconds, progress)
