"""The host at one end of a move by key is lost while slots are half moved. Its replica takes over, without the marks."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pytest
from redis.crc import key_slot
from tests.kit.failures.transports import Wrapping
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.hints.advice import advised
from tests.kit.loopback.promotions import promote_newest
from tests.kit.simulation.simulations import deploy, judge
from tests.kit.simulation.strategies import topology
from tests.kit.traffic.accounting import TransportClient
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import THREE, lost, write

from shardwright.errors import PlanError, ServersSilent
from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_fitted_state
from shardwright.modes.cluster.topology import Topology

KEYS = {f"k{n}": f"v{n}" for n in range(2000)}
each_end = pytest.mark.parametrize("end", ["source", "target"])


class Stopped(Exception):
    """The deploy was killed."""


class Striking(Wrapping):
    """A transport that loses a host after the first keys have moved. With `stops`, the deploy dies then, too."""

    def __init__(self, cluster: FakeCluster, victim: FakeServer, *, stops: bool = False) -> None:
        super().__init__(cluster.transport())
        self._cluster, self._victim, self._stops = cluster, victim, stops

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        answers = self._inner.ask(requests, timeout=timeout)
        if self._victim.running and any(c[0] == "MIGRATE" for batch in requests.values() for c in batch):
            self._cluster.clock.sleep(0.1)  # the replicas get these keys
            self._cluster.kill(self._victim, host_lost=True)
            if self._stops:
                raise Stopped
        return answers


def prepared(end: str, slots: int = 300) -> tuple[FakeCluster, Topology, FakeServer]:
    """A cluster with keys, a topology that moves so many slots, and the primary at that end of the move."""
    cluster = running(THREE)
    write(cluster, KEYS)
    target, source, other = THREE.shards
    shards = (replace(target, quota=target.quota + slots), replace(source, quota=source.quota - slots), other)
    members = (source if end == "source" else target).members
    return cluster, replace(quick(THREE), shards=shards), next(cluster[m] for m in members if cluster[m].owned)


@each_end
def test_the_run_leaves_all_keys_readable_before_it_reports_the_silent_node(end: str) -> None:
    cluster, wanted, victim = prepared(end)
    with pytest.raises(ServersSilent, match=str(victim.seat)):
        converge(wanted, RunContext(Striking(cluster, victim), cluster.clock))
    cluster.clock.sleep(5)
    others = [server for server in cluster.servers if server.running]
    assert [(server.ok, server.migrating, server.importing) for server in others] == [(True, {}, {})] * 5
    client = TransportClient(cluster.transport(), [server.seat for server in others])
    assert {key: client.get(key) for key in KEYS} == KEYS


def test_a_lost_target_is_not_taken_for_keys_that_are_too_large() -> None:
    """Every slot of the last window still has keys then."""
    cluster, wanted, victim = prepared("target", 120)
    moving = range(10_923 - 120, 10_923)
    dense = {key: "v" * 10_000 for key in map(str, range(200_000)) if key_slot(key.encode()) in moving}
    write(cluster, dense)
    with pytest.raises(ServersSilent, match=str(victim.seat)):
        converge(wanted, RunContext(Striking(cluster, victim), cluster.clock))
    assert lost(cluster, dense) == []


@each_end
@pytest.mark.parametrize("fate", ["start", "wipe"], ids=["comes back", "is replaced"])
def test_the_next_run_finishes_a_move_that_died_with_the_host(end: str, fate: str) -> None:
    cluster, wanted, victim = prepared(end)
    with pytest.raises(Stopped):
        converge(wanted, RunContext(Striking(cluster, victim, stops=True), cluster.clock))
    cluster.clock.sleep(20)
    getattr(cluster, fate)(victim)
    outcome, _ = deploy(wanted, cluster)
    cluster.clock.sleep(5)
    assert lost(cluster, KEYS) + judge(outcome.topology, cluster) == []


@pytest.mark.parametrize("replicas", [1, 2])
def test_the_first_keys_of_a_new_shard_are_kept_although_no_replica_can_take_over(replicas: int) -> None:
    three, four = (replace(topology(shards, replicas), product="redis", live=THREE.live) for shards in (3, 4))
    cluster, wanted = running(three), quick(four)
    first_slots = {f"k{n}": "v" for n in range(200_000) if key_slot(f"k{n}".encode()) in range(4096, 4099)}
    write(cluster, first_slots)
    for seat in sorted({*wanted.nodes} - {*cluster.seats}):
        cluster.add(seat)
    shards = read_fitted_state(wanted, cluster.transport())[0].shards
    victim, replica, *_ = next([cluster[m] for m in s.members] for s in shards if not cluster[s.primary].peers)
    with pytest.raises(ServersSilent) as silent:
        converge(wanted, RunContext(Striking(cluster, victim), cluster.clock))
    assert f"its replica {replica.seat} has the" in silent.value.message
    assert len(replica.store.slots()) == 1, "only the keys of one slot are in danger"
    cluster.clock.sleep(20)
    cluster.wipe(victim)
    with pytest.raises(PlanError) as refused:
        deploy(wanted, cluster)
    assert advised("stray-keys", str(refused.value), "shardwright").startswith("shardwright deploy")
    assert promote_newest(wanted, cluster.transport(), cluster.clock) == {replica.seat.name: False}
    outcome, _ = deploy(wanted, cluster)
    cluster.clock.sleep(5)
    assert lost(cluster, first_slots) + judge(outcome.topology, cluster) == []
