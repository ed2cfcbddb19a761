"""Pods with keys, and their data files as this machine sees them."""

import json
import os
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

STOP = ("stop", "--allow=stops-servers")
AOF = ('persistence: {aof: false, save: ["3600 1"]}', "persistence: {aof: true}")


@contextmanager
def environment(kubernetes, directory, *changes):
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image = import_engine(kubernetes.lab, directory)
    with pods_of(kubernetes.lab, directory, image, f"copies-{os.urandom(2).hex()}") as pods:
        pods.write(*changes)
        yield pods


def does(pods, *words):
    code, said = pods.run(*words)
    assert code == 0, said
    return said


def server(pods, pod):
    address = pods.kubectl("get", "service", pod, "--output=jsonpath={.spec.clusterIP}")
    return redis.Redis(address, password=CANARY, socket_timeout=5, decode_responses=True)


def data_of(pods, pod):
    """The data directory of a pod, as this machine sees it."""
    name = pods.kubectl("get", "pvc", f"data-{pod}", "--output=jsonpath={.spec.volumeName}")
    volume = json.loads(pods.kubectl("get", "pv", name, "--output=json"))["spec"]
    term = volume["nodeAffinity"]["required"]["nodeSelectorTerms"][0]
    node = pods.lab.node(term["matchExpressions"][0]["values"][0])
    path = (volume.get("local") or volume["hostPath"])["path"]
    return Path(f"/proc/{node.first_process()}/root{path}/6379")


def damage(data):
    newest = max(data.glob("appendonlydir/*.incr.aof"), key=lambda part: part.stat().st_mtime)
    with newest.open("r+b") as file:
        file.write(b"garbage\r\n" * 20)


def disk_pods(pods):
    return pods.kubectl("get", "statefulsets,pods", "--selector=shardwright/disk", "--output=name").split()


class Cluster:
    def __init__(self, pods):
        self.pods, self.keys = pods, {}

    def write(self):
        keys = {f"key-{n}": str(n) for n in range(len(self.keys), len(self.keys) + 300)}
        with redis.RedisCluster(self.pods.address(), password=CANARY) as client:
            client.mset_nonatomic(keys)
        self.keys |= keys
        wait_for(lambda: sum(one.dbsize() for one in self.pods.clients()) == 2 * len(self.keys))

    def members(self, shard):
        """The primary and the replica."""
        names = [f"cache-shard-{shard}-{n}" for n in range(2)]
        return sorted(names, key=lambda name: server(self.pods, name).role()[0])

    def has_all_keys(self):
        wait_for(lambda: sum(one.dbsize() for one in self.pods.clients()) == 2 * len(self.keys))
        return lost_writes(self.pods.address(), self.keys) == 0 and disk_pods(self.pods) == []
