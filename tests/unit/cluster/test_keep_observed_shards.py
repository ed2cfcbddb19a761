"""Who shares a shard, where zones were written into the cluster.yml of a cluster that runs already."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.simulation.stepwise import Stepwise

from shardwright.app.environment import topology_of
from shardwright.model.plan import Failover, Replicate
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.topology import Topology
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
