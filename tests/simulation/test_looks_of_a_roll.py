"""A step of a roll polls the shards that it concerns. But it ends only when every node's own view meets its condition."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.supervisor import FakeSupervisor
from tests.kit.simulation.simulations import VERSIONS, deploy, judge, planned, servers_for
from tests.kit.simulation.strategies import topology

from shardwright.errors import ApplyError
from shardwright.members.run_context import RunContext
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.converge import Outcome, converge
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner

FILES = {"appendonly": "yes"}


class Roll(FakeSupervisor):
    """A cluster whose files have a new setting. `full_looks` counts how often all were asked for CLUSTER NODES."""

    def __init__(self, shards: int, replicas: int = 1, product: str = "valkey") -> None:
        self.wanted = topology(shards, replicas, product)
        self.cluster: FakeCluster = servers_for(self.wanted, settings=FILES)
        deploy(self.wanted, self.cluster)
        self.cluster.clock.sleep(1)
        self.transport = self.cluster.transport()
        self.full_looks = 0
        self._ask, self.transport.ask = self.transport.ask, self._counted
        self.before_restart = id
        files = {**FILES, "databases": "32"}
        super().__init__(self.cluster, self.transport, product=product, version=VERSIONS[product], settings=files)

    def _counted(self, requests: Mapping, *, timeout: float) -> dict:
        asked = sum(("CLUSTER", "NODES") in commands for commands in requests.values())
        self.full_looks += asked == len(self.wanted.nodes)
        return self._ask(requests, timeout=timeout)

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        self.before_restart(nodes)
        return super().restart(nodes)

    def run(self) -> Outcome:
        return converge(self.wanted, RunContext(self.transport, self.cluster.clock, supervisor=self))

    def far_from(self, seat: Seat) -> list:
        """The servers of the last shard that this seat is not in."""
        shard = next(shard for shard in reversed(self.wanted.shards) if seat not in shard.members)
        return [self.cluster[member] for member in shard.members]


@pytest.mark.parametrize(("shards", "replicas", "product"), [(3, 1, "valkey"), (5, 1, "redis"), (3, 2, "valkey")])
def test_each_step_takes_one_or_two_full_looks(shards: int, replicas: int, product: str, monkeypatch) -> None:
    roll = Roll(shards, replicas, product)
    carry_out, looks = PhaseRunner.carry_out, Counter[int]()

    def counting(*arguments, **options):
        before = roll.full_looks
        state = carry_out(*arguments, **options)
        looks[roll.full_looks - before] += 1
        return state

    monkeypatch.setattr(PhaseRunner, "carry_out", counting)
    steps = len(planned(roll.run()))
    assert steps == shards * (replicas + 2)
    assert set(looks) <= {1, 2}
    assert roll.full_looks == 1 + sum(looks.elements()), "only the first plan needs a look of its own"
    assert judge(roll.wanted, roll.cluster) == []


def test_no_server_stops_before_all_nodes_know_the_last_step() -> None:
    roll = Roll(5)
    flaws = []
    roll.before_restart = lambda _: flaws.extend(judge(roll.wanted, roll.cluster))
    roll.run()
    assert len(roll.restarted) == 10
    assert [flaw for flaw in flaws if "sync-delay 0" not in flaw] == []


def test_a_crash_in_another_shard_holds_up_the_next_step_without_polling_all_nodes() -> None:
    roll = Roll(5)
    clock, moments, looks = roll.cluster.clock, [], []

    def crash_once(nodes: Collection[Seat]) -> None:
        moments.append(clock.now())
        if len(moments) == 1:
            roll.cluster.kill(roll.far_from(*nodes)[1])
            looks.append(roll.full_looks)
            clock.after(5.9, lambda: looks.append(roll.full_looks))
            clock.after(6.0, roll.start_dead)

    roll.before_restart = crash_once
    roll.run()
    assert moments[1] - moments[0] > 6.0
    assert looks[1] - looks[0] == 1


def test_a_wait_that_ends_in_vain_names_the_servers_of_all_shards() -> None:
    roll = Roll(5)
    lost = []

    def lose_two_replicas(nodes: Collection[Seat]) -> None:
        others = [shard for shard in roll.wanted.shards if nodes[0] not in shard.members]
        lost.extend(shard.members[1] for shard in others[-2:])
        for seat in lost:
            roll.cluster.kill(roll.cluster[seat])

    roll.before_restart = lose_two_replicas
    with pytest.raises(ApplyError) as failed:
        roll.run()
    assert len(roll.restarted) == 1
    assert [seat for seat in lost if str(seat) not in failed.value.message] == []
