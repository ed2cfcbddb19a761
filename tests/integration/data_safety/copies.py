"""A local cluster whose members get older and newer keys."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager

import redis
from tests.kit.failures.bad_disks import (
    at,
    await_disks,
)
from tests.kit.projects.environments import CANARY, Result
from tests.kit.projects.local_cluster import Local
from tests.kit.projects.local_sentinels import Deployment

OLD = {f"k{n}": "old" for n in range(600)}
NEW = {f"k{n}": "new" for n in range(900)}
QUICK = "settings: {cluster-node-timeout: 3000}"
SNAPSHOTS = "persistence: {aof: false}"


class Keys:
    """The keys of a cluster that runs."""

    def __init__(self, made: Local, *, aof: bool = False) -> None:
        self.made, self.aof = made, aof

    def client(self, port: int = 0) -> redis.RedisCluster:
        return redis.RedisCluster("127.0.0.1", port or self.made.ports[0], password=CANARY, decode_responses=True)

    def write(self, keys: dict[str, str], up: list[int] | None = None) -> None:
        up = up or self.made.ports
        self.client(up[0]).mset_nonatomic(keys)
        if self.aof:
            await_disks(up)

    def values(self, port: int = 0) -> dict[str, str]:
        values = self.client(port).mget_nonatomic([*NEW])
        return {key: value for key, value in zip(NEW, values, strict=True) if value is not None}

    def shards(self) -> list[tuple[int, int]]:
        """The ports of each primary and its replica."""
        return sorted((above, port) for port in self.made.ports if (above := at(port).info().get("master_port")))

    def run(self, line: str) -> Result:
        words = line.split()
        return self.made.shardwright(words[0], ".", *words[1:])

    def type(self, line: str) -> Result:
        return self.made.shardwright(*line.split()[1:])

    def recovers(self, verb: str = "deploy") -> None:
        assert (done := self.run(verb)).proved, done
        assert self.values() == NEW
        assert verb != "deploy" or self.made.run().changed_nothing


class Cluster(Keys):
    """A cluster with the keys `OLD`."""

    def __init__(self, made: Local, more: str = "", replicas: int = 1) -> None:
        super().__init__(made, aof=SNAPSHOTS not in more)
        made.ports = [made.ports[0] + number for number in range(3 + 3 * replicas)]
        made.write(made.spec(f"{QUICK}\n{more}").replace("replicas: 1", f"replicas: {replicas}"))
        assert (done := made.shardwright("deploy", ".")).proved, done
        self.write(OLD)


def pid_of(made: Local | Deployment, port: int) -> int:
    return int((made.base / f"run/{made.name}/{port}/server.pid").read_text())


def start_alone(made: Local | Deployment, *ports: int) -> None:
    """As a boot does, with nobody there."""
    for port in ports:
        Deployment.script(made, "service", "start", port)


@contextmanager
def frozen(pids: list[int]) -> Iterator[None]:
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
