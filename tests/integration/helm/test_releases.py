"""The chart, installed by real Helm. When `--wait` returns, the tests look at once: they never wait for the cluster."""

from __future__ import annotations

import re
from base64 import b64decode

import pytest
import redis
from tests.kit.pods.deployment import Pods, lost_writes
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.pods.helm_release import KEYS, release
from tests.kit.pods.pruning import at_risk, live_objects
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

__all__ = ["release"]
pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(1500), needs_helm]


def write(pods: Pods, shards: int) -> None:
    size = "{requests: {cpu: 20m, memory: 64Mi}, limits: {memory: 512Mi}}"
    resources = ("  storage:", f"  resources: {size}\n  sidecarResources: {size}\n  storage:")
    pods.write(("engine:", f"shards: {shards}\nreplicas: 0\nengine:"), resources)


def slots_of_primaries(pods: Pods) -> list[int]:
    counts: dict[bytes, int] = {}
    for first, last, primary, *_ in pods.clients()[0].execute_command("CLUSTER", "SLOTS"):
        counts[primary[2]] = counts.get(primary[2], 0) + last - first + 1
    return sorted(counts.values())


@pytest.mark.covers("Helm, `chart`, `image`; pruning")
def test_helm_installs_grows_and_keeps_the_data(release: Release) -> None:
    pods, any_user = release.pods, {"podSecurityContext": {"runAsUser": 1000650000}}
    pods.kubectl("create", "quota", "team", "--hard=requests.cpu=1,requests.memory=1Gi,limits.memory=6Gi")
    write(pods, 3)
    notes = release.run("install", **any_user)
    assert pods.whole()
    with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
        client.mset_nonatomic(KEYS)
    assert "Proved" in pods.kubectl(*re.search(r"describe configmap \S+", notes)[0].split())

    with writing(6379, CANARY, pods.address()) as told:
        write(pods, 4)
        release.run("upgrade")
        assert slots_of_primaries(pods) == [4096] * 4
    assert told.misread == []
    assert at_risk(live_objects(pods), "cache") == set()

    servers = pods.uids()
    release.uninstall()
    release.run("install")
    assert pods.uids() == servers
    assert lost_writes(pods.address(), KEYS | told.acknowledged) == 0


@pytest.mark.long
def test_a_growth_that_needs_consent_makes_no_pod(release: Release) -> None:
    write(release.pods, 3)
    release.run("install")
    servers = release.pods.uids()
    write(release.pods, 7)
    release.finish(release.start_with_values("upgrade"))
    wait_for(lambda: release.status().get("phase") == "Blocked", limit=200)
    assert "moves-most-slots@" in release.status()["hint"]
    assert release.pods.uids() == servers


@pytest.mark.long
def test_helm_shrinks_and_the_volumes_outlive_a_removal(release: Release) -> None:
    """The steps of docs/kubernetes/helm.md."""
    pods = release.pods
    write(pods, 4)
    release.run("install")
    with writing(6379, CANARY, pods.address()) as told:
        write(pods, 3)
        release.run("upgrade")
        assert slots_of_primaries(pods) == [5461, 5461, 5462]
    assert (len(told.acknowledged) > 10, told.misread) == (True, [])

    spec = pods.kubectl("exec", "deployment/cache-reconciler", "--", "cat", "/etc/shardwright/cluster.yml")
    (pods.directory / "saved.yml").write_text(spec)
    release.uninstall()
    code, said = pods.types("shardwright remove saved.yml --data allow=stops-servers")
    assert (code, "reconciler" in said, release.status()["phase"]) == (0, False, "Stopped"), said
    wait_for(lambda: not pods.uids(), limit=200)
    release.run("install")
    assert lost_writes(pods.address(), told.acknowledged) == 0


@pytest.mark.long
def test_helm_waits_in_vain_until_the_values_allow_the_hazard(release: Release) -> None:
    """The lab's StorageClass deletes volumes, which the reconciler sees only with its ClusterRole."""
    elsewhere = ("get", "pvc", "--all-namespaces", "--selector=app.kubernetes.io/instance=cache", "--output=name")
    wait_for(lambda: not release.pods.kubectl(*elsewhere), "the claims of earlier tests are gone", limit=200)
    write(release.pods, 3)
    release.finish(release.start_with_values("install", clusterRole=True))
    wait_for(lambda: release.status().get("phase") == "Blocked", limit=200)
    assert "deletes-volumes" in release.status()["hint"]
    waiting = release.start_with_values("upgrade", "--wait", "--timeout=5s", clusterRole=True)
    assert (waiting.wait(timeout=100), release.pods.uids()) == (1, set()), waiting.communicate()[0]
    waiting.communicate()
    release.run("upgrade", clusterRole=True, allow=["deletes-volumes"])
    assert release.pods.whole()


@pytest.mark.long
def test_helm_installs_and_grows_a_primary_with_sentinels(release: Release) -> None:
    pods = release.pods

    def primary() -> redis.Redis:
        (found,) = (client for client in pods.clients() if client.role()[0] == b"master")
        return found

    pods.write(MODE, ("engine:", "replicas: 2\nspread: none\nengine:"))
    release.run("install")
    assert primary().info()["connected_slaves"] == 2
    primary().mset(KEYS)
    pods.write(MODE, ("engine:", "replicas: 4\nspread: none\nengine:"))
    release.run("upgrade")
    assert [client.dbsize() for client in pods.clients()] == [len(KEYS)] * 5
    pods.write(MODE, ("engine:", "replicas: 2\nspread: none\nengine:"))
    release.run("upgrade")
    assert (primary().info()["connected_slaves"], primary().dbsize()) == (2, len(KEYS))


@pytest.mark.long
def test_with_tls_commands_work_in_the_read_only_pod_of_the_reconciler(release: Release) -> None:
    pods = release.pods
    pods.write(("engine:", "replicas: 0\ntls: true\nengine:"))
    release.run("install")
    inside = ("exec", "deployment/cache-reconciler", "--")
    assert "16,384 of 16,384" in pods.kubectl(*inside, "shardwright", "verify", "/etc/shardwright")
    (named,) = re.findall(r"\S+\.crt", pods.kubectl(*inside, "shardwright", "connect", "/etc/shardwright", "--json"))
    stored = pods.kubectl("get", "secret", "cache-ca", r"--output=jsonpath={.data.ca\.crt}")
    assert pods.kubectl(*inside, "cat", named.strip('"')) == b64decode(stored).decode()


@pytest.mark.long
def test_the_status_says_why_pods_wait_and_the_hint_leads_to_more_replicas_than_nodes(release: Release) -> None:
    pods = release.pods
    pods.write(MODE)
    release.run("install")
    pods.write(MODE, ("engine:", "replicas: 4\nspread: none\nengine:"))
    release.finish(release.start_with_values("upgrade"))
    wait_for(lambda: "cache-server-3: FailedScheduling" in release.status()["message"], limit=200)
    assert "old number of replicas first" in pods.run("status")[1]
    for replicas in (2, 4):
        pods.write(MODE, ("engine:", f"replicas: {replicas}\nspread: none\nengine:"))
        release.run("upgrade")
    assert sorted(client.role()[0] for client in pods.clients()) == [b"master", *[b"slave"] * 4]
