"""Deploys a local cluster in several sizes, and asks its servers."""

import os
import signal
from contextlib import closing

import redis
from tests.kit.projects.environments import CANARY, client

KEYS = [f"key-{number}" for number in range(24)]
"""Each of four shards has some."""


def write_spec(local, shards, replicas=1, more="", binary=None):
    spec = local.spec(more).replace("shards: 3\nreplicas: 1", f"shards: {shards}\nreplicas: {replicas}")
    if binary is not None:
        product = "valkey" if "valkey" in binary.name else "redis"
        spec = spec.replace("engine: bundled", f"engine: {{product: {product}, program: {binary}}}")
    local.write(spec)


def run(local, verb, *options):
    result = local.shardwright(verb, ".", *options)
    assert result.code == 0, result
    return result


def deploy(local, *numbers, **fields):
    write_spec(local, *numbers, **fields)
    result = run(local, "deploy")
    assert result.proved, result
    return result


def ask(port, *command):
    with closing(client("127.0.0.1", port)) as server:
        return server.execute_command(*command)


def cluster_client(local):
    return closing(redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True))


def write_keys(local):
    with cluster_client(local) as cluster:
        for key in KEYS:
            cluster.set(key, key)


def assert_keys(local):
    with cluster_client(local) as cluster:
        assert [cluster.get(key) for key in KEYS] == KEYS


def kill(ports):
    for port in ports:
        os.kill(ask(port, "INFO")["process_id"], signal.SIGKILL)
