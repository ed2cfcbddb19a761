"""Replicas that have started don't wait for the sync delay, unless it serves a purpose."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest
from tests.kit.fake_cluster.replication import ENDLESS
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, judge, servers_for
from tests.kit.simulation.strategies import topology

from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.undo_leftovers import undo_leftovers
from shardwright.model.plan import Phase, Restart, Until
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.phases.sync_delay import AwaitedSyncs, delaying_primaries, syncing_at_once
from shardwright.modes.cluster.control.run import await_ready, wait_until_whole
from shardwright.modes.cluster.merge_views import with_views

DELAY, ENOUGH = "repl-diskless-sync-delay", "repl-diskless-sync-max-replicas"


class Started:
    """A cluster with append-only files whose replicas are stopped. Each will need a full sync."""

    def __init__(self, replicas: int = 1) -> None:
        self.wanted = topology(3, replicas)
        self.cluster = servers_for(self.wanted, settings={"appendonly": "yes"})
        deploy(self.wanted, self.cluster)
        self.primaries = [server for server in self.cluster.servers if server.owned]
        self.replicas = [server for server in self.cluster.servers if not server.owned]
        for replica in self.replicas:
            self.cluster.kill(replica)
        self.transport = self.cluster.transport()
        self.context = RunContext(self.transport, self.cluster.clock)

    def start(self) -> float:
        for replica in self.replicas:
            self.cluster.start(replica)
        return self.cluster.clock.now()

    def settings(self) -> set[tuple[str, str]]:
        return {(server.settings[DELAY], server.settings[ENOUGH]) for server in self.primaries}


def as_a_start(scene: Started) -> None:
    await_ready(scene.wanted, scene.context)


def as_a_deploy(scene: Started) -> None:
    scene.cluster.clock.sleep(0.3)
    state = wait_until_whole(scene.wanted, read_state(scene.wanted, scene.transport), scene.context)
    assert {view.settings[DELAY] for view in state.views.values()} == {"5"}, "the proof would report that"


@pytest.mark.parametrize("wait", [as_a_start, as_a_deploy])
@pytest.mark.parametrize("replicas", [1, 2])
def test_the_syncs_begin_when_all_replicas_have_asked(wait, replicas: int) -> None:
    scene = Started(replicas)
    began = scene.start()
    wait(scene)
    assert scene.cluster.clock.now() - began < 3
    assert scene.settings() == {("5", "0")}
    assert judge(scene.wanted, scene.cluster) == []


def test_a_primary_keeps_its_delay_for_a_replica_that_has_not_asked_yet() -> None:
    scene = Started(2)
    late = scene.replicas[0]
    primary = next(server for server in scene.primaries if server.id == late.myself.primary_id)
    scene.cluster.cut(late, primary)
    scene.cluster.clock.after(3.0, scene.cluster.heal)
    began, delays = scene.start(), set()

    def watch() -> bool:
        delays.add(primary.settings[DELAY])
        return scene.cluster.clock.now() - began < 2.9

    scene.cluster.clock.every(0.05, watch)
    as_a_start(scene)
    assert delays == {"5"}


@pytest.mark.parametrize("delay", ["8", ENDLESS], ids=["chosen", "held"])
def test_another_delay_stays(delay: str) -> None:
    scene = Started()
    for primary in scene.primaries:
        primary.settings[DELAY] = delay
    scene.start()
    scene.cluster.clock.after(7.0, lambda: [primary.settings.update({DELAY: "5"}) for primary in scene.primaries])
    effects = []
    scene.cluster.clock.after(6.9, lambda: effects.append(scene.transport.effects))
    as_a_start(scene)
    assert effects == [0]


def test_a_primary_that_comes_back_held_is_not_released() -> None:
    scene = Started()
    primary = scene.primaries[0]
    with syncing_at_once([primary.seat], scene.transport):
        assert primary.settings[DELAY] == "0"
        primary.settings |= {DELAY: ENDLESS, ENOUGH: "0"}
    assert primary.settings[DELAY] == ENDLESS


@pytest.mark.parametrize("effect", range(1, 7))
def test_the_next_start_undoes_what_a_killed_one_has_left(effect: int, monkeypatch) -> None:
    scene = Started()
    scene.start()
    scene.transport.fail_within(effect)
    ask = scene.transport.ask

    def ask_while_alive(requests, *, timeout):
        if scene.transport.effects >= effect:
            raise Killed
        return ask(requests, timeout=timeout)

    monkeypatch.setattr(scene.transport, "ask", ask_while_alive)
    with suppress(Killed):
        as_a_start(scene)
    assert scene.settings() != {("5", "0")}
    undo_leftovers(scene.wanted, RunContext(scene.cluster.transport(), scene.cluster.clock), sharded=True)
    assert scene.settings() == {("5", "0")}


def test_a_deploy_undoes_that_also_on_a_host_that_it_leaves_out() -> None:
    scene = Started()
    scene.start()
    as_a_start(scene)
    primary = scene.primaries[0]
    primary.settings |= {DELAY: "0", ENOUGH: "1"}
    deploy(scene.wanted.leaving_out([primary.seat.host]), scene.cluster)
    assert scene.settings() == {("5", "0")}


def test_a_primary_keeps_its_delay_for_a_replica_that_can_not_read_its_snapshots() -> None:
    """That replica asks again and again, and only the delay spaces the forks."""
    scene = Started()
    scene.start()
    scene.cluster.clock.sleep(0.3)
    state, old = read_state(scene.wanted, scene.transport), scene.replicas[0].seat
    state = with_views(state, {old: replace(state.views[old], version="8.0.0")})
    syncs = AwaitedSyncs(scene.transport)
    syncs.expect(state)
    syncs.hasten()
    assert [server.seat for server in scene.primaries if server.settings[DELAY] == "5"] == [state.followed[old]]


@pytest.mark.parametrize("is_stranded", [False, True])
def test_a_restart_skips_the_delay_for_a_replica_that_has_no_link_yet(is_stranded: bool) -> None:
    """A failover may end a moment before the former primary has its link, and its restart is planned on that look."""
    scene = Started()
    scene.start()
    scene.cluster.clock.sleep(0.3)
    state, seat = read_state(scene.wanted, scene.transport), scene.replicas[0].seat
    assert seat not in state.links
    if is_stranded:
        state = with_views(state, {seat: replace(state.views[seat], version="8.0.0")})
    phase = Phase("restart", (Restart(seat, "you asked for it"),), Until.RESTARTED, 60.0)
    assert delaying_primaries(phase, state) == ([] if is_stranded else [state.followed[seat]])


def test_a_value_of_the_user_marks_no_delay_as_temporary() -> None:
    scene = Started()
    for primary in scene.primaries:
        primary.settings |= {DELAY: "0", ENOUGH: "1"}
    wanted = replace(scene.wanted, settings=(*scene.wanted.settings, (ENOUGH, "1")))
    undo_leftovers(wanted, scene.context, sharded=True)
    assert scene.settings() == {("0", "1")}
