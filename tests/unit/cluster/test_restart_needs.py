"""Who must be started anew: by the process, not by what was written; a file may differ in what needs no start."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.cluster.captured import state_of, topology

from shardwright.errors import PlanError
from shardwright.members.settings.restart_needs import (
    dropped_settings,
    reasons_by_host,
    reasons_by_view,
    refuse_upgrade_path,
    settings_to_read,
)
from shardwright.model.start_state import StartState
from shardwright.modes.cluster.announcements import new_announcements
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.start_lines import start_lines

FILE = """\
# written for a new version of the tool
port 6379
requirepass "secret-of-the-cluster"
appendonly yes
dir /var/lib/x
tcp-backlog 600
timeout 300
"""
TOLD = {"port": "6379", "tcp-backlog": "511", "timeout": "0"}


@pytest.fixture
def state() -> ClusterState:
    return state_of("valkey-9.1.2", "formed")


@pytest.fixture
def wanted() -> Topology:
    made = replace(topology("valkey-9.1.2"), settings=(("tcp-backlog", "600"), ("timeout", "300")))
    return replace(made, product="valkey", versions="9.1")


@pytest.fixture
def view(state: ClusterState) -> NodeView:
    return replace(next(iter(state.nodes.values())).view, pid=100)


def test_no_secret_and_nothing_that_is_settled_elsewhere_is_compared() -> None:
    assert start_lines(FILE) == {"port": "6379", "tcp-backlog": "600", "timeout": "300"}


def test_only_settings_that_need_a_restart_are_a_reason(wanted: Topology, view: NodeView) -> None:
    start = StartState(100, rewritten=True, lines=start_lines(FILE))
    assert reasons_by_host(wanted, view, start, TOLD) == ("tcp-backlog is read only at the start",)
    assert reasons_by_host(wanted, view, start, {**TOLD, "tcp-backlog": "600"}) == ()
    assert reasons_by_host(wanted, view, replace(start, rewritten=False), TOLD) == ()


def test_a_line_of_ours_that_nobody_sets_live_is_a_reason(wanted: Topology, view: NodeView) -> None:
    start = StartState(100, rewritten=True, lines={"protected-mode": "no"})
    assert reasons_by_host(wanted, view, start, {"protected-mode": "yes"}) == ("its file has another protected-mode",)


@pytest.mark.parametrize(("offset", "told", "restarts"), [(10_000, "0", False), (9, "0", True), (10_000, "1", True)])
def test_the_usual_bus_port_needs_no_restart(
    wanted: Topology, view: NodeView, offset: int, told: str, restarts: bool
) -> None:
    start = StartState(100, rewritten=True, lines={"cluster-port": str(view.port + offset)})
    assert bool(reasons_by_host(wanted, view, start, {"cluster-port": told})) is restarts


def test_a_process_that_is_newer_than_the_look_is_not_outdated(wanted: Topology, view: NodeView) -> None:
    start = StartState(99, replaced=True, rewritten=True, lines=start_lines(FILE))
    assert reasons_by_host(wanted, view, start, TOLD) == ()


def test_another_binary_says_what_runs_and_what_is_wanted(wanted: Topology, view: NodeView) -> None:
    assert reasons_by_host(wanted, view, StartState(100, replaced=True), {}) == ("its binary was replaced",)
    old = replace(view, product="redis", version="7.0.15")
    assert reasons_by_host(wanted, old, StartState(100, replaced=True), {}) == (
        "it runs redis 7.0.15, wanted valkey 9.1",
    )
    assert reasons_by_view(wanted, old) == ("it runs redis 7.0.15, wanted valkey 9.1",)


def test_without_host_access_the_server_shows_settings_that_need_a_restart(wanted: Topology, view: NodeView) -> None:
    shown = replace(view, settings={**view.settings, "tcp-backlog": "511", "timeout": "0"})
    assert reasons_by_view(wanted, shown) == ("tcp-backlog is read only at the start",)


def test_a_removed_setting_returns_to_its_default(wanted: Topology, state: ClusterState) -> None:
    endpoint = next(iter(state.nodes))
    named = frozenset({"maxclients", "timeout", "port", "requirepass", "no-such-directive"})
    starts = {endpoint: StartState(1, lines={"port": "6379"}, named=named)}
    assert dropped_settings(wanted, state.views, starts) == {"maxclients": "10000"}
    assert dropped_settings(replace(wanted, versions="9.2"), state.views, starts) == {}


def test_the_version_that_lies_there_decides_whatever_range_was_asked_for(state: ClusterState) -> None:
    older, newer = "Valkey server v=8.1.1 sha=0", "Valkey server v=9.1.3 sha=0"
    endpoint = next(iter(state.nodes))
    refuse_upgrade_path(state.views, {endpoint: StartState(0, replaced=True, coming=newer)})
    refuse_upgrade_path(state.views, {endpoint: StartState(0, coming=older)})
    with pytest.raises(PlanError, match=r"8\.1\.1"):
        refuse_upgrade_path(state.views, {endpoint: StartState(0, replaced=True, coming=older)})


def test_a_server_is_asked_only_where_its_file_differs(state: ClusterState) -> None:
    one, other = list(state.nodes)[:2]
    starts = {one: StartState(1, rewritten=True, lines={"b": "1", "a": "2"}), other: StartState(2, lines={"a": "2"})}
    assert settings_to_read(starts) == {one: ("a", "b")}


@pytest.mark.parametrize(
    ("directive", "value", "is_new"),
    [
        ("cluster-announce-ip", "192.0.2.1", False),
        ("cluster-announce-ip", "192.0.2.2", True),
        ("cluster-announce-hostname", "a.example", False),
        ("cluster-announce-hostname", "192.0.2.1", True),
        ("cluster-announce-hostname", "", False),
        ("cluster-announce-client-port", "30001", False),
        ("cluster-announce-client-tls-port", "30002", True),
    ],
)
def test_only_what_a_server_does_not_announce_yet_is_set(
    view: NodeView, directive: str, value: str, is_new: bool
) -> None:
    view = replace(view, myself=replace(view.myself, address="192.0.2.1", hostname="a.example", outer_port=30001))
    start = StartState(100, rewritten=True, lines={directive: value})
    assert new_announcements(view, start) == ({directive: value} if is_new else {})
    assert new_announcements(view, replace(start, rewritten=False)) == {}
    assert new_announcements(view, replace(start, pid=99)) == {}
