"""Which processes count as old servers, and what a deploy does and refuses beside them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.app.environment import Environment
from shardwright.errors import PlanError
from shardwright.model.takeover import OldFiles
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.plan import changes
from shardwright.platforms.hosts.changes.restarts import takeover_change
from shardwright.platforms.hosts.state import preflight
from shardwright.platforms.hosts.state.data_directories import instances_with_data
from shardwright.platforms.hosts.state.host_questions import disk_place, give_back_path
from shardwright.platforms.hosts.state.model import (
    DataState,
    DiskState,
    HostState,
    Origin,
    PathState,
    ProcessState,
    Starter,
    UnitState,
)
from shardwright.platforms.hosts.takeover.old_servers import old_servers
from shardwright.platforms.hosts.takeover.refusals import absent_hazards, hazards, incomplete

PID = 400
DEBIAN = Origin("redis-server.service", ("redis-server.service", "redis.service"), PID, parent="systemd")


@pytest.fixture
def old(bare: HostState, running: HostState) -> HostState:
    """A host on which Debian's service runs a node of a cluster."""
    process = ProcessState(PID, "redis-server", "/var/lib/redis", running.server, running.engine)
    return replace(
        bare,
        packages=running.packages,
        engine=running.engine,
        server=running.server,
        processes=(process,),
        origins=((PID, DEBIAN),),
        listeners=((6379, PID), (16379, PID)),
        addresses=(((6379, PID), "0.0.0.0"),),
        units=tuple((name, UnitState("loaded", "active", "enabled", PID)) for name in DEBIAN.names),
    )


def codes(environment: Environment, blueprint: Blueprint, state: HostState) -> list[str]:
    return [error.code for error in preflight.refusals(environment.spec, environment.spec.hosts[0], blueprint, state)]


def test_an_old_server_is_neither_masked_nor_joined_by_ours(environment, blueprint, old) -> None:
    assert codes(environment, blueprint, old) == []
    assert [c.text for c in changes(blueprint, old).changes if c.text.startswith(("mask", "start", "enable"))] == []
    assert instances_with_data(blueprint, old) == blueprint.servers
    hazard, *_ = hazards(environment.spec, blueprint, old)
    assert (hazard.code, "no longer on 0.0.0.0" in hazard.message) == ("take-over", True)


def test_an_old_server_that_is_down_is_not_replaced_by_an_empty_one(blueprint, bare, old, running) -> None:
    assert {hazard.code for hazard in absent_hazards(blueprint, bare, ["take-over"])} == {"adds-empty-server"}
    assert [*absent_hazards(blueprint, bare, [])] == []
    assert [*absent_hazards(blueprint, old, ["take-over"])] == []
    assert [*absent_hazards(blueprint, running, ["take-over"])] == []


@pytest.mark.parametrize(
    "other",
    [
        {"addresses": (((6379, PID), "127.0.0.1"),)},
        {"listeners": ((6379, PID),)},
        {"adopted": (6379,)},
        {"data": (("h1:6379", DataState(rdb=100)),)},
    ],
    ids=["another address", "no bus", "a deploy was here", "our directory has data"],
)
def test_other_servers_on_the_port_are_left_alone(environment, blueprint, old, other) -> None:
    state = replace(old, **other)
    assert old_servers(blueprint, state) == ()
    assert "distribution-service-running" in codes(environment, blueprint, state)


@pytest.mark.parametrize(
    "origin",
    [
        replace(DEBIAN, contained=True),
        replace(DEBIAN, alone=False),
        Origin("supervisor.service", main_pid=7, parent_pid=7, parent="supervisord"),
        Origin(parent_pid=7, parent="runsv"),
    ],
)
def test_a_server_that_something_else_would_start_again_is_refused(environment, blueprint, old, origin) -> None:
    assert codes(environment, blueprint, replace(old, origins=((PID, origin),))) == ["takeover-unsupported"]


def test_a_takeover_waits_until_it_is_known_what_starts_the_server(environment, blueprint, old) -> None:
    assert codes(environment, blueprint, replace(old, silent=("starters (late)",))) == ["takeover-unsupported"]


