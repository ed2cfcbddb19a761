"""Who takes over before a host goes down, and what clients suffer while it is down."""

from __future__ import annotations

import pytest
from tests.unit.sentinel.deployments import A, server

from shardwright.engines import Version
from shardwright.errors import PlanError
from shardwright.members.replication.maintenance import Group, Member, downtime_hazards, handovers, require_readable
from shardwright.model.seat import Seat


def shard(hosts: str, port: int = 1, versions=(), settings=()) -> Group:
    """The primary is on the first host. The letter of a host is its zone."""
    members = []
    for host in hosts.split():
        view = server(A, version=dict(versions).get(host, "9.1.2"), settings=dict(settings))
        members.append(Member(Seat(f"{host}:{port}", host, zone=host[0]), view, 1000, 1))
    return Group(f"shard-{port}", members[0], tuple(members[1:]))


@pytest.mark.parametrize(
    ("shards", "waiting", "heirs"),
    [
        ([shard("a1 b1 c1")], ["b1"], ["c1:1"]),
        ([shard("a1 b1 c1")], ["c1"], ["b1:1"]),
        ([shard("a1 b1 c1"), shard("b2 c2", 2)], [], ["c1:1"]),
        ([shard("a1 b1 b2"), shard("b1 c2", 2)], [], ["b2:1"]),
        ([shard("a1 b1 c1"), shard("a1 b2 c2", 2)], [], ["b1:1", "c2:2"]),
        ([shard("a1 b1 b2"), shard("a1 b1 b2", 2)], [], ["b1:1", "b2:2"]),
        ([shard("a1 b1 c1", versions={"b1": "9.2.0"})], ["c1"], ["c1:1"]),
        ([shard("a1"), shard("b1 a1", 2), shard("a1 c1", 3)], [], ["c1:3"]),
    ],
)
def test_who_takes_over(shards, waiting, heirs):
    steps = handovers(shards, "a1", waiting)
    assert [step.node.name for step in steps] == heirs
    assert {step.primary.host for step in steps} == {"a1"}


def test_an_older_series_does_not_take_over():
    with pytest.raises(PlanError) as caught:
        handovers([shard("a1 b1", versions={"b1": "8.1.1"})], "a1", [])
    assert caught.value.code == "handover-to-older"
    assert caught.value.message.startswith("a1:1 runs valkey 9.1.2, and its replica b1:1 only 8.1.1")
    assert caught.value.hint.startswith("upgrade b1 first")


@pytest.mark.parametrize(
    ("hosts", "settings", "harms"),
    [
        ("b1 a1", {}, {}),
        ("b1", {"min-replicas-to-write": "1"}, {}),
        ("b1 a1 c1", {"min-replicas-to-write": "1"}, {}),
        ("b1 a1", {"min-replicas-to-write": "1"}, {"pauses-writes": "has 0 replicas, and min-replicas-to-write is 1"}),
        ("a1", {"save": "60 1"}, {"restarts-without-replica": "it serves no client while a1 is down"}),
        ("a1", {"save": ""}, {"restarts-without-replica": "a1:1 has no", "restart-loses-keys": "deletes its 5 keys"}),
    ],
)
def test_what_a_host_takes_with_it(hosts, settings, harms):
    hazards = list(downtime_hazards([shard("c1 c2", 2), shard(hosts, settings=settings)], "a1"))
    assert [hazard.code for hazard in hazards] == list(harms)
    for hazard in hazards:
        assert hazard.subject == "shard-1"
        assert harms[hazard.code] in hazard.harm


def test_no_replica_restarts_with_an_engine_that_cannot_copy_its_primary():
    require_readable([shard("b1 a1")], "a1", "valkey", Version.parse("9.1.2"))
    require_readable([shard("b1 c1")], "a1", "redis", Version.parse("7.0.15"))
    with pytest.raises(PlanError) as caught:
        require_readable([shard("b1 a1")], "a1", "redis", Version.parse("7.0.15"))
    assert caught.value.code == "engine-older"
    assert caught.value.message.startswith("a1 has redis 7.0.15, and could not copy b1:1, which runs valkey 9.1.2")
