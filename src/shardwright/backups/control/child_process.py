"""`child_process`: a program that reads a large file while the caller goes on. It never outlives its ``with`` block."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryFile
from typing import IO

from shardwright.ports import Clock
from shardwright.waiting import Wait

PAUSE, LONGEST_PAUSE = 0.005, 0.2


@dataclass(frozen=True, slots=True)
class ChildProcess:
    """A program of `child_process`."""

    _process: subprocess.Popen[bytes]
    _output: IO[bytes]
    _wait: Wait

    def result(self) -> tuple[int, str]:
        """Wait for its end. Return its exit status, and its output with its errors.

        Raises:
            subprocess.TimeoutExpired: it still runs after its time limit.
        """
        for _ in self._wait:
            if (status := self._process.poll()) is not None:
                self._output.seek(0)
                return status, self._output.read().decode("utf-8", "replace")
        raise subprocess.TimeoutExpired(self._process.args, self._wait.limit)


@contextmanager
def child_process(
    line: Sequence[str | Path], seconds: float, clock: Clock, executable: Path | None = None
) -> Iterator[ChildProcess]:
    """Start a program with a time limit. `executable` is the file to run, if that is not the first word of `line`."""
    words = [str(word) for word in line]
    with (
        TemporaryFile() as output,
        subprocess.Popen(
            words, executable=executable, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT
        ) as process,
    ):
        try:
            yield ChildProcess(process, output, Wait(clock, seconds, PAUSE, LONGEST_PAUSE))
        finally:
            process.kill()
