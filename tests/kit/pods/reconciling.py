"""`shardwright reconcile` as a process of this machine, and what kubectl and other clients see of its work."""

from __future__ import annotations

import json
import os
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPConnection

import redis
from tests.kit import ports
from tests.kit.pods.deployment import Pods
from tests.kit.projects.environments import CANARY, SHARDWRIGHT
from tests.kit.waiting import wait_for


class Reconciler:
    """The reconciler of an environment. Its log is in the environment's directory."""

    def __init__(self, pods: Pods, port: int) -> None:
        self.pods, self.port, self.process = pods, port, None
        self.log = pods.directory / "reconciler.log"

    def start(self, *words):
        """Start it, in place of one that runs."""
        self.stop()
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [SHARDWRIGHT, "reconcile", ".", "--listen", f"127.0.0.1:{self.port}", *words],
                cwd=self.pods.directory,
                env={**os.environ, "SHARDWRIGHT_PASSWORD": CANARY},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def stop(self):
        """End it as the kubelet does. Returns its exit code."""
        if self.process is None:
            return None
        self.process.terminate()
        return self.process.wait(60)

    def get(self, path):
        """Status code and text of an endpoint; 0 while it does not listen."""
        connection = HTTPConnection("127.0.0.1", self.port, timeout=20)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except ConnectionError:
            return 0, ""
        finally:
            connection.close()

    def deploys(self, result):
        """How many deploys of this process have ended with this result."""
        lines = (line for line in self.get("/metrics")[1].splitlines() if f'result="{result}"' in line)
        return sum(int(line.split()[-1]) for line in lines)

    def status(self):
        found = self.pods.kubectl("get", "configmap", "cache-status", "--ignore-not-found", "--output=json")
        return json.loads(found)["data"] if found else {}

    def events(self):
        return self.pods.kubectl("events", "--for=configmap/cache-status")

    def until(self, condition, what, limit=180):
        """Wait for a condition. If that fails, the message has the end of the log."""

        def holds():
            time.sleep(0.5)  # kubectl takes much CPU
            assert self.process.poll() is None, f"the reconciler has ended with {self.process.returncode}"
            return condition()

        try:
            wait_for(holds, what, limit)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log.read_text()[-5000:]}") from None

    def until_ready(self):
        self.until(lambda: self.get("/readyz")[0] == 200, "a proof")

    def until_phase(self, phase, but_spec=None):
        """Wait until the endpoint and then the status show this phase. Returns the status."""
        seen = {}

        def shown():
            seen.update(self.status() if self.get("/readyz")[1] == f"{phase}\n" else {})
            return seen.get("phase") == phase and (but_spec is None or seen["spec"] != but_spec)

        self.until(shown, phase)
        return seen

    @contextmanager
    def next_proof(self):
        """After the block, wait for one more proof."""
        before = self.deploys("proved")
        yield
        self.until(lambda: self.deploys("proved") > before, "another proof")


@contextmanager
def reconciler_of(pods: Pods) -> Iterator[Reconciler]:
    """A reconciler that is not started yet. Its log must have no password and no traceback."""
    with ports.block() as free:
        made = Reconciler(pods, free[0])
        try:
            yield made
        finally:
            made.stop()
    assert CANARY not in made.log.read_text()
    assert "Traceback" not in made.log.read_text(), made.log.read_text()


def members(pods: Pods, password=CANARY):
    """Node, role label and reply to INFO of each pod, by name. The reply is empty if the server does not answer."""
    found = {}
    for pod in json.loads(pods.kubectl("get", "pods", "--selector=shardwright/shard", "--output=json"))["items"]:
        info = {}
        if address := pod["status"].get("podIP"):
            limits = {"socket_timeout": 2, "socket_connect_timeout": 1, "retry": None}
            with suppress(redis.RedisError), redis.Redis(address, password=password, **limits) as client:
                info = client.info()
        label = pod["metadata"]["labels"].get("shardwright/role", "")
        found[pod["metadata"]["name"]] = {**info, "node": pod["spec"].get("nodeName"), "label": label}
    return found


def is_healed(found, shards=3):
    """Whether these `members` are shards of two with replicas in step, and the primaries are spread over the nodes."""
    primaries = Counter(one["node"] for one in found.values() if one.get("role") == "master")
    linked = [one for one in found.values() if one.get("master_link_status") == "up"]
    even = len(primaries) == 3 and max(primaries.values()) - min(primaries.values()) <= 1
    return (primaries.total(), len(linked), len(found), even) == (shards, shards, 2 * shards, True)


def has_true_labels(found):
    return all(one["label"] == {"master": "primary", "slave": "replica"}.get(one.get("role")) for one in found.values())


def lose_volume(pods: Pods, pod: str) -> None:
    """Delete a pod and its claim. Returns when the old pod is gone."""
    pods.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
    pods.kubectl("delete", "pod", pod)


def lose_two_primaries(pods: Pods) -> None:
    """Let two primaries lose pod and claim at once. Returns when their replicas have asked for a copy in vain."""
    before = members(pods)
    lost = sorted(name for name, one in before.items() if one["role"] == "master")[:2]
    replicas = [name for name in before if name not in lost and name[:-1] in {one[:-1] for one in lost}]

    def in_step() -> bool:
        now = members(pods)
        return all(now[name].get("db0") == now[primary]["db0"] for name, primary in zip(replicas, lost, strict=True))

    def asked() -> bool:
        time.sleep(0.5)  # kubectl takes much CPU
        now = members(pods)
        return all(now.get(name, {}).get("sync_full") for name in lost)

    def set_timeout(seconds: int) -> None:
        for name, client in zip(before, pods.clients(), strict=True):
            if name in replicas:
                client.config_set("repl-timeout", seconds)

    wait_for(in_step, "replicas with all keys")
    pods.lose_at_once(*lost)
    set_timeout(3)  # a connection that was begun to an old pod hangs for that long
    wait_for(asked, "that the replicas ask the new pods for a copy", limit=180)
    set_timeout(60)
    time.sleep(7)  # a server that is not held begins the copy after 5 s at most
    after = members(pods)
    assert [after[name].get("db0") for name in lost] == [None, None]
    assert [after[name]["db0"]["keys"] for name in replicas] == [before[name]["db0"]["keys"] for name in lost]
    assert not pods.endpoints() & {*lost}


@contextmanager
def new_clients(pods: Pods, password=CANARY):
    """Connect new clients through the Service, one after the other. Yields a list with each one's error, or None."""
    address = pods.kubectl("get", "service", "cache", "--output=jsonpath={.spec.clusterIP}")
    results, over = [], threading.Event()

    def connect():
        while not over.wait(0.2):
            try:
                with redis.RedisCluster(host=address, password=password, socket_timeout=10) as client:
                    client.set(f"new:{len(results)}", "1")
                results.append(None)
            except Exception as error:
                results.append(f"{type(error).__name__}: {error}")

    thread = threading.Thread(target=connect)
    thread.start()
    try:
        yield results
    finally:
        over.set()
        thread.join()
