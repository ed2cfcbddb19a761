"""A cluster on this machine that is deployed as a user does it."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.kit.ports import block
from tests.kit.processes import working_in
from tests.kit.projects.environments import Environment
from tests.kit.waiting import wait_for

SPEC = """\
name: {name}
engine: bundled
shards: 3
replicas: 1
spread: none
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: [{ports}]}}
ssh: {{sudo: false}}
service_manager: direct
user: ""
bus_offset: 10
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{more}
"""
STANDALONE = """\
name: {name}
mode: standalone
engine: bundled
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: [{port}]}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""


class Local(Environment):
    """Six servers of one cluster in a directory of their own."""

    def __init__(self, directory: Path, first: int) -> None:
        self.name = f"test-{first}"
        self.ports = list(range(first, first + 6))
        self.base = directory / "base"
        super().__init__(directory, self.spec())

    def spec(self, more: str = "") -> str:
        return SPEC.format(name=self.name, ports=", ".join(map(str, self.ports)), more=more)

    def pids(self) -> list[str]:
        return [(self.base / f"run/{self.name}/{port}/server.pid").read_text().strip() for port in self.ports]

    def config(self, port: int) -> str:
        return (self.base / f"config/{self.name}/{port}.conf").read_text()

    def servers(self) -> list[int]:
        """Processes that work in our directory."""
        return working_in(self.base)

    def end(self) -> None:
        """End what is left."""
        for pid in self.servers():
            os.kill(pid, signal.SIGKILL)
        wait_for(lambda: not self.servers())


@contextmanager
def claimed(directory: Path) -> Iterator[Local]:
    """One on ports that no other test has."""
    with block(20) as ports:
        made = Local(directory, ports[0])
        try:
            yield made
        finally:
            made.end_runs()
            made.end()


def read_until(process: subprocess.Popen[str], words: str) -> None:
    assert process.stderr is not None
    for line in process.stderr:
        if words in line:
            return
    raise AssertionError(f"it ended without saying {words!r}")
