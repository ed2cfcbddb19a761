"""Kills a node of the Kubernetes lab under a writer that uses WAIT. It asks only kubectl and redis-py."""

from __future__ import annotations

import json
import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from itertools import count, pairwise

import redis
from redis.exceptions import RedisClusterException
from tests.kit.lab.common import run
from tests.kit.pods.deployment import Pods
from tests.kit.pods.helm import Release
from tests.kit.pods.reconciling import is_healed, members
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

TAINT = "node.kubernetes.io/out-of-service"
VALUES = {"clusterRole": True, "allow": ["deletes-volumes"], "interval": 30}
LIMITS = {"password": CANARY, "socket_timeout": 3, "socket_connect_timeout": 1}


@dataclass
class Writes:
    """The values that a replica has confirmed, by key; and when the primaries accepted writes, by `time.monotonic`."""

    confirmed: dict[str, str] = field(default_factory=dict)
    times: list[float] = field(default_factory=list)

    @property
    def longest_gap(self) -> tuple[float, float]:
        """When the longest time without writes began and ended."""
        return max(pairwise(self.times), key=lambda pair: pair[1] - pair[0])


@contextmanager
def confirming(pods: Pods) -> Iterator[Writes]:
    """Write to a cluster until the context ends. Each key is tried until it is accepted, so one lost shard stops all."""
    writes, over, service = Writes(), threading.Event(), pods.service()

    def write() -> None:
        numbers = count()
        key = f"w:{next(numbers)}"
        while not over.wait(0.3):
            with suppress(redis.RedisError, RedisClusterException), redis.RedisCluster(service, **LIMITS) as client:
                while not over.wait(0.02):
                    primary, value = client.get_redis_connection(client.get_node_from_key(key)), str(time.time_ns())
                    _, replicas = primary.pipeline(transaction=False).set(key, value).wait(1, 300).execute()
                    writes.times.append(time.monotonic())
                    if replicas:
                        writes.confirmed[key] = value
                    key = f"w:{next(numbers)}"

    thread = threading.Thread(target=write)
    thread.start()
    try:
        wait_for(lambda: len(writes.confirmed) > 50, "confirmed writes", limit=120)
        yield writes
    finally:
        over.set()
        thread.join()


@contextmanager
def dead(pods: Pods, node: str) -> Iterator[None]:
    """Kill a node. At the end, it boots again and loses the taint."""
    pods.lab.stop(node)
    try:
        yield
    finally:
        pods.lab.start(node)
        if TAINT in pods.kubectl("get", "node", node, "--output=jsonpath={.spec.taints}"):
            pods.kubectl("taint", "node", node, f"{TAINT}-")


@contextmanager
def cut_off(pods: Pods, node: str) -> Iterator[None]:
    """Take a node off the network, while its pods keep running. The lab's only DNS server leaves it first."""
    lab, target = pods.lab, pods.lab.node(node)
    pods.kubectl("cordon", node)
    lab.kubectl("--namespace=kube-system", "delete", "pods", f"--field-selector=spec.nodeName={node}")
    lab.kubectl("--namespace=kube-system", "rollout", "status", "deployment/coredns", "--timeout=180s", timeout=200)
    pods.kubectl("uncordon", node)
    network = target.network
    network.route_services(next(other.number for other in lab.nodes if other.name != node))
    run("ip", "link", "set", network.port(target.number), "nomaster")
    try:
        yield
    finally:
        run("ip", "link", "set", network.port(target.number), "master", network.bridge)
        lab.wait_ready(target, "")


def volumes(pods):
    path = "--output=jsonpath={range .items[*]}{.metadata.name}={.spec.volumeName} {end}"
    return dict(pair.removeprefix("data-").split("=") for pair in pods.kubectl("get", "pvc", path).split())


def with_new_volumes(pods, before):
    return {name for name, volume in volumes(pods).items() if volume != before[name]}


def on_node(pods, node):
    return {name: one for name, one in members(pods).items() if one["node"] == node}


