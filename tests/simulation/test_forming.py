"""Converging on fake servers: from fresh ones, over bad networks, killed anywhere; it ends in the same proved cluster."""

from __future__ import annotations

import os

import pytest
from hypothesis import given
from hypothesis import strategies as st
from tests.kit.examples import examples
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, interrupted, judge, servers_for, shape, watch_owners
from tests.kit.simulation.strategies import BROKEN_CONNECTIONS, Fault, Network, faults, networks, topologies, topology

from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.proof import verify_only
from shardwright.modes.cluster.topology import Topology

THREE = topology(3, 1)
quickly = examples(25)


def effects_of(wanted: Topology) -> int:
    return deploy(wanted, servers_for(wanted))[1].effects


EFFECTS = effects_of(THREE)


class MortalClock:
    """The deployer's clock; it dies in its first sleep that ends after `death`."""

    def __init__(self, clock: VirtualClock, death: float) -> None:
        self._clock, self._death = clock, death

    def now(self) -> float:
        return self._clock.now()

    def sleep(self, seconds: float) -> None:
        self._clock.sleep(seconds)
        if self._clock.now() > self._death:
            raise Killed


@quickly
@given(topologies(), networks())
def test_fresh_servers_become_the_topology_and_a_second_run_changes_nothing(wanted: Topology, network: Network) -> None:
    cluster = servers_for(wanted, network)
    breaches = watch_owners(cluster)
    deploy(wanted, cluster)
    assert judge(wanted, cluster) == []
    again, transport = deploy(wanted, cluster)
    assert not again.changed
    assert transport.effects == 0
    assert breaches == []


@pytest.fixture(scope="module")
def undisturbed() -> object:
    reference = servers_for(THREE)
    deploy(THREE, reference)
    return shape(THREE, reference)


@pytest.mark.parametrize("mode", BROKEN_CONNECTIONS)
@pytest.mark.parametrize("number", range(1, EFFECTS + 1))
@pytest.mark.sampled(20)
def test_cut_off_in_every_effect_the_next_run_ends_the_same(number: int, mode: str, undisturbed: object) -> None:
    cluster = servers_for(THREE)
    breaches = watch_owners(cluster)
    interrupted(THREE, cluster, Fault(number, mode))
    deploy(THREE, cluster)
    assert judge(THREE, cluster) == []
    assert shape(THREE, cluster) == undisturbed
    assert deploy(THREE, cluster)[1].effects == 0
    assert breaches == []


def test_killed_at_any_moment_the_next_run_ends_whole() -> None:
    for moment in range(1, 100):
        cluster = servers_for(THREE)
        mortal = MortalClock(cluster.clock, moment * 0.04)
        try:
            converge(THREE, RunContext(cluster.transport(), mortal, cluster.prober()))
            break
        except Killed:
            deploy(THREE, cluster)
        assert judge(THREE, cluster) == [], f"killed at {moment * 0.04:.2f} s"
    assert moment > 20


@quickly
@given(topologies((3, 6)), networks(), st.data())
def test_killed_several_times_in_a_row_the_last_run_ends_whole(
    wanted: Topology, network: Network, data: st.DataObject
) -> None:
    cluster = servers_for(wanted, network)
    breaches = watch_owners(cluster)
    for fault in data.draw(st.lists(faults(4 * len(wanted.nodes)), min_size=1, max_size=3)):
        interrupted(wanted, cluster, fault)
        cluster.clock.sleep(data.draw(st.sampled_from([0.0, 0.3, 5.0, 60.0])))
    deploy(wanted, cluster)
    assert judge(wanted, cluster) == []
    assert deploy(wanted, cluster)[1].effects == 0
    assert breaches == []


def test_elections_stay_off_until_all_nodes_know_the_roles() -> None:
    """The last kill leaves a cluster that reports ok, with one node that does not know the primary of a replica."""
    wanted = topology(5, 2)
    cluster = servers_for(wanted, Network(2, (0.0002, 0.0018358971611370427), 0.0))
    for effect, pause in ((5, 0.0), (1, 0.3), (45, 0.0)):
        interrupted(wanted, cluster, Fault(effect, "before"))
        cluster.clock.sleep(pause)
    assert any("has an old picture" in fault for fault in judge(wanted, cluster))
    deploy(wanted, cluster)
    assert judge(wanted, cluster) == []


# Redis too, once the test below holds: a lost PONG leaves the same one-sided acquaintance.
@quickly
@given(topologies((3, 5), (0, 1), ("valkey",)), networks(loss=0.1, slowest=0.1))
def test_a_slow_and_lossy_bus_costs_runs_and_time_but_not_the_end(wanted: Topology, network: Network) -> None:
    """A run may fail with a reason. Then the next one goes on."""
    cluster = servers_for(wanted, network)
    breaches = watch_owners(cluster)
    for _ in range(6):
        try:
            deploy(wanted, cluster)
            break
        except ApplyError as error:
            assert error.code in ("nodes-disagree", "wait-timed-out")  # noqa: PT017
    assert judge(wanted, cluster) == []
    assert deploy(wanted, cluster)[1].effects == 0
    assert breaches == []


def test_introductions_are_repeated_if_servers_can_not_reach_each_other_yet() -> None:
    """As on Kubernetes, where new Services take some seconds to work on every node. A server gives up a MEET earlier."""
    cluster = servers_for(THREE)
    for server in cluster.servers:
        cluster.isolate(server)
    cluster.clock.after(10, cluster.heal)
    converge(THREE, RunContext(cluster.transport(), cluster.clock))
    assert judge(THREE, cluster) == []


def test_a_replica_that_is_known_but_knows_nobody_is_introduced_again() -> None:
    """Seen on real Redis 7.0 too: meet two fresh servers, CLUSTER RESET SOFT one of them, converge: stuck for ever."""
    wanted = topology(3, 1, "redis")
    cluster = servers_for(wanted)
    primary, replica = wanted.shards[0].members
    transport, at = cluster.transport(), cluster.endpoint(primary)
    transport.ask({replica: [("CLUSTER", "MEET", at.host, at.port, at.bus_port)]}, timeout=1)
    cluster.clock.sleep(1)
    assert transport.ask({replica: [("CLUSTER", "RESET", "SOFT")]}, timeout=1)[replica] == [b"OK"]
    deploy(wanted, cluster)
    assert judge(wanted, cluster) == []


def test_verify_agrees_with_an_independent_check() -> None:
    cluster = servers_for(THREE)
    context = RunContext(cluster.transport(), cluster.clock)
    assert not verify_only(THREE, context).report.healthy
    deploy(THREE, cluster)
    proof = verify_only(THREE, context)
    errors = [f for f in proof.report.findings if f.severity.value == "error"]
    assert errors == []


def test_a_large_cluster_is_planned_and_carried_out() -> None:
    """`SHARDWRIGHT_SIM_NODES=1000` for the size of the documentation; takes minutes then."""
    nodes = int(os.environ.get("SHARDWRIGHT_SIM_NODES", "60"))
    wanted = topology(nodes // 2, 1)
    cluster = servers_for(wanted, gossip="instant")
    deploy(wanted, cluster)
    assert judge(wanted, cluster) == []
    assert deploy(wanted, cluster)[1].effects == 0
