"""`Copier`: copies keys from a source to the primaries that own their slots.

Values go as DUMP returns them if all servers read that format, and else as the commands that build them. Nothing here
knows the format. No client sees half of a key: a large one is built under another name, and then renamed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import cache
from itertools import count
from typing import NamedTuple

from shardwright.adapters.logged_in_socket import packed
from shardwright.backups.control.primary_stream import AHEAD, PrimaryStream
from shardwright.backups.control.snapshot_trial import read_engine
from shardwright.engines.snapshot_formats import format_of, reads
from shardwright.imports.control.source import (
    COMMANDS,
    DUMPED,
    GONE,
    LARGE,
    LISTED,
    STRING,
    Row,
    Source,
    batched,
    read_ahead,
)
from shardwright.imports.control.target import Target
from shardwright.members.replication.control.bandwidth import BandwidthLimit
from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT, slot_of
from shardwright.model.wire import ReplyError
from shardwright.model.wording import key_text
from shardwright.server.commands import (
    TALLY,
    build_key,
    delete_key,
    load_function,
    packed_restores,
    packed_set,
    publish_key,
)
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.replies import printable

PAGE_BYTES = 1 << 20
DUMP_BYTES = 16 << 20
"""Larger values go in pages, so that they neither fill this process nor block the server."""
UNFINISHED_LIFE = b"+3600000"
"""Milliseconds after its last page until a key that was never finished expires."""
_TALLY = packed(TALLY)
_CHANGED_STREAM = ("ERR XCLAIM:", "ERR XSETID:", "ERR XGROUP:")
"""How `build_key` fails if a stream has got new groups, or was replaced, between two pages."""


@dataclass(slots=True)
class Copied:
    """What was copied.

    Attributes:
        keys: keys that were sent.
        deleted: keys that were deleted, because the source lacks them.
        size: bytes that were sent.
        unsettled: database and name of large keys that were seen to change while they were read. Copy them again.
            A change that keeps the length is not seen.
    """

    keys: int = 0
    deleted: int = 0
    size: int = 0
    unsettled: list[tuple[int, bytes]] = field(default_factory=list)


class _Sent(NamedTuple):
    """Keys whose replies are due. `retries`: whether one whose DUMP is refused may go again, by commands."""

    stream: PrimaryStream
    rows: Sequence[Row]
    retries: bool


def takes_dumps(source: Source, target: Target) -> bool:
    """Return whether all servers read the source's DUMP. A relaxed version check is not enough: some types would fail."""
    number = format_of(*read_engine(source.transport, source.seat))
    return all(reads(server.product, server.versions, number) for server in target.servers.values())


def largest_value(target: Target) -> int:
    """Return the bytes of the largest value that all servers accept."""
    return min(server.largest_value for server in target.servers.values())


