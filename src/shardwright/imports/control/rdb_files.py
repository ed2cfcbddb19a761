"""`RdbFile`: a file to import. Only its first nine bytes are read here; all else is left to the engine."""

from __future__ import annotations

import hashlib
import os
import re
import stat
import subprocess
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile

from shardwright.backups.control.snapshot_server import START_SECONDS, run_check
from shardwright.engines.snapshot_formats import format_in
from shardwright.errors import PlanError

UNREADABLE = "import-file-unreadable"
EDGE = 4096
"""Bytes at each end of a file that identify it. They include the time when it was saved, and its checksum."""
AOF_HINT = "start a server with it, run SAVE there, and import that server's dump.rdb"
_OTHER_FILES = {
    b"\x1f\x8b": ("is compressed with gzip", "unpack it first"),
    b"\x28\xb5\x2f\xfd": ("is compressed with zstd", "unpack it first"),
    b"\xfd7zXZ": ("is compressed with xz", "unpack it first"),
    b"PK\x03\x04": ("is a zip archive", "unpack it first"),
    b"age-encryption": ("is encrypted with age", "decrypt it first; for a backup of shardwright, use restore"),
    b"*": ("is an append-only file", AOF_HINT),
}
_HOW_TO_SAVE = "get a snapshot from the server:  redis-cli --rdb dump.rdb"
_FIELD = re.compile(r"AUX FIELD ([\w-]+) = '([^'\n]*)'")


@dataclass(frozen=True, slots=True)
class RdbFile:
    """A snapshot.

    Attributes:
        path: as the user gave it.
        format: its RDB format.
        size: its bytes.
        digest: of its size and both ends.
    """

    path: Path
    format: int
    size: int
    digest: str

    @classmethod
    def of(cls, path: Path) -> RdbFile:
        """Look at a file.

        Raises:
            PlanError: `UNREADABLE`.
        """
        try:
            if not stat.S_ISREG(path.stat().st_mode):
                raise unreadable(f"{path} is not a regular file", "save the data in a file first: it is read twice")
            with path.open("rb") as file:
                head = file.read(EDGE)
                size = file.seek(0, os.SEEK_END)
                file.seek(max(0, size - EDGE))
                tail = file.read(EDGE)
        except OSError as error:
            raise unreadable(f"{path} can't be read: {error.strerror}", "name an RDB file on this machine") from error
        if not (number := format_in(head)):
            others = (other for start, other in _OTHER_FILES.items() if head.startswith(start))
            found, hint = next(others, ("does not start with REDIS or VALKEY" if size else "is empty", _HOW_TO_SAVE))
            raise unreadable(f"{path} {found}, wanted an RDB file", hint)
        return cls(path, number, size, hashlib.sha256(b"%d %b%b" % (size, head, tail)).hexdigest())

    def require_same(self) -> None:
        """Raise `UNREADABLE` if the file was replaced, as a server does each time it saves."""
        if RdbFile.of(self.path) != self:
            raise unreadable(f"{self.path} has changed during the import", "import a copy that no server writes to")

    def has_increments(self) -> bool:
        """Return whether an append-only file continues beside it."""
        return any(file.stat().st_size for file in self.path.parent.glob("*.incr.aof"))

    def notes(self, program: Path) -> dict[str, str]:
        """Return what the server noted about itself, such as ``used-mem``. Its check reads that from the file's start."""
        with NamedTemporaryFile(suffix=".rdb") as start, suppress(OSError, subprocess.TimeoutExpired):
            with self.path.open("rb") as file:
                start.write(file.read(EDGE))
            start.flush()
            return dict(_FIELD.findall(run_check(program, Path(start.name), START_SECONDS).stdout))
        return {}


def rdb_files(sources: Sequence[str]) -> list[RdbFile]:
    """Return the files of these paths. A directory stands for the ``*.rdb`` in it.

    Raises:
        PlanError: `UNREADABLE`.
    """
    paths = (path for source in sources for path in _paths(Path(source).expanduser()))
    return [*map(RdbFile.of, {os.path.realpath(path): path for path in paths}.values())]


def identity_of(files: Iterable[RdbFile]) -> str:
    """Return a text that is the same for the same files, wherever they are, and in any order."""
    return "files:" + hashlib.sha256(" ".join(sorted(file.digest for file in files)).encode()).hexdigest()


def unreadable(text: str, hint: str) -> PlanError:
    """Return the error for a file that can't be imported."""
    return PlanError(UNREADABLE, text, hint=hint)


def _paths(path: Path) -> Iterator[Path]:
    if not os.path.isdir(path):
        yield path
    elif found := sorted(path.glob("*.rdb")):
        yield from found
    else:
        raise unreadable(f"the directory {path} has no readable file *.rdb", "name each file with --from")
