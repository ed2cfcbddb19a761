"""Two namespaces have deployments with one name and one password, or none. Their Services get each other's addresses."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, import_engine, pods_of
from tests.kit.pods.sentinel_pods import MODE, SentinelPods
from tests.kit.projects.environments import CANARY, SHARDWRIGHT
from tests.kit.waiting import wait_for
from tests.released.record import check_out

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]

MEMBERS = "--selector=shardwright/shard"
OPEN = ("{password: {env: SHARDWRIGHT_PASSWORD}}", "{open: true}")


@pytest.fixture
def pair(kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[list[Pods]]:
    lab = kubernetes.lab
    if lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image, environments = import_engine(lab, tmp_path), []
    with ExitStack() as stack:
        for name in "ab":
            (tmp_path / name).mkdir()
            space = f"{name}-{os.urandom(2).hex()}"
            environments.append(stack.enter_context(pods_of(lab, tmp_path / name, image, space)))
        yield environments


def deploy(pair: list[Pods]) -> None:
    runs = [pods.start("deploy") for pods in pair]
    try:
        outputs = [run.communicate(timeout=400)[0] for run in runs]
    finally:
        for run in runs:
            run.kill()
    assert [run.returncode for run in runs] == [0, 0], "\n".join(outputs)


def swap_addresses(pair: list[Pods]) -> None:
    first, second = (json.loads(pods.kubectl("get", "services", MEMBERS, "--output=json"))["items"] for pods in pair)
    for one, other in zip(first, second, strict=True):
        for field in ("clusterIP", "clusterIPs"):
            one["spec"][field], other["spec"][field] = other["spec"][field], one["spec"][field]
    for pods in pair:
        pods.kubectl("delete", "services", MEMBERS)
    services = {"apiVersion": "v1", "kind": "List", "items": first + second}
    pair[0].lab.kubectl("create", "--filename=-", stdin=json.dumps(services))


def replace_pods(pair: list[Pods]) -> None:
    old = pair[0].uids() | pair[1].uids()
    for pods in pair:
        pods.kubectl("delete", "pods", MEMBERS, "--wait=false")
    for pods in pair:
        wait_for(lambda pods=pods: not old & pods.uids(), "the end of the old pods", limit=200)


def keys_of(pods: Pods, password: str | None) -> list[list[bytes]]:
    return [server.keys() for server in pods.clients(password)]


@pytest.mark.parametrize("password", [CANARY, None], ids=["password", "open"])
def test_sentinels_and_their_servers_keep_to_their_own(pair: list[Pods], password: str | None) -> None:
    for pods in pair:
        pods.write(MODE, *([] if password else [OPEN]))
    deploy(pair)
    for pods in pair:
        primary = next(server for server in pods.clients(password) if server.role()[0] == b"master")
        primary.set(pods.space, 1)
        wait_for(lambda pods=pods: all(keys_of(pods, password)), "replicas with the key")

    swap_addresses(pair)
    replace_pods(pair)

    for pods, other in (pair, pair[::-1]):
        with SentinelPods(pods).resolving() as ha:
            ha.login["password"] = password
            ha.find_services()
            assert ha.primary() in ha.names
        assert keys_of(pods, password) == [[pods.space.encode()]] * 3
        for name in ha.names:
            assert f"{other.space}.svc" not in pods.shell(name, "cat /data/*/started.conf")
    deploy(pair)


def test_clusters_keep_to_their_own(pair: list[Pods]) -> None:
    deploy(pair)
    keys = {pods.space: [f"{pods.space}-{n}".encode() for n in range(50)] for pods in pair}
    for pods in pair:
        with redis.RedisCluster(pods.address(), password=CANARY) as cluster:
            cluster.mset_nonatomic(dict.fromkeys(keys[pods.space], 1))

    swap_addresses(pair)
    replace_pods(pair)
    deploy(pair)

    for pods in pair:
        stored = [key for server in keys_of(pods, CANARY) for key in server]
        assert sorted(stored) == sorted(keys[pods.space] * 2)


@pytest.mark.parametrize("mode", ["sentinel", "cluster"])
def test_open_pods_of_0_5_0_get_a_login_without_a_restart(pair: list[Pods], tmp_path: Path, mode: str) -> None:
    pods = pair[0]
    old = ["env", f"PYTHONPATH={check_out('0.5.0', tmp_path / '0.5.0').parent}", str(SHARDWRIGHT)]
    pods.write(OPEN, *([MODE] if mode == "sentinel" else []))
    with pods.start_program(old, "deploy") as process:
        output = process.communicate(timeout=400)[0]
    assert process.returncode == 0, output
    before = pods.uids()
    code, output = pods.run("deploy")
    assert code == 0, output
    assert pods.uids() == before

    pods.kubectl("delete", pods.kubectl("get", "pods", MEMBERS, "--output=name").split()[-1])
    for verb in ("deploy", "verify"):
        code, output = pods.run(verb)
        assert code == 0, output
        assert "set the users" not in output  # the new pod has read them from its files
    logins = {server.config_get("masteruser")["masteruser"] for server in pods.clients(None)}
    assert logins == {f"shardwright:member:replication:cache.{pods.space}"}


@pytest.mark.parametrize("mode", ["sentinel", "cluster"])
def test_pods_of_0_5_0_get_their_users_and_go_back_without_a_restart(
    pair: list[Pods], tmp_path: Path, mode: str
) -> None:
    pods = pair[0]
    old = ["env", f"PYTHONPATH={check_out('0.5.0', tmp_path / '0.5.0').parent}", str(SHARDWRIGHT)]
    users = [f"shardwright:member:{role}:cache.{pods.space}" for role in ("replication", "sentinel")]

    def run(program: list[str], verb: str) -> set[str]:
        """Returns the users that replicas log in as afterwards."""
        with pods.start_program(program, verb) as process:
            output = process.communicate(timeout=400)[0]
        assert process.returncode == 0, output
        return {server.config_get("masteruser")["masteruser"] for server in pods.clients()}

    def containers() -> set[str]:
        return set(pods.kubectl("get", "pods", MEMBERS, "--output=jsonpath={..containerID}").split())

    pods.write(*([MODE] if mode == "sentinel" else []))
    assert run(old, "deploy") == {""}
    writer = redis.Redis if mode == "sentinel" else redis.RedisCluster
    writer(pods.address(), password=CANARY).set("kept", 1)
    before = containers()

    assert run([str(SHARDWRIGHT)], "apply") == {""}  # it writes no files
    assert run([str(SHARDWRIGHT)], "deploy") == {users[0]}
    for server in pods.clients():
        server.client_kill_filter(_type="replica")
    assert run(old, "deploy") == {""}
    for server in pods.clients():
        server.acl_deluser(*users)
    assert run(old, "deploy") == {""}
    assert containers() == before
    assert keys_of(pods, CANARY).count([b"kept"]) == (3 if mode == "sentinel" else 2)
