"""Which steps and restores would let keys expire early."""

from types import SimpleNamespace

import pytest

from shardwright.members.replication.clocks import (
    expected_load,
    late_reader_warning,
    voted_clock_hazards,
    with_clock_hazards,
)
from shardwright.model.endpoint import NodeId
from shardwright.model.plan import Failover, Phase, Plan, Promote, Replicate, Restart
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.server.load import ServerLoad

A, B, C = (Seat(f"{host}:1", host) for host in "abc")
TTLS = "keys=5,expires=2,avg_ttl=0"


def view(seconds, keyspace=""):
    return SimpleNamespace(load=ServerLoad.of({"server_time_usec": str((10**9 + seconds) * 10**6), "db0": keyspace}))


def move(source, target):
    return MigrateSlots(source, NodeId("a"), target, NodeId("b"), SlotSet.parse("0-9"), atomic=True)


def endangered(views, *steps):
    return [hazard.subject for hazard in with_clock_hazards(Plan((Phase("test", steps),)), views).hazards]


@pytest.mark.parametrize("step", [Failover(B, A), move(A, B)])
@pytest.mark.parametrize(
    ("keyspace", "seconds", "expected"),
    [
        (TTLS, 61, ["b:1"]),
        (TTLS, 60, []),
        (TTLS, -600, []),
        ("keys=5,expires=0,avg_ttl=0,subexpiry=0", 600, []),
        ("keys=5,expires=0,avg_ttl=0,subexpiry=1", 600, ["b:1"]),
    ],
)
def test_keys_with_a_ttl_must_not_go_to_a_clock_that_is_over_a_minute_ahead(step, keyspace, seconds, expected):
    assert endangered({A: view(0, keyspace), B: view(seconds)}, step) == expected


@pytest.mark.parametrize("first", [move(A, B), Replicate(B, A)])
def test_a_server_may_get_its_keys_earlier_in_the_same_plan(first):
    assert endangered({A: view(0, TTLS), B: view(0), C: view(600)}, first, Failover(C, B)) == ["c:1"]


def test_a_replica_may_have_any_clock():
    assert endangered({A: view(0, TTLS), B: view(600)}, Replicate(B, A), Restart(B, "a test")) == []


def test_a_promotion_is_not_held_up_by_a_later_handover():
    assert endangered({A: view(0, TTLS), B: view(600)}, Promote(C), Failover(B, A)) == []


def test_a_server_that_does_not_run_yet_has_the_clock_of_its_host():
    views = {A: view(0, TTLS)}
    for host_clocks, expected in (({"a": 900, "b": 1500}, ["b:1"]), ({"a": 900, "b": 900}, []), ({"b": 900}, [])):
        new = SimpleNamespace(load=expected_load(B, views, host_clocks))
        assert endangered(views | {B: new}, move(A, B)) == expected


@pytest.mark.parametrize(
    ("offsets", "expected"),
    [
        ({A: 0, B: 0, C: 600}, ["c:1"]),
        ({A: 0, B: 600, C: 600}, ["b:1", "c:1"]),
        ({A: 0, B: 600}, ["b:1"]),
        ({A: 600}, ["a:1"]),
        ({A: -600, B: 0, C: 0}, []),
        # The clock of this machine is wrong.
        ({A: 600, B: 600, C: 600}, []),
        ({A: 600, B: 600}, []),
        ({A: -600, B: -600, C: -600}, []),
        ({A: -600}, []),
        ({A: -900, B: -900, C: -300}, ["c:1"]),
    ],
)
def test_the_hosts_and_this_machine_vote_on_the_time_of_a_restore(offsets, expected):
    assert [hazard.subject for hazard in voted_clock_hazards((A, B, C), offsets)] == expected


def test_a_restore_warns_if_it_reads_the_keys_by_a_clock_that_is_ahead():
    assert "ahead of those of all servers" in late_reader_warning({A: -600, B: -600})
    assert not late_reader_warning({A: -600, B: 0})
