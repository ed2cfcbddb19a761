"""Pods start only on their own volumes, unless the user consents. Volumes are directories that all nodes see."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of
from tests.kit.pods.sentinel_pods import MODE, SentinelPods
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]
KEYS = {f"key-{n}": f"value-{n}." for n in range(100)}
SHARDS = [f"shard-{shard}-{n}" for shard in (1, 2, 3) for n in (0, 1)]
SERVERS = [f"server-{n}" for n in range(3)]
CONSENT = ("--allow", "adopts-volume")


@contextmanager
def on_disks(kubernetes: KubernetesCluster, disks: Path, name: str, members: list[str]) -> Iterator[Pods]:
    """An environment in a new namespace, with a volume in `disks` for each member. At the end, its pods are gone."""
    if (lab := kubernetes.lab) is None:
        pytest.skip("the nodes of a cluster that somebody else runs do not see our directories")
    space = f"identity-{os.urandom(2).hex()}"
    with pods_of(lab, disks.parent, import_engine(lab, disks.parent), space) as pods:
        for member in members:
            subprocess.run(["install", "-d", "-o", "999", disks / member], check=True)
            spec = {
                "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "local",
                "claimRef": {"namespace": space, "name": f"data-{name}-{member}"},
                "hostPath": {"path": str(disks / member)},
            }
            volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"{space}-{member}"}}
            lab.kubectl("create", "--filename=-", stdin=json.dumps({**volume, "spec": spec}))
        mode = [MODE, ("sentinel: {", "sentinel: {primary_name: cache, ")] if members == SERVERS else []
        pods.write(("name: cache", f"name: {name}"), ("aof: false", "aof: true"), *mode)
        yield pods
    # A deleted namespace loses its pods first. With their long grace period, its claims would follow minutes later.
    pods.kubectl("delete", "persistentvolumeclaims", "--all", "--wait=false")
    lab.kubectl("delete", *(f"pv/{space}-{member}" for member in members), timeout=300)


def deploy(pods: Pods, *words: str) -> None:
    code, said = pods.run("deploy", *words)
    assert code == 0, said


def refused(pods: Pods, owner: str) -> str:
    code, said = pods.run("deploy")
    assert (code != 0, f"has the data of {owner}" in said, " ".join(CONSENT) in said) == (True, True, True), said
    return said


def files(disks: Path) -> dict[Path, bytes]:
    return {file: file.read_bytes() for file in disks.rglob("*") if file.is_file()}


def copy_as_after_a_crash(disks: Path, to: Path, copies: int) -> None:
    """Copy the volumes of running servers, once each key is in so many append-only files."""

    def written() -> bool:
        logs = "".join(file.read_text() for file in disks.glob("*/6379/appendonlydir/*.incr.aof"))
        return all(logs.count(value) == copies for value in KEYS.values())

    wait_for(written)
    subprocess.run(["cp", "-a", disks, to], check=True)


def test_a_lost_cluster_comes_back_under_another_name(kubernetes: KubernetesCluster, tmp_path: Path) -> None:
    first, left = tmp_path / "first", tmp_path / "left"
    with on_disks(kubernetes, first, "lost", SHARDS) as old:
        deploy(old)
        with redis.RedisCluster(host=old.address(), password=CANARY) as client:
            client.mset_nonatomic(KEYS)
        copy_as_after_a_crash(first, left, 2)
    with on_disks(kubernetes, left, "cache", SHARDS) as pods:
        before = files(left)
        said = refused(pods, f"{old.space}/lost-shard-")
        assert files(left) == before
        deploy(pods, *advised("volume-of-another", said, "--allow").split())
        assert lost_writes(pods.address(), KEYS) == 0

        # The consent is over: the volume of a neighbor is refused.
        mark = left / "shard-1-1/6379/.shardwright-pod"
        mark.write_text(f"{pods.space}/cache-shard-2-1\n")
        pods.kubectl("delete", "pod", "cache-shard-1-1")
        refused(pods, f"{pods.space}/cache-shard-2-1")
        mark.unlink()  # as on the volumes of earlier versions
        deploy(pods)
        assert (mark.read_text(), lost_writes(pods.address(), KEYS)) == (f"{pods.space}/cache-shard-1-1\n", 0)


def test_lost_sentinels_come_back_under_another_name(kubernetes: KubernetesCluster, tmp_path: Path) -> None:
    first, left = tmp_path / "first", tmp_path / "left"
    with on_disks(kubernetes, first, "lost", SERVERS) as old, SentinelPods(old).resolving() as ha:
        ha.deploy("--data", "primary=lost-server-1")
        ha.at("lost-server-1").mset(KEYS)
        copy_as_after_a_crash(first, left, 3)
    with on_disks(kubernetes, left, "cache", SERVERS) as pods, SentinelPods(pods).resolving() as ha:
        before = files(left)
        refused(pods, f"{old.space}/lost-server-")
        assert files(left) == before
        ha.deploy(*CONSENT)
        assert ha.primary() in ha.names
        assert [ha.at(name).mget(KEYS) for name in ha.names] == [[*KEYS.values()]] * 3
