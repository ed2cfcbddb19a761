"""After a crash of all servers, the guard refuses to start a primary. Its hint is followed, and redis-py counts the keys."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.failures.bad_disks import at, await_disks, data_of, kill_all
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import Local, claimed

pytestmark = [pytest.mark.engine, pytest.mark.long]


@pytest.fixture(scope="module")
def deployed(tmp_path_factory) -> Iterator[Local]:
    with claimed(tmp_path_factory.mktemp("guard")) as made:
        yield made


class Outage:
    """A cluster after a crash of all servers. The snapshot of its primary `port` is older than the append-only file."""

    def __init__(self, made: Local, stamp: str) -> None:
        self.made, self.keys = made, {f"k{n}": stamp for n in range(1000)}
        if not made.servers():
            assert (done := made.shardwright("deploy", ".")).proved, done
        self.port = next(port for port in made.ports if at(port).info()["role"] == "master")
        self.data, self.copy = data_of(made, self.port), made.base / f"config/{made.name}/{self.port}.nodes.conf"
        at(self.port).save()
        self.client().mset_nonatomic(self.keys)
        await_disks(made.ports)
        kill_all(made)

    def client(self) -> redis.RedisCluster:
        return redis.RedisCluster("127.0.0.1", self.made.ports[0], password=CANARY, decode_responses=True)

    def service(self, verb: str, ports: object) -> str:
        words = [self.made.base / f"prefix/{self.made.name}/shardwright-service", verb, str(ports)]
        return subprocess.run(words, capture_output=True, text=True, timeout=120, check=False).stderr

    def boot(self) -> str:
        return self.service("start", "all")

    def deploy(self, *options: str) -> None:
        assert (done := self.made.shardwright("deploy", ".", *options)).proved, done
        assert self.client().mget_nonatomic([*self.keys]) == [*self.keys.values()]


@pytest.fixture
def outage(deployed: Local, request) -> Outage:
    return Outage(deployed, request.node.name)


def test_a_missing_manifest(outage: Outage) -> None:
    (outage.data / "appendonlydir/appendonly.aof.manifest").unlink()
    advised("aof-manifest-missing", outage.boot(), "deploy again")
    outage.deploy()


def test_an_old_snapshot_without_its_append_only_file(outage: Outage) -> None:
    shutil.rmtree(outage.data / "appendonlydir")
    advised("aof-ignores-rdb", outage.boot(), "deploy again")
    outage.deploy()


def test_an_emptied_directory(outage: Outage) -> None:
    shutil.rmtree(outage.data)
    outage.data.mkdir()
    outage.deploy(*advised("data-dir-unmarked", outage.boot(), "--").split())


def test_the_list_of_another_node(outage: Outage) -> None:
    other = next(port for port in outage.made.ports if port != outage.port)
    shutil.copy(data_of(outage.made, other) / "nodes.conf", outage.data)
    typed = advised("nodes-conf-of-another", outage.boot(), "mv")
    outage.service("stop", outage.port)
    subprocess.run(typed.split(), check=True)
    outage.deploy()


def test_a_damaged_list_of_nodes_without_a_copy(outage: Outage, tmp_path: Path) -> None:
    (outage.data / "nodes.conf").write_text("garbled\n")
    outage.copy.unlink()
    advised("nodes-conf-damaged", outage.boot(), f"move all of {outage.data} but .shardwright-node away")
    outage.service("stop", outage.port)
    for path in outage.data.iterdir():
        if path.name != ".shardwright-node":
            shutil.move(path, tmp_path)
    outage.deploy()
