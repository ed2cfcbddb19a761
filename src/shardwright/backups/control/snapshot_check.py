"""Checks a snapshot with the engine's own program, which verifies its checksum and the structure of each value.

The program keeps one value at a time in memory. It also prints the snapshot's auxiliary fields. In those of a cluster,
Valkey 8 and newer note the keys of each slot.
"""

from __future__ import annotations

import re
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path

from shardwright.adapters.clock import RealClock
from shardwright.backups.control.child_process import ChildProcess, child_process
from shardwright.backups.control.snapshot_server import reading_limit, refused
from shardwright.model.backup import SnapshotCounts
from shardwright.model.slots import SlotSet
from shardwright.ports import Clock

_COUNT = r"\[info\] (\d+) {}\s"
_SLOT_INFO = re.compile(r"AUX FIELD slot-info = '(\d+),(\d+),(\d+)")
"""A slot, its keys in one database, and how many of them have a time to live."""


@dataclass(frozen=True, slots=True)
class SnapshotContents:
    """What the check has found. `lasting` has the keys without a time to live by slot, as far as the snapshot notes them."""

    counts: SnapshotCounts
    lasting: Counter[int]

    def slot_counts(self, slots: SlotSet) -> str:
        """See `ShardSnapshot.slot_counts`. The notes count only if they add up to the keys that the check has read."""
        if self.lasting.total() != self.counts.keys - self.counts.expiring:
            return ""
        return " ".join(str(self.lasting[slot]) for slot in slots)


def check_snapshot(program: Path, file: Path) -> SnapshotCounts:
    """Check a snapshot, and return its counts. See `checking`."""
    with checking(program, file, RealClock()) as contents:
        return contents().counts


@contextmanager
def checking(program: Path, file: Path, clock: Clock) -> Iterator[Callable[[], SnapshotContents]]:
    """Start the check of a snapshot, and provide the function that waits for its result.

    That function raises `ApplyError` with the code ``snapshot-refused`` and the engine's message.

    Args:
        program: the server's binary. The program for the check is in the same directory, or is the server itself under
            that name.
        file: the snapshot.
        clock: for the wait.
    """
    with check_process(program, file, clock) as process:
        yield lambda: _contents(process, file)


def check_process(program: Path, file: Path, clock: Clock) -> AbstractContextManager[ChildProcess]:
    """Start the engine's check, for a caller that reads the output itself. For the arguments, see `checking`."""
    name = program.name.replace("-server", "-check-rdb")
    check = program.with_name(name if name != program.name else "redis-check-rdb")
    return child_process((check, file), reading_limit(file), clock, None if check.exists() else program)


def _contents(process: ChildProcess, file: Path) -> SnapshotContents:
    try:
        status, output = process.result()
    except subprocess.TimeoutExpired as error:
        raise refused(file, f"the check did not finish within {error.timeout:.0f} s") from error
    counts = [re.search(_COUNT.format(noun), output) for noun in ("keys read", "expires", "functions")]
    if status or not all(counts[:2]):  # Redis 7.0 counts no functions
        lines = [line for line in output.splitlines() if "AUX FIELD" not in line and not line.startswith("[info]")]
        raise refused(file, " / ".join(lines[-8:]) or f"nothing, with exit status {status}")
    lasting = Counter[int]()
    for slot, keys, expiring in _SLOT_INFO.findall(output):
        lasting[int(slot)] += int(keys) - int(expiring)
    return SnapshotContents(SnapshotCounts(*(int(found[1]) if found else 0 for found in counts)), lasting)
