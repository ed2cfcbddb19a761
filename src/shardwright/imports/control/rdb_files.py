"""`RdbFile`: a file to import. Only its two ends are read here; all else is left to the engine."""

from __future__ import annotations

import gzip
import hashlib
import os
import re
import shutil
import stat
import subprocess
import zlib
from collections.abc import Iterable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from tempfile import gettempdir

from shardwright.adapters.clock import RealClock
from shardwright.adapters.scratch import ScratchDirectory
from shardwright.backups.control.snapshot_check import check_process
from shardwright.engines.snapshot_formats import format_in
from shardwright.errors import PlanError
from shardwright.imports.mark import FILES

UNREADABLE = "import-file-unreadable"
EDGE = 4096
"""Bytes at each end of a file that identify it. They include the time when it was saved, and its checksum."""
AOF_HINT = "start a server with it, run SAVE there, and import that server's dump.rdb"
_GZIP = b"\x1f\x8b"
_OTHER_FILES = {
    b"\x28\xb5\x2f\xfd": ("is compressed with zstd", "unpack it first"),
    b"\xfd7zXZ": ("is compressed with xz", "unpack it first"),
    b"PK\x03\x04": ("is a zip archive", "unpack it first"),
    b"age-encryption": ("is encrypted with age", "decrypt it first; for a backup of shardwright, use restore"),
    b"VCS": ("is compressed as a whole by Valkey", "save it again after  CONFIG SET rdbcompression yes"),
    b"*": ("is an append-only file", AOF_HINT),
}
_HOW_TO_SAVE = "get a snapshot from the server:  redis-cli --rdb dump.rdb"
_END = re.compile(r"^\[offset (\d+)\] \\o/ RDB looks OK", re.MULTILINE)
_NO_DATA = re.compile(rb"(?:[0-9a-f]{40})?[\s\0]*")
"""What may follow a snapshot: the end mark of a transfer that `redis-cli --rdb -` leaves there, and padding."""
_FIELD = re.compile(r"AUX FIELD ([\w-]+) = '([^'\n]*)'")


@dataclass(frozen=True, slots=True)
class RdbFile:
    """A snapshot.

    Attributes:
        path: as the user gave it.
        content: the file that the engine reads: `path`, or its unpacked copy.
        format: its RDB format.
        size: its bytes.
        digest: of its size and both ends.
    """

    path: Path
    content: Path
    format: int
    size: int
    digest: str

    @classmethod
    def of(cls, path: Path, held: ExitStack) -> RdbFile:
        """Look at a file. If gzip has compressed it, it is unpacked until `held` closes.

        Raises:
            PlanError: `UNREADABLE`.
        """
        content = _unpacked(path, held) if _edges(path)[0].startswith(_GZIP) else path
        head, tail, size = _edges(content)
        if not (number := format_in(head)):
            others = (other for start, other in _OTHER_FILES.items() if head.startswith(start))
            found, hint = next(others, ("does not start with REDIS or VALKEY" if size else "is empty", _HOW_TO_SAVE))
            raise unreadable(f"{path} {found}, wanted an RDB file", hint)
        return cls(path, content, number, size, _digest(head, tail, size))

    def require_same(self) -> None:
        """Raise `UNREADABLE` if the file was replaced, as a server does each time it saves."""
        if _digest(*_edges(self.content)) != self.digest:
            raise unreadable(f"{self.path} has changed during the import", "import a copy that no server writes to")

    def has_increments(self) -> bool:
        """Return whether an append-only file continues beside it."""
        return any(file.stat().st_size for file in self.path.parent.glob("*.incr.aof"))

    def check(self, program: Path) -> tuple[dict[str, str], int | None]:
        """Have the engine read the file.

        Returns:
            What the server noted about itself, such as ``used-mem``. And the offset at which the snapshot ends; None if
            the check has not come that far. Whether the file can be loaded is left to the server that loads it.
        """
        try:
            with check_process(program, self.content, RealClock()) as process:
                _, output = process.result()
        except OSError, subprocess.TimeoutExpired:
            return {}, None
        ends = _END.findall(output)
        return dict(_FIELD.findall(output)), int(ends[-1]) if ends else None

    def require_end(self, end: int) -> None:
        """Raise `UNREADABLE` if data follows the snapshot that ends at this offset. A server would ignore it."""
        _, tail, _ = _edges(self.content)
        rest = self.size - end
        if rest > len(tail) or (rest > 0 and not _NO_DATA.fullmatch(tail[-rest:])):
            text = f"{self.path} has {rest:,} more bytes behind its snapshot, which would be left out"
            raise unreadable(text, "snapshots can't be joined: import the original files together, or save a new one")


def identity_of(files: Iterable[RdbFile]) -> str:
    """Return a text that is the same for the same files, wherever they are, and in any order."""
    return FILES + hashlib.sha256(" ".join(sorted(file.digest for file in files)).encode()).hexdigest()


def unreadable(text: str, hint: str) -> PlanError:
    """Return the error for a file that can't be imported."""
    return PlanError(UNREADABLE, text, hint=hint)


def _unpacked(path: Path, held: ExitStack) -> Path:
    """Return a private copy of a file without its compression by gzip."""
    try:
        copy = held.enter_context(ScratchDirectory()) / "dump.rdb"
        with gzip.open(path) as packed, copy.open("wb") as plain:
            head = packed.read(EDGE)
            plain.write(head)
            if format_in(head):  # the start is enough to refuse anything else
                shutil.copyfileobj(packed, plain)
    except (OSError, EOFError, zlib.error) as error:
        hint = (
            f"if it is damaged or cut off, copy it again. If {gettempdir()} is full, name another directory in $TMPDIR"
        )
        raise unreadable(f"{path} can't be unpacked: {error}", hint) from error
    return copy


def _edges(path: Path) -> tuple[bytes, bytes, int]:
    """Return the start, the end and the size of a file."""
    try:
        if not stat.S_ISREG(path.stat().st_mode):
            raise unreadable(f"{path} is not a regular file", "save the data in a file first: it is read twice")
        with path.open("rb") as file:
            head = file.read(EDGE)
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - EDGE))
            return head, file.read(EDGE), size
    except OSError as error:
        raise unreadable(f"{path} can't be read: {error.strerror}", "name an RDB file on this machine") from error


def _digest(head: bytes, tail: bytes, size: int) -> str:
    return hashlib.sha256(b"%d %b%b" % (size, head, tail)).hexdigest()
