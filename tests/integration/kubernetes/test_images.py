"""The probes, the guard and the handover with the tools of the official images. See `tests/kit/pods/official_images.py`."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import Pods, lost_writes, pods_of
from tests.kit.pods.official_images import import_stand_in
from tests.kit.pods.sentinel_pods import MODE, SentinelPods, no_write_lost
from tests.kit.projects.environments import CANARY
from tests.kit.traffic.writer import writing
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800)]
TOOLS = {"debian": ["/bin/bash", "/bin/mawk"], "alpine": ["/bin/busybox", "/bin/nc"]}


@pytest.fixture(params=TOOLS)
def pods(request: pytest.FixtureRequest, kubernetes: KubernetesCluster, tmp_path: Path) -> Iterator[Pods]:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image = import_stand_in(kubernetes.lab, tmp_path, request.param)
    with pods_of(kubernetes.lab, tmp_path, image, f"{request.param}-{os.urandom(2).hex()}") as made:
        yield made


def check_tools(pods: Pods, pod: str) -> None:
    """The pod has only the tools of its image, and with them it tells a closed port from a silent one."""
    found = pods.shell(pod, "for tool in bash mawk busybox nc; do command -v $tool; done; true").split()
    assert found == TOOLS[pods.space.partition("-")[0]]
    if "/bin/nc" in found:
        assert pods.shell(pod, "nc 127.0.0.1 1 </dev/null 2>&1; echo $?") == "1\n"
    assert "onnection refused" in pods.shell(pod, "sh /etc/shardwright/pod.sh reach 127.0.0.1 1 </dev/null")


def last_log(pods: Pods, pod: str) -> str:
    """Delete a pod. Returns the log of its server."""
    follow = pods.lab.kubectl_command(f"--namespace={pods.space}", "logs", "--follow", pod, "--container=server")
    with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as log:
        try:
            assert log.stdout.readline()
            pods.kubectl("delete", "pod", pod, "--wait=false")
            return log.communicate(timeout=120)[0]
        finally:
            log.kill()


def first_shard(pods: Pods) -> tuple[str, str]:
    """Its primary and its replica. A deploy spreads the primaries over the nodes, so either pod may lead."""
    names = "cache-shard-1-0", "cache-shard-1-1"
    return names if pods.clients()[0].role()[0] == b"master" else names[::-1]


def test_a_cluster(pods: Pods) -> None:
    code, said = pods.run("deploy")
    assert (code, "service-un" in said, len(pods.endpoints())) == (0, False, 6), said
    primary, replica = first_shard(pods)
    first, second = (pods.clients()[int(name[-1])] for name in (primary, replica))
    check_tools(pods, primary)
    first.set("b", "confirmed")
    await_replication(first, 1)

    os.kill(pods.pid(primary), signal.SIGKILL)  # its disk lacks the key, so the guard must not let it lead
    wait_for(lambda: second.role()[0] == b"master" and pods.whole(), limit=150)
    assert lost_writes(pods.address(), {"b": "confirmed"}) == 0
    assert "shardwright-guard: " in pods.kubectl("logs", primary)
    wait_for(lambda: first.info("replication").get("master_link_status") == "up", limit=150)
    pods.await_ready()

    with writing(6379, CANARY, pods.address()) as told:
        log = last_log(pods, replica)
        wait_for(pods.whole, limit=150)
    assert "Manual failover requested by replica" in log.partition("Received SIGTERM")[0], log
    assert (first.role()[0], told.failed, lost_writes(pods.address(), told.acknowledged)) == (b"master", [], 0)


def test_a_replica_without_data_files_is_released_and_its_guard_leaves_no_zombies(pods: Pods) -> None:
    """One is left: the process that has released the server ends as its child."""
    code, said = pods.run("deploy")
    assert code == 0, said
    primary, replica = first_shard(pods)
    first, second = (pods.clients()[int(name[-1])] for name in (primary, replica))
    first.set("b", "confirmed")
    await_replication(first, 1)
    pods.shell(replica, "rm /data/6379/dump.rdb")
    os.kill(pods.pid(replica), signal.SIGKILL)
    wait_for(lambda: "sync: Finished with success" in log_after_restart(pods, replica), limit=150)
    assert "this replica has no data" in log_after_restart(pods, replica)
    wait_for(lambda: pods.is_released(replica, second), "its release")
    zombies = pods.shell(replica, "grep -ls '^State:.Z' /proc/[0-9]*/status; true").split()
    lasting = pods.shell(replica, "sleep 2; grep -ls '^State:.Z' /proc/[0-9]*/status; true").split()
    assert (second.dbsize(), len({*zombies} & {*lasting}) <= 1) == (1, True), lasting


def test_a_primary_with_sentinels(pods: Pods) -> None:
    pods.write(MODE)
    with SentinelPods(pods).resolving() as ha:
        assert ("service-un" in ha.deploy(), len(pods.endpoints())) == (False, 3)
        old = ha.primary()
        check_tools(pods, old)
        with no_write_lost(ha.client):
            log = last_log(pods, old)
        heir = ha.primary()
        assert f"{heir}{ha.domain} has taken over before this server stops" in log, log

        with ha.at(heir) as client:
            client.set("killed", "1")
            await_replication(client, 2)
        os.kill(pods.pid(heir), signal.SIGKILL)
        assert (ha.primary() != heir, {ha.at(name).get("killed") for name in ha.names}) == (True, {"1"})


def test_a_pod_whose_guard_waits_for_a_silent_replica_can_be_deleted(pods: Pods) -> None:
    """The guard is the first process of its container. Without a handler, it would ignore SIGTERM until its limit."""
    code, said = pods.run("deploy")
    assert code == 0, said
    primary, replica = first_shard(pods)
    frozen = pods.pid(replica)
    os.kill(frozen, signal.SIGSTOP)
    try:
        os.kill(pods.pid(primary), signal.SIGKILL)
        wait_for(lambda: re.search("asking its replicas|Ready to accept", log_after_restart(pods, primary)), limit=60)
        log = log_after_restart(pods, primary)
        assert "asking its replicas" in log, log
        log = last_log(pods, primary)
        assert ("shard-silent" in log, "Ready to accept" in log) == (False, False), log
    finally:
        os.kill(frozen, signal.SIGCONT)


def log_after_restart(pods: Pods, pod: str) -> str:
    restarts = pods.kubectl("get", "pod", pod, "--output=jsonpath={.status.containerStatuses[0].restartCount}")
    return pods.kubectl("logs", pod) if restarts != "0" else ""
