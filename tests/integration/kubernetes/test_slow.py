"""Pods whose servers copy, save and load for a long time."""

import os
from contextlib import closing
from functools import partial
from types import SimpleNamespace

import pytest
import redis
from tests.kit.conditions.slow_shards import (
    ANSWERS_WHILE_LOADING,
    KEYS,
    add_ballast,
    begin_full_copy,
    slow_down,
    slow_settings,
)
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.sentinel_pods import MODE, SentinelPods
from tests.kit.projects.environments import CANARY
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.members.replication.control.distance import with_breaks
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.client.kubeconfig import login
from shardwright.platforms.kubernetes.control.client.port_forward import PodStreams

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800)]


def assert_series_passes_the_api_server(pods, pod):
    """As in a far move by key."""
    seat, addresses = Seat(pod, ""), SimpleNamespace(endpoint=lambda _: Endpoint("127.0.0.1", 6379, 16379))
    series = with_breaks([("ECHO", n)] for n in range(1_000))
    with (
        closing(Api(partial(login, str(pods.lab.kubeconfig), ""), pods.space, RealClock())) as api,
        closing(RespTransport(addresses, Login(Secret(CANARY)), connect=PodStreams(api).connect)) as transport,
    ):
        assert transport.ask({seat: series}, timeout=300)[seat][1::2] == [b"%d" % n for n in range(1_000)]


def is_primary(server):
    try:
        return server.role()[0] == "master"
    except redis.ConnectionError:  # a Sentinel disconnects the clients of each server whose role it sets
        return False


def test_a_deleted_pod_waits_for_a_successor_and_runs_follow_its_save_and_its_load(kubernetes, tmp_path):
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    image = import_engine(kubernetes.lab, tmp_path)
    settings = slow_settings(KEYS, load=130) | ANSWERS_WHILE_LOADING | {"repl-diskless-sync-delay": "0"}
    with (
        pods_of(kubernetes.lab, tmp_path, image, f"slow-{os.urandom(2).hex()}") as pods,
        SentinelPods(pods).resolving() as made,
    ):
        pods.write((MODE[0], f"mode: sentinel\nsettings: {settings}"))
        made.deploy()
        servers = {name: made.at(name) for name in made.names}
        (name,) = (name for name, server in servers.items() if server.role()[0] == "master")
        primary = servers.pop(name)
        assert_series_passes_the_api_server(pods, name)
        add_ballast(primary)
        for replica in servers.values():
            slow_down(replica)
        slow_down(primary, save=40)
        begin_full_copy(primary, "filler")
        pods.kubectl("delete", "pod", name, "--wait=false")
        wait_for(lambda: any(map(is_primary, servers.values())), "a replica takes over", 300)
        assert "waiting for a replica" in pods.kubectl("logs", name, "--container=server")

        output = made.deploy()
        assert f"{name}:6379 saves its data (" in output, output
        assert f"{name} loads its data (" in output, output
        assert [made.at(name).dbsize() for name in made.names] == [KEYS] * 3
