"""`SetWriter`: puts files into a backup set. With encryption, no plain data is written to the set's disk."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from shardwright.adapters.clock import RealClock
from shardwright.adapters.scratch import ScratchDirectory
from shardwright.backups.control import programs
from shardwright.backups.control.backup_directory import checksum, create_file, sync, writing
from shardwright.backups.manifest import ENCRYPTED, MANIFEST, SIGNATURE, note_from_json, note_to_json, to_json
from shardwright.errors import ApplyError
from shardwright.model.backup import BackupSet, ShardSnapshot
from shardwright.ports import Clock
from shardwright.spec.local_files.regular_files import read_stored


@dataclass(frozen=True, slots=True)
class SetWriter:
    """A set that is being written. Methods raise ``backup-not-written``, or the errors of `programs.run`.

    Attributes:
        folder: its folder.
        recipients: file with the public keys to encrypt for; None: no encryption.
        signing_key: the private ssh key that signs the manifest; None: no signature.
        group: name of a group that may read the set; empty: only its owner may.
    """

    folder: Path
    recipients: Path | None = None
    signing_key: Path | None = None
    group: str = ""

    def check(self) -> None:
        """Try the keys and the group, to find mistakes before any server makes a snapshot."""
        if self.recipients is not None:
            programs.run("age", "--recipients-file", self.recipients)
        if self.signing_key is not None:
            programs.sign(b"", self.signing_key)
        if self.group:
            with writing(self.folder):
                self._share(self.folder, 0o700)

    def path(self, name: str) -> Path:
        """Return the path that a file of this name gets in the set."""
        return self.folder / (name + ENCRYPTED if self.recipients else name)

    @contextmanager
    def adding(self, name: str) -> Iterator[Path]:
        """Provide a path to write a file to. Then call `store`. After an error in the block, the set has no such file."""
        target = self.path(name)
        try:
            with writing(target), ScratchDirectory() as directory:
                for old in (name, name + ENCRYPTED):
                    (self.folder / old).unlink(missing_ok=True)
                yield directory / name if self.recipients else target
        except BaseException:
            with writing(target):
                target.unlink(missing_ok=True)
            raise

    def store(self, name: str, plain: Path, clock: Clock) -> str:
        """Put the file of `adding` into the set durably, inside that block. Return its SHA-256 there."""
        target = self.path(name)
        if self.recipients:
            create_file(target).close()
            try:
                programs.encrypt(plain, target, self.recipients, clock)
            except ApplyError as error:
                raise OSError(error.message) from error
        sha256 = checksum(target, clock)
        sync(target)
        return sha256

    def add(self, name: str, data: bytes) -> tuple[str, str]:
        """Add a small file. Return its name in the set, and its SHA-256."""
        with self.adding(name) as path:
            _put(path, data)
            return self.path(name).name, self.store(name, path, RealClock())

    def note(self, shard: ShardSnapshot, ownership: str) -> None:
        """Note that a shard is complete, for a run that resumes this one. `ownership`: the owners of all slots."""
        with writing(self.folder):
            _put(self.folder / f".{shard.shard}.done", note_to_json(shard, self._basis(ownership)).encode())

    def noted(self, name: str, ownership: str) -> ShardSnapshot | None:
        """Return the snapshot of a shard, if an earlier run has completed it with the same owners and keys."""
        try:
            shard, basis = note_from_json(read_stored(self.folder / f".{name}.done"))
            fits = basis == self._basis(ownership) and checksum(self.folder / shard.file) == shard.sha256
        except OSError, ValueError:
            return None
        return shard if fits else None

    def renamed(self, name: str) -> SetWriter:
        """Give the unfinished set another name, and return its writer."""
        if name == self.folder.name:
            return self
        with writing(self.folder):
            return replace(self, folder=self.folder.rename(self.folder.with_name(name)))

    def finish(self, backup: BackupSet) -> None:
        """Complete the set with its manifest, durably and in one step. From now on, the set is listed."""
        text, part = to_json(backup).encode(), self.folder / f".{MANIFEST}"
        with writing(self.folder):
            (self.folder / SIGNATURE).unlink(missing_ok=True)
            if self.signing_key is not None:
                _put(self.folder / SIGNATURE, programs.sign(text, self.signing_key))
            _put(part, text)
            for note in self.folder.glob(".*.done"):
                note.unlink()
            for shard in backup.missing_shards:  # it went down after an earlier try had copied it
                self.path(f"{shard}.rdb").unlink(missing_ok=True)
            for path in (*self.folder.iterdir(), self.folder) if self.group else ():
                self._share(path, 0o750 if path == self.folder else 0o640)
            part.rename(self.folder / MANIFEST)
            sync(self.folder)
            with suppress(PermissionError):  # a directory that takes files, but does not show them
                sync(self.folder.parent)

    def _basis(self, ownership: str) -> str:
        return f"{ownership} {checksum(self.recipients) if self.recipients else ''}"

    def _share(self, path: Path, mode: int) -> None:
        try:
            shutil.chown(path, group=self.group)
        except (LookupError, PermissionError) as error:
            text = f"{path} can't be given to the group {self.group}: {error}"
            raise ApplyError("backup-not-written", text, hint="name one of your own groups: id -Gn") from error
        path.chmod(mode)


def _put(path: Path, data: bytes) -> None:
    path.unlink(missing_ok=True)
    with create_file(path) as file:
        file.write(data)
    sync(path)
