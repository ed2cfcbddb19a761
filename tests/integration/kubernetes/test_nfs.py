"""Pods with their data on real NFS: the kernel of a guest node mounts an export of NFS-Ganesha, with root_squash."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis
from tests.kit.kubernetes import KubernetesCluster, KubernetesLab, worker
from tests.kit.kubernetes.guest_node import ON_GUEST, GuestNode, guest_node
from tests.kit.kubernetes.nfs_provisioner import PROVISIONER, provision
from tests.kit.lab.guest import NfsServer
from tests.kit.lab.guest_kernel import fastest_kernel
from tests.kit.pods.deployment import Pods, import_engine, lost_writes, pods_of
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.pods.official_images import import_stand_in
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800)]
KEYS = {f"key-{n}": f"value-{n}." for n in range(100)}
OUTAGE = 110
"""Seconds. The liveness probe may fail for 60."""
NAMES = [f"filed-shard-{n}-0" for n in (1, 2, 3)]


@dataclass
class Site:
    """A Kubernetes with a guest node, and an NFS server."""

    lab: KubernetesLab
    node: GuestNode
    nfs: NfsServer
    image: str
    space: str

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
            # A namespace with pods would stay for half of their grace period.
            self.lab.kubectl(f"--namespace={space}", "delete", "statefulsets,pods", "--all", timeout=300)
        self.clear()

    def clear(self) -> None:
        """Delete the namespace, its volumes and their classes. The next export has the same address and path."""
        self.lab.kubectl(f"--namespace={self.space}", "delete", "pods", "--all", "--force", "--grace-period=0")
        names = self.lab.kubectl("get", "ns,storageclass,clusterrole,clusterrolebinding", "--output=name").split()
        left = [name for name in names if self.space in name]
        for volume in json.loads(self.lab.kubectl("get", "pv", "--output=json"))["items"]:
            if self.space in json.dumps(volume):
                left.append(f"pv/{volume['metadata']['name']}")
        if left:
            self.lab.kubectl("delete", "--ignore-not-found", *left, timeout=600)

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
        made = Site(lab, node, nfs, image, f"nfs-{os.urandom(2).hex()}")
        yield made
        made.clear()


def deploy(pods: Pods) -> None:
    code, said = pods.run("deploy")
    assert code == 0, said


def test_data_on_nfs_outlives_its_pods_and_all_objects_of_kubernetes(site: Site, tmp_path: Path) -> None:
    space = site.space
    with site.namespace(space, tmp_path) as pods:
        deploy(pods)
        mounts = [line.split() for line in site.node.exec("grep", " nfs4 ", "/proc/mounts").stdout.splitlines()]
        assert {mount[0] for mount in mounts} == {f"{site.nfs.address}:/export/{name}" for name in NAMES}
        assert all({"vers=4.1", "hard"} <= {*mount[3].split(",")} for mount in mounts)
        connections = subprocess.check_output(["ss", "-Htn", "src", f"{site.nfs.address}:2049"], text=True)
        assert max(int(line.rpartition(":")[2]) for line in connections.splitlines()) < 1024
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


@needs_helm
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_helm_installs_on_nfs(site: Site, tool_image: str, tmp_path: Path, mode: str) -> None:
    """A cluster gets volumes of `storage.nfs`. Sentinels get those of a class that an administrator has made."""
    space = site.space
    storage, changes = f"nfs: {{server: {site.nfs.address}, path: /export}}", [("engine:", "replicas: 0\nengine:")]
    if mode == "sentinel":
        storage, changes = f"storageClassName: {space}", [(MODE[0], "mode: sentinel\nsentinel: {down_after: 30}")]
        site.lab.kubectl("apply", "--filename=-", stdin=nfs_class(space, site.nfs.address))
    else:
        names = [name.replace("filed", "cache") for name in NAMES]
        subprocess.run(["install", "-d", "-o999", "-g999", "-m0770", *names], cwd=site.nfs.directory, check=True)
        changes.append(('"5000"', '"30000"'))
    with pods_of(site.lab, tmp_path, site.image, space) as pods:
        changes += [("1Gi}\n", f"1Gi, {storage}}}\n{ON_GUEST}"), ("aof: false", "aof: true")]
        pods.write(("engine:", "spread: none\nengine:"), *changes)
        release = Release(pods, tool_image)
        release.run("install", limit=600, clusterRole=True)
        if mode == "cluster":
            client = redis.RedisCluster(host=pods.address(), password=CANARY, socket_timeout=30)
        else:
            (client,) = (one for one in pods.clients() if one.role()[0] == b"master")
        for key, value in KEYS.items():
            client.set(key, value)
        client.close()
        wait_for(lambda: all(value in site.logged() for value in KEYS.values()), limit=100)
        release.uninstall()


@needs_helm
def test_a_cluster_on_the_dynamic_class_waits_for_its_nfs_server(site: Site, tool_image: str, tmp_path: Path) -> None:
    """As in the official images, the working directory of this one is on the volume."""
    if not fastest_kernel().is_fast:
        pytest.skip("this User-Mode Linux is too slow for the probes of pods")
    image = import_stand_in(site.lab, tmp_path, "debian")
    worker.import_image(site.node, tmp_path / "debian.tar")
    space = site.space
    storage = f"provisioner: {PROVISIONER}, parameters: {{server: {site.nfs.address}, share: /export}}"
    with pods_of(site.lab, tmp_path, image, space) as pods:
        pods.write(
            ("engine:", "spread: none\nengine:"),
            ("1Gi}\n", f"1Gi, {storage}}}\n{ON_GUEST}"),
            ("aof: false", "aof: true"),
            ('"5000"', '"15000"'),
        )
        release = Release(pods, tool_image)
        install = release.start_with_values("install", "--wait", "--timeout=300s", clusterRole=True)
        wait_for(lambda: time.sleep(1) or provision(site.lab, space, site.nfs.directory) == 6, "six volumes", 200)
        release.finish(install)
        assert site.node.exec("grep", "-c", " nfs4 .*,hard,", "/proc/mounts").stdout == "6\n"
        containers = ("get", "pods", "--selector=shardwright/shard", "--output=jsonpath={..containerID}")
        before = pods.kubectl(*containers)

        with writing(6379, CANARY, pods.address(), pause=0.05) as writes:
            wait_for(lambda: "w:50" in site.logged(), "writes on the export")
            site.nfs.stop()
            try:
                time.sleep(OUTAGE)
                status, (code, output) = release.status(), pods.run("status")
                events = pods.kubectl("get", "events")
            finally:
                site.nfs.start()
            print(status, output, events, sep="\n")
            assert "failed liveness probe" not in events
            release.run("upgrade", clusterRole=True)  # waits for a proof
        assert (pods.kubectl(*containers), pods.whole()) == (before, True), release.troubles()
        assert (lost_writes(pods.address(), writes.acknowledged), writes.misread) == (0, [])
        with redis.RedisCluster(host=pods.address(), password=CANARY, socket_timeout=30) as client:
            client.mset_nonatomic(KEYS)
        wait_for(lambda: all(site.logged().count(value) == 2 for value in KEYS.values()), "both copies on the export")
        print(f"{len(writes.acknowledged)} writes, longest gap {writes.gap:.0f} s", release.troubles())
        assert (status["phase"] in ("Degraded", "Failed"), "waits for its disk" in status["down"]) == (True, True)
        assert (code, "[storage-silent]" in output, "NetworkPolicy" in f"{status}{output}") == (1, True, False)
        release.uninstall()


def nfs_class(name: str, server: str) -> str:
    """A StorageClass with a volume for each directory of the export."""
    kind = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
    objects = [{**kind, "provisioner": "kubernetes.io/no-provisioner", "reclaimPolicy": "Retain"}]
    for directory in NAMES:
        volume = {"storageClassName": name, "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]}
        volume |= {"nfs": {"server": server, "path": f"/export/{directory}"}, "mountOptions": ["nfsvers=4.1"]}
        about = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"{name}-{directory}"}}
        objects.append({**about, "spec": volume})
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
