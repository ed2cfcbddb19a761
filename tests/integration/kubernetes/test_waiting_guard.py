"""A primary with only a snapshot waits in its pod for a silent replica, until a deploy has the consent to start it."""

from __future__ import annotations

import os
import signal
from contextlib import suppress

import pytest
import redis
from tests.integration.kubernetes.pod_clients import at, primary_of
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import import_engine, lost_writes, pods_of
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(900)]

KEYS = {f"key-{n}": str(n) for n in range(300)}
NO_LIVENESS = "  patches: [{kind: Pod, spec: {containers: [{name: server, livenessProbe: {failureThreshold: 99}}]}}]\n"
"""Otherwise Kubernetes would restart the silent replica."""


def test_status_says_why_and_the_consent_ends_the_wait(kubernetes: KubernetesCluster, tmp_path) -> None:
    with pods_of(kubernetes.lab, tmp_path, import_engine(kubernetes.lab, tmp_path), "waiting") as pods:
        pods.write(("  storage:", f"{NO_LIVENESS}  storage:"))
        code, said = pods.run("deploy")
        assert code == 0, said
        with redis.RedisCluster(host=pods.address(), password=CANARY) as client:
            client.mset_nonatomic(KEYS)
        members = sorted(pods.endpoints())[:2]
        primary = primary_of(pods, members)
        (replica,) = {*members} - {primary}
        server, frozen = at(pods, primary), pods.pid(replica)
        server.save()

        def serves() -> bool:
            with suppress(redis.RedisError):
                return server.cluster("info")["cluster_state"] == "ok"
            return False

        os.kill(frozen, signal.SIGSTOP)
        try:
            os.kill(pods.pid(primary), signal.SIGKILL)
            wait_for(lambda: f"the guard keeps {primary} down" in pods.run("status")[1], "status says why", 120)
            code, said = pods.run("deploy")
            assert (code, "discards-writes" in said) == (4, True), said
            run = pods.start("deploy", "--allow", "discards-writes")
            wait_for(serves, "the primary serves", 120)
        finally:
            os.kill(frozen, signal.SIGCONT)
        run.communicate(timeout=200)

        code, said = pods.run("deploy")
        assert (code, lost_writes(pods.address(), KEYS)) == (0, 0), said
