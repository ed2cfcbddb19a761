"""Seats whose shard the platform has fixed, as StatefulSets do: placement keeps that, and proves the failure domains."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.simulation.stepwise import Stepwise

from shardwright.errors import PlanError, SpecError
from shardwright.model.seat import Seat
from shardwright.modes.cluster.cluster_drift import cluster_differences
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards
from shardwright.modes.cluster.placement import place
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.platform_shards import require_apart
from shardwright.spec.model import ClusterSpec, Domain, EngineChoice, Product

ZONES = "abc"


def spec(shards: int = 3, spread: Domain = Domain.ZONE) -> ClusterSpec:
    return ClusterSpec("pods", EngineChoice(Product.VALKEY), shards, 1, (), spread=spread)


def pods(shards: int = 3, size: int = 2) -> list[Seat]:
    """Each shard's pods in zones that differ, on nodes of their own."""
    return [
        Seat(f"cache-{n}-{m}", f"node-{n}-{m}", zone=ZONES[(n + m) % 3], shard=f"cache-{n}")
        for n in range(shards)
        for m in range(size)
    ]


def test_the_platforms_shards_are_kept_and_primaries_are_spread_over_zones() -> None:
    topology = place(spec(), pods())
    assert {s.name: {m.name for m in s.members} for s in topology.shards} == {
        f"cache-{n}": {f"cache-{n}-0", f"cache-{n}-1"} for n in range(3)
    }
    assert {shard.primary.zone for shard in topology.shards} == {*ZONES}
    assert sum(shard.quota for shard in topology.shards) == 16_384
    assert topology.spares == ()


def test_members_of_a_fixed_shard_in_one_zone_are_refused_by_name() -> None:
    seats = [replace(seat, zone="a") if seat.shard == "cache-1" else seat for seat in pods()]
    with pytest.raises(PlanError) as raised:
        require_apart(place(spec(), seats))
    assert raised.value.code == "seats-together"
    assert "cache-1-0 and cache-1-1" in raised.value.message
    assert "zone (a)" in raised.value.message
    require_apart(place(spec(spread=Domain.HOST), seats))
    require_apart(place(spec(spread=Domain.NONE), seats))


def test_unknown_zones_are_not_taken_for_one_zone() -> None:
    require_apart(place(spec(), [replace(seat, zone="") for seat in pods()]))
    with pytest.raises(PlanError, match=r"in one host \(n1\)"):
        require_apart(place(spec(), [replace(seat, zone="", host="n1") for seat in pods()]))


def test_members_on_one_node_are_drift() -> None:
    seats = [replace(seat, host="n1") if seat.shard == "cache-1" else seat for seat in pods()]
    topology = replace(place(spec(spread=Domain.HOST), seats), settings=())
    rows = cluster_differences(topology, Stepwise(topology.nodes).state(topology))
    assert [row.subject for row in rows if row.code == "domain-shared"] == ["cache-1"]


def test_what_is_too_many_is_spare() -> None:
    seats = pods(shards=4, size=3)
    topology = place(spec(), seats)
    assert [seat.name for seat in topology.spares] == [
        *(f"cache-{n}-2" for n in range(3)),
        *(f"cache-3-{m}" for m in range(3)),
    ]
    leaving = [replace(seat, leaving=seat.shard == "cache-0") for seat in pods(shards=4)]
    assert [shard.name for shard in place(spec(), leaving).shards] == ["cache-1", "cache-2", "cache-3"]


@pytest.mark.parametrize(("missing", "path"), [("cache-2-1", "replicas (cache-2)"), ("cache-2", "shards")])
def test_too_few_are_refused(missing: str, path: str) -> None:
    with pytest.raises(SpecError) as raised:
        place(spec(), [seat for seat in pods() if missing not in (seat.name, seat.shard)])
    assert [(p.code, p.path) for p in raised.value.problems] == [("not-enough-instances", path)]


def test_replicas_that_somebody_swapped_go_back_to_where_the_platform_has_them() -> None:
    """On hosts the observed shards would be kept together; a platform that has fixed them has proved their zones."""
    topology = replace(place(spec(), pods()), settings=())
    world = Stepwise(topology.nodes)
    while phases := plan(topology, world.state(topology)).phases:
        world.run(phases[0].steps)
    one, other = (world.servers[shard.members[1]] for shard in topology.shards[:2])
    first, second = one.myself.primary_id, other.myself.primary_id
    world.order(one.seat, "CLUSTER", "REPLICATE", second or "")
    world.order(other.seat, "CLUSTER", "REPLICATE", first or "")
    world.rest()
    state = world.state(topology)
    assert keep_observed_shards(topology, state) == topology
    assert sorted(step.node.name for step in plan(keep_observed_shards(topology, state), state).steps) == sorted(
        (one.seat.name, other.seat.name)
    )
