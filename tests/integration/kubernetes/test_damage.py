"""Damaged volumes and pods that can't start, with only the reconciler there. redis-py counts the keys.

The tests of a class share one deployment, and each leaves it whole.
"""

import json
import os
import re
import signal
from contextlib import contextmanager, nullcontext, suppress

import pytest
import redis
from tests.integration.kubernetes.pod_data import AOF, STOP, Cluster, damage, data_of, does, environment, server
from tests.kit.hints.advice import advised
from tests.kit.pods.reconciling import members, reconciler_of
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]
KEYS = {f"key-{n}": n for n in range(300)}


@contextmanager
def reconciled(kubernetes, directory, *changes):
    with environment(kubernetes, directory, *changes) as pods, reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_ready()
        yield reconciler


@contextmanager
def crashed(pods, *names):
    """Provide the data directories of these pods while their servers are frozen. Then kill the servers."""
    pids, folders = [pods.pid(name) for name in names], [data_of(pods, name) for name in names]
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    yield folders
    for pid in pids:
        os.kill(pid, signal.SIGKILL)


@contextmanager
def broken(pods, name):
    """A pod that no run can heal: its volume is marked as that of another one."""
    with crashed(pods, name) as (data,):
        own = (data / ".shardwright-pod").read_text()
        (data / ".shardwright-pod").write_text("other/pod\n")
    yield
    assert "role" not in members(pods).get(name, {})  # the reconciler may just be replacing the pod
    (data / ".shardwright-pod").write_text(own)
    pods.kubectl("delete", "pod", name, "--ignore-not-found")


@contextmanager
def rejected_object(pods):
    """Somebody else owns a field, so each deploy is refused."""
    patch = ("patch", "pdb", "cache", "--type=merge", "--patch")
    pods.kubectl(*patch, '{"spec":{"maxUnavailable":3}}')
    yield
    assert pods.kubectl("get", "pdb", "cache", "--output=jsonpath={.spec.maxUnavailable}") == "3"
    pods.kubectl(*patch, '{"spec":{"maxUnavailable":1}}')


def volumes(pods):
    return pods.kubectl("get", "pvc", "--output=jsonpath={.items[*].spec.volumeName}").split()


def keys_by_pod(pods):
    """Only of primaries, and of replicas that are linked."""
    serving = {name: one for name, one in members(pods).items() if one.get("master_link_status", one.get("role"))}
    return {
        name: one.get("db0", {}).get("keys", 0)
        for name, one in serving.items()
        if one.get("master_link_status") != "down"
    }


def until_whole(reconciler, count):
    def is_whole():
        pods = reconciler.pods
        return len(keys_by_pod(pods)) == len(pods.endpoints()) == count and reconciler.get("/readyz")[0] == 200

    reconciler.until(is_whole, "all members, and a proof", limit=300)


@pytest.fixture(scope="class")
def sharded(kubernetes, tmp_path_factory):
    with reconciled(kubernetes, tmp_path_factory.mktemp("cluster"), AOF) as reconciler:
        cluster = Cluster(reconciler.pods)
        cluster.write()
        yield reconciler, cluster


class TestCluster:
    def test_damaged_members_heal_on_their_volumes(self, sharded):
        reconciler, cluster = sharded
        pods, before = cluster.pods, volumes(cluster.pods)
        with crashed(pods, cluster.members(1)[1], cluster.members(2)[1], cluster.members(3)[0]) as (one, two, three):
            os.truncate(one / "nodes.conf", 150)
            damage(two)
            (three / "nodes.conf").write_bytes(bytes(900))
        reconciler.until(lambda: [*two.glob("aside/*/facts")], "files aside")
        until_whole(reconciler, 6)
        assert (cluster.has_all_keys(), volumes(pods)) == (True, before)

    @pytest.mark.parametrize("obstacle", [nullcontext, rejected_object])
    def test_a_shard_that_lost_a_volume_is_repaired_beside_a_broken_pod(self, sharded, obstacle):
        reconciler, cluster = sharded
        pods, shard = cluster.pods, cluster.members(2)
        keys, old = server(pods, shard[0]).dbsize(), members(pods)[shard[0]]["run_id"]

        def is_repaired():
            now = keys_by_pod(pods)
            return [now.get(name) for name in shard] == [keys] * 2 and members(pods)[shard[0]].get("run_id") != old

        with obstacle(pods), broken(pods, cluster.members(1)[1]):
            pods.lose_at_once(shard[0])
            reconciler.until(lambda: is_repaired() and {*shard} <= pods.endpoints(), "a repaired shard", limit=300)
        until_whole(reconciler, 6)
        assert cluster.has_all_keys()

    def test_a_rollback_to_a_smaller_size_brings_back_the_pod_without_an_image(self, sharded):
        reconciler, cluster = sharded
        pods, expansion = cluster.pods, ("patch", "storageclass", "local", "--patch")
        allowed = pods.kubectl("get", "storageclass", "local", "--output=jsonpath={.allowVolumeExpansion}") == "true"
        pods.kubectl(*expansion, json.dumps({"allowVolumeExpansion": True}))
        try:
            pods.write(AOF, ("size: 1Gi", "size: 2Gi"), (pods.image, "local/valkey:9.9"))
            reconciler.until(lambda: "ErrImageNeverPull" in reconciler.status()["message"], "a missing image")
            pods.write(AOF)
            until_whole(reconciler, 6)
        finally:
            pods.kubectl(*expansion, json.dumps({"allowVolumeExpansion": allowed}))
        sizes = pods.kubectl("get", "pvc", "--output=jsonpath={.items[*].spec.resources.requests.storage}").split()
        assert (cluster.has_all_keys(), sizes) == (True, ["2Gi"] * 6)
        assert "[volume-not-resized]" in reconciler.status()["warnings"]

    def test_the_last_copies_are_given_up_only_with_consent_and_stay_aside(self, sharded):
        reconciler, cluster = sharded
        pods, shard = cluster.pods, cluster.members(3)
        cluster.write()
        others = sum(keys for name, keys in keys_by_pod(pods).items() if name not in shard)
        with crashed(pods, *shard) as folders:
            for data in folders:
                damage(data)
        reconciler.until(lambda: "loses-shard@" in reconciler.status()["hint"], "the question", limit=400)
        assert all(any(b"garbage" in part.read_bytes() for part in data.glob("appendonlydir/*")) for data in folders)

        reconciler.start("--allow", re.search(r"loses-shard@\w+", reconciler.status()["hint"])[0])
        until_whole(reconciler, 6)
        assert sum(keys_by_pod(pods).values()) == others
        for data in folders:
            assert any(b"garbage" in part.read_bytes() for part in data.glob("aside/*/appendonlydir/*"))


