"""Verifies a ledger: each line must contain the SHA-256 of the previous line. Reads a line at a time.

This detects lines that were changed, deleted or inserted before the last line. It can't detect a change of the last
line or missing newest lines: only a copy elsewhere can. A last line without newline is not an error: a run crashed, or
is writing it now.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from shardwright.errors import ApplyError, ObservationError
from shardwright.model.stored_json import Stored
from shardwright.model.wording import count
from shardwright.report.ledger import FIRST

LISTED = 10
"""Maximum number of broken lines in a message; the rest is counted."""
_QUOTED = 60
_PARSED = 1 << 20
"""Bytes of a line that are kept in memory. A longer line is hashed whole, but only its start is parsed."""
_START = re.compile(rb'\{"previous":"([0-9a-f]{64})","run":\{')


@dataclass(frozen=True, slots=True)
class Verified:
    """A valid ledger: number of runs, and bytes of an unfinished last line (0 if there is none)."""

    runs: int
    incomplete: int

    def __str__(self) -> str:
        if not self.runs and not self.incomplete:
            return "empty, no run has been recorded yet"
        held = f"{count(self.runs, 'run')}, the chain holds"
        if not self.incomplete:
            return held
        size = count(self.incomplete, "byte")
        return f"{held}; the last line is not complete ({size}): a run is writing it, or the next run moves it aside"


def verify_ledger(path: Path) -> Verified:
    """Verifies the ledger at `path`.

    Raises:
        ObservationError: ``ledger-unreadable``, with the system's reason; also if the file is missing.
        ApplyError: ``ledger-broken``, with the content and the expected hash of each broken line.
    """
    try:
        with path.open("rb") as file:
            return _verified(path, _lines(file))
    except OSError as error:
        raise ObservationError(
            "ledger-unreadable",
            f"can't read the ledger {path.absolute()}: {error.strerror or error}",
            hint="runs write reports/ledger.jsonl in the directory that they are started in; for another one: "
            "shardwright ledger verify FILE",
        ) from error


@dataclass(frozen=True, slots=True)
class _Line:
    """A line without its newline: its first bytes, its length and SHA-256, and whether it has a newline."""

    start: bytes
    size: int
    digest: str
    is_complete: bool


def _lines(file: BinaryIO) -> Iterator[_Line]:
    while part := file.readline(_PARSED):
        start = part.removesuffix(b"\n")
        digest, size = hashlib.sha256(start), len(start)
        while part and not part.endswith(b"\n"):
            part = file.readline(_PARSED)
            content = part.removesuffix(b"\n")
            digest.update(content)
            size += len(content)
        yield _Line(start, size, digest.hexdigest(), is_complete=bool(part))


def _verified(path: Path, lines: Iterator[_Line]) -> Verified:
    runs = incomplete = breaks = 0
    listed: list[str] = []
    wanted = FIRST
    for line in lines:
        if not line.is_complete:
            incomplete = line.size
            break
        runs += 1
        if fault := _fault(runs, line, wanted):
            breaks += 1
            listed = [*listed, fault][:LISTED]
        wanted = line.digest
    if breaks:
        raise _broken(path, runs, breaks, listed)
    return Verified(runs, incomplete)


def _fault(number: int, line: _Line, wanted: str) -> str:
    previous = _previous(line)
    if previous is None:
        return f'line {number}: found {_quoted(line.start)}, wanted {{"previous": SHA256, "run": {{...}}}}'
    if previous != wanted:
        before = f"sha256 of line {number - 1}" if number > 1 else "64 zeros of the first line"
        return f'line {number}: found "previous": "{previous[:64]}", wanted "{wanted}", the {before}'
    return ""


def _previous(line: _Line) -> str | None:
    """The hash of the previous line that `line` contains; None if no run wrote `line`."""
    if line.size > len(line.start):
        found = _START.match(line.start)
        return found[1].decode() if found else None
    try:
        fields = Stored.parse(line.start)
        return fields["previous"].text if isinstance(fields["run"].value, dict) else None
    except ValueError:
        return None


def _quoted(line: bytes) -> str:
    text = line.decode("utf-8", "backslashreplace")
    return repr(text if len(text) <= _QUOTED else text[:_QUOTED] + "...")


def _broken(path: Path, lines: int, breaks: int, faults: list[str]) -> ApplyError:
    listed = "\n".join(f"  {line}" for line in faults)
    more = f"\n  and {count(breaks - LISTED, 'more line', 'more lines')}" if breaks > LISTED else ""
    return ApplyError(
        "ledger-broken",
        f"{path}: the chain is broken at {breaks} of {count(lines, 'line')}\n{listed}{more}",
        hint="an earlier line was changed, removed or inserted: compare the file with a copy of it",
    )
