"""Changes of a cluster that runs on a real Kubernetes: its size and password, and what others do to it.

The deploys may not read nodes, so they don't know the zones that `cluster.yml` asks them to keep apart.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.kit.environments import CANARY, NEXT
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods import Pods, import_engine, lost_writes, pods_of, wait_for
from tests.kit.writer import writing

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]

ZONES = ("engine:", "spread: zone\nengine:")
PASSWORD = "password: {env: SHARDWRIGHT_PASSWORD}"


@pytest.fixture(scope="module")
def environment(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    directory = tmp_path_factory.mktemp("changes")
    with pods_of(kubernetes.lab, directory, import_engine(kubernetes.lab, directory), "changes") as made:
        yield made


@pytest.fixture
def pods(environment: Pods) -> Pods:
    """The environment, with a cluster of three shards."""
    assert "zones-unknown" in deploy(environment)
    return environment


def deploy(pods: Pods, *changes: tuple[str, str], allow: str = "") -> str:
    """Deploy with these changes of `cluster.yml`. Returns the output."""
    pods.write(ZONES, *changes)
    code, said = pods.run("deploy", "--data", f"allow={allow}")
    assert code == 0, said
    return said


@contextmanager
def losing_no_write(pods: Pods) -> Iterator[list[str]]:
    """A client writes meanwhile. At the end, the list has its calls that failed."""
    failed: list[str] = []
    with writing(6379, CANARY, pods.address()) as told:
        yield failed
    assert len(told.acknowledged) > 100
    assert (told.misread, lost_writes(pods.address(), told.acknowledged)) == ([], 0)
    failed += told.failed


def unused(pods: Pods) -> list[str]:
    """The pods whose claims are labelled as unused."""
    found = pods.kubectl("get", "pvc", "--selector=shardwright/unused", "--output=jsonpath={.items[*].metadata.name}")
    return [name.removeprefix("data-cache-shard-") for name in found.split()]


def sizes(pods: Pods) -> set[tuple[int, int]]:
    """The numbers of shards and of servers, as each server knows them."""
    told = [client.execute_command("CLUSTER INFO") for client in pods.clients()]
    return {(int(one["cluster_size"]), int(one["cluster_known_nodes"])) for one in told}


@pytest.mark.long
def test_what_keeps_a_deploy_out_is_named_before_anything_is_written(environment: Pods, tmp_path: Path) -> None:
    with pods_of(environment.lab, tmp_path, environment.image, "kept-out") as pods:
        rules = json.loads(pods.kubectl("get", "role", "shardwright", "--output=jsonpath={.rules}"))
        fewer = {"rules": [rule for rule in rules if "pods/portforward" not in rule["resources"]]}
        pods.kubectl("patch", "role", "shardwright", "--type=merge", f"--patch={json.dumps(fewer)}")
        config = (tmp_path / "deployer.kubeconfig").read_text()
        (tmp_path / "closed").write_text(config.replace(":6443", ":1"))
        (tmp_path / "expired").write_text(config.replace("token: ", "token: x"))
        for kubeconfig, words in {
            "none": "[kubeconfig-missing]",
            "deployer.kubeconfig\n  context: other": "[kubeconfig-invalid]",
            "closed": "[kubernetes-unreachable]",
            "expired": "[kubernetes-login]",
            "deployer.kubeconfig": "may not get pods/portforward, create pods/portforward",
        }.items():
            pods.write(("deployer.kubeconfig", kubeconfig))
            code, said = pods.run("deploy")
            assert (code, words in said, "hint: " in said) == (3, True, True), said
        assert not [name for name in pods.written() if "cache" in name]


def test_drift_and_status_say_what_others_did_and_why_a_pod_is_missing(pods: Pods) -> None:
    code, said = pods.run("drift")
    assert code == 0, said
    replica = next(n for n, client in enumerate(pods.clients()) if client.role()[0] == b"slave")
    name = f"cache-shard-1-{replica}"
    pods.kubectl("delete", "poddisruptionbudget", "cache")
    text = pods.kubectl("get", "configmap", "cache", r"--output=jsonpath={.data.server\.conf}")
    pods.kubectl("patch", "configmap", "cache", "--patch", json.dumps({"data": {"server.conf": f"{text}hz 20\n"}}))
    pods.kubectl("set", "image", "statefulset/cache-shard-1", "server=local/valkey:0")
    pods.kubectl("delete", "pod", name)
    wait_for(lambda: "ErrImageNeverPull" in pods.kubectl("get", "pods"))

    code, said = pods.run("status")
    assert (code, f"pod {name}: ErrImageNeverPull: Container image" in said) == (1, True), said
    node = pods.kubectl("get", "pod", name, "--output=jsonpath={.spec.nodeName}")
    assert [line.split()[-1] for line in said.splitlines() if line.startswith("shard-1") and name in line] == [node]
    code, said = pods.run("drift", "--json")
    assert code == 1, said
    assert {(row["code"], row["subject"]) for row in json.loads(said)["drift"]} >= {
        ("drift-object", "PodDisruptionBudget cache"),
        ("drift-object", "ConfigMap cache"),
        ("drift-object", "StatefulSet cache-shard-1"),
        ("drift-restart", name),
        ("pod-down", name),
    }
    deploy(pods, allow="takes-over-fields")
    code, said = pods.run("drift")
    assert code == 0, said


@pytest.mark.long
def test_a_setting_and_the_password_change_without_a_restart(pods: Pods) -> None:
    def accepted(password: str) -> int:
        """By how many servers."""
        count = 0
        for host in hosts:
            with suppress(redis.AuthenticationError), redis.Redis(host, password=password, retry=None) as client:
                count += bool(client.ping())
        return count

    hosts, running = [c.connection_pool.connection_kwargs["host"] for c in pods.clients()], pods.uids()
    both = "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
    with losing_no_write(pods) as failed:
        deploy(pods, (PASSWORD, both), ("settings: {", "settings: {slowlog-max-len: 77, "))
        assert (accepted(CANARY), accepted(NEXT)) == (6, 6)
        assert [c.config_get("slowlog-max-len")["slowlog-max-len"] for c in pods.clients()] == ["77"] * 6
        deploy(pods, (PASSWORD, PASSWORD + ", retired: {env: NEXT_PASSWORD}"))
    assert (accepted(CANARY), accepted(NEXT), failed, pods.uids()) == (6, 0, [], running)


@pytest.mark.long
def test_a_shard_comes_and_goes_and_its_volumes_stay(pods: Pods) -> None:
    four = ("engine:", "shards: 4\nengine:")
    pods.write(ZONES, four)
    code, said = pods.run("deploy", "--dry")
    assert (code, "create StatefulSet cache-shard-4" in said) == (0, True), said
    with losing_no_write(pods):
        deploy(pods, four)
        assert (sizes(pods), unused(pods)) == ({(4, 8)}, [])
        deploy(pods)
    assert (sizes(pods), unused(pods)) == ({(3, 6)}, ["4-0", "4-1"])
    wait_for(lambda: len(pods.uids()) == 6)
