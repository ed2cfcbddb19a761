"""Files that a server no longer writes never pass for its data, and those that it does write stay."""

from __future__ import annotations

import re
import shlex
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis
from tests.integration.data_safety.outages import made
from tests.kit.failures.bad_disks import at
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import Local
from tests.kit.waiting import wait_for

__all__ = ["made"]
pytestmark = [pytest.mark.engine, pytest.mark.independent]

SPEC = """\
name: {name}
engine: bundled
spread: none
{form}
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
persistence: {persistence}
"""
FORMS = {
    "standalone": ("mode: standalone", 1),
    "cluster": ("shards: 3\nreplicas: 1\nbus_offset: 10", 6),
}
AOF, SNAPSHOTS, NOTHING = "{aof: true}", "{aof: false}", "{aof: false, save: []}"
CONSENT = ("--allow", "shortens-durability")
LOSS = "stops-servers,restart-loses-keys"
KEYS = ("deleted", "kept", "later")
long = pytest.mark.long


@dataclass
class Servers:
    made: Local
    mode: str

    @property
    def ports(self) -> list[int]:
        return self.made.ports[: FORMS[self.mode][1]]

    def run(self, verb: str, *options: str, code: int = 0) -> str:
        done = self.made.shardwright(verb, ".", *options)
        assert done.code == code, done
        return done.out + done.err

    def deploy(self, persistence: str, *options: str, code: int = 0) -> str:
        form = FORMS[self.mode][0]
        self.made.write(SPEC.format(name=self.made.name, form=form, ports=self.ports, persistence=persistence))
        return self.run("deploy", *options, code=code)

    def remove(self, consents: str = "stops-servers") -> None:
        self.run("remove", "--allow", consents)

    def client(self) -> redis.Redis | redis.RedisCluster:
        if self.mode == "cluster":
            # A refused deploy ends before servers that it has started have found each other.
            wait_for(lambda: all(at(port).cluster("info")["cluster_state"] == "ok" for port in self.ports), limit=120)
            return redis.RedisCluster("127.0.0.1", self.ports[0], password=CANARY, decode_responses=True)
        return next(at(port) for port in self.ports if at(port).info()["role"] == "master")

    def keys(self) -> list[str]:
        client = self.client()
        return [key for key in KEYS if client.exists(key)]

    def fill(self, persistence: str) -> None:
        self.deploy(persistence)
        self.client().set("deleted", "old")
        self.client().set("kept", "old")
        for port in self.ports:
            at(port).save()

    def switch_and_write(self, persistence: str) -> None:
        self.deploy(persistence, *CONSENT)
        self.client().delete("deleted")
        self.client().set("later", "new")


@long
def test_a_removed_cache_starts_empty(made: Local) -> None:
    servers = Servers(made, "standalone")
    servers.fill(AOF)
    servers.switch_and_write(NOTHING)
    servers.remove(LOSS)
    servers.deploy(NOTHING)
    assert servers.keys() == []
    assert made.run().changed_nothing


@long
@pytest.mark.parametrize("mode", ["standalone", "cluster"])
def test_a_cache_that_is_down_gets_persistence_and_starts_empty(made: Local, mode: str) -> None:
    servers = Servers(made, mode)
    servers.fill(NOTHING)
    made.end()
    servers.deploy(AOF, "--allow", "starts-empty")
    assert servers.keys() == []


@long
@pytest.mark.parametrize(("mode", "after"), [("standalone", SNAPSHOTS), ("standalone", AOF), ("cluster", AOF)])
def test_snapshots_are_loaded_and_not_the_former_aof(made: Local, mode: str, after: str) -> None:
    servers = Servers(made, mode)
    servers.fill(AOF)
    servers.switch_and_write(SNAPSHOTS)
    time.sleep(1.1)  # seconds are all that files and snapshots tell
    servers.remove()
    servers.deploy(after)
    assert servers.keys() == ["kept", "later"]


@long
@pytest.mark.parametrize(("mode", "after"), [("standalone", NOTHING), ("standalone", SNAPSHOTS), ("cluster", NOTHING)])
def test_a_removed_aof_is_loaded_whatever_the_spec_says_now(made: Local, mode: str, after: str) -> None:
    servers = Servers(made, mode)
    servers.fill("{aof: true, save: []}")
    servers.client().set("later", "new")
    servers.remove()
    assert "shortens-durability" in servers.deploy(after, code=4)
    assert servers.keys() == [*KEYS]
    servers.deploy(after, *CONSENT)
    assert servers.keys() == [*KEYS]


@long
@pytest.mark.parametrize(("mode", "verb"), [("standalone", "remove"), ("cluster", "remove"), ("cluster", "stop")])
def test_current_snapshots_are_loaded_whatever_the_spec_says_now(made: Local, mode: str, verb: str) -> None:
    servers = Servers(made, mode)
    servers.fill(SNAPSHOTS)
    servers.client().delete("deleted")
    servers.client().set("later", "new")
    servers.run(verb, "--allow", "stops-servers")
    assert "shortens-durability" in servers.deploy(NOTHING, code=4)
    assert servers.keys() == ["kept", "later"]
    servers.deploy(NOTHING, *CONSENT)
    assert servers.keys() == ["kept", "later"]


def test_a_cache_keeps_running_if_its_snapshot_cannot_be_moved(made: Local) -> None:
    servers = Servers(made, "standalone")
    servers.fill(NOTHING)
    servers.client().delete("deleted")
    obstacle = Path(servers.client().config_get("dir")["dir"]) / "retired"
    obstacle.touch()
    restart = ("restart", "--allow", "restarts-without-replica,restart-loses-keys")
    refusal = re.sub(r"; hint: .*", "", servers.run(*restart, code=5))  # without the hint of the quoted cause
    checked = made.shardwright(*shlex.split(advised("restart-failed", refusal, "shardwright"))[1:])
    assert (checked.code, str(made.base) in checked.out) == (0, True), checked
    assert servers.keys() == ["kept"]
    obstacle.unlink()
    servers.run(*restart)
    assert servers.keys() == []
