"""Rolling restarts and upgrades on fake servers under a writer, killed anywhere: nothing is lost, and it ends the same."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace

import pytest
from tests.kit.fake_cluster.supervisor import FakeSupervisor
from tests.kit.fake_cluster.transport import FakeTransport, Killed
from tests.kit.simulation.simulations import CALM
from tests.kit.simulation.strategies import Network, topology
from tests.simulation.rolling_scene import AT_START, BASE, Scene, Watched

from shardwright.errors import PlanError, ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.run import preview_plan

EFFECTS = 9
"""Of three shards with a replica each: six restarts, three failovers; beside them, news that is passed on."""
CHANGES = [
    pytest.param(("valkey", "9.1.2"), ("valkey", "9.1.2"), id="setting"),
    pytest.param(("valkey", "8.1.1"), ("valkey", "9.1.2"), id="valkey"),
    pytest.param(("redis", "7.0.15"), ("valkey", "8.0.1"), id="engine"),
]


@pytest.mark.parametrize(("runs", "becomes"), CHANGES)
@pytest.mark.parametrize(("replicas", "pods"), [(1, True), (2, False)], ids=["pods", "hosts"])
def test_every_server_is_restarted_once_and_no_write_is_lost(
    runs: tuple[str, str], becomes: tuple[str, str], replicas: int, pods: bool
) -> None:
    """Servers in pods come back at other addresses."""
    scene = Scene(topology(3, replicas, pods=pods), runs, becomes)
    transport = scene.cluster.transport()
    supervisor = scene.supervisor(transport)
    scene.run(transport, supervisor)
    assert transport.effects >= EFFECTS
    assert sorted(supervisor.restarted) == sorted(scene.cluster.seats)
    assert scene.writer.account.longest_gap < 1.0
    scene.judged()


def test_a_replica_that_loses_a_key_during_the_run_is_copied_again_before_it_takes_over() -> None:
    scene = Scene(topology(3, 1), ("valkey", "9.1.2"), ("valkey", "9.1.2"))
    transport = scene.cluster.transport()
    supervisor = scene.supervisor(transport)
    damaged = []

    def lose_keys() -> None:
        """When all replicas are back, in the shard whose turn is last."""
        replica = scene.cluster[scene.topology.shards[-1].members[1]]
        if not damaged and len(supervisor.restarted) > 3 and replica.copying.up:
            damaged.append(replica)
            replica.store.clear()

    scene.cluster.clock.every(0.02, lose_keys)
    with pytest.raises(PlanError, match=r"recopies-replica: .* differs from its primary"):
        scene.run(transport, supervisor)
    assert damaged[0].myself.replica
    scene.roll(allowed=("recopies-replica",))
    scene.judged()


@pytest.mark.parametrize("number", range(6))
def test_a_new_setting_and_a_new_address_of_a_server_in_one_deploy(number: int) -> None:
    """Its peers look for it at the old address until it announces the new one."""
    scene = Scene(topology(3, 1, pods=True), ("valkey", "9.1.2"), ("valkey", "9.1.2"))
    scene.cluster.readdress(scene.cluster[number])
    _, supervisor = scene.roll()
    assert sorted(supervisor.restarted) == sorted(scene.cluster.seats)
    scene.judged()


@pytest.mark.parametrize("seed", range(3))
def test_over_a_slow_network_with_more_shards(seed: int) -> None:
    scene = Scene(topology(4, 1), ("redis", "7.0.15"), ("valkey", "8.0.1"), Network(seed, (0.0002, 0.02), 0.0))
    scene.roll()
    scene.judged()


KILLS = [*(("middle", n) for n in range(1, 15)), *(("reply", n) for n in range(4, 15, 2))]
"""`test_ended_runs.py` has the kills between two effects."""


@pytest.mark.parametrize(("mode", "number"), KILLS)
@pytest.mark.sampled(5)
def test_killed_at_any_effect_of_a_change_of_engine_and_run_again(number: int, mode: str) -> None:
    """Also between a failover and its restart, and between a stop and its start: a deploy starts who does not run.

    Every second one in pods.
    """
    pods = number % 2 == 0
    scene = Scene(topology(3, 1, pods=pods), ("redis", "7.0.15"), ("valkey", "8.0.1"))
    transport = scene.cluster.transport()
    if mode == "reply":
        transport.lose_reply(number)
    with suppress(Killed, ShardwrightError):
        scene.run(transport, scene.supervisor(transport, number if mode == "middle" else 0))
    scene.supervisor(transport).start_dead()
    scene.roll()
    scene.judged()


def test_a_crash_between_the_files_and_the_restart_starts_the_new_engine_and_the_deploy_goes_on() -> None:
    """The crashed primary comes back by its service manager as the new engine, whom its old replica can't copy."""
    scene = Scene(topology(3, 1), ("redis", "7.0.15"), ("valkey", "8.0.1"))
    victim = next(server for server in scene.cluster.servers if server.owned)
    scene.cluster.kill(victim)
    scene.supervisor(scene.cluster.transport()).start_dead()
    scene.cluster.clock.sleep(20)
    scene.roll()
    scene.judged()


