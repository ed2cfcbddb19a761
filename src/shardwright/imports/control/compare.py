"""`Comparison`: compares the keys of a source with the target's, whatever their engines. Read-only.

It uses the digests of ``verify --deep``, so values stay on the servers. Keys are first compared a `Batch` at a
time. Streams are also compared by what a copy by commands could lose: counters, consumers, and pending entries.

Both sides expire keys and fields by their own clocks. So what one side lacks is no difference if it is due by now.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from itertools import islice, zip_longest
from typing import NamedTuple, cast

from shardwright.imports.control.batches import (
    AT_ONCE,
    BUDGET,
    Batch,
    Pairs,
    Requests,
    compare_batches,
    on_both_sides,
    scanned_batches,
)
from shardwright.imports.control.source import LISTED, Source, batched, lua, read_ahead
from shardwright.imports.control.target import Target, changed
from shardwright.members.replication.control.batch_digests import BatchDigests, absence, absent_keys, existing_count
from shardwright.members.replication.control.compare_keys import BATCH, Difference
from shardwright.members.replication.control.key_digests import (
    PIECE_BYTES,
    PIECE_ELEMENTS,
    UNREADABLE,
    KeySummary,
    aligned,
    oversized_note,
    piece,
    piece_length,
    summaries,
    weighing,
)
from shardwright.model.seat import Seat
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command, Reply, ReplyError
from shardwright.model.wording import count
from shardwright.server.commands import LIST_FUNCTIONS
from shardwright.server.function_libraries import read_libraries
from shardwright.server.load import has_field_ttls
from shardwright.server.replies import text_of

ONLY_IN_TARGET = "is only in the target"
OTHER_VALUE = "has another value"
SCANNED = 5_000
"""Approximate number of keys in one exchange."""
PIECES = 16
"""Pieces of a large key in one exchange."""
_LATEST = 2**63 - 1024
"""Scripts round later times to this."""

Shares = Mapping[Seat, Sequence[bytes]]


class _Replaced(Exception):
    """A key has got another type while it was read."""


class Findings(NamedTuple):
    """The differences in one batch. They are looked for while they are read."""

    comparison: Comparison
    differences: Iterator[Difference]


class Comparison:
    """Compares the keys of one source. On a source that changes, a difference is only a suspicion.

    For errors, see `Source` and `Target`.

    Args:
        source: only its `slots` are compared.
        target: its primaries are read.

    Attributes:
        keys: how many were compared.
        opaque: how many of them are of modules or other special types. Only their types and TTLs were compared.
        oversized: database and name of the collections whose elements were not compared, because of their size.
        streams: how many of them are streams.
    """

    def __init__(self, source: Source, target: Target) -> None:
        self._source, self._target = source, target
        self._digests = BatchDigests(BUDGET)
        self.keys = self.opaque = self.streams = 0
        self.oversized: set[tuple[int, bytes]] = set()

    def of(self, database: int, keys: Sequence[bytes]) -> Iterator[Difference]:
        """Yield the differences among these keys. One that neither side has is equal."""
        for chunk in batched(keys, 2 * SCANNED):
            batch = Batch(self._source, self._digests)
            batch.add(self._target.shares(chunk, self._source.slots))
            compare_batches([batch], self._target, database)
            yield from self.look_closer(database, batch)

    def databases(self) -> Collection[int]:
        """Return the databases in which the source has keys now."""
        return self._source.load().databases

    def batches(self, database: int) -> Iterator[Batch]:
        """Yield all keys that the source has in a database."""
        return scanned_batches(self._source, self._digests, self._target, database, SCANNED)

    def look_closer(self, database: int, batch: Batch) -> Iterator[Difference]:
        """Yield the differences in a batch whose digests were compared."""
        yield from self._compare(database, batch.unproved)
        self.keys += batch.keys
        self.opaque += batch.modules

    def _compare(self, database: int, shares: Shares) -> Iterator[Difference]:
        """A script may answer for only its first keys. The others are asked for again, in chunks of the size that fit."""
        size = BATCH
        while chunks := {seat: [*batched(keys, size)] for seat, keys in shares.items() if keys}:
            requests = {seat: [summaries(chunk) for chunk in chunks[seat]] for seat in chunks}
            left: dict[Seat, list[bytes]] = {seat: [] for seat in chunks}
            for seat, pairs in self._on_both(database, requests).items():
                lines: list[tuple[bytes, bytes, bytes]] = []
                for chunk, replies in zip(chunks[seat], pairs, strict=True):
                    answered = [*zip(chunk, *(self._lines(seat, reply) for reply in replies), strict=False)]
                    lines += cast("list[tuple[bytes, bytes, bytes]]", answered)
                    if len(answered) < len(chunk):
                        left[seat] += chunk[len(answered) :]
                        size = min(size, max(len(answered), 8))
                yield from self._judge(database, seat, lines)
            shares = left

    def _lines(self, seat: Seat, reply: Reply) -> list[bytes]:
        if not isinstance(reply, bytes):
            text = reply.message if isinstance(reply, ReplyError) else repr(reply)
            raise self._target.refusal(f"the keys of {self._source.name} and {seat} can't be compared: {text}")
        return reply.split(b"\n")

    def _judge(self, database: int, seat: Seat, lines: Iterable[tuple[bytes, bytes, bytes]]) -> Iterator[Difference]:
        streams = []
        for key, *pair in lines:
            original, copy = aligned(*pair)
            self.oversized.discard((database, key))
            self.opaque += original.endswith(b" module")
            if original != copy or original == UNREADABLE or b" large" in original:
                try:
                    how = self._how(database, seat, key, KeySummary.of(original), KeySummary.of(copy), original == copy)
                except _Replaced:
                    how = OTHER_VALUE
                ends = [summary.expires for summary in map(KeySummary.of, (original, copy)) if summary.kind != "none"]
                if how and not self._is_due(seat, *ends):
                    yield Difference(database, key, how)
                    continue
            if original.startswith(b"stream"):
                streams.append((key, KeySummary.of(original).expires))
        self.streams += len(streams)
        for chunk in batched(streams, BATCH):
            commands = [_digest("stream", key, int((database, key) not in self.oversized)) for key, _ in chunk]
            states = self._on_one(database, seat, commands)
            for (key, expires), (state, other) in zip(chunk, states, strict=True):
                if not self._has_equal_state(database, seat, key, state, other) and not self._is_due(seat, expires):
                    yield Difference(database, key, "has other consumer groups or counters")

    def _how(self, database: int, seat: Seat, key: bytes, original: KeySummary, copy: KeySummary, alike: bool) -> str:
        """How a key differs; empty if it does not. `alike`: the lines of the summaries are equal."""
        kinds = {original.kind, copy.kind}
        if UNREADABLE.decode() in kinds:
            self._target.require_steady()
            return "can't be read"
        size = self._piece_length(database, seat, key, copy if original.kind == "none" else original)
        if "none" in kinds:
            if "hash" in kinds and size and self._has_equal_fields(database, seat, key, size):
                return ""  # all its fields have expired
            return "is missing" if copy.kind == "none" else ONLY_IN_TARGET
        if len(kinds) > 1:
            return f"is a {copy.kind}, not a {original.kind}"
        if min(original.expires, _LATEST) != min(copy.expires, _LATEST):
            return "has another TTL"
        if not size:
            self.oversized.add((database, key))
            return "" if original.length == copy.length or self._may_count_expired(original) else OTHER_VALUE
        if original.kind == "hash":  # the length may count fields that have expired
            return "" if self._has_equal_fields(database, seat, key, size, both_ways=not alike) else OTHER_VALUE
        if (original.length, original.digest) != (copy.length, copy.digest):
            return OTHER_VALUE
        if original.digest == "large":
            return "" if self._has_equal_pieces(database, seat, key, original, size) else OTHER_VALUE
        return "" if alike or original.expires != copy.expires else "has other consumer groups or counters"

    def _piece_length(self, database: int, seat: Seat, key: bytes, summary: KeySummary) -> int:
        """Bytes or elements in a piece of the key; 0 if it is too large to read."""
        if summary.kind == "string":
            return PIECE_BYTES
        if summary.digest != "large":
            return PIECE_ELEMENTS
        pairs = self._on_one(database, seat, weighing(key, summary.kind))
        return piece_length(summary.length, *zip(*pairs, strict=True))

    def _may_count_expired(self, summary: KeySummary) -> bool:
        """Whether the key's length may count fields that have expired."""
        return summary.kind == "hash" and has_field_ttls(text_of(self._source.ask(("INFO", "keyspace"))[0]))

    def _has_equal_pieces(self, database: int, seat: Seat, key: bytes, summary: KeySummary, size: int) -> bool:
        """Both sides have as many elements, so it is enough to look for the source's."""
        if summary.kind == "stream":
            start = b"-"
            for _ in range(0, summary.length + 1, size):
                ((original, copy),) = self._on_one(database, seat, [piece(key, "stream", start, size)])
                if original != copy or not isinstance(original, bytes) or original == UNREADABLE:
                    return False
                if (last := original.rpartition(b" ")[2]) == b"-":
                    break
                start = b"(" + last
            return True
        selections: Iterator[Sequence[bytes | int]]
        if summary.kind == "set":
            selections = _elements(self._source, database, "SSCAN", key, size)
        else:
            selections = ((first, first + size - 1) for first in range(0, summary.length, size))
        pieces = (piece(key, summary.kind, *selection) for selection in selections)
        while commands := [*islice(pieces, PIECES)]:
            if any(a != b or a == UNREADABLE for a, b in self._on_one(database, seat, commands)):
                return False
        return True

    def _has_equal_fields(self, database: int, seat: Seat, key: bytes, size: int, *, both_ways: bool = True) -> bool:
        sides = (self._source, _as_source(self._target, seat)) if both_ways else (self._source,)
        selections = (names for side in sides for names in _elements(side, database, "HSCAN", key, size))
        while batch := [*islice(selections, PIECES)]:
            digests = self._on_one(database, seat, [piece(key, "hash", *names) for names in batch])
            for names, (original, copy) in zip(batch, digests, strict=True):
                if (original != copy or original == UNREADABLE) and not self._differ_by_age(database, seat, key, names):
                    return False
        return True

    def _differ_by_age(self, database: int, seat: Seat, key: bytes, names: Sequence[bytes]) -> bool:
        """Whether these fields are equal, except for those that one side has expired."""
        ((originals, copies),) = self._on_one(database, seat, [_digest("fields", key, *names)])
        if not isinstance(originals, list) or not isinstance(copies, list):
            raise _Replaced
        rows = cast("Iterator[tuple[tuple[bytes, int], tuple[bytes, int]]]", zip(originals, copies, strict=True))
        ends = [-1 if a[0] and b[0] else max(a[1], b[1]) for a, b in rows if a != b]
        return not ends or self._is_due(seat, *ends)

    def _has_equal_state(self, database: int, seat: Seat, key: bytes, state: Reply, other: Reply) -> bool:
        """Before 7.0, streams did not note the last ID that was deleted. A copy may know it."""
        if not isinstance(state, list) or not isinstance(other, list):
            return False
        if state[1:] != other[1:] or state[0] not in (other[0], b"0-0"):
            return False
        for group in cast("list[bytes]", state[2:]):
            start = b"-"
            while start != b"(":
                ((original, copy),) = self._on_one(database, seat, [_digest("pending", key, group, start)])
                if original != copy or not isinstance(original, list):
                    return False
                start = b"(" + cast("bytes", original[1])
        return True

    def _is_due(self, seat: Seat, *times: int) -> bool:
        """Whether all these times to expire have passed, by the clock that is ahead. -1 stands for never."""
        if min(times) < 0:
            return False
        (replies,) = self._on_one(0, seat, [("TIME",)])
        now = max(int(s) * 1000 + int(us) // 1000 for s, us in cast("tuple[list[bytes], ...]", replies))
        return max(times) <= now

    def _on_one(self, database: int, seat: Seat, commands: Sequence[Command]) -> list[tuple[Reply, Reply]]:
        return self._on_both(database, {seat: commands})[seat]

    def _on_both(self, database: int, requests: Requests) -> Pairs:
        return on_both_sides({self._source: requests}, self._target, database)[self._source]


def coverage_notes(comparisons: Collection[Comparison]) -> Iterator[str]:
    """Yield a note for each kind of keys whose values were not compared."""
    if opaque := sum(comparison.opaque for comparison in comparisons):
        yield f"{count(opaque, 'key')} of special types: only their types and TTLs were compared"
    if oversized := sum(len(comparison.oversized) for comparison in comparisons):
        yield oversized_note(oversized)


def compare_all_keys(comparisons: Sequence[Comparison], target: Target) -> Generator[Findings]:
    """Compare all keys of several sources, side by side. Yield after each batch. Close this before the sources end."""
    for group in batched(comparisons, AT_ONCE):
        databases = [comparison.databases() for comparison in group]
        for database in sorted(set[int]().union(*databases)):
            holders = [each for each, numbers in zip(group, databases, strict=True) if database in numbers]
            yield from _compare_database(holders, target, database)


def _compare_database(comparisons: Sequence[Comparison], target: Target, database: int) -> Iterator[Findings]:
    with ExitStack() as reading:
        scans = [reading.enter_context(closing(read_ahead(each.batches(database)))) for each in comparisons]
        for batches in zip_longest(*scans):
            compare_batches([batch for batch in batches if batch is not None], target, database)
            for comparison, batch in zip(comparisons, batches, strict=True):
                if batch is not None:
                    yield Findings(comparison, comparison.look_closer(database, batch))


def first_differences(
    comparisons: Sequence[Comparison], target: Target, most: int, on_progress: Callable[[int], object]
) -> list[Difference]:
    """Compare all keys, until `most` differ. `on_progress` is called after each batch, with the keys so far."""
    differences: list[Difference] = []
    with closing(compare_all_keys(comparisons, target)) as batches:
        for findings in batches:
            differences += islice(findings.differences, most - len(differences))
            if len(differences) == most:
                break
            on_progress(sum(comparison.keys for comparison in comparisons))
    return differences


def existing_keys(target: Target, database: int, shares: Shares) -> list[bytes]:
    """Return those of the keys that their primaries have."""
    answers = target.ask({seat: [absence(keys)] for seat, keys in shares.items()}, database)
    absent = {key for seat, (reply,) in answers.items() for key in absent_keys(shares[seat], cast("bytes", reply))}
    return [key for keys in shares.values() for key in keys if key not in absent]


def extra_keys(sources: Sequence[Source], target: Target) -> Iterator[Difference]:
    """Yield the keys of the target that the source of their slot lacks. Keys of other slots are not looked at."""
    owners = {slot: index for index, source in enumerate(sources) for slot in source.slots}
    sharded = [b"cluster_enabled:1" in cast("bytes", source.ask(("INFO", "cluster"))[0]) for source in sources]
    loads = target.loads()
    for shard in target.shards:
        indexes = {owners.get(slot, -1) for slot in shard.slots}
        for database in loads[shard.primary].databases:
            for keys in _as_source(target, shard.primary).scan(database, SCANNED):
                shares = {index: keys if len(indexes) == 1 else [] for index in indexes}
                for key in keys if len(indexes) > 1 else ():
                    shares.get(owners.get(slot_of(key), -1), []).append(key)
                for index, share in shares.items():
                    if share and index >= 0:
                        yield from _lacking(sources[index], target, database, share, sharded=sharded[index])


def _lacking(
    source: Source, target: Target, database: int, keys: Sequence[bytes], *, sharded: bool
) -> Iterator[Difference]:
    """A server that is not `sharded` counts many keys with one command, which is much faster."""
    if database and isinstance(source.send([("SELECT", database), ("SELECT", 0)])[0], ReplyError):
        yield from (Difference(database, key, ONLY_IN_TARGET) for key in keys)
        return
    chunks = [*batched(keys, LISTED)]
    if not sharded:
        counts = source.ask(*(existing_count(chunk) for chunk in chunks), database=database)
        chunks = [chunk for chunk, found in zip(chunks, counts, strict=True) if found != len(chunk)]
    for chunk in chunks:
        (reply,) = source.ask(absence(chunk), database=database)
        yield from Comparison(source, target).of(database, absent_keys(chunk, cast("bytes", reply)))


def differing_functions(libraries: Mapping[str, bytes], target: Target) -> Iterator[str]:
    """Yield a text for each library that a primary lacks, or has with other code."""
    for seat, (reply,) in target.ask(dict.fromkeys(target.primaries, (LIST_FUNCTIONS,))).items():
        loaded = read_libraries(reply)
        for name, code in libraries.items():
            if name not in loaded:
                yield f"{seat} lacks the library {name}"
            elif loaded[name] != code:
                yield f"{seat} has other code in the library {name}"


def _as_source(target: Target, seat: Seat) -> Source:
    return Source(str(seat), target.context.transport, seat, failed=changed)


def _elements(side: Source, database: int, scan: str, key: bytes, size: int) -> Iterator[Sequence[bytes]]:
    """Yield the members of a set, or the fields of a hash."""
    cursor = b"0"
    while True:
        (reply,) = side.send([(scan, key, cursor, "COUNT", size)], database)
        if not isinstance(reply, list):
            raise _Replaced
        cursor, words = cast("tuple[bytes, list[bytes]]", reply)
        yield from batched(words[::2] if scan == "HSCAN" else words, 2 * size)
        if cursor == b"0":
            return


def _digest(*arguments: str | bytes | int) -> Command:
    return ("EVAL_RO", lua("digests.lua"), 0, *arguments)