def test_an_upgrade_of_the_package_is_refused(environment, blueprint, old) -> None:
    newer = replace(blueprint, engine=replace(blueprint.engine, versions=">=7.2"))
    assert "takeover-upgrades" in codes(environment, newer, old)


def test_an_interrupted_takeover_is_finished_and_nothing_starts_empty(blueprint, bare) -> None:
    texts = [change.text for change in changes(blueprint, replace(bare, unfinished_takeovers=(6379,))).changes]
    assert ("finish the takeover of h1:6379" in texts, "start h1:6379" in texts) == (True, False)


def test_a_takeover_does_not_switch_tls(blueprint, old) -> None:
    (server,) = old_servers(blueprint, old)
    with pytest.raises(PlanError, match=r"tls-port 6379, and .* wants 6379 and 0"):
        takeover_change(blueprint, server, OldFiles("", ports=(0, 6379)))
    plain = OldFiles("", ports=(6379, 0))
    assert takeover_change(blueprint, server, plain).action.instance == server.instance
    with_tls = tuple(replace(file, content="port 0\ntls-port 6379\n") for file in blueprint.files)
    with pytest.raises(PlanError, match=r"tls-port 0, and .* wants 0 and 6379") as caught:
        takeover_change(replace(blueprint, files=with_tls), server, plain)
    assert caught.value.code == "takeover-unsupported"


def test_an_old_server_that_is_left_fails_the_deploy(blueprint, old, running) -> None:
    assert "still runs under redis-server.service" in str(incomplete("h1", blueprint, old, ["h1:6379"]))
    assert incomplete("h1", blueprint, running, ["h1:6379"]) is None


@pytest.mark.parametrize(
    ("starter", "disabled", "refusals"),
    [
        (Starter("redis_6379.service", frozenset({6379})), True, []),
        (Starter("redis_6380.service", frozenset({6380})), False, []),
        (Starter("both.service", frozenset({6379, 6380}), servers=2), False, ["takeover-unsupported"]),
        (Starter("/etc/crontab", frozenset({6379}), is_unit=False), False, ["takeover-unsupported"]),
    ],
)
def test_what_else_starts_the_server_is_disabled_or_refused(
    environment, blueprint, old, starter, disabled, refusals
) -> None:
    state = replace(old, starters=(starter,))
    (server,) = old_servers(blueprint, state)
    assert (starter.name in server.unit_names, codes(environment, blueprint, state)) == (disabled, refusals)


@pytest.mark.parametrize(("point", "named"), [("/", True), ("/mnt/fast", False)])
def test_data_that_would_leave_its_own_disk_is_named(environment, blueprint, old, point, named) -> None:
    disks = ((disk_place(blueprint, blueprint.servers[0]), DiskState(10**9, 10**9, point)),)
    state = replace(old, origins=((PID, replace(DEBIAN, disk="/mnt/fast")),), disks=disks)
    hazard, *_ = hazards(environment.spec, blueprint, state)
    assert ("/mnt/fast" in hazard.message) == named


def test_the_distributions_server_on_another_port_is_left_running(environment, blueprint, old) -> None:
    state = replace(old, listeners=(), addresses=(), origins=())
    assert codes(environment, blueprint, state) == []
    assert [change.text for change in changes(blueprint, state).changes if change.text.startswith("mask")] == []
    newer = replace(blueprint, engine=replace(blueprint.engine, versions=">=7.2"))
    assert "distribution-service-running" in codes(environment, newer, state)


def test_a_deploy_renews_the_way_back_unless_it_was_deleted(blueprint, running) -> None:
    path = give_back_path(blueprint.servers[0])
    earlier = replace(running, paths=(*running.paths, (path, PathState("file", "700", "root", "root", "0" * 64))))
    assert f"rewrite {path}" in [change.text for change in changes(blueprint, earlier).changes]
    assert [change for change in changes(blueprint, running).changes if path in change.text] == []