def largest_dump(target: Target) -> int:
    """Return the bytes of the largest value that goes by DUMP."""
    return min(DUMP_BYTES, largest_value(target) // 2)


def page_bytes(target: Target) -> int:
    """Return the size of pages. It leaves room for elements that are larger than the average."""
    return min(PAGE_BYTES, largest_value(target) // 4)


class Copier:
    """Copies the keys of one source, within the run's bandwidth. For errors, see `Source` and `Target`.

    Args:
        source: only its `slots` are copied.
        target: gets the keys.
        replace: whether keys that exist are replaced, and deleted if the source lacks them. Otherwise they stay.
        on_progress: called after each batch or page, with the keys and bytes of this copy so far.
    """

    def __init__(
        self,
        source: Source,
        target: Target,
        replace: bool = True,
        on_progress: Callable[[int, int], object] = lambda _keys, _size: None,
    ) -> None:
        self._source, self._target, self._replace, self._on_progress = source, target, replace, on_progress
        self._limit = BandwidthLimit(target.context.clock, target.context.bytes_per_second)
        self._due: dict[int, _Sent] = {}
        self._refused: list[bytes] = []
        # A script sends its own tallies. For files, see `other_writers`.
        self._tallied = {GONE, STRING, DUMPED} if source.changing else {GONE}
        self.dumps = takes_dumps(source, target)

    def copy_all(self) -> Copied:
        """Copy all keys, and wait until the primaries confirm. `on_progress` may use the source, but not its transport."""
        copied = Copied()
        for database in self._source.load().databases:
            with closing(read_ahead(self._source.rows(database, None, *self._sizes(self.dumps)))) as batches:
                self._write(database, batches, copied)
        return copied

    def copy(self, database: int, keys: Sequence[bytes]) -> Copied:
        """Copy these keys. Returns when the primaries have confirmed them."""
        copied = Copied()
        self._write(database, self._rows(database, keys, dumps=self.dumps), copied)
        return copied

    def _sizes(self, dumps: bool) -> tuple[int, int]:
        """The limits of `Source.rows`."""
        return page_bytes(self._target), largest_dump(self._target) if dumps else 0

    def _rows(self, database: int, keys: Sequence[bytes], *, dumps: bool) -> Iterator[Iterable[Row]]:
        for chunk in batched(keys, LISTED):
            yield from self._source.rows(database, chunk, *self._sizes(dumps))

    def _write(self, database: int, batches: Iterable[Iterable[Row]], copied: Copied) -> None:
        self._limit.begin()
        try:
            for rows in batches:
                self._send(database, rows, copied, retries=True)
                if self._refused:
                    self._settle(database, copied)
            self._settle(database, copied)
        except BaseException:
            self._due.clear()
            self._refused.clear()
            self._target.close()  # replies may be due
            raise
        self._on_progress(copied.keys, copied.size)

    def _settle(self, database: int, copied: Copied) -> None:
        """Read all replies. Keys whose DUMP was refused go again, by commands."""
        for index in [*self._due]:
            self._confirm(index, copied)
        refused, self._refused = self._refused, []
        for rows in self._rows(database, refused, dumps=False):
            self._send(database, rows, copied, retries=False)
        for index in [*self._due]:
            self._confirm(index, copied)

    def _send(self, database: int, rows: Iterable[Row], copied: Copied, *, retries: bool) -> None:
        owners = self._target.owners(self._source.slots)
        shares: list[list[Row]] = [[] for _ in range(len(self._target.shards) + 1)]
        for row in rows:
            shares[owners[slot_of(row[0])]].append(row)
        left_out = (LARGE,) if self._replace else (LARGE, GONE)
        for index, share in enumerate(shares[:-1]):
            if not share:
                continue
            small = [row for row in share if row[2] not in left_out]
            commands = self._commands(small)
            self._confirm(index, copied)
            stream = self._target.stream(index)
            self._due[index] = _Sent(stream, small, retries)
            size = stream.send(database, commands)
            self._count(copied, size)
            if size > PAGE_BYTES:  # or each shard would keep large values in memory
                self._confirm(index, copied)
            if len(small) < len(share):
                for key in (key for key, _, form, _ in share if form == LARGE):
                    self._copy_pages(database, key, stream.shard.primary, copied)

    def _commands(self, rows: Sequence[Row]) -> list[bytes]:
        """The command of each row, followed by its tally if it needs one."""
        replace, tallied = self._replace, self._tallied
        commands = []
        for key, expires, form, value in rows:
            if form == STRING:
                commands.append(packed_set(key, expires, value, replace=replace))
            elif form == COMMANDS:
                commands.append(packed(build_key(key, expires, value, b"replace" if replace else b"keep")))
            elif form == GONE:
                commands.append(packed(delete_key(key)))
            else:
                commands += packed_restores([(key, expires, value)], replace=replace)
            if form in tallied:
                commands.append(_TALLY)
        return commands

    def _confirm(self, index: int, copied: Copied) -> None:
        if index not in self._due:
            return
        stream, rows, retries = self._due.pop(index)
        replies = stream.replies()
        copied.keys += len(rows)
        if replies.count(b"+OK") == len(rows):
            return
        unread = iter(replies)
        for key, _, form, _ in rows:
            reply = next(unread)
            if form in self._tallied:
                next(unread)
            text = printable(reply[1:].decode("utf-8", "replace")) if reply.startswith(b"-") else ""
            if retries and form == DUMPED and text.startswith("ERR "):
                self.dumps = self.dumps and reason_of(text) is not RefusalReason.UNREADABLE_VALUE
                self._refused.append(key)
                copied.keys -= 1
            elif text and reason_of(text) is not RefusalReason.KEY_EXISTS:
                raise self._rejected(stream.shard.primary, key, text)
            elif form == GONE:
                copied.keys -= 1
                copied.deleted += reply == b":1"

    def _copy_pages(self, database: int, key: bytes, primary: Seat, copied: Copied) -> None:
        target, built = self._target, unfinished_name(slot_of(key))
        lengths, expires, ahead = set[int](), b"0", 0
        for page in self._source.pages(database, key, page_bytes(target)):
            target.require_lock()
            command = build_key(built, UNFINISHED_LIFE, page.commands, b"extend" if lengths else b"replace")
            reply = target.send({primary: [command]}, database)[primary][0] if page.commands else None
            fault = reply.message if isinstance(reply, ReplyError) else ""
            if fault and not (self._source.changing and fault.startswith(_CHANGED_STREAM)):
                raise self._rejected(primary, key, fault)
            if fault or not page.commands:  # it has expired, or a client has replaced it
                target.write({primary: [delete_key(built)]}, database)
                copied.unsettled.append((database, key))
                return
            lengths.add(page.length)
            expires, ahead = page.expires, ahead + len(page.commands)
            self._count(copied, len(page.commands))
            if ahead > AHEAD:
                target.await_replicas()
                ahead = 0
        target.ask({primary: [publish_key(built, key, expires, replace=self._replace)]}, database)
        copied.keys += 1
        if len(lengths) > 1:
            copied.unsettled.append((database, key))

    def _count(self, copied: Copied, size: int) -> None:
        copied.size += size
        self._on_progress(copied.keys, copied.size)
        self._limit.spend(size)

    def _rejected(self, primary: Seat, key: bytes, text: str) -> Exception:
        return self._target.refusal(f"{primary} rejects the key {key_text(key)} of {self._source.name}: {text}")


def copy_functions(libraries: Mapping[str, bytes], target: Target) -> None:
    """Load these libraries on each primary. They replace those of the same names."""
    if libraries:
        target.require_lock()
        commands = tuple(load_function(code, replace=True) for code in libraries.values())
        target.write(dict.fromkeys(target.primaries, commands))


def unfinished_name(slot: int) -> bytes:
    """Return the name under which a large key of this slot is built. A later run reuses it, and so cleans up."""
    return b"shardwright:importing:{%d}" % _tags()[slot]


@cache
def _tags() -> dict[int, int]:
    """A number for each slot, whose digits hash to it."""
    tags: dict[int, int] = {}
    for number in count():
        tags.setdefault(slot_of(b"%d" % number), number)
        if len(tags) == SLOT_COUNT:
            break
    return tags
