"""Helpers for all benchmarks: measure a command, summarize runs, describe the machine, save results as JSON.

CPU time includes the command and all child processes that it waited for, as counted by the kernel. It does not include
daemons that the command leaves running.
"""

from __future__ import annotations

import compileall
import json
import os
import platform
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
RESULTS = Path(__file__).resolve().parent / "results"

# pip has compiled the other tools. With PYTHONDONTWRITEBYTECODE, each measured command would compile ours again.
compileall.compile_dir(ROOT / "src", quiet=2)


class BenchmarkError(RuntimeError):
    """The measurement is invalid: the measured program failed, or did not do its job."""


@dataclass(frozen=True)
class Ran:
    """The result of a command. `wall` and `cpu` (user + sys) are in seconds. `text` has stdout and stderr.

    `memory` is the peak resident memory of its largest process, in MB.
    """

    code: int
    wall: float
    cpu: float
    text: str
    memory: float


def run(
    words: Sequence[str | Path],
    *,
    env: Mapping[str, str] | None = None,
    cwd: Path = ROOT,
    limit: float = 600,
    started: Callable[[int], None] | None = None,
) -> Ran:
    """Run a command until it ends, and measure it.

    Args:
        words: the program and its arguments.
        env: all environment variables; None for those of this process.
        cwd: the working directory.
        limit: time limit in seconds. After that, the command is killed.
        started: gets the ID of the process.

    Raises:
        BenchmarkError: the command reached the time limit.
    """
    with tempfile.TemporaryFile() as out:
        begun = time.monotonic()
        process = subprocess.Popen(
            [str(w) for w in words], cwd=cwd, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT
        )
        late = threading.Timer(limit, process.kill)
        late.daemon = True  # after Ctrl-C, the process must not wait for it
        late.start()
        if started is not None:
            started(process.pid)
        try:
            _, status, used = os.wait4(process.pid, 0)
        except KeyboardInterrupt:
            process.kill()  # it must not outlive its hosts and servers
            raise
        wall = time.monotonic() - begun
        process.returncode = os.waitstatus_to_exitcode(status)
        late.cancel()
        if wall >= limit:
            raise BenchmarkError(f"{words[0]}: not done after {limit:g} s")
        out.seek(0)
        text = out.read().decode(errors="replace")
    return Ran(process.returncode, wall, used.ru_utime + used.ru_stime, text, used.ru_maxrss * 1024 / 1e6)


@dataclass(frozen=True)
class Spread:
    """A summary of several runs: median, minimum, maximum, and number of runs."""

    median: float
    least: float
    most: float
    runs: int

    @classmethod
    def of(cls, values: Iterable[float]) -> Spread:
        """The spread of one or more values."""
        found = sorted(values)
        return cls(round(statistics.median(found), 3), round(found[0], 3), round(found[-1], 3), len(found))

    def text(self, digits: int = 1) -> str:
        """Median and range, as in ``2.1 (1.9-2.4)``."""
        if self.least == self.most:
            return f"{self.median:.{digits}f}"
        return f"{self.median:.{digits}f} ({self.least:.{digits}f}-{self.most:.{digits}f})"


def load() -> float:
    """The load average of this machine over the last minute."""
    return round(os.getloadavg()[0], 1)


def machine() -> dict[str, Any]:
    """A description of this machine: processor, cores, memory in GiB, Python, system."""
    cpu = next((r.split(":", 1)[1].strip() for r in _rows("/proc/cpuinfo") if r.startswith("model name")), "unknown")
    memory = next((int(r.split()[1]) for r in _rows("/proc/meminfo") if r.startswith("MemTotal")), 0)
    system = next((r.split("=", 1)[1].strip('"') for r in _rows("/etc/os-release") if r.startswith("PRETTY_NAME")), "")
    return {
        "cpu": cpu,
        "cores": os.cpu_count(),
        "memory_gib": round(memory / 2**20),
        "python": platform.python_version(),
        "system": system,
    }


def commit() -> str:
    """The commit of this checkout, with ``-dirty`` if files were edited."""
    words = ["git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"]
    return subprocess.check_output(words, cwd=ROOT, text=True, timeout=60).strip()


def table(heads: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table."""
    lines = [heads, ["---"] * len(heads), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)


def save(name: str, results: Mapping[str, Any]) -> Path:
    """Write the results to ``benchmarks/results/<name>.json``, with the date, the commit and the machine."""
    RESULTS.mkdir(exist_ok=True)
    path = RESULTS / f"{name}.json"
    content = {"day": time.strftime("%Y-%m-%d", time.gmtime()), "commit": commit(), "machine": machine(), **results}
    path.write_text(json.dumps(content, indent=1, default=_plain) + "\n", encoding="utf-8")
    return path


def write_section(name: str, text: str) -> None:
    """Replace a table: ``results/<name>.md``, or else the text of the page from ``<!-- name -->`` to ``<!-- /name -->``."""
    own_file = RESULTS / f"{name}.md"
    if own_file.exists():
        origin = f"{machine()['cpu']}; Python {platform.python_version()}; commit `{commit()}`"
        own_file.write_text(f"{text}\n\n*{origin}. [The method](../README.md).*\n", encoding="utf-8")
        return
    path = RESULTS.parent / "README.md"
    begin, end = f"<!-- {name} -->", f"<!-- /{name} -->"
    head, found, rest = path.read_text(encoding="utf-8").partition(begin)
    _, closed, tail = rest.partition(end)
    if not (found and closed):
        raise BenchmarkError(f"{path} has no {begin} ... {end}")
    path.write_text(f"{head}{begin}\n{text}\n{end}{tail}", encoding="utf-8")


def _plain(value: object) -> object:
    if isinstance(value, Spread | Ran):
        return asdict(value)
    return str(value)


def _rows(path: str) -> list[str]:
    try:
        return Path(path).read_text(encoding="utf-8").splitlines()
    except OSError:
        return []
