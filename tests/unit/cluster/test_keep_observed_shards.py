"""Which servers share a shard after a running cluster has got zones, or fewer replicas."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import pytest
from tests.kit.simulation.stepwise import Stepwise

from shardwright.app.environment import topology_of
from shardwright.model.plan import Failover, Replicate
from shardwright.model.seat import Seat
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, HostSpec, Product


def topology(zones: str, spread: Domain) -> Topology:
    hosts = tuple(HostSpec(f"h{n}", f"10.0.0.{n}", (6379,), zone=z) for n, z in enumerate(zones, start=1))
    spec = ClusterSpec("zoned", EngineChoice(Product.VALKEY), 3, len(zones) // 3 - 1, hosts, spread=spread)
    return replace(topology_of(spec), settings=())


def formed(wanted: Topology) -> Stepwise:
    world = Stepwise(wanted.nodes)
    while phases := plan(wanted, world.state(wanted)).phases:
        world.run(phases[0].steps)
    return world


@pytest.mark.parametrize("zones", ["abbcac", "aabbcc", "abccba", "aaabbb", "aaabbbccc", "abcabcabc", "abbcca"])
def test_replicas_change_places_until_zones_are_apart(zones: str) -> None:
    """The cluster was formed while nobody knew of zones."""
    world = formed(topology("x" * len(zones), Domain.HOST))
    state = world.state(topology(zones, Domain.ZONE))
    fitted = keep_observed_shards(topology(zones, Domain.ZONE), state)
    for shard in fitted.shards:
        assert len({member.zone for member in shard.members}) == len(shard.members), shard
        assert state.nodes[shard.primary].slots, "who leads stays where it is"
    made = plan(fitted, state)
    assert {type(step) for step in made.steps} <= {Replicate, Failover}
    for phase in made.phases:
        world.run(phase.steps)
    after = world.state(fitted)
    assert plan(keep_observed_shards(topology(zones, Domain.ZONE), after), after).empty


@pytest.mark.parametrize(
    ("better", "worse"),
    [
        pytest.param(Seat("better", "h2", "b", "r1"), Seat("worse", "h3", "a", "r2"), id="zone"),
        pytest.param(Seat("better", "h2", "a", "r2"), Seat("worse", "h3", "a", "r1"), id="rack"),
        pytest.param(Seat("better", "h2", "a", "r1"), Seat("worse", "h1", "a", "r1"), id="host"),
        pytest.param(Seat("better", "h2", "b", in_primary_zone=True), Seat("worse", "h3", "c"), id="primary zone"),
    ],
)
def test_the_replica_that_stays_is_the_one_in_another_domain(better: Seat, worse: Seat) -> None:
    primary = Seat("primary", "h1", "a", "r1")

    def one_shard(members: tuple[Seat, ...], spares: tuple[Seat, ...] = ()) -> Topology:
        return replace(topology("abc", Domain.NONE), shards=(Shard("shard-1", members, 16384),), spares=spares)

    world = formed(one_shard((primary, replace(better, in_primary_zone=False), worse)))
    for placed, spare in permutations((better, worse)):
        wanted = one_shard((primary, placed), (spare,))
        fitted = keep_observed_shards(wanted, world.state(wanted))
        assert fitted.shards[0].members == (primary, better)
        assert fitted.spares == (worse,)
