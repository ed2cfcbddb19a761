"""A release whose password changes in its Secret, and whose name collides or changes. Hints are followed as written."""

from __future__ import annotations

import json
import re
import secrets
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.dead_node import VALUES, await_silence, dead, has_all_replicas, node_of_reconciler
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.earlier_namespaces import alone
from tests.kit.pods.helm import Release, needs_helm
from tests.kit.pods.reconciling import members
from tests.kit.pods.sentinel_pods import MODE
from tests.kit.projects.environments import CANARY, NEXT, logs_in
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1500), needs_helm]
RECONCILER = "deployment/cache-reconciler"


@pytest.fixture
def release(kubernetes: KubernetesCluster, tool_image: str, tmp_path: Path) -> Iterator[Release]:
    lab = kubernetes.lab
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"helm-{secrets.token_hex(3)}") as pods:
        yield Release(pods, tool_image)


def until(
    release: Release, cluster: str, condition: Callable[[dict[str, str]], object], limit: int = 200
) -> dict[str, str]:
    """Wait for a status of this cluster, and return it."""
    seen: dict[str, str] = {}

    def holds() -> bool:
        time.sleep(1)  # kubectl takes much CPU
        found = release.pods.kubectl("get", "configmap", f"{cluster}-status", "--ignore-not-found", "--output=json")
        seen.update(json.loads(found)["data"] if found else {})
        return bool(condition(seen))

    try:
        wait_for(holds, "the status", limit)
    except AssertionError as error:
        raise AssertionError(f"{error}\n{seen}\n{release.troubles()}") from None
    return seen


def accepted(release: Release, password: str) -> set[bool]:
    """What the servers and Sentinels say to a new client."""
    hosts = [client.connection_pool.connection_kwargs["host"] for client in release.pods.clients()]
    return {logs_in(host, port, password) for host in hosts for port in (6379, 26379)}


def test_a_password_changes_beside_restarts_and_a_new_name_asks(release: Release) -> None:
    pods = release.pods
    pods.write(MODE)
    pods.kubectl("create", "service", "clusterip", "cache", "--tcp=80")  # that of an application
    release.finish(release.start_with_values("install"))
    assert "set another cluster.name in values.yaml" in until(release, "cache", lambda now: now.get("hint"))["hint"]
    pods.kubectl("delete", "service", "cache")
    until(release, "cache", lambda now: now["phase"] == "Proved")
    (primary,) = (client for client in pods.clients() if client.role()[0] == b"master")
    primary.set("key", "value")
    await_replication(primary, 2)

    # The reconciler and a server end in the middle of the first deploy.
    pods.put_secret("login", password=NEXT)
    until(release, "cache", lambda now: now["phase"] != "Proved" or now["passwords"])
    logs = pods.kubectl("logs", RECONCILER)
    pods.kubectl("delete", "pod", "cache-server-1", "--wait=false")
    pods.kubectl("delete", "pod", "--selector=shardwright/manages", "--grace-period=1")
    status = until(release, "cache", lambda now: now["phase"] == "Proved" and "valid until" in now["passwords"])
    assert (accepted(release, CANARY), accepted(release, NEXT)) == ({True}, {True})
    assert {client.config_get("masterauth")["masterauth"] for client in pods.clients(NEXT)} == {NEXT}
    told = pods.kubectl("exec", RECONCILER, "--", "shardwright", "verify", "/etc/shardwright")
    assert "password-" not in told + status["warnings"]
    logs += pods.kubectl("logs", RECONCILER)

    servers = pods.uids()
    release.finish(release.start_with_values("upgrade", "--set=cluster.name=shop"))
    hint = until(release, "shop", lambda now: now.get("phase") == "Blocked")["hint"]
    assert re.search(r"set cluster\.name back to cache.*add starts-second-cluster@\w+ to allow in values\.yaml", hint)
    assert pods.uids() == servers

    release.run("upgrade", keepOldPassword=0)
    until(release, "cache", lambda now: now["phase"] == "Proved" and not now["passwords"])
    assert (accepted(release, CANARY), accepted(release, NEXT), pods.uids()) == ({False}, {True}, servers)
    assert [client.get("key") for client in pods.clients(NEXT)] == [b"value"] * 3
    public = logs + pods.kubectl("logs", RECONCILER) + pods.kubectl("get", "events,configmaps", "--output=json")
    assert "can4ry" not in public  # a part of both passwords that no quoting changes
    assert "Change a password" in pods.kubectl("exec", RECONCILER, "--", "shardwright", "explain", "reconcile")
    pods.kubectl("exec", RECONCILER, "--", "shardwright", "deploy", "/etc/shardwright", "--no-restart")


def test_a_password_that_changes_while_a_node_is_silent_does_not_stop_its_healing(
    kubernetes: KubernetesCluster, tool_image: str, tmp_path: Path
) -> None:
    with alone(kubernetes, tmp_path) as pods:
        release = Release(pods, tool_image)
        pods.write(("storage: {size: 1Gi}", "storage: {size: 1Gi}\n  healAfter: 1"))
        release.run("install", **VALUES)
        node = min({"n2", "n3"} - {node_of_reconciler(pods)})
        with dead(pods, node):
            pods.put_secret("login", password=NEXT)
            await_silence(pods, node)
            until(release, "cache", lambda now: now["phase"] == "Proved" and "valid until" in now["passwords"], 400)
            assert has_all_replicas(members(pods, NEXT), without=node)
            assert has_all_replicas(members(pods, CANARY), without=node)
