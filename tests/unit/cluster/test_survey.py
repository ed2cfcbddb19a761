"""The shards that a recovery finds in the node lists of running servers and of disks.

The primary `a` has the replica `b`. The primaries `c` and `d` have none.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from shardwright.members.replication.survey import Absence, ServerAnswer
from shardwright.model.disk import Disk, FailedReplica, Position
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.cluster.survey import is_of_spare, survey_shards

NOW = 1_000
SEATS = {name: Seat(name, name) for name in "abcd"}
ADDRESSES = {name: f"192.0.2.{number}" for number, name in enumerate(SEATS, 1)}
USUAL = {"a": {"slots": "0-99"}, "b": {"primary": "a"}, "c": {"slots": "100-199"}, "d": {"slots": "200-16383"}}
PROMOTED = {"a": {"slots": ""}, "b": {"primary": "", "slots": "0-99", "epoch": 2}}
UNKNOWN = Disk(unknown="its host does not answer")


def line(name, myself, *, primary="", slots="", epoch=1, flag="", seen=NOW, link="connected", address=None):
    flags = ",".join(filter(None, ["myself" * (name == myself), "slave" if primary else "master", flag]))
    at = f"{ADDRESSES[name] if address is None else address}:6379@16379"
    return f"{name * 40} {at} {flags} {primary * 40 or '-'} 0 {seen * 1000} {epoch} {link} {slots}".strip()


def nodes(myself, **changed):
    return "\n".join(line(name, myself, **USUAL[name] | changed.get(name, {})) for name in SEATS)


def runs(myself, **changed):
    return ServerAnswer(Position(NOW, NOW), clock=NOW, uptime=500, nodes=nodes(myself, **changed))


def stopped(myself, **changed):
    return Disk(position=Position(NOW, NOW), nodes=nodes(myself, **changed))


def surveyed(**members):
    """Each member is the answer of its server, or its disk if it is down. Nothing is known about the others."""
    answers, disks = {}, {}
    for name, seat in SEATS.items():
        member = members.get(name, UNKNOWN)
        is_down = isinstance(member, Disk)
        answers[seat] = Silence(seat, "timed-out", "") if is_down else member
        disks[seat] = member if is_down else Disk()
    return survey_shards(answers, disks, {(ADDRESSES[name], 6379): seat for name, seat in SEATS.items()})


@pytest.mark.parametrize(
    ("members", "primary", "replica", "follows"),
    [
        ({"a": stopped("a"), "b": stopped("b")}, "a", "b", True),
        ({"a": stopped("a"), "b": stopped("b", **PROMOTED)}, "b", "a", False),
        ({"a": runs("a"), "c": stopped("c", **PROMOTED)}, "b", "a", False),
        ({"c": runs("c")}, "a", "b", True),
    ],
)
def test_the_highest_epoch_names_the_primary(members, primary, replica, follows):
    first, *others = surveyed(**members)
    assert [shard.name for shard in (first, *others)] == ["slots 0-99", "slots 100-199", "slots 200-16383"]
    assert str(first.slots) == "0-99"
    assert first.primary.name == primary
    assert [(member.name, member.follows) for member in first.replicas] == [(replica, follows)]
    assert first.orphaned is (primary not in members)


@pytest.mark.parametrize(
    ("b", "damage"),
    [(stopped("b"), "its disk is from before it became the primary"), (stopped("b", **PROMOTED), ""), (runs("b"), "")],
)
def test_a_primary_must_not_start_from_the_disk_of_a_replica(b, damage):
    first, *_ = surveyed(b=b, c=runs("c", **PROMOTED))
    assert first.primary.damage == damage


@pytest.mark.parametrize(
    ("row", "inbound", "is_up"),
    [
        ({}, None, True),
        ({}, frozenset({"a" * 40}), True),
        ({}, frozenset(), False),
        ({"link": "disconnected"}, None, False),
        ({"flag": "fail?"}, None, False),
    ],
)
def test_a_primary_that_a_peer_reaches_is_up_and_votes(row, inbound, is_up):
    first, *_ = surveyed(c=replace(runs("c", a=row, d={"flag": "fail"}), inbound_peers=inbound))
    assert first.primary.running is is_up
    assert first.has_votes is is_up


@pytest.mark.parametrize(
    ("address", "name", "unknown"),
    [
        ("192.0.2.1", "a", UNKNOWN.unknown),
        ("192.0.2.9", "192.0.2.9:6379", "it is not in cluster.yml"),
        ("192.0.2.3", "c", ""),
        ("", "the node aaaaaaaa", ""),
    ],
)
def test_a_primary_without_a_list_may_have_data_unless_another_has_its_address(address, name, unknown):
    first, *_ = surveyed(c=runs("c", a={"address": address, "flag": "fail"}))
    assert first.primary.name == name
    assert first.primary.unknown == unknown
    assert first.primary.position is None


@pytest.mark.parametrize(("blank", "more"), [(False, ["the shard of a"]), (True, [])])
def test_keys_that_have_moved_to_a_shard_without_slots_count(blank, more):
    moving = {"a": {"slots": ""}, "c": {"slots": f"0-199 [5->-{'a' * 40}]"}}
    replica = replace(runs("b", a={"slots": ""}, c={"slots": "0-199"}), follows=(ADDRESSES["a"], 6379))
    shards = surveyed(b=replace(replica, position=Position(blank=blank)), c=runs("c", **moving))
    assert [shard.name for shard in shards] == ["slots 0-199", "slots 200-16383", *more]


A_FAILED = {"a": {"flag": "fail", "seen": NOW - 10}}
B_FAILED = {"b": {"flag": "fail", "seen": NOW - 300}}


def noting(seen: float) -> Disk:
    return replace(stopped("c"), failed_replicas=(FailedReplica("b" * 40, seen, noted=seen + 400),))


@pytest.mark.parametrize(
    ("members", "behind"),
    [
        ({"b": replace(runs("b", **A_FAILED), link_age=70)}, 60),
        ({"b": replace(runs("b", **A_FAILED), link_age=9)}, 0),
        ({"b": replace(runs("b", **A_FAILED), link_age=70, uptime=12)}, 0),
        ({"b": replace(runs("b"), link_age=70)}, 0),
        ({"b": stopped("b"), "c": stopped("c", **B_FAILED)}, 300),
        ({"b": stopped("b"), "c": stopped("c", **B_FAILED, **A_FAILED)}, 0),
        ({"b": stopped("b"), "c": noting(NOW)}, 400),
        ({"b": stopped("b"), "c": noting(NOW - 600)}, 0),
        ({"b": stopped("b"), "c": noting(NOW - 300)}, 0),
        ({"b": replace(stopped("b"), position=Position(NOW, NOW, at_least=0.0)), "c": noting(NOW - 300)}, 400),
        ({"b": replace(stopped("b"), position=Position(NOW, NOW, from_snapshot=True)), "c": noting(NOW - 300)}, 400),
        ({"b": replace(runs("b"), link_age=0), "c": noting(NOW)}, 0),
    ],
)
def test_how_long_before_its_primary_a_replica_was_cut_off(members, behind):
    first, *_ = surveyed(**members)
    assert [member.behind for member in first.replicas] == [behind]


@pytest.mark.parametrize(
    ("row", "absence"),
    [
        ({"flag": "fail", "seen": NOW - 30}, Absence(30, True, "a")),
        ({"seen": NOW - 1}, Absence(1, False, "a")),
        ({"flag": "fail", "seen": NOW - 30, "primary": ""}, Absence(30, True, "")),
        ({"flag": "fail", "seen": 0}, None),
    ],
)
def test_what_peers_remember_of_a_silent_member(row, absence):
    first, *_ = surveyed(**{name: runs(name, b=row) for name in "acd"})
    assert first.absences == ({"b": absence} if absence else {})


@pytest.mark.parametrize(
    ("disk", "is_spare"),
    [
        (stopped("a", a={"slots": ""}), True),
        (stopped("a", a={"slots": f"[100-<-{'c' * 40}]"}), False),
        (stopped("a"), False),
        (stopped("b"), False),
        (Disk(), False),
    ],
)
def test_only_a_list_without_a_shard_is_that_of_a_spare(disk, is_spare):
    assert is_of_spare(disk) is is_spare
