"""The status, the reconciler's readiness and Helm's exit code say what the servers do."""

from __future__ import annotations

import json
import os
import secrets
import signal
import time
from collections import Counter
from urllib.request import ProxyHandler, build_opener

import pytest
import redis
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1500), needs_helm]
KEYS = {f"key-{n}": f"value-{n}" for n in range(300)}
SMALL = ("engine:", "replicas: 0\nengine:")


@pytest.fixture
def release(kubernetes, tool_image, tmp_path):
    lab = kubernetes.lab
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"status-{secrets.token_hex(3)}") as pods:
        yield Release(pods, tool_image)


def reconciler_says(release: Release) -> tuple[bool, dict[str, str]]:
    """Whether its pod is Ready, and its metrics."""
    (pod,) = json.loads(release.pods.kubectl("get", "pods", "--selector=shardwright/manages", "-ojson"))["items"]
    with build_opener(ProxyHandler({})).open(f"http://{pod['status']['podIP']}:8080/metrics", timeout=30) as page:
        lines = [line.split() for line in page.read().decode().splitlines() if not line.startswith("#")]
    metrics = {name.removeprefix("shardwright_reconcile_"): value for name, value in lines}
    return pod["status"]["containerStatuses"][0]["ready"], metrics


def until(release: Release, condition, what: str) -> None:
    def holds():
        time.sleep(0.5)  # kubectl takes much CPU
        return condition(*reconciler_says(release))

    try:
        wait_for(holds, what, 150)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{release.status()}\n{release.troubles()}") from None


def fill(release: Release) -> None:
    with redis.RedisCluster(host=release.pods.address(), password=CANARY) as client:
        client.mset_nonatomic(KEYS)


def test_the_proof_ends_with_a_member_and_with_a_removal_and_a_new_release_installs(release: Release) -> None:
    pods = release.pods
    pods.write(SMALL)
    release.run("install")
    fill(release)
    assert "[host-loss-fatal]" in release.status()["warnings"]

    servers, frozen = pods.uids(), pods.pid("cache-shard-2-0")
    os.kill(frozen, signal.SIGSTOP)
    try:
        until(release, lambda ready, metrics: (ready, metrics["proved"]) == (False, "0"), "the end of the proof")
        status = release.status()
        assert (status["phase"] in ("Degraded", "Failed"), "cache-shard-2-0" in status["down"]) == (True, True), status
        waiting = release.start_with_values("upgrade", "--wait", "--timeout=2s")
        said = waiting.communicate(timeout=100)[0]
        assert waiting.returncode == 1, said
    finally:
        os.kill(frozen, signal.SIGCONT)
    until(release, lambda ready, metrics: (ready, metrics["proved"]) == (True, "1"), "a new proof")
    assert (pods.whole(), pods.uids(), release.status()["down"]) == (True, servers, "")

    code, said = pods.run("remove", "--allow=stops-servers")
    assert code == 0, said
    until(release, lambda ready, metrics: (ready, metrics["members_down"]) == (False, "3"), "the end of the servers")
    pods.kubectl("delete", "pods", "--selector=shardwright/manages")
    pods.kubectl("wait", "pods", "--selector=shardwright/manages", "--for=create", "--timeout=50s")
    pods.kubectl("wait", "pods", "--selector=shardwright/manages", "--for=jsonpath={.status.phase}=Running")
    wait_for(
        lambda: "Paused" in pods.kubectl("logs", "deployment/cache-reconciler"), "that a new pod stays paused", 100
    )
    assert pods.kubectl("get", "statefulsets", "--output=name") == ""

    release.uninstall()
    release.run("install")
    assert (pods.whole(), lost_writes(pods.address(), KEYS)) == (True, 0)

    pods.write(SMALL, ("size: 1Gi", "size: 2Gi"))
    pods.kubectl("delete", "events", "--field-selector=involvedObject.name=cache-status")
    pods.lab.kubectl("patch", "storageclass", "local", '--patch={"allowVolumeExpansion": true}')
    try:
        release.run("upgrade", interval=1)
    finally:
        pods.lab.kubectl("patch", "storageclass", "local", '--patch={"allowVolumeExpansion": false}')
    until(release, lambda _, metrics: int(metrics['deploys_total{result="proved"}']) > 3, "more deploys")
    events = json.loads(pods.kubectl("get", "events", "--field-selector=involvedObject.name=cache-status", "-ojson"))
    told = Counter((one["reason"], one["message"]) for one in events["items"])
    assert (set(told.values()), release.status()["warnings"].count("[volume-growing]")) == ({1}, 1), told


def test_helm_rolls_a_failed_upgrade_back_and_returns_when_the_cluster_is_whole(release: Release) -> None:
    pods = release.pods
    release.run("install")
    fill(release)
    pods.write((pods.image, f"{pods.image}-missing"))
    upgrade = release.start_with_values("upgrade", "--rollback-on-failure", "--timeout=150s")
    said = upgrade.communicate(timeout=500)[0]
    assert (upgrade.returncode, "has been rolled back" in said) == (1, True), said + release.troubles()
    assert "ErrImageNeverPull" in pods.kubectl("events", "--for=configmap/cache-status")
    assert [client.ping() for client in pods.clients()] == [True] * 6
    assert (pods.whole(), release.status()["phase"], lost_writes(pods.address(), KEYS)) == (True, "Proved", 0)
