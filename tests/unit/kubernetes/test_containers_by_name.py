"""Pods with containers that others have put before the server."""

from __future__ import annotations

import pytest
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.kubernetes.api_server import api_server
from tests.kit.pods.pod_specs import SPEC
from tests.kit.projects.environments import CANARY

from shardwright.model.process import Needs
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.pods.stale_containers import stale_containers
from shardwright.platforms.kubernetes.pods import pod_state, server_container
from shardwright.spec.load import loads

RUNS, CRASHES = {"running": {}}, {"waiting": {"reason": "CrashLoopBackOff"}}


def pod(**states):
    containers = [{"name": name, "image": f"{name}:1"} for name in states]
    statuses = [{"name": name, "state": state} for name, state in states.items()]
    return pod_state(
        {
            "metadata": {"name": "one", "uid": "1"},
            "spec": {"containers": containers},
            "status": {"containerStatuses": statuses},
        }
    )


def test_a_crashed_server_behind_a_running_proxy_does_not_run():
    found = pod(proxy=RUNS, server=CRASHES)
    assert (found.running, found.reason, found.image) == (False, "CrashLoopBackOff", "server:1")


def test_only_our_own_containers_are_a_reason_to_restart():
    spec, own = loads(SPEC, env={"SHARDWRIGHT_PASSWORD": CANARY})[0], ("server", "haproxy")
    with api_server() as there:
        api = Api(there.login, "pods", VirtualClock())
        assert stale_containers(api, spec, Needs(), own, [pod(proxy=CRASHES, server=RUNS)]) == {}
        assert (
            "haproxy does not run"
            in stale_containers(api, spec, Needs(), own, [pod(server=RUNS, haproxy=CRASHES)])["one"]
        )


@pytest.mark.parametrize(
    ("images", "default"),
    [
        (("istio/proxyv2:1.24", "redis:7.4", "oliver006/redis_exporter:v1"), "c0"),
        (("oliver006/redis_exporter", "registry.example:5000/bitnami/valkey-cluster@sha256:00"), None),
        (("istio/proxyv2:1.24", "team/cache:3"), "c1"),
    ],
)
def test_the_server_of_a_pod_to_adopt_is_found_by_its_image_or_the_default_container(images, default):
    containers = [{"name": f"c{n}", "image": image} for n, image in enumerate(images)]
    meta = {"annotations": {"kubectl.kubernetes.io/default-container": default} if default else None}
    assert server_container({"metadata": meta, "spec": {"containers": containers}})["name"] == "c1"
