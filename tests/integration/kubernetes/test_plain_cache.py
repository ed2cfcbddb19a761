"""A cache with replicas, without persistence and without claims, installed by the chart. redis-py reads the keys."""

from __future__ import annotations

import os
import signal

import pytest
import redis
from tests.integration.kubernetes.pod_clients import at, primary_of
from tests.kit.pods.deployment import Pods
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.pods.helm_release import KEYS, release
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

__all__ = ["release"]
pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800), needs_helm]

CACHE = (("  storage: {size: 1Gi}\n", ""), ('save: ["3600 1"]', "save: []"))
NEW_TEMPLATE = ("  namespace:", "  annotations: {example.com/round: two}\n  namespace:")


def await_shard(release: Release, members: list[str], keys: int) -> None:
    """Wait until one member is followed by all others, and all are Ready. Each must then have so many keys."""
    clients = [at(release.pods, pod) for pod in members]

    def is_whole() -> bool:
        try:
            links = [client.info().get("master_link_status") for client in clients]
        except redis.RedisError:
            return False
        if (links.count(None), links.count("up")) != (1, len(members) - 1):
            return False
        return {*members} <= release.pods.endpoints() and release.status()["phase"] == "Proved"

    try:
        wait_for(is_whole, "the shard is whole", limit=300)
    except AssertionError:
        pytest.fail(release.troubles())
    assert [len(client.keys("key-*")) for client in clients] == [keys] * len(members)


def lose(pods: Pods, *names: str) -> None:
    """Delete pods. Their servers are frozen first, so that none hands over."""
    for pid in [pods.pid(name) for name in names]:
        os.kill(pid, signal.SIGSTOP)
    pods.kubectl("delete", "pod", *names, "--grace-period=1")


@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_replicas_keep_the_keys_and_a_lost_shard_comes_up_empty(release: Release, mode: str) -> None:
    pods, changes = release.pods, CACHE if mode == "cluster" else (*CACHE, MODE)
    pods.write(*changes)
    release.run("install")
    assert pods.kubectl("get", "pvc", "--output=name") == ""
    names = sorted(pods.endpoints())
    members = [name for name in names if name[:-1] == names[0][:-1]]
    if mode == "cluster":
        with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
            client.mset_nonatomic(KEYS)
    else:
        at(pods, primary_of(pods, members)).mset(KEYS)
    keys = len(at(pods, primary_of(pods, members)).keys("key-*"))
    assert keys > 50
    await_shard(release, members, keys)

    os.kill(pods.pid(primary_of(pods, members)), signal.SIGKILL)
    await_shard(release, members, keys)
    lose(pods, primary_of(pods, members))
    await_shard(release, members, keys)

    before = pods.uids()
    pods.write(*changes, NEW_TEMPLATE)
    release.run("upgrade", limit=600)
    assert not before & pods.uids()
    await_shard(release, members, keys)

    lose(pods, *members)
    await_shard(release, members, 0)

    pods.write(*(change for change in changes if change != CACHE[1]))
    code, said = pods.run("plan")
    assert (code, "[volumes-changed]" in said) == (4, True), said