@pytest.mark.parametrize(("when", "replicas"), [(0.1, 1), (1.0, 1), (2.0, 1), (3.0, 1), (1.0, 2), (3.0, 2)])
@pytest.mark.sampled(2)
def test_a_failover_in_the_middle_of_a_rolling_restart(when: float, replicas: int) -> None:
    """A server that dies on the way is started by its service manager; a primary's part goes to its replica meanwhile."""
    scene = Scene(topology(3, replicas), ("valkey", "8.1.1"), ("valkey", "9.1.2"))
    helper = scene.supervisor(scene.cluster.transport())

    def crash() -> None:
        running = [server for server in scene.cluster.servers if server.owned and server.running]
        if running:
            scene.cluster.kill(running[-1])
            scene.cluster.clock.after(8.0, helper.start_dead)

    scene.cluster.clock.after(when, crash)
    scene.roll()
    assert helper.restarted, "the run has ended without the crashed server"
    scene.cluster.clock.sleep(30)
    scene.roll()
    scene.judged()


def test_nobody_else_is_stopped_while_one_has_not_caught_up() -> None:
    """The first that is restarted is cut off from its primary for a while: linked by no view, and behind."""
    scene = Scene(topology(3, 1), ("valkey", "8.1.1"), ("valkey", "9.1.2"))
    times: list[float] = []

    class Cutting(Watched):
        def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
            times.append(scene.cluster.clock.now())
            done = super().restart(nodes)
            if len(times) == 1:
                replica = scene.cluster[next(iter(nodes))]
                primary = next(s for s in scene.cluster.servers if s.id == replica.myself.primary_id)
                scene.cluster.cut(replica, primary)
                scene.cluster.clock.after(8.0, scene.cluster.heal)
            return done

    transport = scene.cluster.transport()
    cutting = Cutting(scene.cluster, transport, scene.topology, product="valkey", version="9.1.2", settings=AT_START)
    scene.run(transport, cutting)
    assert times[1] - times[0] > 8.0
    scene.judged()


def test_a_shard_without_replica_is_restarted_only_by_consent_one_at_a_time() -> None:
    scene = Scene(topology(3, 0), ("valkey", "9.1.2"), ("valkey", "9.1.2"))
    with pytest.raises(PlanError) as refused:
        scene.roll()
    assert refused.value.code == "hazard-not-allowed"
    assert "restarts-without-replica" in str(refused.value)
    transport = scene.cluster.transport()
    calls: list[int] = []

    class Counting(FakeSupervisor):
        def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
            calls.append(len(nodes))
            assert all(server.running for server in scene.cluster.servers)
            return super().restart(nodes)

    supervisor = Counting(
        scene.cluster, transport, product=scene.becomes[0], version=scene.becomes[1], settings=AT_START
    )
    context = RunContext(transport, scene.cluster.clock, allowed=("restarts-without-replica",), supervisor=supervisor)
    converge(scene.topology, context)
    assert calls == [1, 1, 1]
    scene.judged()


@pytest.mark.parametrize(
    ("runs", "becomes", "code"),
    [
        (("valkey", "9.1.2"), ("valkey", "8.1.1"), "downgrades"),
        (("valkey", "8.1.1"), ("redis", "8.0.2"), "upgrade-path"),
        (("redis", "7.4.1"), ("valkey", "9.1.2"), "upgrade-path"),
        (("redis", "6.2.7"), ("redis", "7.2.4"), "upgrade-path"),
    ],
)
def test_a_change_without_a_way_is_refused_and_nothing_is_touched(
    runs: tuple[str, str], becomes: tuple[str, str], code: str
) -> None:
    scene = Scene(topology(3, 1), runs, becomes)
    transport = scene.cluster.transport()
    supervisor = scene.supervisor(transport)
    with pytest.raises(PlanError) as refused:
        scene.run(transport, supervisor)
    assert refused.value.code == code
    assert (transport.effects, supervisor.restarted) == (0, [])


def test_what_a_server_refuses_to_take_live_it_gets_by_a_restart() -> None:
    scene = Scene(topology(3, 1), ("valkey", "9.1.2"), ("valkey", "9.1.2"))
    settings_ = (("appendonly", "yes"), ("maxmemory-policy", "allkeys-lru"))
    scene.topology = replace(scene.topology, settings=settings_)
    transport = scene.cluster.transport()
    stubborn = _Stubborn(transport, "maxmemory-policy")
    supervisor = FakeSupervisor(
        scene.cluster,
        transport,
        product="valkey",
        version="9.1.2",
        settings={**BASE, "maxmemory-policy": "allkeys-lru"},
    )
    converge(scene.topology, RunContext(stubborn, scene.cluster.clock, supervisor=supervisor))  # type: ignore[arg-type]
    assert {server.settings["maxmemory-policy"] for server in scene.cluster.servers} == {"allkeys-lru"}
    assert sorted(supervisor.restarted) == sorted(scene.cluster.seats)
    assert scene.writer.check().lost == ()


