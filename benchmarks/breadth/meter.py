"""Measures one command: its time, its CPU and memory, and what the rest of the machine does meanwhile.

The figures of the machine count every process on it, so they only mean something if it does no other work.
"""

from __future__ import annotations

import os
import re
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from benchmarks.common import BenchmarkError, run
from tests.kit.repeating import repeating

SAMPLE = 0.05
"""Seconds between two looks at the command and the machine."""
QUIET = 0.25
"""With so many busy cores, the machine still counts as quiet."""
LIMIT = 1_800
_TICKS = os.sysconf("SC_CLK_TCK")
_PYTHON = Path(sys.executable).resolve()


@dataclass(frozen=True)
class Figures:
    """The cost of one run. Times are in seconds.

    Attributes:
        wall: from its start to its end.
        cpu: of the command, and of the children that it has waited for.
        memory: the peak of its largest Python process, in MB; 0 if it has none.
        idle: the time in which no core had work.
        servers: the CPU of the servers that were still running at its end.
        rest: all other CPU of the machine, apart from the benchmark's own.
    """

    wall: float
    cpu: float
    memory: float
    idle: float
    servers: float
    rest: float


class _Samples:
    """Follows one command. The kernel's peak for it would include its throw-away servers, and this process."""

    def __init__(self) -> None:
        self.memory = self.idle = 0.0
        self._pid = 0
        self._at, self._busy = time.monotonic(), busy_seconds()

    def follow(self, pid: int) -> None:
        self._pid = pid

    def take(self) -> None:
        now, busy = time.monotonic(), busy_seconds()
        self.idle += idle_part(now - self._at, busy - self._busy)
        self._at, self._busy = now, busy
        waiting = [self._pid] if self._pid else []
        while waiting:
            pid = waiting.pop()
            with suppress(OSError):  # it has ended
                if Path(f"/proc/{pid}/exe").readlink() == _PYTHON:
                    self.memory = max(self.memory, peak_memory(pid))
                    waiting += map(int, Path(f"/proc/{pid}/task/{pid}/children").read_text().split())


def measured(words: Sequence[str | Path], env: Mapping[str, str], cwd: Path) -> tuple[Figures, str]:
    """Run a command. Returns its figures and its output.

    Raises:
        BenchmarkError: it has failed, or has reached the time limit.
    """
    servers_before = _cpu_of_servers()
    own_before, busy_before = time.process_time(), busy_seconds()
    samples = _Samples()
    with repeating(samples.take, pause=SAMPLE, limit=10):
        ran = run(words, env=env, cwd=cwd, limit=LIMIT, started=samples.follow)
    others = busy_seconds() - busy_before - (time.process_time() - own_before) - ran.cpu
    if ran.code:
        raise BenchmarkError(f"{Path(words[0]).name}: exit {ran.code}\n{ran.text[-3000:]}")
    servers = sum(cpu - servers_before.get(pid, 0) for pid, cpu in _cpu_of_servers().items())
    return Figures(ran.wall, ran.cpu, samples.memory, samples.idle, servers, max(0, others - servers)), ran.text


def idle_part(seconds: float, busy: float) -> float:
    """How much of a short interval had no work on any core, at least. `busy` is the sum over the cores.

    The kernel counts in ticks, so a core that always works may seem to lack one.
    """
    unused = seconds - busy
    return unused if unused > 1 / _TICKS else 0


def busy_seconds() -> float:
    """The CPU time of the whole machine since its start."""
    with open("/proc/stat", encoding="ascii") as file:
        user, nice, system, _idle, _disks, interrupts, soft_interrupts = map(int, file.readline().split()[1:8])
    return (user + nice + system + interrupts + soft_interrupts) / _TICKS


def busy_cores(patience: int) -> float:
    """How many cores have work for a second. Waits up to `patience` seconds for a quiet one, as after the end of a lab."""
    for _ in range(patience):
        before = busy_seconds()
        time.sleep(1)
        if (busy := round(busy_seconds() - before, 2)) <= QUIET:
            break
    return busy


def peak_memory(pid: int) -> float:
    """The peak resident memory of a process, in MB; 0 once it has ended."""
    found = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())
    return int(found[1]) * 1024 / 1e6 if found else 0


def _cpu_of_servers() -> dict[str, float]:
    """By process ID, with the forks that have ended."""
    seconds = {}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            name, _, fields = (process / "stat").read_bytes().rpartition(b") ")
            if name.endswith(b"(valkey-server"):
                seconds[process.name] = sum(map(int, fields.split()[11:15])) / _TICKS
    return seconds
