"""A primary in a pod is replaced while it takes writes, with the tools of the official images."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.integration.kubernetes.pod_clients import at, primary_of
from tests.kit.failures.aside import LINKS, names_in
from tests.kit.failures.lost_writes import await_demotion
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, pods_of
from tests.kit.pods.official_images import import_stand_in
from tests.kit.pods.sentinel_pods import MODE, SentinelPods, no_write_lost
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]

DATA = "/data/6379"
WITH_AOF = ("aof: false", "aof: true")


@pytest.fixture
def pods(request: pytest.FixtureRequest, kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image = import_stand_in(kubernetes.lab, tmp_path, request.param)
    with pods_of(kubernetes.lab, tmp_path, image, f"cut-off-{request.param}") as made:
        yield made


def has(pods: Pods, pod: str, name: str) -> bool:
    return "yes" in pods.shell(pod, f"[ ! -e {DATA}/{name} ] || echo yes")


def await_verdict(pods: Pods, pod: str, server: redis.Redis) -> None:
    await_demotion(server)
    wait_for(lambda: not has(pods, pod, LINKS), "the watcher has judged the files", limit=60)


def keys_aside(pods: Pods, pod: str) -> set[str]:
    """The keys of its only set. The images have no tar, so the files are read through the server's process."""
    (files,) = Path(f"/proc/{pods.pid(pod)}/root{DATA}/aside").iterdir()
    return names_in(files)


@pytest.mark.parametrize("pods", ["alpine"], indirect=True)
def test_in_a_cluster(pods: Pods) -> None:
    pods.write(WITH_AOF)
    code, said = pods.run("deploy")
    assert code == 0, said
    members = ["cache-shard-1-0", "cache-shard-1-1"]
    first = primary_of(pods, members)
    (second,) = {*members} - {first}
    with writing(6379, CANARY, pods.address()):
        at(pods, second).execute_command("CLUSTER FAILOVER")
        await_verdict(pods, first, at(pods, first))
    assert not has(pods, first, "aside")

    wait_for(lambda: has(pods, second, LINKS), "the watcher has linked the files")
    at(pods, first).config_set("masterauth", "wrong")
    at(pods, first).client_kill_filter(_type="master")
    acknowledged = {f"{{b}}:{number}": "1" for number in range(200)}
    at(pods, second).mset(acknowledged)
    at(pods, first).execute_command("CLUSTER FAILOVER", "TAKEOVER")
    at(pods, first).config_set("masterauth", CANARY)
    await_verdict(pods, second, at(pods, second))

    assert at(pods, first).exists(*acknowledged) == 0
    assert keys_aside(pods, second) >= acknowledged.keys()
    assert "newer-files-aside" in pods.run("deploy")[1]


@pytest.mark.parametrize("pods", ["debian"], indirect=True)
def test_with_sentinels(pods: Pods) -> None:
    pods.write(MODE, WITH_AOF)
    with SentinelPods(pods).resolving() as ha:
        ha.deploy()
        first = ha.primary()
        with no_write_lost(ha.client):
            pods.kubectl("delete", "pod", first)
        old = ha.primary()
        assert not any(has(pods, name, "aside") for name in ha.names)

        # The Sentinel does not tell the primary. With this setting, it takes writes until it is made a replica.
        server, acknowledged = ha.at(old), set()
        server.config_set("min-replicas-to-write", 0)
        wait_for(lambda: has(pods, old, LINKS), "the watcher has linked the files")
        ha.at(first, ha.sentinel_port).execute_command("SENTINEL", "FAILOVER", "cache")
        with pytest.raises((redis.ReadOnlyError, redis.ConnectionError)):  # noqa: PT012
            for number in range(12_000):
                server.set(f"cut:{number}", 1)
                acknowledged.add(f"cut:{number}")
                time.sleep(0.01)
        await_verdict(pods, old, server)

        assert server.exists(*acknowledged) < len(acknowledged)
        assert keys_aside(pods, old) >= acknowledged
