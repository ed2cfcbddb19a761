"""The ledger: one JSON line for each run in `reports/ledger.jsonl`, with the SHA-256 of the previous line.

Knows files, not clusters; `ledger_chain.py` verifies the ledger. After a crash or on a full disk, the last line may
lack its newline. The next run moves it to `ledger.torn`, never deletes it, and continues. A run reads only the last line.
"""

from __future__ import annotations

import errno
import fcntl
import hashlib
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from shardwright.adapters.clock import RealClock
from shardwright.errors import ApplyError
from shardwright.model.run import RunRecord
from shardwright.report.json_document import run_json
from shardwright.report.output import json_text
from shardwright.waiting import Wait

LEDGER = "ledger.jsonl"
TORN = "ledger.torn"
FIRST = "0" * 64
LOCK_LIMIT = 10.0
"""Seconds to wait while another run appends, which takes milliseconds."""

_PROBE_BYTES = 1 << 20
_BLOCK = 64 << 10


def make_reports_directory(directory: Path) -> None:
    """Creates the directory if it is missing, and keeps it out of git. One that exists may have the user's files.

    Raises:
        OSError: it can't be created.
    """
    if not directory.is_dir():
        directory.mkdir(parents=True, exist_ok=True)
        (directory / ".gitignore").write_text("# Written by shardwright. To commit reports, delete this file.\n*\n")


def check_writable(directory: Path) -> None:
    """Checks before a deploy that reports can be written, by writing, syncing and deleting 1 MiB.

    Raises:
        ApplyError: ``reports-not-writable``, with the system's reason.
    """
    probe = directory / f".probe-{os.getpid()}"
    try:
        make_reports_directory(directory)
        try:
            _write_whole(probe, b"\0" * _PROBE_BYTES)
        finally:
            probe.unlink(missing_ok=True)
        with (directory / LEDGER).open("ab"):
            pass
    except OSError as error:
        raise not_writable(directory, error) from error


def not_writable(directory: Path, error: OSError) -> ApplyError:
    """The error for a directory in which nothing can be written."""
    return ApplyError(
        "reports-not-writable",
        f"can't write in {directory.absolute()}: {error.strerror or error}",
        hint="free space there, or give another directory: --data reports=DIRECTORY",
    )


def append(directory: Path, run: RunRecord, *, lock_limit: float = LOCK_LIMIT) -> str:
    """Appends one run. On return, the line is on disk. On failure, the ledger is unchanged.

    Args:
        directory: directory of the ledger; created if it is missing.
        run: the run.
        lock_limit: seconds to wait while another run appends.

    Returns:
        A message for the user; empty if there is none.

    Raises:
        ApplyError: ``reports-not-writable``, ``ledger-locked``.
    """
    try:
        make_reports_directory(directory)
        with _locked(directory / LEDGER, lock_limit) as fd:
            moved = _move_torn_aside(fd, directory)
            text = json_text({"previous": _last_digest(fd), "run": run_json(run)}, separators=(",", ":"))
            _append_whole(fd, text.encode() + b"\n")
    except OSError as error:
        raise not_writable(directory, error) from error
    return f"the ledger's last line had been cut short; its {moved:,} bytes were moved to {TORN}" if moved else ""


@contextmanager
def _locked(path: Path, limit: float) -> Iterator[int]:
    fd = os.open(path, os.O_RDWR | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o644)
    text = f"{path} is locked by another run for more than {limit:.0f} s"
    timed_out = ApplyError("ledger-locked", text, hint=f"see who holds it with: fuser -v {path}")
    try:
        Wait(RealClock(), limit, pause=0.02).until(lambda: not _try_lock(fd), lambda _: timed_out)
        yield fd
    finally:
        os.close(fd)


def _try_lock(fd: int) -> bool:
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _line_start(fd: int, end: int) -> int:
    """The offset after the last newline before `end`; 0 if there is none."""
    while end:
        start = max(0, end - _BLOCK)
        if (index := os.pread(fd, end - start, start).rfind(b"\n")) >= 0:
            return start + index + 1
        end = start
    return 0


def _blocks(fd: int, start: int, end: int) -> Iterator[bytes]:
    while start < end and (block := os.pread(fd, min(_BLOCK, end - start), start)):
        yield block
        start += len(block)


def _last_digest(fd: int) -> str:
    """The SHA-256 of the last line without its newline, in hex. The next line contains it."""
    newline = os.fstat(fd).st_size - 1
    if newline < 0:
        return FIRST
    digest = hashlib.sha256()
    for block in _blocks(fd, _line_start(fd, newline), newline):
        digest.update(block)
    return digest.hexdigest()


def _move_torn_aside(fd: int, directory: Path) -> int:
    """Copies an unfinished last line to `TORN`, syncs it, and only then cuts it off. Returns its length in bytes."""
    end = os.fstat(fd).st_size
    start = _line_start(fd, end)
    if start == end:
        return 0
    with (directory / TORN).open("ab") as aside:
        aside.writelines(_blocks(fd, start, end))
        aside.write(b"\n")
        aside.flush()
        os.fsync(aside.fileno())
    os.ftruncate(fd, start)
    return end - start


def _append_whole(fd: int, data: bytes) -> None:
    before = os.fstat(fd).st_size
    try:
        if os.write(fd, data) != len(data):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        os.fsync(fd)
    except OSError:
        os.ftruncate(fd, before)
        raise


def _write_whole(path: Path, data: bytes) -> None:
    with path.open("wb") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
