"""A deployment with Sentinels on this machine."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError, Sentinel
from tests.kit.processes import kill_working_in
from tests.kit.projects.environments import CANARY, Environment, Result
from tests.kit.waiting import wait_for

SPEC = """\
name: {name}
mode: sentinel
engine: bundled
spread: none
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}
ssh: {{sudo: false}}
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
sentinel: {{primary_name: cache, down_after: {down_after}, failover_timeout: 5}}
{more}
"""
LIMIT = 120.0
"""Seconds for a failover: at times no Sentinel is elected at the first attempt."""


class Deployment(Environment):
    """Three servers and the Sentinels beside them, in a directory of their own."""

    def __init__(self, directory: Path, ports: range) -> None:
        self.name, self.ports, self.base = f"test-{ports[0]}", [*ports], directory / "base"
        self.ssl: dict[str, object] = {}
        super().__init__(directory, self.spec())

    def spec(self, more: str = "", down_after: int = 2) -> str:
        return SPEC.format(name=self.name, ports=self.ports, down_after=down_after, more=more)

    @property
    def client(self) -> Sentinel:
        """What an application uses; the Sentinels' password is apart from that of the servers."""
        places = [("127.0.0.1", port + 20_000) for port in self.ports]
        given = {"password": CANARY, "socket_timeout": 2, **self.ssl}
        return Sentinel(places, sentinel_kwargs=given, **given)

    def primary(self) -> int:
        """The port that the Sentinels name; 0 while they take the primary for down."""
        try:
            return int(self.client.discover_master("cache")[1])
        except MasterNotFoundError:
            return 0

    def replicas(self) -> set[int]:
        return {int(port) for _, port in self.client.discover_slaves("cache")}

    def at(self, port: int) -> redis.Redis:
        once = Retry(NoBackoff(), 0)
        return redis.Redis(
            "127.0.0.1", port, password=CANARY, socket_timeout=5, retry=once, decode_responses=True, **self.ssl
        )

    def kill(self, port: int) -> None:
        """As `kill -9` does; returns when the process is gone."""
        pid = int((self.base / f"run/{self.name}/{port}/server.pid").read_text())
        os.kill(pid, signal.SIGKILL)
        wait_for(lambda: not Path(f"/proc/{pid}/cwd").exists(), limit=LIMIT)

    def script(self, name: str, verb: str, port: int) -> str:
        """Run `shardwright-service` or `shardwright-guard`, which must succeed. Returns what it printed."""
        words = [self.base / f"prefix/{self.name}/shardwright-{name}", verb, str(port)]
        done = subprocess.run(words, capture_output=True, text=True, timeout=LIMIT, check=False)
        assert done.returncode == 0, done
        return done.stdout + done.stderr

    def end(self) -> None:
        kill_working_in(self.base)


def is_proved(result: Result) -> bool:
    return result.code == 0 and "proved: 1 primary, 2 replicas, 3 Sentinels" in result.out
