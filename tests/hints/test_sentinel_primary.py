"""With Sentinels, hints say how to choose the primary, and how to adopt servers of which one is gone."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest
import redis
from tests.kit.hints.advice import DEPLOY, HERE, VERIFY, advised
from tests.kit.loopback.clusters import client
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, OPTIONS, PASSWORD
from tests.kit.projects.quick_project import QuickProject, project_in
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(400)]

APPLY = f"shardwright apply {HERE}"


@pytest.fixture(scope="module")
def me(tmp_path_factory: pytest.TempPathFactory) -> Iterator[QuickProject]:
    with project_in(tmp_path_factory.mktemp("project")) as project:
        project.ports = project.ports[:3]
        three = re.sub(r"ports: \[.*?\]", f"ports: {[*project.ports]}", project.good)
        project.good = re.sub(r"(?m)^(shards|replicas):.*\n", "", three)
        project.keep_password("password", PASSWORD)
        project.adds(f"mode: sentinel\n{OPTIONS}\nsecurity: {{password: {{file: password}}}}")
        project.does(DEPLOY)
        yield project


def sentinels(me: QuickProject) -> list[redis.Redis]:
    return [client(port + 20_000, PASSWORD) for port in me.ports]


def named(me: QuickProject) -> set[int]:
    return {sentinel.sentinel_master("cache")["port"] for sentinel in sentinels(me)}


def test_the_only_primary_is_moved_instead_of_spread(me: QuickProject) -> None:
    command = advised("primary-single", me.says(f"{APPLY} --rebalance-primaries"), "shardwright")
    me.does(command.replace("SERVER", f"local:{me.ports[1]}"))
    assert (named(me), client(me.ports[1], PASSWORD).role()[0]) == ({me.ports[1]}, "master")


def test_a_deploy_ends_the_doubt_of_a_sentinel(me: QuickProject) -> None:
    stray = sentinels(me)[1]
    stray.sentinel_set("cache", "auth-pass", "wrong")
    wait_for(lambda: stray.sentinel_master("cache")["is_sdown"], limit=FAILOVER_LIMIT)
    me.does(advised("primary-doubted", me.says(VERIFY), "shardwright"))
    assert not stray.sentinel_master("cache")["is_sdown"]


def test_of_several_primaries_the_one_with_the_right_data_is_named(me: QuickProject) -> None:
    for sentinel in sentinels(me):
        sentinel.sentinel_remove("cache")
    for port in me.ports:
        server = client(port, PASSWORD)
        server.replicaof("NO", "ONE")
        server.config_set("min-replicas-to-write", 0)
        server.set("kept", port)
    command = advised("primary-unclear", me.says(DEPLOY), "shardwright").replace("SERVER", f"local:{me.ports[2]}")
    me.does(f"{command} {advised('hazard-not-allowed', me.says(command), '--allow')}")
    assert named(me) == {me.ports[2]}
    assert {client(port, PASSWORD).get("kept") for port in me.ports} == {str(me.ports[2])}


def test_sentinels_forget_a_server_that_is_gone_and_adopt_names_the_sentinel_without_one(me: QuickProject) -> None:
    gone = min({*me.ports} - named(me))
    client(gone, PASSWORD).shutdown()
    line = f"shardwright adopt 127.0.0.1:{me.ports[0] + 20_000} --password-file {HERE}/password"
    reset = advised("adopt-member-silent", me.says(line), "SENTINEL RESET")
    for sentinel in sentinels(me):
        sentinel.execute_command(*reset.split())
    wanted = {"num-slaves": 1, "num-other-sentinels": 2}
    wait_for(
        lambda: all(one.sentinel_master("cache").items() >= wanted.items() for one in sentinels(me)),
        limit=FAILOVER_LIMIT,
    )
    assert f"[adopt-layout] Sentinels run at 127.0.0.1:{gone + 20_000};" in me.says(line)
