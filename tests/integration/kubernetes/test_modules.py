"""Modules in pods, with the rights of docs/kubernetes-role.yaml. A patch mounts the module from a ConfigMap."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.engines.modules import build_module, loaded_modules
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]

MOUNT = {
    "kind": "Pod",
    "spec": {
        "volumes": [{"name": "modules", "configMap": {"name": "modules", "defaultMode": 0o755}}],
        "containers": [{"name": "server", "volumeMounts": [{"name": "modules", "mountPath": "/opt/modules"}]}],
    },
}
TALLY = {"name": "tally", "path": "/opt/modules/tally.so", "arguments": [10, "$(HOSTNAME) 'a' $$"]}
SHAPES = {"cluster": ("engine: valkey", "engine: valkey\nreplicas: 0\nspread: none"), "sentinel": MODE}


@pytest.fixture
def pods(kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("images can't be given to the nodes of a cluster that somebody else runs")
    image = import_engine(kubernetes.lab, tmp_path)
    with pods_of(kubernetes.lab, tmp_path, image, f"modules-{os.urandom(2).hex()}") as made:
        made.kubectl("create", "configmap", "modules", f"--from-file={build_module(tmp_path / 'tally.so')}")
        yield made


@pytest.mark.parametrize("mode", SHAPES)
def test_modules_are_tried_loaded_and_kept_for_their_keys(pods: Pods, mode: str) -> None:
    def deploy(*modules: object, rule: str = "-tally.add") -> tuple[int, str]:
        shop = {"role": "app", "password": {"env": "NEXT_PASSWORD"}, "rules": [rule] if modules else []}
        listed = ("persistence:", f"modules: {json.dumps(modules)}\nusers: {json.dumps({'shop': shop})}\npersistence:")
        pods.write(SHAPES[mode], listed, ("  storage:", f"  patches: {json.dumps([MOUNT])}\n  storage:"))
        code, said = pods.run("deploy", "--allow", "restarts-without-replica")
        return code, " ".join(said.split())

    def add() -> object:
        if mode == "cluster":
            server = redis.RedisCluster(host=pods.address(), password=CANARY).get_node_from_key("a").redis_connection
        else:
            server = next(one for one in pods.clients() if one.role()[0] == b"master")
        return server.execute_command("TALLY.ADD", "a")

    code, said = deploy(TALLY | {"settings": {"tally.step": 5}})
    assert code == 0, said
    assert [loaded_modules(server) for server in pods.clients()] == [{"tally": 1}] * 3
    assert add() == 15
    for server in pods.clients():
        assert "-tally.add" in " ".join(server.acl_list())

    before = pods.uids(), pods.kubectl("get", "configmap", "cache", "--output=yaml")
    assert "[module-in-use]" in (said := deploy()[1]), said
    assert "[module-unloadable]" in (said := deploy(TALLY, "/opt/modules/absent.so")[1]), said
    assert "absent.so" in said
    secret = pods.kubectl("get", "secret", "cache", "--output=jsonpath={.data}")
    assert "[engine-lacks-command]" in (said := deploy(TALLY, rule="-tally.absent")[1]), said
    assert pods.kubectl("get", "secret", "cache", "--output=jsonpath={.data}") == secret
    assert (pods.uids(), pods.kubectl("get", "configmap", "cache", "--output=yaml")) == before
    assert "modules" not in pods.kubectl("get", "statefulsets", "--output=name")

    code, said = deploy(TALLY)
    assert code == 0, said
    assert add() == 16
    assert "nothing was changed" in deploy(TALLY)[1]
