"""Older, damaged and terminating volumes, and a silent node, on a real Kubernetes. redis-py counts the keys.

The tests of a class share one deployment, and each leaves it whole.
"""

import json
import os
import re
import shutil
import time
from contextlib import suppress
from functools import partial

import pytest
import redis
from tests.integration.kubernetes.pod_data import (
    AOF,
    STOP,
    Cluster,
    damage,
    data_of,
    disk_pods,
    does,
    environment,
    server,
)
from tests.kit.hints.advice import advised
from tests.kit.pods.deployment import lost_writes
from tests.kit.pods.sentinel_pods import MODE, SentinelPods
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

from shardwright.app.environment import read
from shardwright.app.front_end import FrontEnd
from shardwright.app.open_session import open_session
from shardwright.app.request import Request
from shardwright.model.run import Command
from shardwright.model.seat import Seat

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(600)]


def refuses(pods, reason, *words):
    before = pods.uids()
    code, said = pods.run(*words)
    assert (code, reason in said, pods.uids()) == (4, True, before), said
    return said


def follows(pods, line):
    code, said = pods.types(line)
    assert code == 0, said
    return said


def put_back(copy, data):
    shutil.rmtree(data)
    shutil.copytree(copy, data)
    for path in (data, *data.rglob("*")):
        os.chown(path, 999, 999)


def delete_claims(pods, *names):
    pods.kubectl("delete", "pvc", *(f"data-{name}" for name in names), "--wait=false")


@pytest.fixture(scope="class")
def cluster(kubernetes, tmp_path_factory):
    with environment(kubernetes, tmp_path_factory.mktemp("cluster"), AOF) as pods:
        does(pods, "deploy")
        cluster = Cluster(pods)
        cluster.write()
        yield cluster