@pytest.fixture(scope="class")
def watched(kubernetes, tmp_path_factory):
    with reconciled(kubernetes, tmp_path_factory.mktemp("sentinels"), MODE, AOF) as reconciler:
        server(reconciler.pods, by_role(reconciler.pods)[0]).mset(KEYS)
        reconciler.until(lambda: [*keys_by_pod(reconciler.pods).values()] == [len(KEYS)] * 3, "all copies")
        yield reconciler


def by_role(pods):
    """The primary first."""
    found = members(pods)
    return sorted(found, key=lambda name: found[name]["role"])


class TestSentinels:
    def test_a_damaged_server_and_its_damaged_sentinel_heal_on_their_volume(self, watched):
        pods, replica = watched.pods, by_role(watched.pods)[1]
        before, address = volumes(pods), server(pods, replica).connection_pool.connection_kwargs["host"]
        with crashed(pods, replica) as (data,):
            damage(data)
            with (data.parent / "26379/started.conf").open("a") as file:
                file.write("sentinel known-repl")
            with suppress(redis.ConnectionError):
                redis.Redis(address, 26379, password=CANARY, retry=None).shutdown()
        watched.until(lambda: [*data.glob("aside/*/facts")], "files aside")
        until_whole(watched, 3)
        assert ([*keys_by_pod(pods).values()], volumes(pods)) == ([len(KEYS)] * 3, before)
        assert (data.parent / "26379/started.conf.damaged").read_text().endswith("sentinel known-repl")

    def test_a_pod_that_lost_its_volume_joins_beside_a_broken_one(self, watched):
        pods, (_, emptied, other) = watched.pods, by_role(watched.pods)
        with broken(pods, other):
            pods.lose_at_once(emptied)
            watched.until(lambda: emptied in pods.endpoints(), "a new member", limit=400)
            assert server(pods, emptied).dbsize() == len(KEYS)
        until_whole(watched, 3)

    def test_a_pod_ends_once_its_server_has_written_its_first_append_only_file(self, watched):
        """Until then, the server would refuse its stop signal. Its pod would stay for 15 minutes."""
        pods, replica, old = watched.pods, by_role(watched.pods)[1], watched.pods.uids()
        with server(pods, replica) as client:
            client.config_set("appendonly", "no", "rdb-key-save-delay", 40_000)
            client.config_set("appendonly", "yes")
            client.config_set("rdb-key-save-delay", 0)
            pods.kubectl("delete", "pod", replica, "--wait=false")
            assert client.info("persistence")["aof_rewrite_in_progress"]
        watched.until(lambda: old - pods.uids(), "the end of the pod")
        until_whole(watched, 3)

    def test_a_server_that_refuses_its_stop_signal_gets_another(self, watched):
        """It refuses while its last save fails. The kubelet sends the signal only once."""
        pods, replica, old = watched.pods, by_role(watched.pods)[1], watched.pods.uids()
        snapshot = data_of(pods, replica) / "dump.rdb"
        snapshot.unlink(missing_ok=True)
        snapshot.mkdir()
        server(pods, replica).config_set("shutdown-on-sigterm", "save")
        pods.kubectl("delete", "pod", replica, "--wait=false")
        watched.until(lambda: "can't exit" in pods.kubectl("logs", replica, "--container=server"), "a refusal")
        snapshot.rmdir()
        watched.until(lambda: old - pods.uids(), "the end of the pod")
        until_whole(watched, 3)

    def test_after_a_stop_the_status_names_the_start(self, watched):
        pods = watched.pods
        does(pods, *STOP)
        watched.until(lambda: watched.status()["code"] == "deployment-stopped", "the refusal")
        status = watched.status()
        printed = f"[{status['code']}] {status['message']}\nhint: {status['hint']}"
        code, said = pods.types(advised("deployment-stopped", printed, "shardwright start"))
        assert code == 0, said
        until_whole(watched, 3)
        assert [*keys_by_pod(pods).values()] == [len(KEYS)] * 3
