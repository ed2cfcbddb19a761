"""A run is red if the copy that its survey chose syncs from an older one, but not after an ordinary failover."""

from __future__ import annotations

from types import SimpleNamespace

from shardwright.members.replication.leader_watch import LeaderWatch
from shardwright.members.replication.recovery import recover
from shardwright.members.replication.shard_copy import ShardCopy
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Position
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS
from shardwright.server.load import ServerLoad

INTACT, STALE = Seat("a:6379", "a"), Seat("b:6379", "b")


def codes_after(*looks: tuple[Seat, Seat, int]) -> list[str]:
    """Each look has the primary, its linked replica, and the bytes that the primary has received as a replica."""
    primary = Member(INTACT.name, INTACT, Position(200, 200, by_write=True), crashed=True)
    replica = Member(STALE.name, STALE, Position(100, 100, by_write=True), crashed=True)
    watch = LeaderWatch()
    watch.expect(recover(ShardSurvey("cache", primary, (replica,))))
    for leader, follower, received in looks:
        copies = []
        for seat, replicated in ((leader, received), (follower, 500)):
            view = SimpleNamespace(load=ServerLoad(replicated=replicated))
            copies.append(ShardCopy(seat, view, ALL_SLOTS, seat == leader, seat == follower, "history", 1))
        watch.see(copies)
    return [finding.code for finding in watch.findings()]


def test_a_failover_back_does_not_hide_that_the_stale_copy_has_led():
    assert codes_after((STALE, INTACT, 0), (INTACT, STALE, 500)) == ["keys-lost"]


def test_the_stale_member_may_lead_once_it_has_synced_even_if_no_look_saw_that():
    assert codes_after((STALE, INTACT, 500)) == []


def test_a_restart_after_the_sync_is_no_loss():
    assert codes_after((INTACT, STALE, 0), (STALE, INTACT, 0)) == []
