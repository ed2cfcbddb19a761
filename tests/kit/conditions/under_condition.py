"""A deployment on loopback under one of the `conditions`, in either mode, with a client that counts lost writes."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.conditions.slow_shards import rewrite_at_once
from tests.kit.conditions.table import Condition
from tests.kit.engines.releases import release_or_skip
from tests.kit.ports import block
from tests.kit.processes import kill_working_in, working_in
from tests.kit.projects.environments import CANARY, Environment, Result
from tests.kit.repeating import repeating
from tests.kit.waiting import wait_for

LIMIT = 1800
"""Seconds for one command."""
JOURNALS = ("{a0}journal", "{c}journal", "{a}journal")
"""One list in each of three shards. New keys would make a slow shard slower and slower."""


class Deployment(Environment):
    """Change `spec` as you like: each command writes it to `cluster.yml` first. `runs.log` gets all output."""

    def __init__(self, directory: Path, free: range, condition: Condition, mode: str, engine: str) -> None:
        self.free, self.condition, self.variables = free, condition, {}
        self.name, self.base, self.sharded = f"test-{free[0]}", directory / "base", mode == "cluster"
        self.ports = list(free[: 6 if self.sharded else 3])
        self.acknowledged = {key: set() for key in JOURNALS}
        self._numbers, self._clients = count(), {}
        self.spec = {
            "name": self.name,
            "mode": mode,
            "engine": "bundled",
            "spread": "none",
            "hosts": [{"name": "here", "address": "127.0.0.1", "connect": "@local", "ports": self.ports}],
            "ssh": {"sudo": False},
            "service_manager": "direct",
            "user": "",
            "paths": {"base": "./base"},
            "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
            "settings": {"repl-diskless-sync-delay": 0, **condition.settings},
            **({"shards": 3, "replicas": 1} if self.sharded else {"replicas": 2}),
        }
        if engine != "valkey":
            product, series = engine.split("-")
            program = str(release_or_skip(product, series))
            self.spec["engine"] = {"product": product, "version": series, "program": program}
        super().__init__(directory, "")

    def environ(self) -> dict[str, str]:
        return super().environ() | self.variables

    def must(self, *words: str) -> Result:
        """Run a command that must succeed."""
        self.write(json.dumps(self.spec, indent=1))
        result = self.shardwright(*words, timeout=LIMIT)
        with (self.directory / "runs.log").open("a") as log:
            print(f"$ shardwright {' '.join(words)}\n{result.err}{result.out}exit {result.code}", file=log)
        assert result.code == 0, result
        return result

    def service(self, verb: str, port: int) -> None:
        """Start or stop one server, as a service manager does."""
        words = [self.base / f"prefix/{self.name}/shardwright-service", verb, str(port)]
        done = subprocess.run(words, capture_output=True, text=True, timeout=LIMIT)
        assert done.returncode == 0, done

    def at(self, port: int) -> redis.Redis:
        if port not in self._clients:
            options = {"socket_timeout": 30, "decode_responses": True, "retry": Retry(NoBackoff(), 0)}
            self._clients[port] = redis.Redis("127.0.0.1", port, password=CANARY, **options)
        return self._clients[port]

    def primaries(self) -> list[int]:
        return [port for port in self.ports if self.at(port).info("replication")["role"] == "master"]

    def largest_shard(self) -> list[int]:
        """The ports of the shard with the most keys, with its primary first."""
        primary = max(self.primaries(), key=lambda port: self.at(port).dbsize())
        return [primary, *(p for p in self.ports if self.at(p).info("replication").get("master_port") == primary)]

    def kill(self, port: int) -> None:
        """Kill a server and its child."""
        directory = self.base / f"data/{self.name}/{port}"
        pid = int((self.base / f"run/{self.name}/{port}/server.pid").read_text())
        assert pid in working_in(directory)
        os.kill(pid, signal.SIGKILL)
        kill_working_in(directory)
        wait_for(lambda: not working_in(directory), "the server has ended")

    def fill(self) -> None:
        for port in self.primaries():
            self.condition.fill(self.at(port))
        self.await_replicas()
        if "key-load-delay" in self.condition.settings:
            for port in self.largest_shard():
                rewrite_at_once(self.at(port))
        self._keys = self._count_keys()

    def await_replicas(self) -> None:
        """Fail unless each replica has a link. Then wait until it has all earlier writes."""
        for port in self.ports:
            info = self.at(port).info("replication")
            if info["role"] == "slave":
                assert info["master_link_status"] == "up", port
                self._await_offset(port, self.at(info["master_port"]).info("replication")["master_repl_offset"])

    def _await_offset(self, port: int, offset: int) -> None:
        wait_for(lambda: self.at(port).info("replication")["slave_repl_offset"] >= offset, f"{port} catches up")

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Append to the journals during the block. After an error, the client tries the next port."""
        turns = dict.fromkeys(JOURNALS, 0)

        def append() -> None:
            for key in JOURNALS:
                number = str(next(self._numbers))
                try:
                    self.at(self.ports[turns[key] % len(self.ports)]).rpush(key, number)
                    self.acknowledged[key].add(number)
                except redis.RedisError:
                    turns[key] += 1

        with repeating(append, pause=0.25, limit=120):
            wait_for(lambda: all(self.acknowledged.values()), "each journal is written")
            yield

    def assert_kept(self) -> None:
        """The primaries have all acknowledged writes and the keys of the condition, and their replicas follow them."""
        self.await_replicas()
        if self.condition.evicts:
            assert self._count_keys() > self._keys / 2
            return
        assert self._count_keys() == self._keys
        for key, numbers in self.acknowledged.items():
            wanted = set(numbers)  # first: the client may still write
            assert wanted - self._journal(key) == set(), key

    def _journal(self, key: str) -> set[str]:
        for port in self.primaries():
            with suppress(redis.ResponseError):
                return set(self.at(port).lrange(key, 0, -1))
        raise AssertionError(f"no primary serves {key}")

    def _count_keys(self) -> int:
        keys = sum(self.at(port).dbsize() for port in self.primaries())
        return keys - sum(bool(self._journal(key)) for key in JOURNALS)

    def await_field(self, port: int, name: str, value: object) -> None:
        """Wait until INFO shows a value, which may take minutes."""

        def shows() -> bool:
            time.sleep(0.2)
            with suppress(redis.ConnectionError):
                return self.at(port).info().get(name) == value
            return False

        wait_for(shows, f"{port} has {name}:{value}", 600)


@contextmanager
def under(condition: Condition, directory: Path, mode="cluster", engine="valkey", **fields) -> Iterator[Deployment]:
    """Deploy and fill. `fields` go into the spec."""
    with block() as ports, condition.variables() as variables:
        deployment = Deployment(directory, ports, condition, mode, engine)
        deployment.variables = variables
        deployment.spec |= fields
        try:
            deployment.must("deploy", ".")
            deployment.fill()
            yield deployment
        finally:
            deployment.end_runs()
            kill_working_in(deployment.base)