@contextmanager
def network_volumes(pods: Pods) -> Iterator[None]:
    """A StorageClass with the name of the namespace. Its volumes are directories of this machine, which all nodes see."""
    metadata = {"name": pods.space, "labels": {"test": pods.space}}
    kind = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": metadata}
    kind |= {"provisioner": "kubernetes.io/no-provisioner", "reclaimPolicy": "Retain"}
    objects = [kind | {"volumeBindingMode": "WaitForFirstConsumer"}]
    for number in range(9):
        (directory := pods.directory / f"volume-{number}").mkdir()
        os.chown(directory, 999, 999)
        spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": pods.space}
        volume = {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "spec": spec | {"hostPath": {"path": str(directory)}},
        }
        objects.append(volume | {"metadata": metadata | {"name": f"{pods.space}-{number}"}})
    pods.lab.kubectl("apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    yield
    pods.lab.kubectl("delete", "storageclass,pv", f"--selector=test={pods.space}", "--wait=false")


def await_silence(pods: Pods, node: str) -> None:
    """Wait until Kubernetes has noticed that a node is dead."""
    pods.kubectl("wait", f"node/{node}", "--for=condition=Ready=Unknown", "--timeout=55s")


def mark_out_of_service(pods: Pods, node: str) -> None:
    pods.kubectl("taint", "node", node, f"{TAINT}=nodeshutdown:NoExecute")


def node_of_reconciler(pods: Pods) -> str:
    return pods.kubectl("get", "pods", "--selector=shardwright/manages", "--output=jsonpath={.items[0].spec.nodeName}")


def fullest_node(pods: Pods) -> str:
    """A node with two members, or with three: the scheduler spreads them only as well as their order lets it."""
    return Counter(one["node"] for one in members(pods).values()).most_common(1)[0][0]


def move_reconciler_to_fullest_node(release: Release) -> str:
    """Returns that node, once the reconciler has proved the cluster from there."""
    pods = release.pods
    node = fullest_node(pods)
    if node_of_reconciler(pods) != node:
        others = [other.name for other in pods.lab.nodes if other.name != node]
        pods.kubectl("cordon", *others)
        try:
            pods.kubectl("delete", "pods", "--selector=shardwright/manages")
            ready = (
                "get",
                "pods",
                "--selector=shardwright/manages",
                "--output=jsonpath={..containerStatuses[0].ready}",
            )
            until(release, lambda: pods.kubectl(*ready) == "true", "the next reconciler")
        finally:
            pods.kubectl("uncordon", *others)
    return node


@contextmanager
def only_primaries_on(pods: Pods, node: str) -> Iterator[None]:
    """Like `take_over_on`. The reconciler is paused until the context ends, or it would undo that."""

    def phase() -> str:
        return pods.kubectl("get", "configmap", "cache-status", "--output=jsonpath={.data.phase}")

    pods.kubectl("annotate", "configmap", "cache-status", "shardwright/paused=true")
    wait_for(lambda: phase() == "Paused", "the pause", limit=120)
    take_over_on(pods, node)
    yield
    pods.kubectl("annotate", "configmap", "cache-status", "shardwright/paused-")


def take_over_on(pods: Pods, node: str) -> None:
    """Make all members on a node primaries."""
    for name, member in members(pods).items():
        if member["node"] == node and member["role"] == "slave":
            address = pods.kubectl("get", "service", name, "--output=jsonpath={.spec.clusterIP}")
            with redis.Redis(address, **LIMITS) as client:
                client.execute_command("CLUSTER FAILOVER")
                wait_for(lambda client=client: client.role()[0] == b"master", f"the takeover by {name}")
    wait_for(lambda: has_all_replicas(members(pods)), "linked replicas")


def has_all_replicas(found: dict[str, dict], without: str = "") -> bool:
    """Whether these `members` are three primaries with a linked replica each, and none is on the node `without`."""
    roles = Counter(
        (one.get("role"), one.get("master_link_status")) for one in found.values() if one["node"] != without
    )
    return roles == {("master", None): 3, ("slave", "up"): 3}


def until(release: Release, condition: Callable[[], object], what: str, limit: float = 300) -> None:
    """Wait for a condition. If that fails, the message has the status, the pods and the reconciler's log."""

    def holds() -> object:
        time.sleep(1)  # kubectl takes much CPU
        return condition()

    try:
        wait_for(holds, what, limit)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{release.status()}\n{release.troubles()}") from None


def is_spread(release: Release) -> bool:
    """Whether the status says `Proved`, and each node has a primary and a replica."""
    found = members(release.pods) if release.status()["phase"] == "Proved" else {}
    return bool(found) and is_healed(found) and {*Counter(one["node"] for one in found.values()).values()} == {2}


def is_proved_without(release: Release, node: str) -> bool:
    """Whether the status says `Proved`, and the servers agree that all replicas are there, on other nodes."""
    return release.status()["phase"] == "Proved" and has_all_replicas(members(release.pods), without=node)
