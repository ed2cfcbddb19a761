"""Whether a backup fits into memory. A restore that does not fit evicts keys, or gets a server killed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from shardwright.backups.restore_hazards import Room, drill_hazards, memory_hazards
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import SlotSet

PRIMARY, REPLICA = Seat("a:6379", "a"), Seat("b:6379", "b")
SHARD = ShardState("shard-1", SlotSet.of(0, 1, 2), 1, PRIMARY, (REPLICA,))
CACHE, VOLATILE = (("maxmemory-policy", "allkeys-lru"),), (("maxmemory-policy", "volatile-lru"),)


def snapshot(shard: str, slots: SlotSet, memory: int) -> SimpleNamespace:
    return SimpleNamespace(shard=shard, slots=slots, memory=memory, counts=SimpleNamespace(keys=100, expiring=5))


SNAPSHOTS = [snapshot("shard-1", SlotSet.of(0, 1), 300), snapshot("shard-2", SlotSet.of(2, 3), 400)]
"""`SHARD` gets all of the first, and half of the second: 500 bytes."""
OVER_MAXMEMORY = "a:6379, with its maxmemory, has room for {} B, and needs about {} B"


def harms(*, used=0, maxmemory=0, free=None, places="ab", here=400, settings=(), adds=False) -> list[str]:
    rooms = {seat: Room(used, maxmemory, place, free) for seat, place in zip((PRIMARY, REPLICA), places, strict=True)}
    hazards = list(memory_hazards(SNAPSHOTS, [SHARD], rooms, here, settings, adds=adds))
    for hazard in hazards:
        assert hazard.code == "exceeds-memory"
        assert hazard.harm.startswith(hazard.subject)
    return [hazard.harm for hazard in hazards]


@pytest.mark.parametrize(
    ("facts", "wanted"),
    [
        ({}, []),
        ({"here": 399}, ["a throw-away server on this machine has room for 399 B, and needs about 400 B"]),
        ({"maxmemory": 500, "used": 100}, []),
        ({"maxmemory": 499}, [OVER_MAXMEMORY.format(499, 500)]),
        ({"maxmemory": 599, "used": 100, "adds": True}, [OVER_MAXMEMORY.format(599, 600)]),
        ({"maxmemory": 455, "settings": CACHE}, []),
        ({"maxmemory": 454, "settings": CACHE}, [OVER_MAXMEMORY.format(454, 500)]),
        ({"maxmemory": 499, "settings": CACHE, "adds": True}, [OVER_MAXMEMORY.format(499, 500)]),
        ({"maxmemory": 477, "settings": VOLATILE}, []),
        ({"maxmemory": 476, "settings": VOLATILE}, [OVER_MAXMEMORY.format(476, 500)]),
        ({"free": 400, "used": 100}, []),
        ({"free": 0, "used": 600}, []),
        ({"free": 399, "used": 100}, [f"{host} has room for 399 B, and needs about 400 B" for host in "ab"]),
        ({"free": 999, "used": 100, "places": "aa", "adds": True}, ["a has room for 999 B, and needs about 1000 B"]),
    ],
)
def test_a_restore(facts, wanted):
    assert harms(**facts) == wanted


@pytest.mark.parametrize(("portion", "need"), [(100, 500), (900, 800)])
def test_a_drill_needs_room_for_the_largest_shard_and_a_portion_of_it(portion, need):
    assert list(drill_hazards(SNAPSHOTS, portion, need)) == []
    (hazard,) = drill_hazards(SNAPSHOTS, portion, need - 1)
    assert hazard.code == "exceeds-memory"
    assert hazard.harm == f"this machine has room for {need - 1} B, and shard-2 needs about {need} B"
