"""A problem is made on a real Kubernetes, its hint is typed as it was printed, and the problem is gone."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.kit.hints.advice import advised
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.kubernetes.node import Node
from tests.kit.kubernetes.node_ssh import ssh_to_nodes
from tests.kit.pods.deployment import Pods, import_engine, pods_of, start_by_hand
from tests.kit.projects.environments import INVENTORY, ROOT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]

DRILL = "shardwright drill . --data confirm_drill=cache"
NO_DELETION = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: keep-pods}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: hints}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}]
  validations: [{expression: "false", message: pods must stay}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: keep-pods}
spec: {policyName: keep-pods, validationActions: [Deny]}
"""


@pytest.fixture(scope="module")
def environment(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    directory = tmp_path_factory.mktemp("hints")
    (directory / "inventory.py").write_text(INVENTORY)
    with pods_of(kubernetes.lab, directory, import_engine(kubernetes.lab, directory), "hints") as made:
        yield made


@pytest.fixture
def pods(environment: Pods) -> Pods:
    """The environment, with a cluster that serves all slots."""
    if not environment.whole():
        does(environment, "shardwright deploy .")
    return environment


def does(pods: Pods, line: str) -> str:
    code, said = pods.types(line)
    assert code == 0, f"{line}\n{said}"
    return said


def fails(pods: Pods, line: str) -> str:
    code, said = pods.types(line)
    assert code != 0, f"{line}\n{said}"
    return said


def test_a_deploy_makes_the_pods_that_are_missing(environment: Pods) -> None:
    does(environment, advised("pods-missing", fails(environment, "shardwright status ."), "shardwright"))
    assert environment.whole()


def test_a_deploy_makes_a_pod_that_was_deleted_with_its_stateful_set(pods: Pods) -> None:
    pods.kubectl("delete", "statefulset", "cache-shard-3", "--cascade=orphan")
    pods.kubectl("delete", "pod", "cache-shard-3-1")
    does(pods, advised("pod-down", fails(pods, "shardwright verify ."), "shardwright"))
    assert (len(pods.uids()), pods.whole()) == (6, True)


def test_a_deploy_makes_the_service_without_which_a_pod_does_not_start(pods: Pods) -> None:
    pods.kubectl("delete", "service/cache-shard-2-1", "pod/cache-shard-2-1")
    wait_for(
        lambda: "[service-missing]" in pods.kubectl("get", "pods", "--output=jsonpath={.items[*].status}"), limit=120
    )
    wait_for(lambda: "CrashLoopBackOff" in pods.kubectl("get", "pods"), limit=120)
    does(pods, advised("service-missing", fails(pods, "shardwright verify ."), "shardwright"))
    assert (len(pods.clients()), pods.whole()) == (6, True)


def test_a_drill_that_may_not_delete_pods_says_so_and_breaks_nothing(pods: Pods) -> None:
    before = pods.uids()
    pods.lab.kubectl("apply", "--filename=-", stdin=NO_DELETION)
    try:
        trial = "--namespace=hints cache-shard-1-0 --dry-run=server"
        wait_for(lambda: "pods must stay" in pods.types(f"kubectl delete pod {trial}")[1])
        said = fails(pods, DRILL)
        typed = f"{advised('drill-not-broken', said, 'kubectl')} {trial}"
        assert ("pods must stay" in said, "pods must stay" in fails(pods, typed)) == (True, True), said
    finally:
        pods.lab.kubectl("delete", "--filename=-", stdin=NO_DELETION)
    wait_for(lambda: pods.types(typed)[0] == 0)
    assert pods.uids() == before


def test_a_deploy_brings_back_the_pod_that_a_quota_kept_away_after_a_drill(pods: Pods) -> None:
    pods.kubectl("create", "quota", "few", "--hard=pods=5")
    try:
        pods.kubectl("wait", "quota/few", "--for=jsonpath={.status.used.pods}=6")
        said = fails(pods, DRILL)
    finally:
        pods.kubectl("delete", "quota", "few")
    assert "exceeded quota: few" in said
    does(pods, advised("drill-not-mended", said, "shardwright"))
    assert (len(pods.uids()), pods.whole()) == (6, True)


def test_hints_lead_the_scripts_of_pyinfra_to_a_drill_and_a_removal(pods: Pods) -> None:
    before = pods.uids()
    drill, remove = (f"pyinfra -y inventory.py {ROOT}/deploy/{name}.py" for name in ("drill", "remove"))
    does(pods, f"{drill} {advised('drill-unconfirmed', fails(pods, drill), '--data')}")
    assert len(before - pods.uids()) == 1
    does(pods, f"{remove} {advised('hazard-not-allowed', fails(pods, remove), '--data')}")
    wait_for(lambda: not pods.uids(), limit=120)


def test_hints_lead_from_the_pods_of_another_to_their_adoption(environment: Pods, tmp_path: Path) -> None:
    with pods_of(environment.lab, tmp_path, environment.image, "theirs") as pods:
        assert "All 16384 slots covered" in start_by_hand(pods).communicate(timeout=300)[0]
        pods.write(("name: cache", "name: redis"))
        adopt = advised("object-of-another", fails(pods, "shardwright deploy ."), "shardwright")
        guess = fails(pods, adopt.replace("LABEL=VALUE", "app=cache"))
        assert "app=redis" in does(pods, advised("adopted-pods-missing", guess, "kubectl"))
        by_name = fails(pods, "shardwright adopt redis-0.redis.theirs.svc.cluster.local:6379")
        assert advised("adopt-pods", by_name, "shardwright") == adopt.replace("LABEL=VALUE", "app=redis")
        wait_for(lambda: pods.types(adopt.replace("LABEL=VALUE", "app=redis"))[0] == 0)  # when all servers agree
        planned = does(pods, "shardwright deploy inventories/adopted --dry")
        assert "create StatefulSet adopted-shard-1" in planned


@contextmanager
def without_containerd(node: Node) -> Iterator[None]:
    """The node has no client of containerd, as with another container runtime."""
    node.exec("mount", "--bind", "/bin/false", "/run/build/bin/ctr")
    try:
        yield
    finally:
        node.exec("umount", "/run/build/bin/ctr")


def test_a_node_with_another_runtime_gets_the_image_by_hand(environment: Pods, tmp_path: Path) -> None:
    lab, deploy = environment.lab, "shardwright deploy . --data allow=deletes-volumes"
    with pods_of(lab, tmp_path, "none", "runtime") as pods, ssh_to_nodes(lab, tmp_path) as ssh:
        small = [("name: cache", "name: runtime"), ("engine: valkey", "replicas: 0\nengine: bundled")]
        small += [("deployer.kubeconfig", str(lab.kubeconfig))]
        pods.write(*small, ("  image: none\n", ssh.nodes()))
        with without_containerd(lab.node("n2")):
            said = fails(pods, deploy)
        name = does(pods, advised("node-no-containerd", said, "shardwright")).split()[0]
        lab.import_image(tmp_path / "engine.tar")
        pods.write(*small, ("  image: none\n", f"  image: {name}\n{ssh.nodes()}"))
        with without_containerd(lab.node("n2")):
            does(pods, deploy)
        placed = json.loads(pods.kubectl("get", "pods", "--output=json"))["items"]
        assert ({pod["spec"]["containers"][0]["image"] for pod in placed}, pods.whole()) == ({name}, True)
