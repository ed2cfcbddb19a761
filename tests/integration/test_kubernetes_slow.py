"""Pods whose servers copy, save and load for a long time."""

import os

import pytest
from tests.kit.pods import import_engine, pods_of
from tests.kit.sentinel_pods import MODE, SentinelPods
from tests.kit.slow_shards import ANSWERS_WHILE_LOADING, KEYS, add_ballast, begin_full_copy, slow_down, slow_settings
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(1800)]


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
        add_ballast(primary)
        for replica in servers.values():
            slow_down(replica)
        slow_down(primary, save=40)
        begin_full_copy(primary, "filler")
        pods.kubectl("delete", "pod", name, "--wait=false")
        wait_for(lambda: any(one.role()[0] == "master" for one in servers.values()), "a replica takes over", 300)
        assert "waiting for a replica" in pods.kubectl("logs", name, "--container=server")

        output = made.deploy()
        assert f"{name}:6379 saves its data (" in output, output
        assert f"{name} loads its data (" in output, output
        assert [made.at(name).dbsize() for name in made.names] == [KEYS] * 3
