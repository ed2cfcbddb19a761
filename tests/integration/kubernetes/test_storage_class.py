"""Follows docs/kubernetes/storage-class.md word for word, while a client writes. kubectl and redis-py judge."""

import json
import os
import threading
from contextlib import contextmanager, suppress

import pytest
import redis
from redis.exceptions import RedisClusterException
from tests.docs.pages import ROOT, blocks, section
from tests.integration.kubernetes.pod_data import AOF, does, environment
from tests.kit.hints.advice import advised
from tests.kit.pods.reconciling import lose_volume, reconciler_of
from tests.kit.pods.sentinel_pods import MODE, SentinelPods
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]
PAGE = (ROOT / "docs/kubernetes/storage-class.md").read_text()
TRY, GIVE, MOVE, COPY = (
    "Try the class",
    "Give it to new claims",
    "Move one member at a time",
    "Move a standalone server",
)
STANDALONE = (MODE[0], "mode: standalone")
WARNING = "[volumes-changed]"


def with_class(name):
    return "{size: 1Gi}", f"{{size: 1Gi, storageClassName: {name}}}"


class Reader(SentinelPods):
    """Somebody who moves a deployment from the class ``local`` to the class `new`."""

    def __init__(self, pods, new):
        super().__init__(pods)
        self.new = new

    def pastes(self, heading, block=0, *, values=""):
        """Run a block of the page, with other values than those of its example. Returns exit code and output."""
        example, functions, _ = blocks(section(PAGE, "Prepare your shell"), "sh")
        own = f"environment=. namespace={self.pods.space} class={self.new} size=1Gi limit=2m {values}\n"
        login = f"export KUBECONFIG={self.pods.lab.kubeconfig}\n"
        code, output = self.pods.types(login + example + own + functions + blocks(section(PAGE, heading), "sh")[block])
        print(output)
        return code, output

    def follows(self, heading, block=0):
        code, output = self.pastes(heading, block)
        assert code == 0, output
        return output

    def _items(self, kind):
        return json.loads(self.pods.kubectl("get", kind, "--output=json"))["items"]

    def claims(self):
        """The class of each claim of the namespace."""
        return {claim["metadata"]["name"]: claim["spec"]["storageClassName"] for claim in self._items("pvc")}

    def deleted_claims(self):
        return [claim["metadata"]["name"] for claim in self._items("pvc") if "deletionTimestamp" in claim["metadata"]]

    def cluster_client(self):
        return redis.RedisCluster(self.addresses["cache"], **self.login)

    def plain_client(self):
        return self.at("cache")


@contextmanager
def reader_of(kubernetes, directory, *changes):
    name = f"fast-{os.urandom(2).hex()}"
    storage_class = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
    storage_class |= {"provisioner": "lab/local", "volumeBindingMode": "WaitForFirstConsumer"}
    with environment(kubernetes, directory, *changes) as pods, Reader(pods, name).resolving() as reader:
        pods.lab.kubectl("create", "--filename=-", stdin=json.dumps(storage_class))
        try:
            yield reader
        finally:
            pods.lab.kubectl("delete", "storageclass", name)


@contextmanager
def writing(connect):
    """Write new keys meanwhile, and repeat each until it is acknowledged. Afterwards, none may be missing."""
    keys, over = {}, threading.Event()

    def write():
        while not over.wait(0.2):
            with suppress(redis.RedisError, RedisClusterException), connect() as client:
                while not over.wait(0.05):
                    key = f"key:{len(keys)}"
                    client.set(key, key)
                    keys[key] = key

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_for(lambda: len(keys) > 20, "the first writes")
        yield keys
        count = len(keys)
        wait_for(lambda: len(keys) > count + 20, "later writes")
    finally:
        over.set()
        writer.join()
    with connect() as client:
        assert [key for key in keys if client.get(key) != key] == []


