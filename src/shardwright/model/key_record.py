"""`KeyRecord`: how many keys each shard held at the last deploy, and its stored form. Pure.

It counts by slots, not by the names of shards, and compares with all shards that have some of these slots now. So moved
slots never look like lost keys.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from shardwright.model.slots import SlotSet
from shardwright.model.stored_json import Stored

FORMAT = 1
FEWEST_KEYS = 10
"""A shard with fewer keys loses half of them in ordinary use."""
KEPT_SECONDS = 24 * 3600
"""A record is renewed after this time. The count of a collapsed shard stays in it as long."""
TOLERANCE = 0.1
"""The share by which a count may change before the record is renewed."""


@dataclass(frozen=True, slots=True)
class KeyCount:
    """The keys in some slots. Without a cluster, these are all slots.

    Attributes:
        slots: the slots.
        keys: the number of keys. A record counts only those without a TTL, on servers that save them.
        missed: when a deploy first found most of them gone, in seconds since 1970; 0 if none has.
    """

    slots: SlotSet
    keys: int
    missed: int = 0


@dataclass(frozen=True, slots=True)
class KeyRecord:
    """The counts of all shards, and when they were `written`, in seconds since 1970."""

    written: int
    counts: tuple[KeyCount, ...]

    @property
    def text(self) -> str:
        """The stored form: one line of JSON."""
        shards = [{"slots": str(one.slots), "keys": one.keys, "missed": one.missed} for one in self.counts]
        return json.dumps({"format": FORMAT, "written": self.written, "shards": shards}, separators=(",", ":"))

    def expected(self, now: int) -> tuple[KeyCount, ...]:
        """The counts to compare with: all but those that were missed long ago."""
        return tuple(one for one in self.counts if not one.missed or abs(now - one.missed) < KEPT_SECONDS)

    def stands_for(self, newer: KeyRecord) -> bool:
        """Whether this record is so recent, and so close to `newer`, that it need not be replaced."""
        if abs(newer.written - self.written) >= KEPT_SECONDS or len(self.counts) != len(newer.counts):
            return False
        return all(map(_is_close, self.counts, newer.counts, strict=True))


def read_record(text: str) -> KeyRecord | None:
    """The record in `text`; None if there is none, it is damaged, or has another format."""
    try:
        fields = Stored.parse(text, FORMAT)
        counts = (
            KeyCount(shard["slots"].slots, shard["keys"].count, int(shard.get("missed", 0).seconds))
            for shard in fields["shards"]
        )
        return KeyRecord(int(fields["written"].seconds), tuple(counts))
    except ValueError:
        return None


def new_record(now: int, counts: Iterable[KeyCount], collapsed: Iterable[KeyCount]) -> KeyRecord:
    """The record of these counts. It keeps what `collapsed` shards held, so that the next runs warn, too."""
    kept = (replace(one, missed=one.missed or now) for one in collapsed)
    return KeyRecord(now, tuple(sorted((*counts, *kept), key=lambda one: (one.slots.mask, one.missed))))


def has_collapsed(before: int, after: int) -> bool:
    """Whether less than half of the keys is left."""
    return 2 * after < before


def keys_left(slots: SlotSet, counts: Sequence[KeyCount]) -> int | None:
    """The most keys that these slots can have, according to `counts`; None if some of them have no count."""
    keys, unknown = 0, slots
    for one in counts:
        if one.slots & slots:
            keys, unknown = keys + one.keys, unknown - one.slots
    return None if unknown else keys


def collapses(expected: Iterable[KeyCount], counts: Sequence[KeyCount]) -> tuple[KeyCount, ...]:
    """Those of `expected` that have collapsed. Of several for the same slots, only the largest."""
    found, covered = [], SlotSet()
    by_slots = {one.slots: one.keys for one in counts}
    for one in sorted(expected, key=lambda one: (-one.keys, -one.missed)):
        is_small = one.keys < FEWEST_KEYS and not one.missed
        if is_small or one.slots & covered:
            continue
        left = by_slots[one.slots] if one.slots in by_slots else keys_left(one.slots, counts)
        if left is not None and has_collapsed(one.keys, left):
            found.append(one)
            covered |= one.slots
    return tuple(sorted(found, key=lambda one: one.slots.mask))


def _is_close(old: KeyCount, new: KeyCount) -> bool:
    same_shard = (old.slots, old.missed) == (new.slots, new.missed)
    both_small = max(old.keys, new.keys) < FEWEST_KEYS
    return same_shard and (both_small or abs(new.keys - old.keys) <= TOLERANCE * old.keys)
