"""Runs the `shardwright` of a checkout with default settings, and measures it. For benchmarks that compare releases."""

from __future__ import annotations

import os
import re
import sys
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks.common import BenchmarkError, Ran, run

LIMIT = 7_200
SPEC = """\
name: bench
engine: valkey
spread: none
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
"""
_WITH_PEAK = """
import atexit
atexit.register(lambda: print(open("/proc/self/status").read()))
from shardwright.frontends.cli import main
main()
"""


@dataclass(frozen=True)
class Checkout:
    """A shardwright for the environment in `directory`. `root` has its .venv; None stands for this one."""

    directory: Path
    root: Path | None = None

    @property
    def label(self) -> str:
        """What follows the name of a command in a table."""
        return "" if self.root is None else f" of {self.root}"

    @property
    def environ(self) -> dict[str, str]:
        """Python may keep compiled modules, as an installed package has them, and writes nothing into the checkout."""
        kept = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
        return {**kept, "PYTHONPYCACHEPREFIX": str(self.directory / "compiled")}

    def words(self, verb: str, *options: str | Path) -> list[str]:
        """The command. It ends its output with what `peak_of` reads."""
        python = sys.executable if self.root is None else self.root.resolve() / ".venv/bin/python"
        words = (python, "-c", _WITH_PEAK, verb, self.directory, "--reports", self.directory / "reports", *options)
        return [*map(str, words)]

    def run(self, verb: str, *options: str | Path) -> Ran:
        """Run a command that must succeed. Its `memory` is that of shardwright alone, without throw-away servers."""
        ran = run(self.words(verb, *options), env=self.environ, cwd=self.directory, limit=LIMIT)
        return replace(ran, memory=peak_of(ran.code, ran.text))


def checkouts(directory: Path, peer: Path | None) -> list[Checkout]:
    """Our own checkout, and then the peer."""
    return [Checkout(directory), *([Checkout(directory, peer)] if peer else [])]


def peak_of(code: int, output: str) -> float:
    """The peak MB of a run that must have succeeded."""
    if code:
        raise BenchmarkError(f"shardwright: {output.partition('Name:')[0][-800:]}")
    return int(re.findall(r"VmHWM:\s+(\d+)", output)[0]) * 1024 / 1e6
