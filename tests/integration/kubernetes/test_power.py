"""`restart`, `stop` and `start` on a real Kubernetes, with the rights of docs/kubernetes-role.yaml."""

import json
import os
import re
from contextlib import contextmanager

import pytest
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.pods.reconciling import reconciler_of
from tests.kit.pods.sentinel_pods import MODE, SentinelPods, no_write_lost
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture
def pods(kubernetes, tmp_path):
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image = import_engine(kubernetes.lab, tmp_path)
    with pods_of(kubernetes.lab, tmp_path, image, f"power-{os.urandom(2).hex()}") as made:
        yield made


def does(pods, *words):
    code, said = pods.run(*words)
    assert code == 0, said
    return said


def roles(pods):
    """The role of each server, and the epoch, which each election raises."""
    epochs = {int(one.execute_command("CLUSTER INFO")["cluster_current_epoch"]) for one in pods.clients()}
    return [one.info()["role"] for one in pods.clients()], max(epochs)


def sets(pods):
    found = json.loads(pods.kubectl("get", "statefulsets", "--output=json"))["items"]
    return [(one["spec"], one["metadata"].get("annotations")) for one in found]


def test_shards_keep_their_primaries_and_the_reconciler_undoes_no_stop(pods):
    does(pods, "deploy")
    old = pods.uids()
    does(pods, "restart", "cache-shard-2-0")
    assert len(old - pods.uids()) == 1
    before, objects = roles(pods), sets(pods)
    primary = before[0][2:4].index("master")

    assert f"would stop cache-shard-2-{primary}" in does(pods, "stop", "--dry", "--allow=stops-servers")
    assert sets(pods) == objects
    with writing(6379, CANARY, pods.address(), pause=0.01) as told:
        does(pods, "stop", "--allow=stops-servers")
    assert pods.uids() == set()
    for verb in ("status", "deploy", "restart"):
        code, said = pods.run(verb)
        assert (code, "[deployment-stopped]" in said) == (4, True), said
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        assert reconciler.until_phase("Blocked")["code"] == "deployment-stopped"
        assert reconciler.stop() == 0
    assert pods.uids() == set()

    does(pods, "start")
    assert (roles(pods), sets(pods)) == (before, objects)
    assert (bool(told.acknowledged), lost_writes(pods.address(), told.acknowledged)) == (True, 0)
    assert "nothing was changed" in does(pods, "deploy")
    pods.write(("engine: valkey", "engine: valkey\nreplicas: 2"))
    assert "spec.replicas" in does(pods, "deploy", "--dry"), "no field is left to another manager"


def test_sentinels_keep_their_primary(pods):
    pods.write(MODE)
    with SentinelPods(pods).resolving() as ha:
        ha.deploy()
        ha.deploy("--primary", "cache-server-1")
        epoch = ha.watch("cache-server-0")["config-epoch"]
        with no_write_lost(ha.client):
            does(pods, "stop", "--allow=stops-servers")
            assert pods.uids() == set()
            does(pods, "start")
        assert (ha.primary(), ha.watch("cache-server-0")["config-epoch"]) == ("cache-server-1", epoch)


@contextmanager
def avoided(pods, pod):
    """Let the scheduler prefer all other nodes to that of this pod."""
    node = pods.kubectl("get", "pod", pod, "--output=jsonpath={.spec.nodeName}")
    pods.kubectl("taint", "node", node, "avoided:PreferNoSchedule")
    try:
        yield
    finally:
        pods.kubectl("taint", "node", node, "avoided-")


def test_replicas_get_the_last_writes_of_a_primary_whose_claim_is_terminating(pods):
    """Its new volume must not take the node of a replica's volume."""
    pods.write(MODE, ("engine:", 'settings: {min-replicas-to-write: "0"}\nengine:'))
    with SentinelPods(pods).resolving() as ha:
        ha.deploy()
        pods.kubectl("delete", "pvc", f"data-{ha.primary()}", "--wait=false")
        with avoided(pods, ha.primary()), no_write_lost(ha.client):
            does(pods, "stop", "--allow=stops-servers")
            does(pods, "start")
        assert "-disk-" not in pods.kubectl("get", "statefulsets,pods", "--output=name")