def test_a_typo_holds_up_no_repair_and_members_move_with_their_sentinels(kubernetes, tmp_path):
    with reader_of(kubernetes, tmp_path, MODE) as reader:
        pods = reader.pods
        reader.deploy()
        with writing(reader.client) as keys:
            lose_volume(pods, max({*reader.names} - {reader.primary()}))
            pods.write(MODE, with_class("fsat"), ("engine:", "settings: {hz: 11}\nengine:"))
            output = reader.deploy()
            assert {*reader.claims().values()} == {"local"}
            assert {reader.at(name).config_get("hz")["hz"] for name in reader.names} == {"11"}
            assert "# Move to another" in pods.types(advised("volumes-changed", output, "shardwright explain"))[1]

            assert reader.pastes(TRY, values="class=fsat limit=3s")[0] != 0
            assert "tried-class" not in pods.kubectl("get", "pvc", "--output=json")
            reader.follows(TRY, 1)

            reader.follows(TRY)
            pods.write(MODE, with_class(reader.new), ("engine:", "settings: {hz: 11}\nengine:"))
            before = pods.uids()
            assert WARNING in reader.follows(GIVE)
            assert pods.uids() == before
            reader.follows(MOVE)
            assert reader.claims() == {f"data-{name}": reader.new for name in reader.names}
            assert WARNING not in reader.follows("Finish")
        wait_for(lambda: {reader.at(name).dbsize() for name in reader.names} == {len(keys)}, "all keys on each server")
        assert [reader.watch(name)["num-other-sentinels"] for name in reader.names] == [2, 2, 2]
        does(pods, "drift")


def test_the_reconciler_goes_on_and_a_shard_moves_only_with_a_replica(kubernetes, tmp_path):
    alone = ("engine:", "replicas: 0\nengine:")
    with reader_of(kubernetes, tmp_path, alone) as reader, reconciler_of(reader.pods) as reconciler:
        pods = reader.pods

        def edit(*changes):
            earlier = reconciler.status()["spec"]
            pods.write(*changes)
            return reconciler.until_phase("Proved", but_spec=earlier)

        reconciler.start()
        reconciler.until_ready()
        reader.find_services()
        with writing(reader.cluster_client) as keys:
            pods.kubectl("delete", "service", "cache-nodes")
            status = edit(alone, with_class("fsat"))
            assert "volumes-changed" in status["warnings"]
            assert "cache-nodes" in pods.kubectl("get", "services")

            reader.follows(TRY)
            edit(alone, with_class(reader.new))
            assert "restarts-without-replica" in reader.pastes(MOVE)[1]
            assert reader.deleted_claims() == []

            edit(with_class(reader.new))
            pods.kubectl("annotate", "configmap", "cache-status", "shardwright/paused=true")
            reconciler.until(lambda: reconciler.status()["phase"] == "Paused", "the pause")
            reader.follows(MOVE)
            assert [*reader.claims().values()] == [reader.new] * 6
            with reconciler.next_proof():
                pods.kubectl("annotate", "configmap", "cache-status", "shardwright/paused-")
            reconciler.until(lambda: "volumes-changed" not in reconciler.status().get("warnings", ""), "no warning")
        servers = pods.clients()
        wait_for(lambda: sum(server.dbsize() for server in servers) == 2 * len(keys), "two copies of each key")


def test_the_only_copy_is_deleted_only_after_it_was_copied(kubernetes, tmp_path):
    with reader_of(kubernetes, tmp_path, STANDALONE, AOF) as reader:
        pods = reader.pods
        reader.deploy()
        with writing(reader.plain_client) as keys:
            reader.follows(TRY)
            pods.write(STANDALONE, AOF, with_class(reader.new))
            assert WARNING in does(pods, "deploy", "--dry")
            assert WARNING in reader.follows(GIVE)
            code, output = pods.run("drift")
            assert code != 0
            assert "data-cache-server-0" in output

            assert "restarts-without-replica" in reader.pastes(MOVE)[1]
            assert reader.deleted_claims() == []
            # A copy that fails: nothing is in this directory.
            assert reader.pastes(COPY, values="port=1 limit=8s")[0] != 0
            assert reader.pastes(COPY, 1, values="port=1 limit=8s")[0] != 0
            assert reader.claims() == {"data-cache-server-0": "local", "cache-spare": reader.new}
            assert reader.deleted_claims() == []
            pods.kubectl("delete", "pod/cache-volume", "pvc/cache-spare")

            reader.follows(COPY)
            reader.follows(COPY, 1)
            assert reader.claims() == {"data-cache-server-0": reader.new}
            assert WARNING not in reader.follows("Finish")
        assert reader.plain_client().dbsize() == len(keys)
        does(pods, "drift")
