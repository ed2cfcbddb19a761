"""Volumes that shardwright creates itself, with their directories."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster, KubernetesLab
from tests.kit.kubernetes.node_ssh import ssh_to_nodes
from tests.kit.pods.deployment import Pods, import_engine, pods_of

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]

NODES = "from shardwright.inventory import load_inventory\n\nglobals().update(load_inventory(__file__, nodes=True))\n"
DEPLOY = """\
from pyinfra.operations import server
from shardwright.deploys import cluster

server.shell("mkdir /run/node/disk")
cluster()
"""


@pytest.fixture
def lab(kubernetes: KubernetesCluster) -> KubernetesLab:
    if kubernetes.lab is None:
        pytest.skip("the nodes of a cluster that somebody else runs are not ours to change")
    return kubernetes.lab


def bind_cluster_role(pods: Pods) -> None:
    account = f"--serviceaccount={pods.space}:deployer"
    pods.kubectl("create", "clusterrolebinding", pods.space, "--clusterrole=shardwright", account)


def deploy(pods: Pods) -> str:
    code, said = pods.run("deploy")
    assert code == 0, said
    return said


def deploy_with_pyinfra(pods):
    """The user's own operation makes the disk's directory on each node, over the same connections."""
    (pods.directory / "nodes.py").write_text(NODES)
    (pods.directory / "deploy.py").write_text(DEPLOY)
    code, said = pods.types("pyinfra -y nodes.py deploy.py")
    assert (code, said.splitlines()[-1].startswith("proved")) == (0, True), said


@pytest.mark.long
def test_local_volumes_are_made_on_the_nodes_and_members_stay_apart(lab: KubernetesLab, tmp_path: Path) -> None:
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), "disks") as pods, ssh_to_nodes(lab, tmp_path) as ssh:
        bind_cluster_role(pods)
        # Such directories may have data, so the servers get their eviction policy only once they run.
        evicts = ("settings: {", "settings: {maxmemory: 50mb, maxmemory-policy: allkeys-lru, ")
        pods.write(("name: cache", "name: disks"), ("1Gi}\n", f"1Gi, local: /run/node/disk}}\n{ssh.nodes()}"), evicts)
        deploy_with_pyinfra(pods)
        assert "maxmemory-policy allkeys-lru" in pods.kubectl("get", "configmap", "disks", "--output=json")
        assert (pods.whole(), "nothing was changed" in deploy(pods)) == (True, True)
        placed = json.loads(pods.kubectl("get", "pods", "--output=json"))["items"]
        nodes = {(pod["metadata"]["labels"]["shardwright/shard"], pod["spec"]["nodeName"]) for pod in placed}
        used = [node.name for node in lab.nodes for _ in node.home.glob("disk/*/6379/nodes.conf")]
        assert (len(nodes), used) == (6, sorted(node for _, node in nodes))
