"""Which server a recovery takes for the primary, and whether it leaves the election to the Sentinels."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.unit.sentinel.deployments import AT, SENTINELS, A, B, C, wanted, watch, watching

from shardwright.members.replication.survey import Absence, ServerAnswer
from shardwright.model.disk import Disk, Position
from shardwright.model.wire import Silence
from shardwright.modes.sentinel.state import Known, State
from shardwright.modes.sentinel.survey import survey_shard

TOPOLOGY = wanted()
OLD, NEW = Position(100, 100), Position(200, 200)
LEADS, FOLLOWS = ServerAnswer(NEW), ServerAnswer(NEW, AT[A], link_age=30.0)
PRIMARY_DISK, REPLICA_DISK = Disk(position=OLD), Disk(position=OLD, replica=True, follows=AT[A])
UNKNOWN = Disk(unknown="its host does not answer")


def surveyed(members, *watches):
    """`members` has the answer of each server, or its disk if it is down."""
    answers, disks = {}, {}
    for seat, member in zip((A, B, C), members, strict=True):
        is_down = isinstance(member, Disk)
        answers[seat] = Silence(seat, "refused", "") if is_down else member
        disks[seat] = member if is_down else Disk()
    sentinels = {seat: watching(one) for seat, one in zip(SENTINELS, watches, strict=False)}
    return survey_shard(TOPOLOGY, State({}, sentinels, {}), answers, disks, AT)


def silent_for(seconds: float, *doubts: str):
    options = {"runid": "1", "down-after-milliseconds": "5000", "last-ok-ping-reply": f"{seconds * 1000:.0f}"}
    return replace(watch(), options=options, doubts=doubts)


@pytest.mark.parametrize(
    ("members", "watches", "primary"),
    [
        ((LEADS, LEADS, FOLLOWS), [watch(A), replace(watch(B), epoch=1)], B),
        ((PRIMARY_DISK, LEADS, FOLLOWS), [watch(A)], B),
        ((PRIMARY_DISK, REPLICA_DISK, REPLICA_DISK), [watch(C)], C),
        ((PRIMARY_DISK, LEADS, FOLLOWS), [], B),
        ((PRIMARY_DISK, Disk(position=NEW), REPLICA_DISK), [], B),
        ((Disk(), PRIMARY_DISK, replace(REPLICA_DISK, position=NEW)), [], A),
    ],
)
def test_the_primary(members, watches, primary):
    (shard,) = surveyed(members, *watches)
    assert shard.name == "cache"
    assert shard.primary.seat == primary
    assert {member.seat for member in shard.replicas} == {A, B, C} - {primary}
    assert [member.seat for member in shard.replicas if member.follows] == ([C] if primary == A else [])


def test_a_rewrite_does_not_let_a_replica_that_has_missed_a_failover_name_the_primary():
    former_primary = replace(REPLICA_DISK, follows=AT[B])
    stale = replace(REPLICA_DISK, position=replace(NEW, at_least=0.0))
    (shard,) = surveyed((former_primary, PRIMARY_DISK, stale))
    assert shard.primary.seat == B
    assert not shard.primary.damage


def test_servers_without_data_are_no_shard():
    assert surveyed((Disk(), Disk(), Disk())) == ()


@pytest.mark.parametrize(
    ("disk", "damage"),
    [(PRIMARY_DISK, ""), (Disk(), ""), (REPLICA_DISK, "its disk is from before it became the primary")],
)
def test_a_primary_must_not_start_from_the_disk_of_a_replica(disk, damage):
    (shard,) = surveyed((disk, FOLLOWS, FOLLOWS), watch())
    assert shard.primary.damage == damage


@pytest.mark.parametrize(
    ("replica", "watches", "runs"),
    [
        (FOLLOWS, [silent_for(0), silent_for(9, "s_down")], True),
        (replace(FOLLOWS, linked=True), [silent_for(9, "s_down")], False),
        (replace(FOLLOWS, linked=True), [], True),
        (FOLLOWS, [], False),
    ],
)
def test_a_primary_that_others_reach_is_not_down(replica, watches, runs):
    (shard,) = surveyed((UNKNOWN, replica, FOLLOWS), *watches)
    assert shard.primary.running is runs
    assert shard.primary.unknown == UNKNOWN.unknown


@pytest.mark.parametrize(
    ("watches", "has_votes"),
    [
        ([silent_for(20, "s_down")] * 2, True),
        ([silent_for(20, "s_down")], False),
        ([silent_for(20.001, "s_down")] * 3, False),
        ([silent_for(99, "s_down"), silent_for(99, "failover_in_progress")], True),
    ],
)
def test_whether_the_sentinels_will_elect(watches, has_votes):
    (shard,) = surveyed((PRIMARY_DISK, FOLLOWS, FOLLOWS), *watches)
    assert shard.has_votes is has_votes


def test_a_replica_that_lost_its_link_before_the_primary_failed_is_behind():
    members = (PRIMARY_DISK, FOLLOWS, replace(FOLLOWS, link_age=9.5))
    (shard,) = surveyed(members, silent_for(10, "s_down"), silent_for(12, "s_down"))
    assert [member.behind for member in shard.replicas] == [20, 0]
    assert shard.absences == {A.name: Absence(10, failed=True)}


@pytest.mark.parametrize(
    ("rows", "absence"),
    [
        ([Known(lost=True, silent=9000), Known(lost=True, silent=7000, follows=AT[A])], Absence(7, True, A.name)),
        ([Known(lost=True, silent=9000, follows=AT[A]), Known(silent=1000)], Absence(1, False, "")),
        ([Known(lost=True, met=False, silent=3000), Known(lost=True, met=False, silent=1000)], Absence(8, True)),
        ([], None),
    ],
)
def test_what_the_sentinels_remember_of_a_silent_replica(rows, absence):
    watches = [replace(silent_for(0), replicas={AT[C]: row}) for row in rows]
    (shard,) = surveyed((LEADS, FOLLOWS, UNKNOWN), *watches)
    assert shard.absences == ({C.name: absence} if absence else {})
