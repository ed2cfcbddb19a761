"""What a recovery knows about one member, from its server and its disk. A member taken for empty can be replaced."""

from __future__ import annotations

from dataclasses import replace
from math import inf

import pytest

from shardwright.members.replication.survey import Member, ServerAnswer, member_at
from shardwright.model.disk import Disk, Position, Start
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence

SEAT, PRIMARY = Seat("a:6379", "a"), ("192.0.2.2", 6379)
ON_DISK = Position(100, 100, history="disk", offset=1, former_history="before disk", forked=2)
IN_MEMORY = Position(200, 200, history="memory", offset=3, former_history="before memory", forked=4)
BOTH = replace(IN_MEMORY, written=100, complete=100)
"""The times of the disk, with the history of the running server."""
START = Start(50, ON_DISK)
FILES = {"start": START, "aside": {"old": ON_DISK}, "reported": frozenset({"old"}), "replaced": frozenset({"older"})}
FILES["newer"] = frozenset({"oldest"})
DISK = Disk(position=ON_DISK, **FILES)
MEMBER = Member("a:6379", SEAT, ON_DISK, **FILES)
UNMOUNTED = {"unknown": "not mounted", "pending": True, "fenced": True, "missed": True}
CRASHED = {"damage": "bad file", "crashed": True, "waiting": "a replica is silent"}


@pytest.mark.parametrize(
    ("reason", "disk", "member"),
    [
        ("refused", {}, {"loaded": START}),
        ("refused", CRASHED, {"loaded": START, **CRASHED}),
        ("refused", {"running": True}, {"loaded": START}),
        ("timed-out", {}, {"loaded": START}),
        ("timed-out", {"running": True}, {"unknown": "it runs, but does not answer"}),
        ("timed-out", {"running": True, **CRASHED}, {"loaded": START, **CRASHED}),
        ("unreachable", UNMOUNTED, UNMOUNTED),
        ("loading", {}, {"running": True}),
        ("loading", {"unknown": "not mounted"}, {"running": True, "unknown": "its words", "pending": True}),
        ("denied", {}, {"running": True, "unknown": "its words", "pending": True}),
    ],
)
def test_a_silent_server(reason, disk, member):
    assert member_at(SEAT, Silence(SEAT, reason, "its words"), replace(DISK, **disk)) == replace(MEMBER, **member)


LINKED = {"follows": PRIMARY, "linked": True, "link_age": 0.0, "replicated": 7}
SYNCED = {"linked": True, "heard": True, "replicated": 7, "loaded": None, "start": None}


@pytest.mark.parametrize(
    ("answer", "disk", "member"),
    [
        ({}, {}, {"position": BOTH}),
        ({}, {"position": None}, {"position": IN_MEMORY}),
        (LINKED, {}, {"position": IN_MEMORY, **SYNCED}),
        ({**LINKED, "aof_enabled": True}, {}, {"position": BOTH, **SYNCED}),
        ({"replicated": 7}, {}, {"position": BOTH, "replicated": 7, "loaded": None, "start": None}),
        ({"follows": PRIMARY}, {}, {"position": ON_DISK}),
        ({"follows": PRIMARY}, {"start": None, "replica_start": START}, {"start": None}),
        (
            {"follows": PRIMARY},
            {"position": replace(ON_DISK, from_snapshot=True)},
            {"position": replace(BOTH, from_snapshot=True)},
        ),
        ({"position": replace(IN_MEMORY, blank=True)}, {}, {"position": replace(BOTH, blank=True)}),
        ({"held": True}, {}, {"position": BOTH, "start": Start(inf, None)}),
        ({"held": True, "follows": PRIMARY, "position": Position(blank=True)}, {}, {"position": None}),
    ],
)
def test_a_server_that_answers(answer, disk, member):
    found = member_at(SEAT, replace(ServerAnswer(IN_MEMORY, uptime=9), **answer), replace(DISK, **disk))
    running = replace(MEMBER, running=True, answers=True, uptime=9, loaded=START)
    assert found == replace(running, **member)


@pytest.mark.parametrize(("last_contact", "written"), [(40, 40), (200, 100)])
def test_the_link_of_a_running_replica_dates_its_base(last_contact, written):
    answer = ServerAnswer(Position(last_contact, last_contact), PRIMARY, link_age=9.0, aof_enabled=True)
    position = member_at(SEAT, answer, Disk(position=replace(ON_DISK, at_least=0.0))).position
    assert position.written == written
    assert not position.is_upper_bound
