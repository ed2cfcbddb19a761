"""On this machine, `apply` changes the living members while others are down."""

from __future__ import annotations

import os
import shlex
import signal

import pytest
from tests.kit.hints.advice import advised
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY, NEXT, client, logs_in
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import Deployment, is_proved

pytestmark = pytest.mark.engine

ALLOW = ("--allow", "skips-down-members")


@pytest.fixture
def deployment(tmp_path):
    with block(3) as ports:
        deployment = Deployment(tmp_path, ports)
        try:
            first = deployment.shardwright("deploy", "cluster.yml", *ALLOW)
            assert is_proved(first), first
            yield deployment
        finally:
            deployment.end()


def end_replica(deployment):
    """Kill a replica and its Sentinel. Returns the ports of all others."""
    port = max(port for port in deployment.ports if deployment.at(port).role()[0] == "slave")
    deployment.kill(port)
    deployment.kill(port + 20_000)
    return [other + offset for other in deployment.ports if other != port for offset in (0, 20_000)]


@pytest.mark.long
def test_a_password_is_retired_on_the_living_servers_and_sentinels(deployment):
    living = end_replica(deployment)
    deployment.write(deployment.spec().replace("password: ", "password: {env: NEXT_PASSWORD}, retired: "))
    result = deployment.shardwright("apply", "cluster.yml", *ALLOW)
    assert result.code == 0, result
    assert result.out.splitlines()[-1].startswith("partial: down and behind: here:")
    assert [port for port in living if logs_in("127.0.0.1", port, CANARY)] == []
    assert [port for port in living if logs_in("127.0.0.1", port, NEXT)] == living


@pytest.mark.long
def test_the_hint_of_the_warning_catches_the_members_up(deployment):
    end_replica(deployment)
    deployment.write(deployment.spec("settings: {slowlog-max-len: 77}"))
    partial = deployment.shardwright("apply", "cluster.yml", *ALLOW)
    whole = deployment.shardwright(*shlex.split(advised("members-down", partial.out, "shardwright"))[1:])
    assert is_proved(whole), whole
    for port in deployment.ports:
        assert deployment.at(port).config_get("slowlog-max-len") == {"slowlog-max-len": "77"}


@pytest.mark.long
def test_a_reviewed_plan_changes_a_cluster_whose_replica_was_killed(tmp_path):
    with claimed(tmp_path) as local:
        assert local.run().proved
        gone = next(port for port in local.ports if client("127.0.0.1", port).role()[0] == "slave")
        os.kill(int(local.pids()[local.ports.index(gone)]), signal.SIGKILL)
        local.write(local.spec("settings: {slowlog-max-len: 77}"))
        plan = local.shardwright("plan", "cluster.yml", "--servers-only", "--out", "plan.json", *ALLOW)
        assert plan.code == 0, plan
        result = local.shardwright("apply", "cluster.yml", "--plan", "plan.json", *ALLOW)
        assert result.code == 0, result
        for port in {*local.ports} - {gone}:
            assert client("127.0.0.1", port).config_get("slowlog-max-len") == {"slowlog-max-len": "77"}
