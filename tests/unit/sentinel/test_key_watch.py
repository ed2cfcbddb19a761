"""Which series of looks makes a run red. Both modes share the rule; the views of this one are the smaller."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.simulation.observed_copies import HIGH, LOW, OFFSET, copy, primary

from shardwright.members.replication.key_watch import KeyWatch
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat

HELD = {"repl-diskless-sync-delay": "2147483647"}


def replica(process, history, keys, **more):
    return copy(process, "replica", history, keys, **more)


def unlinked(process, history, keys, **more):
    return copy(process, "unlinked", history, keys, **more)


def watched(*looks):
    watch = KeyWatch()
    for look in looks:
        watch.see(look)
    return watch


WHOLE = [primary("a1", "h", 1_000), replica("b1", "h", 1_000)]
EMPTIED = [primary("a2", "new", 0), replica("b1", "new", 0)]
AFTER_H = ("h", OFFSET + 1)
LOST = {
    "a primary restarts empty, and its replica copies it": (WHOLE, EMPTIED),
    "only a replica had the keys": ([unlinked("b1", "h", 1_000)], EMPTIED),
    "the empty primary was there first": ([primary("a2", "new", 0), unlinked("b1", "h", 1_000)], EMPTIED),
    "a held primary has taken writes": (
        [primary("a2", "new", 5, settings=HELD, changes=9_000), unlinked("b1", "h", 1_000)],
        [primary("a2", "new", 5), replica("b1", "new", 5)],
    ),
    "a primary starts from an older snapshot": (
        [primary("a2", "new", 100, former=("h", 5_000)), unlinked("b1", "h", 1_000)],
        [primary("a2", "new", 100, former=("h", 5_000)), replica("b1", "new", 100)],
    ),
    "clients fill the shard again": (WHOLE, EMPTIED, [primary("a2", "new", 2_000, changes=2_000)]),
    "the emptied replica takes over": (
        WHOLE,
        EMPTIED,
        [primary("b1", "third", 0, former=("new", 9), snapshots=3, flushes=1)],
    ),
    "an old flush explains nothing": (
        [primary("a1", "h", 1_000), replica("b1", "h", 1_000, flushes=1, snapshots=3)],
        [primary("b1", "third", 0, former=("new", 9), flushes=1, snapshots=3)],
    ),
    "the old primary leads again, without its keys": (
        WHOLE,
        [primary("b2", "new", 0), replica("a1", "new", 0)],
        [primary("a1", "third", 0, former=("new", 9))],
    ),
    "a replica far behind takes over": (WHOLE, [primary("b1", "new", 100, former=("h", 5_000))]),
}
KEPT = {
    "clients delete": (WHOLE, [primary("a1", "h", 0, offset=OFFSET + 9), replica("b1", "h", 0)]),
    "the first replica changes the history": ([primary("a1", "h", 1_000)], [primary("a1", "new", 0)]),
    "clients delete during a failover": (WHOLE, [primary("b1", "new", 0, former=AFTER_H)]),
    "they do so after one that lost a write": (WHOLE, [primary("b1", "new", 0, former=("h", OFFSET - 99))]),
    "they flush during two failovers": (WHOLE, [primary("b1", "third", 0, former=("new", 9), flushes=1)]),
    "a restart replays their deletes": (WHOLE, [primary("a2", "new", 0, changes=2_000)]),
    "they flush right after a restart": (WHOLE, [primary("a2", "new", 0, flushes=1)]),
    "they delete later": (WHOLE, [primary("a2", "new", 1_000)], [primary("a2", "new", 0)]),
    "a restarted server evicts": (WHOLE, [primary("a2", "new", 100, evicted=900)]),
    "keys expire": ([primary("a1", "h", 1_000, expiring=1_000)], EMPTIED),
    "a cache restarts": ([primary("a1", "h", 1_000, settings={"save": ""})], EMPTIED),
    "a replica was down while clients deleted": (
        [unlinked("b2", "old", 1_000)],
        [primary("a2", "new", 100), replica("b2", "new", 100)],
    ),
    "the surviving replica takes over": (
        [primary("a2", "new", 0, settings=HELD), unlinked("b1", "h", 1_000)],
        [primary("b1", "third", 1_000, former=AFTER_H), replica("a2", "third", 1_000)],
    ),
    "a replica still has the keys": (WHOLE, [primary("a2", "new", 0), unlinked("b1", "h", 1_000)]),
    "the shard is silent": (WHOLE, []),
    "another shard has the slots and keys": (WHOLE, [primary("c1", "other", 1_500, slots=LOW | HIGH)]),
}


@pytest.mark.parametrize("case", LOST)
def test_a_loss_is_an_error(case: str) -> None:
    (finding,) = watched(*LOST[case]).findings("cache")
    assert (finding.code, finding.severity, finding.subject) == ("keys-lost", "error", "0-8191")
    assert "found 1,000 keys" in finding.message


@pytest.mark.parametrize("case", KEPT)
def test_other_changes_are_none(case: str) -> None:
    assert [*watched(*KEPT[case]).findings("cache")] == []


def test_a_consent_covers_only_its_own_shard() -> None:
    def both(look):
        others = (
            replace(one, seat=Seat(f"other-{one.seat}", "x"), slots=HIGH, history=f"{one.history}2") for one in look
        )
        return [*look, *others]

    for hazard, lost in (
        (Hazard("discards-writes", "b", ""), [HIGH]),
        (Hazard("loses-shard", "no address", "", HIGH), [LOW]),
        (Hazard("restarts-without-replica", "b", ""), [LOW, HIGH]),
    ):
        watch = watched(both(WHOLE))
        watch.allow([hazard])
        watch.see(both(EMPTIED))
        assert [loss.slots for loss in watch.losses()] == lost


@pytest.mark.parametrize(
    ("looks", "moved", "lost"), [([WHOLE], LOW, []), ([WHOLE], HIGH, [LOW]), ([WHOLE, EMPTIED], LOW, [LOW])]
)
def test_keys_that_are_deleted_while_their_slots_move_are_no_loss(looks, moved, lost) -> None:
    watch = watched(*looks)
    watch.moved(moved)
    watch.see([primary("c1", "other", 10)])
    assert [loss.slots for loss in watch.losses()] == lost


def test_the_keys_of_an_outdated_replica_are_no_loss() -> None:
    watch = KeyWatch()
    watch.outdated([Seat("b", "b")])
    watch.see([unlinked("b1", "h", 1_000)])
    watch.see(EMPTIED)
    assert watch.losses() == ()
