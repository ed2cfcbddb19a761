"""`compare`: which of two copies of a shard is the newer one. Pure.

History decides, never the number of keys: a copy that clients have emptied is newer than one that has missed that.
Within one replication history, the offsets tell. Otherwise the times of the last writes do, as well as clocks can.
The time of a replica's base file is only an upper bound: a later write beats it, but a later base proves nothing.
"""

from __future__ import annotations

from enum import Enum, auto

from shardwright.model.disk import Position

SAME_MOMENT = 0.1
"""Seconds by which a replica may write its file later than its primary."""
SAME_WRITES = 2.0
"""The same for files that end with the same writes. A busy disk lets a server put off a write for that long."""


class Order(Enum):
    """How one copy stands to another."""

    NEWER = auto()
    SAME = auto()
    OLDER = auto()
    UNKNOWN = auto()


def compare(one: Position, other: Position) -> Order:
    """How `one` stands to `other`."""
    by_history = compare_histories(one, other)
    if by_history is not Order.UNKNOWN:
        return by_history
    if not one.written or not other.written:
        return Order.UNKNOWN
    if _is_later(one, other):
        return Order.UNKNOWN if _may_be_stale(one, other) else Order.NEWER
    if _is_later(other, one):
        return Order.UNKNOWN if _may_be_stale(other, one) else Order.OLDER
    if _may_lack_writes(one, other) or _may_lack_writes(other, one):
        return Order.UNKNOWN
    return Order.SAME


def compare_histories(one: Position, other: Position) -> Order:
    """How `one` stands to `other` by their replication histories alone. The servers can tell that much themselves."""
    if one.history and one.history == other.history:
        if one.offset == other.offset:
            return Order.SAME
        return Order.NEWER if one.offset > other.offset else Order.OLDER
    if _continues(one, other):
        return Order.NEWER
    if _continues(other, one):
        return Order.OLDER
    return Order.UNKNOWN


def contains(one: Position, other: Position) -> bool:
    """Whether `one` is known to have every write that `other` has."""
    return compare(one, other) in (Order.NEWER, Order.SAME)


def _continues(one: Position, other: Position) -> bool:
    return bool(other.history) and other.history == one.former_history and other.offset < one.forked


def _is_later(one: Position, other: Position) -> bool:
    same_writes = bool(one.tail) and one.tail == other.tail
    margin = (SAME_WRITES if same_writes else SAME_MOMENT) + one.error + other.error
    return one.written > other.complete + margin


def _may_be_stale(later: Position, earlier: Position) -> bool:
    """Whether later files may have older data."""
    if later.is_upper_bound:
        return not earlier.incomplete  # files that lack a full sync, or all since a snapshot, are the greater risk
    # Offsets go on counting after a failover or a restart.
    return later.from_snapshot and not (earlier.history and later.offset >= earlier.offset)


def _may_lack_writes(one: Position, other: Position) -> bool:
    """Of two copies of which neither is later: whether `one` may only have been rewritten at that moment."""
    was_idle = other.complete > max(other.written, one.written)  # then only a primary can be the other one
    return one.is_upper_bound and not was_idle