class TestCluster:
    def test_a_primary_on_an_older_volume_follows_its_replica_after_a_start(self, cluster, tmp_path):
        pods, (primary, _) = cluster.pods, cluster.members(1)
        data = data_of(pods, primary)
        shutil.copytree(data, tmp_path / "older")
        time.sleep(8)  # append-only files are compared by their times
        cluster.write()
        does(pods, *STOP)
        put_back(tmp_path / "older", data)

        before = pods.written()
        does(pods, "start", "--dry")
        assert pods.written() == before
        said = does(pods, "start")
        faults = {*re.findall(r"(?m)^(?:error|warning) +\[(.*?)\]", said)} - {"version-insecure", "pod-no-requests"}
        assert (cluster.has_all_keys(), faults) == (True, set()), said
        leaders = [cluster.members(shard)[0] for shard in (1, 2, 3)]
        assert len({*pods.kubectl("get", "pods", *leaders, "--output=jsonpath={..nodeName}").split()}) == 3
        assert list(data.glob("aside/*/appendonlydir/*.incr.aof"))

    def test_a_start_asks_if_the_volume_with_the_newest_copy_cannot_be_mounted(self, cluster, tmp_path):
        pods, (primary, replica) = cluster.pods, cluster.members(3)
        shutil.copytree(data_of(pods, primary), tmp_path / "older")
        time.sleep(8)  # append-only files are compared by their times
        cluster.write()
        does(pods, *STOP)
        put_back(tmp_path / "older", data_of(pods, primary))
        volume = data_of(pods, replica).parent
        away = volume.rename(volume.with_name(f"{volume.name}.away"))
        volume.touch()  # the kubelet would create a directory that is missing
        try:
            said = refuses(pods, "--allow discards-writes", "start")
        finally:
            volume.unlink()
            away.rename(volume)
        assert f"{replica} is unreachable (no pod could mount its volume: FailedMount" in said
        does(pods, "start")
        assert cluster.has_all_keys()

    def test_a_deploy_replaces_a_primary_that_crashes_on_damaged_files(self, cluster):
        """A tool that applies manifests starts the pods of a stopped cluster without a look at their volumes."""
        pods, (primary, _) = cluster.pods, cluster.members(2)
        cluster.write()
        does(pods, *STOP)
        damage(data := data_of(pods, primary))
        unstopped = {"metadata": {"annotations": None}, "spec": {"replicas": 2, "ordinals": None}}
        for shard in (1, 2, 3):
            pods.kubectl("patch", "sts", f"cache-shard-{shard}", "--type=merge", f"--patch={json.dumps(unstopped)}")
        restarts = (
            "get",
            "pod",
            primary,
            "--ignore-not-found",
            "-o=jsonpath={.status.containerStatuses[0].restartCount}",
        )
        wait_for(lambda: int(pods.kubectl(*restarts) or 0) > 0)

        does(pods, "deploy")
        assert cluster.has_all_keys()
        assert any(part.read_bytes().startswith(b"garbage") for part in data.glob("aside/*/appendonlydir/*.aof"))

    def test_a_shard_whose_claims_all_terminate_is_not_stopped_and_gets_new_volumes(self, cluster):
        pods, members = cluster.pods, cluster.members(3)
        delete_claims(pods, *members)
        refuses(pods, "restart-loses-keys", *STOP)
        refuses(pods, "restart-loses-keys", "remove", "--allow=stops-servers")
        for _ in members:
            said = follows(pods, advised("volume-terminating", does(pods, "verify"), "shardwright restart"))
        assert ("volume-terminating" in said, cluster.has_all_keys()) == (False, True), said

    def test_replicas_take_over_from_a_silent_node_only_with_consent(self, cluster):
        pods, lab = cluster.pods, cluster.pods.lab
        names = [name for shard in (1, 2, 3) for name in cluster.members(shard)]
        nodes = {name: pods.kubectl("get", "pod", name, "--output=jsonpath={.spec.nodeName}") for name in names}
        node = max(sorted({*nodes.values()}), key=[*nodes.values()].count)
        lost = [name for name in names if nodes[name] == node]
        for client in [server(pods, name) for name in lost]:
            if client.role()[0] == "slave":
                client.execute_command("CLUSTER FAILOVER")
                wait_for(lambda client=client: client.role()[0] == "master")
        cluster.write()
        survivor = server(pods, next(name for name in names if name not in lost))

        def serves_all_keys():
            with suppress(redis.RedisError, redis.exceptions.RedisClusterException):
                return lost_writes(survivor.connection_pool.connection_kwargs["host"], cluster.keys) == 0
            return False

        account = f"--serviceaccount={pods.space}:deployer"
        lab.kubectl("create", "clusterrolebinding", pods.space, "--clusterrole=shardwright", account)
        lab.stop(node)
        try:
            ready = '--output=jsonpath={.status.conditions[?(@.type=="Ready")].status}'
            wait_for(lambda: pods.kubectl("get", "node", node, ready) == "Unknown")
            said = refuses(pods, "--allow discards-writes", "deploy")
            assert survivor.execute_command("CLUSTER INFO")["cluster_state"] == "fail"
            code, said = pods.types(advised("hazard-not-allowed", said, "shardwright deploy"))
            assert (code, "fences-node" in said, "promoted" in said) == (4, True, True), said
            wait_for(serves_all_keys)
        finally:
            lab.start(node)
            lab.kubectl("delete", "clusterrolebinding", pods.space)
        wait_for(pods.whole, limit=120)
        wait_for(lambda: {server(pods, name).role()[0] for name in lost} == {"slave"})
        does(pods, "deploy")
        assert cluster.has_all_keys()


@pytest.fixture(scope="class")
def ha(kubernetes, tmp_path_factory):
    directory = tmp_path_factory.mktemp("sentinels")
    with environment(kubernetes, directory, MODE) as pods, SentinelPods(pods).resolving() as ha:
        ha.deploy()
        yield ha


