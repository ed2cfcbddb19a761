"""What gets in the way of a deploy on a real Kubernetes: rules, limits, missing images, and the changes of others."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.projects.environments import ROOT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(600)]

SMALL = ("engine:", "replicas: 0\nengine:")
POLICY = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: teams}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ruled}}
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [statefulsets]}]
  validations: [{expression: "'team' in object.metadata.labels", message: name your team}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: teams}
spec: {policyName: teams, validationActions: [Deny]}
"""


@pytest.fixture(scope="module")
def environment(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    directory = tmp_path_factory.mktemp("obstacles")
    with pods_of(kubernetes.lab, directory, import_engine(kubernetes.lab, directory), "obstacles") as made:
        yield made


@pytest.fixture
def pods(environment: Pods) -> Pods:
    """The environment, with a cluster of three pods."""
    environment.write(SMALL)
    deploy(environment)
    return environment


def deploy(pods: Pods, wanted: int = 0) -> str:
    code, said = pods.run("deploy")
    assert code == wanted, said
    return said


def test_pods_get_the_files_of_a_deploy_that_was_killed_after_it_wrote_them(pods: Pods) -> None:
    pods.write(SMALL, ("settings: {", "settings: {slowlog-max-len: 77, "))
    effect = "PATCH /api/v1/namespaces/obstacles/configmaps/cache"
    program = ["env", f"PYTHONPATH={ROOT}", sys.executable, "-m", "tests.kit.pods.killed_deploy", effect]
    killed = pods.start_program(program, "deploy").communicate(timeout=200)[0]
    assert effect in killed, killed
    assert "pod-files-unknown" not in deploy(pods)
    for shard in (1, 2, 3):
        assert "slowlog-max-len 77" in pods.shell(f"cache-shard-{shard}-0", "cat /etc/shardwright/server.conf")
    before = pods.written()
    assert ("nothing was changed" in deploy(pods), pods.written()) == (True, before)


def test_a_user_who_may_not_look_into_pods_is_warned_once(pods: Pods) -> None:
    rules = json.loads(pods.kubectl("get", "role", "shardwright", "--output=jsonpath={.rules}"))
    fewer = [rule for rule in rules if "pods/exec" not in rule["resources"]]
    pods.kubectl("patch", "role", "shardwright", "--patch", json.dumps({"rules": fewer}))
    pods.write(SMALL, ("settings: {", "settings: {slowlog-max-len: 78, "))
    first, second = deploy(pods), deploy(pods)
    pods.kubectl("patch", "role", "shardwright", "--patch", json.dumps({"rules": rules}))
    assert ("pod-files-unknown" in first, "pods/exec" in first) == (True, True), first
    assert "pod-files-unknown" not in second


def test_drift_lists_the_fields_that_others_added(pods: Pods) -> None:
    def added() -> dict[tuple[str, str], str]:
        said = pods.run("drift", "--json")[1]
        assert "ERROR" not in said, said
        rows = json.loads(said[said.index("{") :])["drift"]
        return {(row["subject"], row["name"]): row["found"] for row in rows if row["code"] == "drift-added"}

    port = {"name": "door", "port": 22}
    pods.kubectl("set", "env", "statefulset/cache-shard-2", "DEBUG=1")
    pods.kubectl("patch", "service", "cache", "--patch", json.dumps({"spec": {"ports": [port]}}))
    found = added()
    pods.kubectl("set", "env", "statefulset/cache-shard-2", "DEBUG-")
    pods.kubectl(
        "patch", "service", "cache", "--patch", json.dumps({"spec": {"ports": [{**port, "$patch": "delete"}]}})
    )
    assert "DEBUG" in found.pop(("StatefulSet cache-shard-2", "spec.template.spec.containers[0].env"))
    assert "door" in found.pop(("Service cache", "spec.ports"))
    assert (found, added()) == ({}, {})


def test_a_pod_that_pod_security_refuses_is_named_and_starts_once_it_is_allowed(pods: Pods) -> None:
    """Our own pods meet the strictest standard, so somebody else has to add what it forbids."""
    pods.kubectl("patch", "statefulset", "cache-shard-1", '--patch={"spec": {"template": {"spec": {"hostIPC": true}}}}')
    pods.kubectl("delete", "pod", "cache-shard-1-0")
    said = deploy(pods, 5)
    assert ("cache-shard-1-0: FailedCreate" in said, "violates PodSecurity" in said) == (True, True), said
    pods.kubectl("label", "namespace", pods.space, "pod-security.kubernetes.io/enforce-")
    deploy(pods)
    assert pods.whole()


def test_an_admission_policy_and_a_low_memory_limit_stop_a_deploy_until_it_fits(
    environment: Pods, tmp_path: Path
) -> None:
    with pods_of(environment.lab, tmp_path, environment.image, "ruled") as pods:
        pods.lab.kubectl("apply", "--filename=-", stdin=POLICY)
        wait_for(lambda: "name your team" in pods.run("deploy", "--dry")[1])  # the API server loads it a moment later
        said = deploy(pods, 5)
        assert ("[kubernetes-refused]" in said, "name your team" in said) == (True, True), said
        limited = ("  storage:", "  labels: {team: shop}\n  resources: {limits: {memory: 128Mi}}\n  storage:")
        pods.write(SMALL, limited, ("settings: {", "settings: {maxmemory: 130mb, "))
        said = deploy(pods, 2)
        assert "[memory-limit-low]" in said
        assert not [name for name in pods.written() if "cache" in name]

        advised = said.partition(", or raise")[0].split()[-1]
        pods.write(SMALL, limited, ("settings: {", f"settings: {{maxmemory: {advised}, "))
        assert "namespaces-unknown" in deploy(pods)
        path = "--output=jsonpath={.items[*].status.containerStatuses[0].resources.limits.memory}"
        assert (pods.kubectl("get", "pods", path).split(), pods.whole()) == (["128Mi"] * 3, True)
        pods.lab.kubectl("delete", "--filename=-", stdin=POLICY)


def test_the_one_node_that_lacks_the_image_is_named(environment: Pods, tmp_path: Path) -> None:
    """With three members, each shard has a pod on each node."""
    image, (lacking, *others) = f"{environment.image}-rare", environment.lab.nodes
    images = ("ctr", "--namespace=k8s.io", "images")
    lacking.exec(*images, "rm", image)
    for node in others:
        node.exec(*images, "tag", "--force", environment.image, image)
    with pods_of(environment.lab, tmp_path, image, "rare-image") as pods:
        pods.write(("engine:", "replicas: 2\nengine:"))
        said = deploy(pods, 5)
        named = {line.split()[-1] for line in said.splitlines() if "- cache-" in line and "ErrImageNeverPull" in line}
        assert (named, "load the image" in said) == ({lacking.name}, True), said
        lacking.exec(*images, "tag", environment.image, image)
        deploy(pods)
        assert pods.whole()
