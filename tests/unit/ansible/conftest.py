from __future__ import annotations

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

import pytest

from shardwright.frontends.ansible import specs
from shardwright.frontends.ansible.members import PlayCluster, host_of
from shardwright.platforms.hosts.bootstrap import BEGINS
from shardwright.spec.inventory import Inventory, InventoryHost, Tool

HOSTS = Path(__file__).parents[1] / "hosts" / "data"
PASSWORD = "0123456789abcdef0123456789abcdef"


@pytest.fixture
def spec(monkeypatch: pytest.MonkeyPatch) -> str:
    """The cluster.yml of which the captured looks were taken."""
    monkeypatch.setenv("SHARDWRIGHT_TEST_PASSWORD", PASSWORD)
    return str(HOSTS / "cluster.yml")


def in_shell(command: str, stdin: bytes) -> tuple[int, str, str]:
    """Like Ansible's local connection: all of stdin first, and all output at the end."""
    done = subprocess.run(["sh", "-c", command], input=stdin, capture_output=True, timeout=120, check=False)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


class SmallPlay:
    """A `Play` on hosts with these variables. `run` runs the commands of all of them."""

    def __init__(self, variables, run=in_shell, **more) -> None:
        self.variables, self.run = variables, run
        self.hosts = list(variables)
        self.host = self.hosts[0]
        self.environment, self.check, self.diff = {}, False, False
        self.verbose = False
        self.pid, self.directory = os.getpid(), Path("/nonexistent")
        hosts = (InventoryHost(name, tuple(its.get("groups", ())), its) for name, its in variables.items())
        self.inventory = Inventory(Tool.ANSIBLE, tuple(hosts))
        self.__dict__.update(more)

    def variable(self, host, name):
        return self.variables[host].get(name)

    def decrypt(self, content):
        return None

    def environment_of(self, host):
        return self.environment

    def execute(self, host, command, stdin, password):
        return self.run(command, stdin)

    def detach(self):
        pass


def on(spec: str, name: str, run=in_shell, **more):
    """The cluster and the host for a task on the host `name`."""
    play = SmallPlay({name: {}}, run, **more)
    cluster = PlayCluster(play, specs.load(spec, play))
    return cluster, host_of(cluster.environment, name)


class Scripted:
    """A host that answers with texts, one a call, and keeps what it was sent. Its apt always offers Redis 7.0.15."""

    def __init__(self, *answers: str | tuple[int, str, str] | Exception) -> None:
        self.answers: Sequence[str | tuple[int, str, str] | Exception] = answers
        self.sent: list[tuple[str, str]] = []

    def __call__(self, command: str, stdin: bytes) -> tuple[int, str, str]:
        if b"offers_debian" in stdin:
            return 0, f"{BEGINS}\ncoming\t5:7.0.15-1~deb12u6\n", ""
        if b'sub(/^masteruser /, "user ")' in stdin and not isinstance(self.answers[0], Exception):
            return 0, f"{BEGINS}\n", ""  # no file has a login of members
        answer = self.answers[len(self.sent)]
        self.sent.append((command, stdin.decode()))
        if isinstance(answer, Exception):
            raise answer
        code, out, errors = (0, answer, "") if isinstance(answer, str) else answer
        return code, f"a greeting\n{BEGINS}\n{out}" if out else "", errors


def captured(name: str) -> str:
    """A look at a real host, as it was printed."""
    return (HOSTS / f"{name}.txt").read_text(encoding="utf-8")
