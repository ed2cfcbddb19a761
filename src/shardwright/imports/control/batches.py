"""`Batch`: some keys of a source, which are compared with the target by digests of many keys. Read-only.

All sources and all primaries of the target work at the same time. `Comparison` takes the closer look at what is left.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from typing import NamedTuple

from shardwright.imports.control.source import Source, batched
from shardwright.imports.control.target import Target
from shardwright.members.replication.control.batch_digests import MOST_KEYS, BatchDigests
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply

AT_ONCE = 8
"""Sources that are compared at a time. More would only wait for this process."""
BUDGET = 20_000
"""See `BatchDigests`. It is enough for `MOST_KEYS` small keys."""
_READERS = ThreadPoolExecutor(AT_ONCE, thread_name_prefix="source")

Requests = Mapping[Seat, Sequence[Command]]
Pairs = dict[Seat, list[tuple[Reply, Reply]]]
"""For each primary and command: the reply of the source, and that of the primary."""


class _Share(NamedTuple):
    """Keys of one primary."""

    seat: Seat
    keys: Sequence[bytes]
    are_strings: bool


@dataclass(slots=True)
class Batch:
    """Keys of one source, in its slots.

    Attributes:
        keys: how many they are.
        unproved: after `compare_batches`, those that may differ, by their primary.
        modules: how many of the others are of modules or other special types.
    """

    source: Source
    digests: BatchDigests
    keys: int = 0
    unproved: dict[Seat, list[bytes]] = field(default_factory=dict)
    modules: int = 0
    _waiting: list[_Share] = field(default_factory=list)

    def add(self, shares: Mapping[Seat, Sequence[bytes]], *, are_strings: bool = False) -> None:
        """Add keys, by their primary."""
        for seat, keys in shares.items():
            self.keys += len(keys)
            self._waiting += (_Share(seat, chunk, are_strings) for chunk in batched(keys, MOST_KEYS))

    def requests(self) -> Requests:
        """Return the commands for the keys that have no digest yet."""
        requests: dict[Seat, list[Command]] = {}
        for seat, keys, are_strings in self._waiting:
            requests.setdefault(seat, []).append(self.digests.command(keys, are_strings=are_strings))
        return requests

    def judge(self, pairs: Pairs) -> None:
        """Take the replies to `requests`. Keys that a call has not reached wait again, in chunks of the size that fit."""
        replies = {seat: iter(each) for seat, each in pairs.items()}
        shares, self._waiting = self._waiting, []
        for seat, keys, are_strings in shares:
            original, copy = next(replies[seat])
            unproved = self.unproved.setdefault(seat, [])
            if not isinstance(original, bytes) or not isinstance(copy, bytes):
                unproved += keys  # the closer look reports the error
                continue
            verdict = self.digests.verdict(keys, original, copy)
            unproved += verdict.unproved
            self.modules += verdict.modules
            self._waiting += (_Share(seat, chunk, are_strings) for chunk in batched(keys[verdict.read :], verdict.read))


def compare_batches(batches: Sequence[Batch], target: Target, database: int) -> None:
    """Compare batches of different sources. For errors, see `Source` and `Target`."""
    while requests := {batch.source: commands for batch in batches if (commands := batch.requests())}:
        pairs = on_both_sides(requests, target, database)
        for batch in batches:
            batch.judge(pairs.get(batch.source, {}))


def scanned_batches(source: Source, digests: BatchDigests, target: Target, database: int, size: int) -> Iterator[Batch]:
    """Yield all keys of a database, in batches of about `size`."""
    for page in source.key_pages(database, size, finds_strings=True):
        batch = Batch(source, digests)
        batch.add(target.shares(page.strings, source.slots), are_strings=True)
        batch.add(target.shares(page.others, source.slots))
        yield batch


def on_both_sides(requests: Mapping[Source, Requests], target: Target, database: int) -> dict[Source, Pairs]:
    """Send each command to its source and to its primary, to all at the same time. Replies may be errors."""
    of_target: dict[Seat, list[Command]] = {}
    readings = {}
    for source, by_seat in requests.items():
        for seat, commands in by_seat.items():
            of_target.setdefault(seat, []).extend(commands)
        of_source = [command for commands in by_seat.values() for command in commands]
        readings[source] = _READERS.submit(source.send, of_source, database)
    try:
        copies = {seat: iter(replies) for seat, replies in target.send(of_target, database).items()}
    finally:
        wait(readings.values())
        originals = {source: iter(reading.result()) for source, reading in readings.items()}
    return {
        source: {
            seat: [(next(originals[source]), next(copies[seat])) for _ in commands]
            for seat, commands in by_seat.items()
        }
        for source, by_seat in requests.items()
    }
