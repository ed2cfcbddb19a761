"""`open_set`: checks the signature and the checksums of a backup set, and gives access to its snapshots."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from shardwright.adapters.scratch import ScratchDirectory
from shardwright.backups.control import programs
from shardwright.backups.control.backup_directory import damage, read_set
from shardwright.backups.control.file_parts import file_parts
from shardwright.backups.manifest import ENCRYPTED, MANIFEST, SIGNATURE, from_json
from shardwright.engines.snapshot_formats import format_in
from shardwright.errors import ApplyError, PlanError
from shardwright.model.backup import BackupSet, ShardSnapshot
from shardwright.model.backup_place import Place, place_arguments
from shardwright.model.hazard_kind import HazardKind
from shardwright.spec.local_files.regular_files import read_stored

HEAD = 256
"""Bytes at the start of a snapshot that have its format, and the time when it was saved."""


@dataclass(frozen=True, slots=True)
class DistantSnapshots:
    """The unencrypted snapshots of a set on the hosts. They stay there unless this machine has to read them.

    Attributes:
        sizes: the bytes of each file.
        heads: the first `HEAD` bytes of each file.
        download: puts a file beside the others of the set on this machine, unless it is there.
    """

    sizes: Mapping[str, int]
    heads: Mapping[str, bytes]
    download: Callable[[str], None]


@dataclass(frozen=True, slots=True)
class SetReader:
    """A set that was checked.

    Attributes:
        folder: where it is, for messages.
        files: the folder of its files on this machine.
        backup: its manifest, without the shards that are damaged.
        skipped: why each part that a restore leaves out is missing.
        identity: the private key that decrypts it.
        resolved: `files` without links.
        deferred: the files of the snapshots whose checksums are still to be compared on this machine.
        distant: the snapshots that may not be in `files` yet. They are `deferred`.
    """

    folder: Place
    files: Path
    backup: BackupSet
    skipped: tuple[str, ...]
    identity: Path | None
    resolved: Path
    deferred: set[str]
    distant: DistantSnapshots | None = None

    @contextmanager
    def plain(self, file: str) -> Iterator[Path]:
        """Provide a file of the set. An encrypted one is decrypted into a private, temporary directory.

        Raises:
            ShardwrightError: ``backup-encrypted``: there is no key; or see `require_intact` and `programs.run`.
        """
        if file in self.deferred:
            self.require_intact(snapshot for snapshot in self.backup.shards if snapshot.file == file)
        if not file.endswith(ENCRYPTED):
            yield self.files / file
            return
        with ScratchDirectory() as directory:
            target = directory / file.removesuffix(ENCRYPTED)
            programs.decrypt(self.files / file, target, self._key())
            yield target

    def head(self, snapshot: ShardSnapshot) -> bytes:
        """Return the first `HEAD` bytes of a snapshot. For errors, see `parts`."""
        if self.distant is not None and snapshot.file in self.distant.heads:
            return self.distant.heads[snapshot.file]
        with closing(self.parts(snapshot)) as parts:
            return next(parts, b"")[:HEAD]

    def parts(self, snapshot: ShardSnapshot) -> Generator[bytes]:
        """Yield a snapshot in parts. An encrypted one is decrypted on the way, and age checks that it is whole.

        Whoever keeps the parts of another one must compare them with its checksum.

        Raises:
            ShardwrightError: ``backup-damaged``: it can't be read; or see `plain` and `file_parts`.
        """
        if snapshot.file.endswith(ENCRYPTED):
            yield from programs.decrypted(self.files / snapshot.file, self._key())
            return
        try:
            yield from file_parts(self._here(snapshot.file))
        except OSError as error:
            raise _damaged(self.folder, f"{snapshot.file}: {error.strerror}") from error

    def require_intact(self, snapshots: Iterable[ShardSnapshot]) -> None:
        """Read the snapshots, and raise ``backup-damaged`` unless they have their checksums. See `file_parts`."""
        faults = []
        for snapshot in snapshots:
            name, digest = f"{snapshot.shard}: {snapshot.file}", hashlib.sha256()
            try:
                for part in file_parts(self._here(snapshot.file)):
                    digest.update(part)
            except OSError as error:
                faults.append(f"{name}: {error.strerror}")
                continue
            if digest.hexdigest() == snapshot.sha256:
                self.deferred.discard(snapshot.file)
            else:
                faults.append(f"{name} has sha256 {digest.hexdigest()[:12]}..., wanted {snapshot.sha256[:12]}...")
        if faults:
            raise _damaged(self.folder, "; ".join(faults), others=len(faults) < len(self.backup.shards))

    def _here(self, file: str) -> Path:
        if self.distant is not None and file in self.distant.sizes:
            self.distant.download(file)
        return self.files / file

    def _key(self) -> Path:
        if self.identity is None:
            hint = "name the file with your private key: --data identity=FILE"
            raise PlanError("backup-encrypted", f"{self.folder} is encrypted", hint=hint)
        return self.identity

    def shard(self, name: str) -> ShardSnapshot:
        """Return the snapshot of one shard.

        Raises:
            PlanError: ``shard-not-in-backup``.
        """
        shards = {shard.shard: shard for shard in self.backup.shards}
        if name not in shards:
            hint = f"one of: {', '.join(shards)}"
            raise PlanError("shard-not-in-backup", f"{self.folder} has no shard {name!r}", hint=hint)
        return shards[name]


def open_set(
    folder: Place,
    files: Path,
    identity: Path | None,
    signers: Path | None,
    allowed: Collection[str] = (),
    *,
    defer: bool = False,
    distant: DistantSnapshots | None = None,
) -> SetReader:
    """Check a set.

    Args:
        folder: where the set is.
        files: the same folder, or its copy on this machine.
        identity: the private key, if the set is encrypted.
        signers: see `programs.verify`; None: the set needs no signature.
        allowed: names of allowed hazards.
        defer: whether the checksums of unencrypted snapshots may wait, if all seem whole. See `SetReader.deferred`.
        distant: the snapshots that `files` lacks so far.

    Raises:
        ShardwrightError: ``backup-incomplete``, ``backup-unsigned``, ``backup-damaged``; or see `SetReader.plain`.
    """
    backup = read_set(files, None if folder == files else folder)
    if signers is not None:
        backup = _signed(folder, files, signers)
    defer = defer and HazardKind.SKIPS_DAMAGED_SHARDS not in allowed
    defer = defer and all(_seems_whole(files, shard, distant) for shard in backup.shards)
    if distant is not None and not defer:
        for file in distant.sizes:
            distant.download(file)
    deferred = {shard.file for shard in backup.shards if defer}
    faults = damage(files, replace(backup, shards=()) if deferred else backup)
    whole = tuple(shard for shard in backup.shards if shard.file not in faults)
    if faults and not (whole and HazardKind.SKIPS_DAMAGED_SHARDS in allowed):
        raise _damaged(folder, "; ".join(faults.values()), others=bool(whole))
    skipped = tuple(f"left out because it is damaged: {fault}" for fault in faults.values())
    usable = replace(backup, shards=whole)
    reader = SetReader(folder, files, usable, skipped, identity, files.resolve(), deferred, distant)
    for file in backup.files.keys() - faults.keys():
        with reader.plain(file):  # test the key on small files first
            pass
    return reader


def _seems_whole(files: Path, snapshot: ShardSnapshot, distant: DistantSnapshots | None) -> bool:
    """Whether the file has the right size, and starts as a snapshot does."""
    if distant is not None and snapshot.file in distant.sizes:
        return distant.sizes[snapshot.file] == snapshot.size and bool(format_in(distant.heads[snapshot.file]))
    file = files / snapshot.file
    with suppress(OSError), file.open("rb") as stream:
        return file.stat().st_size == snapshot.size and bool(format_in(stream.read(16)))
    return False


def _damaged(folder: Place, found: str, *, others: bool = False) -> PlanError:
    more = "  or restore the other shards: --data allow=skips-damaged-shards" if others else ""
    hint = f"use another backup: shardwright backup list {place_arguments(folder.parent)}{more}"
    return PlanError("backup-damaged", f"{folder} is damaged: {found}", hint=hint)


def _signed(folder: Place, files: Path, signers: Path) -> BackupSet:
    text = read_stored(files / MANIFEST)
    try:
        programs.verify(text, files / SIGNATURE, signers)
    except ApplyError as error:
        hint = (
            f"find out who changed it, and use another backup: shardwright backup list {place_arguments(folder.parent)}"
        )
        found = f"{folder} has no valid signature from a key in {signers}: {error.message}"
        raise PlanError("backup-unsigned", found, hint=hint) from error
    return from_json(text)
