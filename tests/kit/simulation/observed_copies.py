"""Copies of a shard, as a run observes them."""

from __future__ import annotations

from shardwright.members.replication.shard_copy import ShardCopy
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.modes.sentinel.state import ServerView
from shardwright.server.load import ServerLoad

LOW, HIGH = SlotSet.parse("0-8191"), SlotSet.parse("8192-16383")
OFFSET = 50_000


def copy(process, role, history, keys, *, offset=OFFSET, former=("", -1), slots=LOW, settings=None, **counters):
    """`process` is the server's letter, and a digit that changes when it restarts."""
    load = ServerLoad({0: keys}, **counters)
    view = ServerView(("", 0), None, False, True, offset, keys, 0, "valkey", "9", settings or {}, process, load=load)
    seat = Seat(process[0], process[0])
    return ShardCopy(seat, view, slots, role == "primary", role == "replica", history, offset, *former)


def primary(process, history, keys, **more):
    return copy(process, "primary", history, keys, **more)
