"""Pods with their data on real NFS: the kernel of a guest node mounts an export of NFS-Ganesha, with root_squash."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis
from tests.kit.environments import CANARY
from tests.kit.kubernetes import KubernetesCluster, KubernetesLab, worker
from tests.kit.kubernetes.guest_node import ON_GUEST, GuestNode, guest_node
from tests.kit.lab.guest import NfsServer
from tests.kit.pods import Pods, import_engine, lost_writes, pods_of
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800)]
KEYS = {f"key-{n}": f"value-{n}." for n in range(100)}
NAMES = [f"filed-shard-{n}-0" for n in (1, 2, 3)]


@dataclass
class Site:
    """A Kubernetes with a guest node, and an NFS server."""

    lab: KubernetesLab
    node: GuestNode
    nfs: NfsServer
    image: str

    @contextmanager
    def namespace(self, space: str, directory: Path) -> Iterator[Pods]:
        """An environment on the export. At the end, Kubernetes has nothing left of it."""
        with pods_of(self.lab, directory, self.image, space) as pods:
            account = f"--serviceaccount={space}:deployer"
            pods.kubectl("create", "clusterrolebinding", space, "--clusterrole=shardwright", account)
            pods.write(
                ("name: cache", "name: filed\nreplicas: 0\nspread: none"),
                ("1Gi}\n", f"1Gi, nfs: {{server: {self.nfs.address}, path: /export}}}}\n{ON_GUEST}"),
                ("aof: false", "aof: true"),
                ('"5000"', '"30000"'),
            )
            yield pods
        left = (f"namespace/{space}", f"clusterrolebinding/{space}", *(f"pv/{space}-{name}" for name in NAMES))
        self.lab.kubectl("delete", "--ignore-not-found", *left, timeout=300)

    def logged(self) -> str:
        """All append-only files on the export."""
        return "".join(file.read_text() for file in self.nfs.directory.glob("*/6379/appendonlydir/*.incr.aof"))


@pytest.fixture
def site(kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[Site]:
    if (lab := kubernetes.lab) is None:
        pytest.skip("no node can be added to a cluster that somebody else runs")
    with guest_node(lab) as node, NfsServer(node.home / "nfs", node.gateway) as nfs:
        image = import_engine(lab, tmp_path)
        node.guest.share(tmp_path)
        worker.import_image(node, tmp_path / "valkey.tar")
        subprocess.run(["install", "-d", "-o", "999", "-g", "999", "-m", "0770", *NAMES], cwd=nfs.directory, check=True)
        yield Site(lab, node, nfs, image)


def deploy(pods: Pods) -> None:
    code, said = pods.run("deploy")
    assert code == 0, said


def test_data_on_nfs_outlives_its_pods_and_all_objects_of_kubernetes(site: Site, tmp_path: Path) -> None:
    space = f"nfs-{os.urandom(2).hex()}"
    with site.namespace(space, tmp_path) as pods:
        deploy(pods)
        mounts = [line.split() for line in site.node.exec("grep", " nfs4 ", "/proc/mounts").stdout.splitlines()]
        assert {mount[0] for mount in mounts} == {f"{site.nfs.address}:/export/{name}" for name in NAMES}
        assert all({"vers=4.1", "hard", "noresvport"} <= {*mount[3].split(",")} for mount in mounts)
        with redis.RedisCluster(host=pods.address(), password=CANARY, socket_timeout=30) as client:
            client.mset_nonatomic(KEYS)
        wait_for(lambda: all(value in site.logged() for value in KEYS.values()))
        assert [(site.nfs.directory / name / "6379/nodes.conf").stat().st_uid for name in NAMES] == [999] * 3

        old = pods.uids()
        site.lab.kubectl(f"--namespace={space}", "delete", "pods", "--all", timeout=300)
        wait_for(pods.whole, limit=300)
        assert (pods.uids() & old, lost_writes(pods.address(), KEYS)) == (set(), 0)

    with site.namespace(space, tmp_path) as pods:
        deploy(pods)
        assert lost_writes(pods.address(), KEYS) == 0