class _Stubborn:
    """A transport to servers that take a setting only at their start."""

    def __init__(self, inner: FakeTransport, name: str) -> None:
        self._inner, self._name = inner, name

    def __getattr__(self, name: str) -> object:
        return getattr(self._inner, name)

    def ask(self, requests: Mapping[Seat, Collection[tuple[object, ...]]], *, timeout: float) -> object:
        turned = {
            e: [("CONFIG", "SET", "databases", "9") if c[:3] == ("CONFIG", "SET", self._name) else c for c in batch]
            for e, batch in requests.items()
        }
        return self._inner.ask(turned, timeout=timeout)  # type: ignore[arg-type]


def test_with_a_plan_that_was_read_only_its_restarts_are_done() -> None:
    """A newer build lies on all hosts, which whoever only asks the servers does not see."""
    scene = Scene(topology(3, 1), ("valkey", "9.1.1"), ("valkey", "9.1.2"))
    scene.topology = replace(scene.topology, versions="9.1", settings=(("appendonly", "yes"),))
    transport = scene.cluster.transport()
    build = Watched(scene.cluster, transport, scene.topology, product="valkey", version="9.1.2", settings=BASE)
    context = RunContext(transport, scene.cluster.clock, scene.cluster.prober(), supervisor=build)
    seen = preview_plan(scene.topology, replace(context, supervisor=None))
    read = SavedPlan("test", "", "", "", "", seen.made.fingerprint, seen.basis, ())
    replica = next(server.seat for server in scene.cluster.servers if not server.owned)
    for steps, restarted in (((), []), ((f"restart {replica}: it is old",), [replica])):
        converge(scene.topology, context, saved_plan=replace(read, steps=steps))
        assert build.restarted == restarted
    converge(scene.topology, context)
    assert len(build.restarted) == 6


@pytest.mark.parametrize(("planned", "allowed"), [(False, False), (False, True), (True, False), (True, True)])
def test_a_saved_plan_restarts_servers_only_if_it_and_its_run_may(planned, allowed):
    scene = Scene(topology(3, 1), ("valkey", "9.1.1"), ("valkey", "9.1.2"))
    scene.topology = replace(scene.topology, versions="9.1.2", settings=(("appendonly", "yes"),))
    transport = scene.cluster.transport()
    build = Watched(scene.cluster, transport, scene.topology, product="valkey", version="9.1.2", settings=BASE)
    context = RunContext(transport, scene.cluster.clock, scene.cluster.prober(), restart=planned)
    seen = preview_plan(scene.topology, context)
    saved = SavedPlan("test", "", "", "", "", seen.made.fingerprint, seen.basis, tuple(map(str, seen.made.steps)))
    assert len(saved.restarts) == (6 if planned else 0)
    converge(scene.topology, replace(context, supervisor=build, restart=allowed), saved_plan=saved)
    assert len(build.restarted) == (6 if planned and allowed else 0)


@pytest.mark.parametrize(("delay", "is_awaited"), [("5", False), ("8", True)], ids=["default", "chosen"])
def test_a_restarted_replica_does_not_wait_for_others_to_share_its_sync(delay: str, is_awaited: bool) -> None:
    """Until it has synced, its readers get old values."""
    scene = Scene(topology(3, 1), ("valkey", "9.1.2"), ("valkey", "9.1.2"))
    live = dict(scene.topology.live) | {"repl-diskless-sync-delay": delay}
    scene.topology = replace(scene.topology, live=tuple(live.items()))
    stale = Counter[str]()

    def look() -> None:
        stale.update(s.seat.name for s in scene.cluster.servers if s.running and not s.owned and not s.copying.up)

    scene.cluster.clock.every(0.1, look)
    transport = scene.cluster.transport()
    files = {**AT_START, **live}
    supervisor = Watched(scene.cluster, transport, scene.topology, product="valkey", version="9.1.2", settings=files)
    outcome = scene.run(transport, supervisor)
    assert sorted(supervisor.restarted) == sorted(scene.cluster.seats)
    assert {stale[seat.name] >= 50 for seat in scene.cluster.seats} == {is_awaited}
    assert {server.settings["repl-diskless-sync-max-replicas"] for server in scene.cluster.servers} == {"0"}
    assert "max-replicas" not in str(outcome.phases), "a later phase had to undo it"


@pytest.mark.parametrize("seed", [0, 1])
def test_a_handover_ends_only_when_all_nodes_know_of_it(seed: int) -> None:
    """Only that wait spreads the news. Without it, Redis takes up to half a node timeout, in a phase that no plan has."""
    slow_links = replace(CALM, seed=seed, delay=(0.005, 0.03))
    scene = Scene(topology(3, 1), ("redis", "7.0.15"), ("redis", "7.0.15"), slow_links)
    outcome, _ = scene.roll()
    assert "wait for all nodes" not in [phase.name for phase in outcome.phases]
    scene.judged()
