"""When a member that differs from `cluster.yml` is the one that is out of date, and what it loses then."""

from hashlib import sha256

import pytest

from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.members.security.behind import can_do_without, missed_retirements, with_older_logins
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.server.accounts import users_of
from shardwright.spec.model import Security

BEHIND, OTHER = Seat("h1:6379", "h1"), Seat("h2:6379", "h2")
MEMBERS = {
    "behind": Member("h1", BEHIND, running=True, unknown="WRONGPASS"),
    "down": Member("h2", OTHER),
    "answers": Member("h2", OTHER, running=True, answers=True),
    "linked": Member("h2", OTHER, running=True, answers=True, linked=True),
}


@pytest.mark.parametrize(
    ("primary", "replica", "facts", "may_stop"),
    [
        ("answers", "behind", "majority", True),
        ("answers", "behind", "cluster", True),
        ("answers", "behind", "saves", False),
        ("behind", "linked", "majority", True),
        ("behind", "linked", "cluster saves", False),
        ("behind", "answers", "majority saves", False),
        ("down", "behind", "majority saves", True),
        ("down", "behind", "majority", False),
    ],
)
def test_a_member_stops_only_if_the_others_can_do_without_it(primary, replica, facts, may_stop):
    shard = ShardSurvey("shard", MEMBERS[primary], (MEMBERS[replica],), ALL_SLOTS if "cluster" in facts else SlotSet())
    assert can_do_without({BEHIND}, [shard], has_majority="majority" in facts, saves="saves" in facts) is may_stop


def test_nothing_stops_if_no_other_member_knows_a_shard():
    assert not can_do_without({BEHIND}, [], has_majority=True, saves=True)


@pytest.mark.parametrize(
    ("digests", "wanted", "behind"),
    [("122", "2", "a"), ("12", "2", "a"), ("122", "3", "a"), ("111", "2", ""), ("12", "3", ""), ("", "", "")],
)
def test_older_files_differ_from_the_spec_and_from_other_hosts(digests, wanted, behind):
    assert with_older_logins(dict(zip("abc", digests, strict=False)), wanted) == set(behind)


def digest(password):
    return sha256(password.encode()).hexdigest()


def users(**passwords):
    hashes = {name: " ".join(f"#{digest(one)}" for one in words.split()) for name, words in passwords.items()}
    return users_of(f"user {name} on {words} +@all".encode() for name, words in hashes.items())


def test_a_member_loses_only_what_neither_the_spec_nor_another_host_has():
    own = users(default="new leaked shared", intern="gone", adopted="kept")
    commands = missed_retirements(own, [users(default="shared", adopted="kept")], Security(Secret("new")))
    assert commands == {
        "default": ("ACL", "SETUSER", "default", Secret(f"!{digest('leaked')}")),
        "intern": ("ACL", "SETUSER", "intern", "off", "resetpass"),
    }


def test_it_loses_nothing_while_no_other_host_answers():
    assert missed_retirements(users(default="leaked"), [], Security(Secret("new"))) == {}
