"""Verifies a ledger: each line must contain the SHA-256 of the previous line. Only reads the file.

This detects lines that were changed, deleted or inserted before the last line. It can't detect a change of the last
line or missing newest lines: only a copy elsewhere can. A last line without newline is not an error: a run crashed, or
is writing it now.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

from shardwright.errors import ApplyError, ObservationError
from shardwright.model.wording import count
from shardwright.report.ledger import FIRST, digest

LISTED = 10
"""Maximum number of broken lines in a message; the rest is counted."""
_QUOTED = 60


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
        *lines, rest = path.read_bytes().split(b"\n")
    except OSError as error:
        raise ObservationError(
            "ledger-unreadable",
            f"can't read the ledger {path.absolute()}: {error.strerror or error}",
            hint="runs write reports/ledger.jsonl in the directory that they are started in; for another one: "
            "shardwright ledger verify FILE",
        ) from error
    breaks = _breaks(lines)
    if breaks:
        raise _broken(path, len(lines), breaks)
    return Verified(len(lines), len(rest))


def _breaks(lines: list[bytes]) -> list[str]:
    found = []
    wanted = FIRST
    for number, line in enumerate(lines, 1):
        previous = _previous(line)
        if previous is None:
            found.append(f'line {number}: found {_quoted(line)}, wanted {{"previous": SHA256, "run": {{...}}}}')
        elif previous != wanted:
            before = f"sha256 of line {number - 1}" if number > 1 else "64 zeros of the first line"
            found.append(f'line {number}: found "previous": "{previous[:64]}", wanted "{wanted}", the {before}')
        wanted = digest(line)
    return found


def _previous(line: bytes) -> str | None:
    """The hash of the previous line that `line` contains; None if no run wrote `line`."""
    try:
        values = json.loads(line)
    except (ValueError, RecursionError):
        return None
    if not isinstance(values, dict) or not isinstance(values.get("run"), dict):
        return None
    previous = values.get("previous")
    return previous if isinstance(previous, str) else None


def _quoted(line: bytes) -> str:
    text = line.decode("utf-8", "backslashreplace")
    return repr(text if len(text) <= _QUOTED else text[:_QUOTED] + "...")


def _broken(path: Path, lines: int, breaks: list[str]) -> ApplyError:
    listed = "\n".join(f"  {line}" for line in breaks[:LISTED])
    more = f"\n  and {count(len(breaks) - LISTED, 'more line', 'more lines')}" if len(breaks) > LISTED else ""
    return ApplyError(
        "ledger-broken",
        f"{path}: the chain is broken at {len(breaks)} of {count(lines, 'line')}\n{listed}{more}",
        hint="an earlier line was changed, removed or inserted: compare the file with a copy of it",
    )