def test_a_replica_without_a_volume_leaves_the_next_one_its_node(pods):
    """The primary starts first. Of the others, Kubernetes creates the lowest ordinal first."""
    pods.write(MODE)
    with SentinelPods(pods).resolving() as ha:
        ha.deploy("--primary", "cache-server-2")
        with avoided(pods, "cache-server-0"), no_write_lost(ha.client):
            does(pods, "stop", "--allow=stops-servers")
            pods.kubectl("delete", "pvc", "data-cache-server-0")
            does(pods, "start")
        assert ha.primary() == "cache-server-2"


def test_a_deploy_after_a_removal_leaves_each_volume_its_node(pods):
    """It creates all pods at once."""
    pods.write(MODE)
    with SentinelPods(pods).resolving() as ha:
        ha.deploy("--primary", "cache-server-2")
        ha.at("cache-server-2").set("kept", "1")
        before = nodes(pods)
        with avoided(pods, "cache-server-0"):
            does(pods, "remove", "--allow=stops-servers")
            pods.kubectl("delete", "pvc", "data-cache-server-0")
            ha.deploy()
        assert nodes(pods) == before
        assert [ha.at(name).dbsize() for name in ha.names] == [1, 1, 1]
        assert "-disk-" not in pods.kubectl("get", "statefulsets,pods", "--output=name")


def test_a_deploy_asks_before_it_opens_pods_that_have_all_lost_their_claims(pods):
    pods.write(MODE)
    with SentinelPods(pods).resolving() as ha:
        ha.deploy()
        ha.at(ha.primary()).mset({f"key-{n}": n for n in range(100)})
        ha.deploy()
        before = pods.uids()
        pods.kubectl("delete", "pvc", "--all", "--wait=false")
        pods.kubectl("delete", "pods", "--all", "--grace-period=1")
        running = ("get", "pods", "--field-selector=status.phase=Running", "--output=name")
        wait_for(lambda: len(pods.kubectl(*running).split()) == 3, "the new pods run", 180)
        assert not before & pods.uids()
        code, output = pods.run("deploy")
        assert code == 4, output
        assert "the last deploy found 100 keys" in output
        assert pods.endpoints() == set()
        ha.deploy("--allow=starts-empty")
        assert ha.at(ha.primary()).dbsize() == 0


def nodes(pods):
    found = json.loads(pods.kubectl("get", "pods", "--selector=shardwright/shard", "--output=json"))["items"]
    return {pod["metadata"]["name"]: pod["spec"].get("nodeName") for pod in found}


def test_the_reconciler_undoes_a_scaling_to_zero_and_names_the_command_that_holds(pods):
    pods.write((MODE[0], "mode: standalone"))
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_ready()
        with reconciler.next_proof():
            pods.kubectl("scale", "statefulset", "cache-server", "--replicas=0")
            reconciler.until(lambda: "ScaledDown" in reconciler.events(), "the Event")
        assert len(pods.uids()) == 1
        events = reconciler.events()
        assert "shardwright/paused=true" in events
        (options,) = re.findall(r"shardwright stop \. (.*?)  ", events)

        does(pods, "stop", *options.split())
        assert reconciler.until_phase("Blocked")["code"] == "deployment-stopped"
        assert pods.uids() == set()
        assert reconciler.events().count("ScaledDown") == 1


def test_an_interrupted_stop_starts_the_pods_again_and_status_names_a_killed_one(pods):
    does(pods, "deploy")
    before = roles(pods)
    with pods.start("stop", "--allow=stops-servers") as stop:
        assert any("stop replicas" in line for line in stop.stdout)
        stop.terminate()
        output = stop.stdout.read()
    assert stop.returncode == 143, output
    assert roles(pods) == before, output

    with pods.start("stop", "--allow=stops-servers", "--verbose") as stop:
        assert any("stop replicas: cache" in line for line in stop.stdout)
        stop.kill()
    wait_for(lambda: len(pods.uids()) <= 3, "the end of the replicas", limit=120)
    _, status = pods.run("status")
    assert "[stop-incomplete]" in status or "[deployment-stopped]" in status, status
    assert "shardwright start" in status
