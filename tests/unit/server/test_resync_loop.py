"""When full syncs count as a loop: a false alarm ends a healthy wait, and a missed loop never ends."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from shardwright.members.replication.resync_loop import is_looping, loop_cause, may_be_cut_off
from shardwright.model.seat import Seat
from shardwright.server.load import ServerLoad

PRIMARY = Seat("h1:6379", "h1")
IN_SYNC = SimpleNamespace(primary_link_up=True, syncing=False)
SYNCING = SimpleNamespace(primary_link_up=True, syncing=True)
LINK_DOWN = SimpleNamespace(primary_link_up=False, syncing=False)


def primary(syncs: int, cut_off: int | None, attached: int = 1) -> SimpleNamespace:
    """`cut_off` is None for Redis 7.0, which does not count closed connections."""
    counts = cut_off is not None
    return SimpleNamespace(
        load=ServerLoad(full_copies=syncs, cut_off=cut_off or 0, counts_cut_off=counts, attached=attached)
    )


@pytest.mark.parametrize(
    ("syncs", "cut_off", "replicas", "loops", "suspect"),
    [
        (4, 3, [SYNCING], True, True),
        (4, 3, [LINK_DOWN], True, True),
        (5, 3, [IN_SYNC, SYNCING], True, True),
        (4, 3, [IN_SYNC, SYNCING], False, True),
        (4, 2, [SYNCING], False, True),
        (2, 1, [LINK_DOWN], False, True),
        (9, None, [SYNCING], False, True),
        (9, 9, [IN_SYNC], False, False),
        (9, 0, [SYNCING], False, False),
        (1, 9, [SYNCING], False, False),
    ],
)
def test_one_look(syncs, cut_off, replicas, loops, suspect):
    assert is_looping(primary(syncs, cut_off), replicas) is loops
    assert may_be_cut_off(primary(syncs, cut_off), replicas) is suspect


@pytest.mark.parametrize(
    ("before", "now", "words"),
    [
        (primary(10, 5), primary(13, 8), "h1:6379 has broken off 3 full syncs "),
        (primary(10, 5), primary(12, 50), None),
        (primary(10, 5), primary(50, 7), None),
        (primary(10, None), primary(14, None), "h1:6379 has begun 4 full syncs "),
        (primary(10, None), primary(13, None, attached=0), None),
        (primary(10, None), primary(14, None, attached=2), None),
        (None, primary(50, 50), None),
    ],
)
def test_two_looks(before, now, words):
    cause = loop_cause({PRIMARY: before} if before else {}, {PRIMARY: now})
    if words is None:
        assert cause is None
    else:
        assert cause[0] == "copies-repeat"
        assert cause[1].startswith(words)
