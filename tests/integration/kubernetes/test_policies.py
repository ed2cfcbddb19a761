"""A namespace as platform teams run it: a range of user IDs, default-deny, manifests from Git, and Argo CD's labels."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

import pytest
import redis
import yaml
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of
from tests.kit.pods.network_policies import Pod, connects, default_deny, pod_of
from tests.kit.pods.pod_specs import SPEC
from tests.kit.pods.pod_specs import pods as manifests_of
from tests.kit.projects.environments import CANARY, ROOT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(600)]

UID_RANGE = ROOT / "tests/kit/kubernetes/files/uid-range.yaml"
FIRST_ID = 1_000_680_000
KEYS = {f"key-{n}": str(n) for n in range(50)}
RENDERED = "statefulsets,services,configmaps,poddisruptionbudgets,networkpolicies"
THEIR_RULES = f"""\
  imagePullPolicy: Never
  serviceAccountName: servers
  securityContext: {{runAsUser: {FIRST_ID}}}
  patches:
    - kind: Pod
      spec: {{containers: [{{name: server, env: [{{name: TZ, value: UTC}}], readinessProbe: {{periodSeconds: 1}}}}]}}
    - {{kind: Service, metadata: {{name: "on", annotations: {{team: shop}}}}}}
"""


@pytest.fixture(scope="module")
def image(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    if (lab := kubernetes.lab) is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    lab.kubectl("apply", f"--filename={UID_RANGE}")  # it applies only to namespaces with its label
    yield import_engine(lab, tmp_path_factory.mktemp("image"))
    lab.kubectl("delete", f"--filename={UID_RANGE}")


def close(pods: Pods) -> None:
    """Give the namespace its range of IDs, and default-deny."""
    pods.kubectl("label", "namespace", pods.space, "uids=range")
    pods.lab.kubectl("apply", "--filename=-", stdin=json.dumps(default_deny(pods.space)))
    pod = "run p --image=none --dry-run=server --overrides="
    ids = json.dumps({"spec": {"securityContext": {"runAsUser": 999}}})
    admin = f"KUBECONFIG={pods.lab.kubeconfig} kubectl --namespace={pods.space}"
    pods.kubectl("label", "namespace", pods.space, "pod-security.kubernetes.io/enforce-")
    wait_for(lambda: "must be in the range" in pods.types(f"{admin} {pod}'{ids}'")[1])
    pods.kubectl("label", "namespace", pods.space, "pod-security.kubernetes.io/enforce=restricted")


def items(pods: Pods, kinds: str) -> list[dict]:
    return json.loads(pods.kubectl("get", kinds, "--output=json"))["items"]


def admitted(pods: Pods, port: int) -> set[str]:
    """Who reaches this port of a member. Clients have no default-deny for their own way out."""
    member = pod_of(items(pods, "pods")[0], pods.space)
    way_out = {"podSelector": {"matchLabels": {"app": "shop"}}, "policyTypes": ["Egress"], "egress": [{}]}
    policies = [*items(pods, "networkpolicies"), {"metadata": {"namespace": pods.space}, "spec": way_out}]
    sources = {"member": member, "neighbour": Pod(pods.space, {"app": "shop"}), "stranger": Pod("other")}
    return {name for name, source in sources.items() if connects(policies, source, member, port)}


@pytest.mark.long
def test_a_new_user_gets_from_init_to_a_cluster_that_argo_cd_relabels(kubernetes, image, tmp_path) -> None:
    def types(line: str, wanted: int = 0) -> str:
        code, said = pods.types(f"export KUBECONFIG={kubernetes.kubeconfig}; {line}")
        assert code == wanted, said
        return said

    def edit(old: str, new: str) -> None:
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))

    with pods_of(kubernetes.lab, tmp_path, image, "2026") as pods:
        close(pods)
        pods.kubectl("create", "serviceaccount", "servers")
        (tmp_path / "cluster.yml").unlink()
        types(f"shardwright init on --platform kubernetes --namespace 2026 --image {image} --replicas 0")
        file = tmp_path / "inventories/on/cluster.yml"
        edit("  networkPolicy:\n", f"{THEIR_RULES}  networkPolicy:\n")
        edit("size: 10Gi", "size: 1.5Gi")
        edit("cpu: 100m, memory: 1Gi", "memory: 10Mi")
        types(re.findall(r"next: (kubectl .*), then", types("shardwright render on --out m"))[0])
        wait_for(lambda: len(items(pods, "persistentvolumeclaims")) == 3)
        assert "deletes-volumes: StorageClass local" in types("shardwright deploy on", 4)
        assert "proved" in types("shardwright deploy on --data allow=deletes-volumes")
        assert pods.shell("on-shard-1-0", "id -u; echo $TZ").split() == [str(FIRST_ID), "UTC"]
        assert {pod["spec"]["serviceAccountName"] for pod in items(pods, "pods")} == {"servers"}
        assert (admitted(pods, 6379), admitted(pods, 16379)) == ({"member", "neighbour"}, {"member"})
        with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
            client.mset_nonatomic({**KEYS})

        # As an older version left it, under Argo CD.
        before, ours = pods.uids(), "--selector=shardwright/cluster"
        pods.kubectl("label", "--overwrite", RENDERED, ours, "app.kubernetes.io/instance=shop")
        pods.kubectl("label", f"{RENDERED},secrets,persistentvolumeclaims", ours, "shardwright/cluster-")
        assert "16,384 of 16,384" in types("shardwright status on")
        types("shardwright deploy on")
        labels = [one["metadata"]["labels"] for one in items(pods, "statefulsets,services")]
        assert {(one["app.kubernetes.io/instance"], one["shardwright/cluster"]) for one in labels} == {("shop", "on")}
        assert pods.uids() == before

        # The files belong to the old user.
        edit(f"runAsUser: {FIRST_ID}", f"runAsUser: {FIRST_ID + 1}")
        edit("  serviceAccountName: servers\n", "")
        types("shardwright render on --out m && kubectl apply -f m")
        types("shardwright deploy on --data allow=restarts-without-replica")
        assert pods.shell("on-shard-1-0", "id -u").strip() == str(FIRST_ID + 1)
        assert {pod["spec"]["serviceAccountName"] for pod in items(pods, "pods")} == {"default"}
        assert lost_writes(pods.address(), KEYS) == 0


@pytest.mark.long
def test_patches_are_merged_as_kubectl_merges_them(kubernetes: KubernetesCluster, image: str) -> None:
    def in_order(value):
        """kubectl puts new items first."""
        if isinstance(value, dict):
            return {name: in_order(inner) for name, inner in value.items()}
        if isinstance(value, list) and all(isinstance(item, dict) for item in value):
            return sorted(map(in_order, value), key=lambda item: json.dumps(item, sort_keys=True))
        return value

    server = {
        "name": "server",
        "env": [{"name": "A", "value": "1"}],
        "ports": [{"containerPort": 6379, "hostIP": "127.0.0.1"}, {"containerPort": 9, "name": "more"}],
        "volumeMounts": [{"name": "tmp", "mountPath": "/more"}],
        "securityContext": {"readOnlyRootFilesystem": None, "capabilities": {"drop": ["NET_RAW"]}},
        "resources": {"requests": {"cpu": "1"}},
    }
    spec = {
        "containers": [{"name": "logs", "image": "logs:1"}, server],
        "volumes": [{"name": "tmp", "emptyDir": {"medium": "Memory"}}],
        "topologySpreadConstraints": [
            {"topologyKey": "kubernetes.io/hostname", "maxSkew": 2},
            {"topologyKey": "topology.kubernetes.io/zone", "$patch": "delete"},
        ],
    }
    ours = manifests_of(SPEC.replace("  res", f"  patches: [{json.dumps({'kind': 'Pod', 'spec': spec})}]\n  res"))[-1]
    patch = json.dumps({"spec": {"template": {"spec": spec}}})
    words = ("patch", "--local", "--filename=-", f"--patch={patch}", "--output=json")
    theirs = json.loads(kubernetes.lab.kubectl(*words, stdin=manifests_of()[-1].text))
    assert in_order(yaml.safe_load(ours.text)) == in_order(theirs)


@pytest.mark.long
def test_sentinels_run_without_ids_and_the_policies_come_and_go(kubernetes, image, tmp_path) -> None:
    def deploy(fields: str, wanted: int = 0) -> str:
        pods.write(
            ("engine:", "mode: sentinel\ntls: true\nengine:"),
            ('settings: {cluster-node-timeout: "5000"}\n', ""),
            ("  storage:", f"  {fields}\n  storage:"),
        )
        code, said = pods.run("deploy", "--allow", "makes-ca-in-ci")
        assert code == wanted, said
        return said

    with pods_of(kubernetes.lab, tmp_path, image, "no-ids") as pods:
        close(pods)
        said = deploy("labels: {}", 5)
        assert ("must be in the range" in said, "kubernetes.securityContext" in said) == (True, True), said
        assert "[clients-not-admitted]" in deploy("securityContext: none")
        assert (admitted(pods, 6379), admitted(pods, 26379)) == ({"member"}, {"member"})
        before = pods.uids()
        pods.kubectl("label", "secrets", "--all", "shardwright/cluster-")  # a new certificate would restart Sentinels
        deploy("securityContext: none\n  networkPolicy: {clients: all}")
        assert pods.uids() == before
        assert admitted(pods, 26379) == {"member", "neighbour", "stranger"}
        said = deploy("securityContext: none\n  patches: [{kind: Pod, spec: {hostAlias: []}}]", 5)
        assert "hostAlias" in said
        deploy("securityContext: none\n  networkPolicy: false")
        assert [one["metadata"]["name"] for one in items(pods, "networkpolicies")] == ["default-deny"]
        assert pods.uids() == before