class TestSentinels:
    @staticmethod
    def write(ha, keys):
        ha.client().mset({f"key-{n}": n for n in range(keys)})
        wait_for(lambda: {ha.at(name).dbsize() for name in ha.names} == {keys})

    def test_a_primary_on_an_older_volume_follows_a_replica_after_a_start(self, ha, tmp_path):
        pods, primary = ha.pods, ha.primary()
        self.write(ha, 100)
        ha.at(primary).save()
        shutil.copytree(data := data_of(pods, primary), tmp_path / "older")
        self.write(ha, 300)
        does(pods, *STOP)
        put_back(tmp_path / "older", data)

        does(pods, "start")
        assert ha.primary() != primary
        assert ({ha.at(name).dbsize() for name in ha.names}, disk_pods(pods)) == ({300}, [])

    def test_files_of_a_running_pod_go_aside_and_a_deploy_reopens_what_a_kill_has_left(self, ha):
        pods, primary = ha.pods, ha.primary()
        moved, closed = (name for name in ha.names if name != primary)
        self.write(ha, 400)
        spec = read(pods.directory / "cluster.yml", env={"SHARDWRIGHT_PASSWORD": CANARY})
        data = data_of(pods, moved)
        earlier = {*data.glob("aside/*/dump.rdb")}
        with open_session(spec, Request(Command.DEPLOY), FrontEnd(records=False)) as session:
            session.site.set_aside([Seat(moved, "")])
        (kept,) = {*data.glob("aside/*/dump.rdb")} - earlier
        assert b"key-399" in kept.read_bytes()

        mark = f"{pods.space}/{closed} (closed to move older data aside: deploy or start again)"
        (data_of(pods, closed) / ".shardwright-pod").write_text(f"{mark}\n")
        pods.kubectl("delete", "pod", closed)
        wait_for(lambda: "volume-of-another" in pods.kubectl("get", "pods", "--output=json"))
        ha.deploy()
        assert (ha.primary(), {ha.at(name).dbsize() for name in ha.names}, disk_pods(pods)) == (primary, {400}, [])

    def test_the_hint_imports_the_files_that_a_pod_keeps_aside(self, ha, tmp_path):
        pods, primary = ha.pods, ha.primary()
        self.write(ha, 500)
        ha.at(primary).save()
        shutil.copytree(data := data_of(pods, primary), tmp_path / "older")
        time.sleep(3)  # closer times count as the same writes
        self.write(ha, 700)
        ha.client().set("large", large := os.urandom(3 << 20).hex())
        does(pods, *STOP)
        put_back(tmp_path / "older", data)
        (data / ".shardwright-running").unlink()  # as after a clean stop: it waits for nobody

        def have_older_keys(*names):
            with suppress(redis.RedisError):
                return {ha.at(name).dbsize() for name in names} == {500}
            return False

        # As after an outage, nobody compares the volumes.
        for names in ([primary], sorted(ha.names)):
            spec = {"replicas": len(names), "ordinals": {"start": int(names[0][-1])}}
            pods.kubectl("patch", "statefulset", "cache-server", "--patch", json.dumps({"spec": spec}))
            wait_for(partial(have_older_keys, *names), limit=240)

        printed = does(pods, "start")
        ha.client().set("key-600", "since")
        follows(pods, line := advised("newer-files-aside", printed, "shardwright import"))
        assert {ha.at(name).dbsize() for name in ha.names} == {701}
        assert ha.client().strlen("key-600") == len("since")
        assert ha.client().strlen("large") == len(large)
        assert "was imported before" in follows(pods, line)

    def test_an_emptied_volume_needs_only_a_deploy(self, ha):
        pods, primary = ha.pods, ha.primary()
        ha.client().set("key-0", 0)
        keys, data = ha.at(primary).dbsize(), data_of(pods, primary)
        data.rename(data.with_name(".gone"))
        pods.kubectl("delete", "pod", primary)
        ha.deploy()
        assert {ha.at(name).dbsize() for name in ha.names} == {keys}


@pytest.fixture(scope="class")
def pods(kubernetes, tmp_path_factory):
    with environment(kubernetes, tmp_path_factory.mktemp("one"), (MODE[0], "mode: standalone")) as pods:
        does(pods, "deploy")
        yield pods


class TestOneServer:
    def test_nothing_ends_a_server_whose_claim_terminates_and_the_hint_saves_its_keys(self, pods):
        server(pods, "cache").mset({f"key-{n}": n for n in range(1000)})
        delete_claims(pods, "cache-server-0")
        assert "[volume-terminating]" in does(pods, "status")
        refuses(pods, "restart-loses-keys", "restart", "--allow=restarts-without-replica")
        refuses(pods, "restart-loses-keys", *STOP)
        refuses(pods, "restart-loses-keys", "remove", "--allow=stops-servers")
        for change in ("mode: standalone\nsettings: {databases: 4}", MODE[1]):
            pods.write((MODE[0], change))
            refuses(pods, "restart-loses-keys", "deploy", "--allow=restarts-without-replica")
        pods.write((MODE[0], "mode: standalone"))

        follows(pods, advised("volume-terminating", does(pods, "verify"), "shardwright backup"))
        does(pods, "remove", "--data", "delete_data=cache")
        pods.kubectl("wait", "--for=delete", "pods,pvc", "--all", "--timeout=50s")
        does(pods, "restore", "--from", "backups")
        assert server(pods, "cache").dbsize() == 1000
