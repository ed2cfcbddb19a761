"""Somebody fails the source of a move over while it hands its slots over: at every moment, in fractions of a millisecond.

On Redis, a primary that loses its last slots to two others at once deletes the keys of what it lost and tells nobody.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

import pytest
from tests.kit.failures.transports import Wrapping
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.simulation.simulations import deploy, judge
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import THREE, lost, write

from shardwright.errors import PlanError
from shardwright.members.run_context import RunContext
from shardwright.model.plan import ForceFullResync
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command
from shardwright.modes.cluster.control.converge import converge

MOMENTS = [n / 2000 for n in range(2, 9)]
"""Seconds between the failover and the handing over: messages take up to 2 ms."""


class Meddling(Wrapping):
    """A transport that calls `meddle` before slots go to a new owner for the first time."""

    def __init__(self, cluster: FakeCluster, meddle: Callable[[], None]) -> None:
        super().__init__(cluster.transport())
        self._meddle = meddle
        self.meddled = False

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        hands_over = any(
            c[:2] == ("CLUSTER", "SETSLOT") and c[3] == "NODE" for batch in requests.values() for c in batch
        )
        if hands_over and not self.meddled:
            self.meddled = True
            self._meddle()
        return self._inner.ask(requests, timeout=timeout)


@pytest.mark.parametrize("drained", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_failover_in_the_moment_of_handing_over_loses_no_key(drained: bool) -> None:
    wrong = {after: problems for after in MOMENTS if (problems := run(after, drained=drained))}
    assert wrong == {}


def test_a_primary_that_such_a_failover_left_empty_becomes_a_replica_with_all_keys_before_it_leads() -> None:
    """Somebody else moved the slots, without our care for the source."""
    found = [run_elsewhere(after) for after in MOMENTS]
    assert {problems for problems, _ in found} == {()}
    assert any(parted for _, parted in found), "the source was never left behind: this says nothing"


def test_an_emptied_primary_that_resynced_before_any_deploy_looked_is_copied_again():
    """Redis can make it a replica by itself. It then claims to be in sync, without any key."""
    emptied = 0
    for after in MOMENTS:
        cluster, keys, source = fail_over_during_move(after)
        if source.owned or source.myself.replica:
            continue
        successor = next(cluster[seat] for seat in THREE.shards[1].members if cluster[seat] is not source)
        cluster.transport().ask({source.seat: [("CLUSTER", "REPLICATE", successor.id)]}, timeout=1)
        cluster.clock.sleep(5)
        if source.store.values() == successor.store.values():
            continue
        emptied += source.copying.up
        with pytest.raises(PlanError, match="recopies-replica"):
            deploy(quick(THREE), cluster)
        deploy(quick(THREE), cluster, allowed=("recopies-replica",))
        cluster.clock.sleep(5)
        assert (lost(cluster, keys), source.store.values()) == ([], successor.store.values())
    assert emptied, "no replica was left without its keys: this says nothing"


def fail_over_during_move(after):
    """Somebody else moves slots. Returns the cluster, its keys, and the source of the move."""
    cluster = running(THREE)
    source, replica = ends(cluster)
    target = cluster[THREE.shards[0].members[0]]
    keys = {f"k{n}": f"v{n}" for n in range(300)}
    write(cluster, keys)
    other = cluster.transport()
    held = source.store.slots()
    free = [slot for slot in range(16384) if source.owned >> slot & 1 and slot not in held][:20]
    other.ask({target.seat: [("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id) for slot in free]}, timeout=1)
    other.ask({source.seat: [("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id) for slot in free]}, timeout=1)
    other.ask({replica.seat: [("CLUSTER", "FAILOVER")]}, timeout=1)
    cluster.clock.sleep(after)
    other.ask({target.seat: [("CLUSTER", "SETSLOT", slot, "NODE", target.id) for slot in free]}, timeout=1)
    cluster.clock.sleep(5)
    return cluster, keys, source


def run_elsewhere(after: float) -> tuple[tuple[str, ...], bool]:
    """What is wrong once a deploy has repaired what it found, and whether a history had to be parted."""
    cluster, keys, _ = fail_over_during_move(after)
    outcome, _ = deploy(replace(quick(THREE), even_primaries=True), cluster)
    cluster.clock.sleep(5)
    quotas = [problem for problem in judge(outcome.topology, cluster) if "slots, wanted" not in problem]
    parted = any(isinstance(step, ForceFullResync) for phase in outcome.phases for step in phase.steps)
    return (*lost(cluster, keys), *quotas), parted


def ends(cluster: FakeCluster) -> tuple[FakeServer, FakeServer]:
    """Primary and replica of the second shard."""
    one, other = (cluster[node] for node in THREE.shards[1].members)
    return (other, one) if one.myself.replica else (one, other)


def run(after: float, *, drained: bool) -> list[str]:
    """What is wrong once a move was met by a failover that many seconds before."""
    cluster = running(THREE)
    cluster.random.seed(0)  # the delays of what follows are to be the same, whatever forming took
    one, two, three = THREE.shards
    _, replica = ends(cluster)
    keys = {f"k{n}": f"v{n}" for n in range(300)}
    write(cluster, keys)
    fewer = (replace(one, quota=8192), replace(three, quota=8192))
    shifted = (replace(one, quota=one.quota + 300), replace(two, quota=two.quota - 300), three)
    wanted = replace(quick(THREE), shards=shifted)
    if drained:
        wanted = replace(wanted, shards=fewer, spares=two.members)

    def meddle() -> None:
        other = cluster.transport()
        assert other.ask({replica.seat: [("CLUSTER", "FAILOVER")]}, timeout=1)[replica.seat] == [b"OK"]
        cluster.clock.sleep(after)

    transport = Meddling(cluster, meddle)
    outcome = converge(wanted, RunContext(transport, cluster.clock, allowed=["moves-most-slots"]))
    cluster.clock.sleep(5)
    assert transport.meddled
    return lost(cluster, keys) + judge(outcome.topology, cluster)
