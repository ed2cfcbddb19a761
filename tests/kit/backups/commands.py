"""Real clusters with keys of all types, and the commands that back them up."""

from __future__ import annotations

import os
import random
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import redis
from click.testing import CliRunner, Result
from tests.kit.loopback.clusters import Lab, client, product_of
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import ROOT

from shardwright.frontends.cli import main

PASSWORD = "p@ss/word with 100% of #signs"
LIBRARY = "#!lua name=greetings\nredis.register_function('greet', function() return 'hello' end)"
SPEC = """\
name: {name}
engine: {engine}
shards: {shards}
replicas: {replicas}
spread: none
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: [{ports}]}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
persistence: {{aof: false, save: ["3600 1"]}}
settings: {{repl-diskless-sync-delay: 0}}
"""


class Site:
    """A formed cluster, and its environment."""

    def __init__(self, made: Lab, directory: Path, name: str, replicas: int = 1) -> None:
        self.made, self.directory = made, directory
        ports = ", ".join(map(str, made.ports))
        shards = len(made.ports) // (1 + replicas)
        text = SPEC.format(name=name, engine=product_of(made.servers[0]), shards=shards, replicas=replicas, ports=ports)
        (directory / "cluster.yml").write_text(text)
        # New servers get the settings with which a deploy forms them in a second. `apply` puts the usual ones back.
        for port in made.ports:
            with redis.Redis("127.0.0.1", port, password=PASSWORD) as server:
                if len(server.cluster("NODES")) == 1:
                    server.config_set("cluster-replica-no-failover", "yes", "cluster-node-timeout", 1000)
        done = run("apply", str(directory), "--reports", str(directory / "reports"))
        assert done.exit_code == 0, done.output

    def clients(self) -> redis.RedisCluster:
        return redis.RedisCluster("127.0.0.1", self.made.ports[0], password=PASSWORD)

    def delay_snapshots(self, seconds: int) -> None:
        """Have servers wait before they begin a snapshot for somebody."""
        for port in self.made.ports:
            client(port, PASSWORD).config_set("repl-diskless-sync-delay", seconds)

    def primaries(self) -> list[redis.Redis]:
        return [client(port, PASSWORD) for port in self.made.primary_ports() if self.made.primary_ports()[port]]


def run(*words: str) -> Result:
    return CliRunner().invoke(main, words, env={"SHARDWRIGHT_PASSWORD": PASSWORD})


def engine() -> tuple[str, str]:
    """The option that saves the time to unpack the bundled engine."""
    return "--server", str(bundled_binary())


def program(*words: str | Path) -> bytes:
    """The output of another program."""
    if shutil.which(words[0]) is None:
        pytest.skip(f"{words[0]} is not installed")
    return subprocess.run(words, capture_output=True, check=True).stdout


def killed(number: int, moment: str, victim: str, *words: str) -> subprocess.CompletedProcess[str]:
    """Run shardwright: see `tests.kit.backups.killed_backup`."""
    line = [
        sys.executable,
        "-m",
        "tests.kit.backups.killed_backup",
        str(number),
        moment,
        victim,
        "shardwright",
        *words,
        *engine(),
    ]
    environment = {**os.environ, "SHARDWRIGHT_PASSWORD": PASSWORD}
    return subprocess.run(line, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)


def fill_in(site: Site, count: int, largest: int) -> None:
    """Strings, of which some expire and one has `largest` bytes, one key of each other kind, and a function."""
    with site.clients() as all_of_it:
        for n in range(count):
            all_of_it.set(f"k{n}", f"v{n}", ex=3_600 if n % 10 == 0 else None)
        all_of_it.hset("hash", mapping={f"f{n}": n for n in range(1_000)})
        all_of_it.zadd("scores", {f"m{n}": n / 3 for n in range(300)})
        all_of_it.rpush("list", *range(1_000))
        all_of_it.sadd("set", *(f"m{n}" for n in range(1_000)))
        all_of_it.xadd("stream", {"one": "1"})
        all_of_it.set(b"binary \xff\x00", random.Random(1).randbytes(largest))
    for primary in site.primaries():
        primary.function_load(LIBRARY)


def backed_up(site: Site, directory: Path, *options: str) -> Path:
    """The folder of a new set."""
    before = {*directory.glob("*")}
    done = run("backup", str(site.directory), "--to", str(directory), *engine(), *options)
    assert done.exit_code == 0, done.output
    (folder,) = {*directory.glob("*")} - before
    return folder
