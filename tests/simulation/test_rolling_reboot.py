"""Rolling reboots of fake hosts under a writer. The hosts themselves notice if one goes down at a bad moment."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.strategies import topology
from tests.simulation.reboots import NEW, OLD, PATCH, Scene

from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.errors import ApplyError, PlanError
from shardwright.model.reboot import BootState, Note, Turn
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.modes.cluster.control.maintenance import ClusterMaintenance
from shardwright.modes.cluster.control.observation import observe
from shardwright.modes.cluster.topology import Topology


def long(*values: object) -> object:
    return pytest.param(*values, marks=pytest.mark.long)


def shared_hosts(replicas: int) -> Topology:
    """Three shards on three hosts: each host has a primary, and replicas."""
    wanted = topology(3, replicas)
    shards = []
    for number, shard in enumerate(wanted.shards):
        hosts = [f"host-{(number + n) % 3 + 1}" for n in range(1 + replicas)]
        members = tuple(Seat(f"{host}:{7000 + number}", host, host) for host in hosts)
        shards.append(replace(shard, members=members))
    return replace(wanted, shards=tuple(shards))


@pytest.mark.parametrize(
    "wanted", [topology(3, 1), long(shared_hosts(1)), long(shared_hosts(2))], ids=["6", "3x2", "3x3"]
)
@pytest.mark.parametrize(("product", "version"), [long("valkey", NEW), ("redis", "7.0.15")])
def test_each_host_goes_down_once_and_as_planned(wanted: Topology, product: str, version: str) -> None:
    scene = Scene(wanted, product, version)
    preview = "\n".join(scene.run())
    assert scene.counts() == {(1, 1)}
    assert re.findall(r"fail over from \S+ to [^\s,]+", preview) == scene.failovers
    scene.judged()


def test_the_next_host_waits_until_the_copies_of_the_last_are_on_disk() -> None:
    scene = Scene(shared_hosts(1), "redis", "7.0.15")
    scene.rewrite_seconds = 20
    scene.run()
    assert all(server.rewriting_until <= server.clock.now() for server in scene.cluster.servers)
    scene.judged()


def with_fast_clocks(monkeypatch: pytest.MonkeyPatch, is_fast: Callable[[str], bool]) -> None:
    """All servers report keys with a TTL. Those on some hosts report a time ten minutes ahead."""
    parse_view = observe.parse_view

    def parse(seat: Seat, *rest: object) -> object:
        view = parse_view(seat, *rest)
        return replace(view, load=replace(view.load, expiring=1, clock=1600.0 if is_fast(seat.host) else 1000.0))

    monkeypatch.setattr(observe, "parse_view", parse)


def test_no_primary_moves_to_a_fast_clock_if_another_replica_can_lead(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene(shared_hosts(2))
    with_fast_clocks(monkeypatch, lambda host: host == "host-2")
    scene.run()
    assert scene.counts() == {(1, 1)}
    assert scene.failovers
    assert not [step for step in scene.failovers if " to host-2" in step]


@pytest.mark.parametrize("boots", [0, 1], ids=["from the start", "after its reboot"])
def test_a_reboot_asks_if_only_a_fast_clock_can_lead(monkeypatch: pytest.MonkeyPatch, boots: int) -> None:
    scene = Scene(shared_hosts(1))
    with_fast_clocks(monkeypatch, lambda host: host == "host-1" and scene.hosts[host].boots >= boots)
    with pytest.raises(PlanError, match="evicts-keys: host-1"):
        scene.run()
    assert scene.hosts["host-1"].boots == boots
    assert not [step for step in scene.failovers if " to host-1" in step]


def test_a_preview_lists_each_step_of_a_host_and_touches_none() -> None:
    scene = Scene(shared_hosts(1))
    assert scene.execute(replace(PATCH, if_needed=True), dry=True)[:4] == [
        "host-1: would fail over from host-1:7000 to host-2:7000",
        "host-1: would patch",
        "host-1: would reboot if it asks for that",
        "host-1: would wait for its replicas",
    ]
    assert (scene.effects, scene.failovers) == (0, [])


def test_a_host_whose_failovers_change_nothing_is_not_touched(monkeypatch: pytest.MonkeyPatch) -> None:
    scene, asked = Scene(shared_hosts(1)), []
    monkeypatch.setattr(ClusterMaintenance, "fail_over", lambda _, step: asked.append(step))
    with pytest.raises(ApplyError, match=r"does-not-converge.*host-1 still has a primary"):
        scene.run()
    assert (len(asked), scene.counts()) == (9, {(0, 0)})


def test_a_primary_that_comes_back_during_the_patch_hands_over_again() -> None:
    scene = Scene(shared_hosts(1))
    host = scene.hosts["host-1"]
    patch, server = host.patch, host.servers[0]

    def patch_and_take_over(*, resumed: bool) -> None:
        patch(resumed=resumed)
        scene.cluster.transport().ask({server.seat: [("CLUSTER", "FAILOVER")]}, timeout=1)
        scene.cluster.clock.sleep(2)
        assert server.owned

    host.patch = patch_and_take_over
    scene.run()
    assert scene.counts() == {(1, 1)}
    scene.judged()


@pytest.mark.parametrize("effect", [8, *map(long, (2, 4, 5, 6, 7, 9, 10, 21, 22, 24, 25))])
def test_a_killed_run_is_resumed_without_repeating_a_host(effect: int) -> None:
    scene = Scene(shared_hosts(1))
    scene.kill_at = effect
    with pytest.raises(Killed):
        scene.run()
    scene.run()
    assert scene.counts() == {(1, 1)}
    scene.judged()


def test_a_run_that_is_killed_while_it_removes_the_notes_repeats_no_host() -> None:
    scene = Scene(shared_hosts(1))
    host = scene.hosts["host-2"]
    forget = host.forget

    def forget_and_die() -> None:
        host.forget = forget
        forget()
        raise Killed("between two removals")

    host.forget = forget_and_die
    with pytest.raises(Killed):
        scene.run()
    assert [host.note is None for host in scene.hosts.values()] == [True, True, False]
    scene.run()
    assert scene.counts() == {(1, 1)}
    scene.judged()


def test_the_last_host_is_patched_again_if_a_reinstall_has_taken_its_note() -> None:
    scene = Scene(shared_hosts(1))
    last = scene.hosts["host-2"]
    last.comes_back = False
    with pytest.raises(ApplyError, match="host-2"):
        scene.run()
    assert [host.patches for host in scene.hosts.values()] == [1, 1, 1]
    last.note, last.patches, last.comes_back = None, 0, True
    last.boot()
    scene.run()
    assert [host.patches for host in scene.hosts.values()] == [1, 1, 1]
    scene.judged()


@pytest.mark.parametrize("note", [Note("another", Turn.DONE, "1"), Note("patch", Turn.DONE, "1", age=2 * 24 * 3600)])
def test_another_command_or_an_old_run_is_not_resumed(note: Note) -> None:
    waiting = BootState("2", Note("patch", Turn.WAITING, "2"))
    assert earlier_turns({"a": BootState("1", note), "b": waiting}, PATCH) == {}


def test_the_run_stops_at_a_host_that_stays_down_and_continues_there() -> None:
    scene = Scene(shared_hosts(1))
    scene.hosts["host-1"].comes_back = False
    with pytest.raises(ApplyError, match="host-1"):
        scene.run()
    assert [host.patches for host in scene.hosts.values()] == [1, 0, 0]
    scene.hosts["host-1"].boot()
    scene.run()
    assert scene.counts() == {(1, 1)}
    scene.judged()


@pytest.mark.parametrize("asks", [True, long(False)], ids=["reboot", "restart"])
@pytest.mark.parametrize("wanted", [long(topology(3, 1)), shared_hosts(2)], ids=["6", "3x3"])
def test_a_primary_gets_a_new_engine_only_after_its_replicas(wanted: Topology, asks: bool) -> None:
    scene = Scene(wanted, version=OLD)
    for host in scene.hosts.values():
        host.offered, host.asks = NEW, asks
    breaches = set()

    def watch() -> None:
        for shard in wanted.shards:
            members = [scene.cluster[seat] for seat in shard.members]
            if any(s.owned and s.version == NEW for s in members) and sum(s.version == OLD for s in members) > 1:
                breaches.add(f"{shard.name}: two replicas are older than their primary")
            if leading.get(shard.name) == NEW and all(s.version == OLD for s in members if s.owned):
                breaches.add(f"{shard.name} went back to the old engine")
            leading[shard.name] = next((s.version for s in members if s.owned), leading.get(shard.name, OLD))

    leading: dict[str, str] = {}
    scene.cluster.clock.every(0.1, watch)
    scene.run(replace(PATCH, if_needed=True))
    assert {server.version for server in scene.cluster.servers} == {NEW}
    assert (scene.counts(), breaches) == ({(1, int(asks))}, set())
    scene.judged()


def test_a_host_whose_engine_is_held_back_is_not_rebooted_under_a_newer_primary() -> None:
    scene = Scene(topology(3, 1), version=OLD)
    for name in scene.hosts.keys() - {"host-1"}:
        scene.hosts[name].offered = NEW
    with pytest.raises(PlanError, match=r"host-1 has valkey 8\.1\.1, and could not copy host-2"):
        scene.run()
    assert scene.hosts["host-1"].boots == 0

    scene.hosts["host-1"].offered = NEW  # the hold is released
    scene.run()
    assert scene.hosts["host-1"].patches == 2
    assert {server.version for server in scene.cluster.servers} == {NEW}
    assert {host.boots for host in scene.hosts.values()} == {1}


def test_a_primary_never_hands_over_to_an_older_series() -> None:
    scene = Scene(topology(3, 1), version=OLD)
    primary = scene.hosts["host-1"]
    primary.servers[0].version = NEW
    scene.hosts = {"host-1": primary}
    with pytest.raises(PlanError, match="handover-to-older"):
        scene.run()
    assert (scene.effects, scene.failovers) == (0, [])


def test_without_a_command_only_hosts_that_ask_are_touched() -> None:
    scene = Scene(topology(3, 1))
    for host in scene.hosts.values():
        host.asks = False
    task = Task("if needed", patches=False, if_needed=True)
    assert (scene.run(task), scene.effects) == ([], 0)
    scene.hosts["host-3"].asks = True
    scene.run(task)
    assert [name for name, host in scene.hosts.items() if host.boots] == ["host-3"]
    scene.judged()


def test_shards_without_replicas_need_the_consent() -> None:
    scene = Scene(topology(3, 0))
    with pytest.raises(PlanError, match="restarts-without-replica"):
        scene.run()
    assert scene.effects == 0
    scene.run(allowed=("restarts-without-replica",))
    assert scene.counts() == {(1, 1)}


@pytest.mark.parametrize("replicas", [0, 1])
def test_servers_whose_files_are_gone_go_down_only_beside_a_replica(replicas: int) -> None:
    scene = Scene(topology(3, replicas))
    starts = dict.fromkeys(scene.wanted.nodes, StartState(0, storage_loss="its files were deleted"))
    scene.supervisor = SimpleNamespace(started=lambda: starts)
    with nullcontext() if replicas else pytest.raises(PlanError, match=r"restart-loses-keys.*its files were deleted"):
        scene.run(allowed=("restarts-without-replica",))
    assert scene.counts() == {(replicas, replicas)}


def test_a_pause_of_writes_needs_the_consent() -> None:
    scene = Scene(topology(3, 1))
    for server in scene.cluster.servers:
        server.settings["min-replicas-to-write"] = "1"
    with pytest.raises(PlanError, match="pauses-writes"):
        scene.run()
    assert scene.effects == 0
