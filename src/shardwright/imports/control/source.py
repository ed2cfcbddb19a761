"""`Source`: a server whose keys are imported. It is only read, mostly by the script `values.lua`.

The script joins many keys into one string, because parsing a reply for each key would take most of the time.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import cache
from importlib.resources import files
from itertools import chain
from typing import NamedTuple, cast

from shardwright.backups.control.ask_servers import SECONDS, UNANSWERED, ask_info, read_functions
from shardwright.errors import ObservationError, ShardwrightError
from shardwright.imports.mark import LIBRARY
from shardwright.members.replication.control.batch_digests import SEPARATOR, KeyPage, scan
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.ports import Transport
from shardwright.server.load import ServerLoad
from shardwright.server.small_steps import with_small_steps

Row = tuple[bytes, bytes, bytes, bytes]
"""A key; when it expires, as digits of Unix milliseconds, or 0; the form of its value; the value."""
DUMPED, STRING, COMMANDS, LARGE, GONE = b"d", b"s", b"c", b"l", b"x"
"""The forms: as DUMP returns it; the string itself; for `build_key`; too large, so read its pages; no such key."""
FIELD_TTLS, PRODUCER_IDS = "field ttls", "producer ids"
"""Traits of keys: a hash with fields that expire; a stream that remembers what XADD IDMP has added."""
LISTED = 1_000
"""Approximate number of keys in one batch."""
BATCH_BYTES = 4 << 20
"""Bytes of values after which a batch ends."""
HEAD_START = 0.001
"""Seconds for which `read_ahead` waits, so that its request leaves before this process gets busy."""


class Page(NamedTuple):
    """A part of a large key.

    Attributes:
        kind: the key's type now; ``none`` if it is gone.
        length: its bytes or elements now.
        expires: as in `Row`.
        cursor: of the next page; empty after the last.
        commands: for `build_key`; empty if the key is gone, or has got another type.
    """

    kind: bytes
    length: int
    expires: bytes
    cursor: bytes
    commands: bytes


class Sighting(NamedTuple):
    """Some keys of one database.

    Attributes:
        keys: their names.
        sizes: their bytes of memory; empty if that was not asked for.
        traits: for each key that not every engine takes, its type, `FIELD_TTLS` or `PRODUCER_IDS`.
    """

    keys: list[bytes]
    sizes: list[int]
    traits: Mapping[bytes, str]


def _unanswered(text: str) -> ShardwrightError:
    return ObservationError(UNANSWERED, text, hint="fix what the server reports, and run the same command again")


@dataclass(frozen=True, slots=True)
class Source:
    """A server of Redis 7.0 or later, or Valkey. Methods raise ``command-unanswered``.

    Attributes:
        name: what messages call it.
        transport: leads to it; should accept answers of `MOST_BYTES`.
        seat: its seat.
        slots: only keys of these slots are imported. The methods here return the others, too.
        changing: whether keys may change while they are read.
        failed: makes another error of the text.
    """

    name: str
    transport: Transport
    seat: Seat
    slots: SlotSet = ALL_SLOTS
    changing: bool = False
    failed: Callable[[str], ShardwrightError] = _unanswered
    _turn: threading.Lock = field(default_factory=threading.Lock, compare=False, repr=False)

    def send(self, commands: Sequence[Command], database: int = 0) -> Sequence[Reply]:
        """Send commands that only read, and return their replies, which may be errors."""
        batch = (("SELECT", database), *commands, ("SELECT", 0)) if database else commands
        with self._turn:  # see `read_ahead`
            answer = self.transport.ask({self.seat: batch}, timeout=SECONDS)[self.seat]
        if isinstance(answer, Silence):
            raise self._unreadable(answer.detail)
        if database and isinstance(answer[0], ReplyError):
            raise self._unreadable(f"database {database}: {answer[0].message}")
        return answer[1:-1] if database else answer

    def ask(self, *commands: Command, database: int = 0) -> Sequence[Reply]:
        """Like `send`, but each error is raised."""
        replies = self.send(commands, database)
        for reply in replies:
            if isinstance(reply, ReplyError):
                raise self._unreadable(reply.message)
        return replies

    def _unreadable(self, text: str) -> ShardwrightError:
        return self.failed(f"{self.name} can't be read: {text}")

    def load(self) -> ServerLoad:
        """Return what it holds now."""
        with self._turn:
            return ServerLoad.of(ask_info(self.transport, self.seat))

    def functions(self) -> dict[str, bytes]:
        """Return the code of each function library, by name. The mark of an import is not data."""
        with self._turn:
            libraries = read_functions(self.transport, self.seat)
        return {name: code for name, code in libraries.items() if name != LIBRARY}

    def scan(self, database: int, count: int = LISTED) -> Iterator[list[bytes]]:
        """Yield the names of all keys, in batches of about `count`."""
        return (page.others for page in self.key_pages(database, count) if page.others)

    def key_pages(self, database: int, count: int, *, finds_strings: bool = False) -> Iterator[KeyPage]:
        """Like `scan`, but it can tell which keys are strings."""
        cursor = b"0"
        while True:
            (reply,) = self.ask(scan(cursor, count, finds_strings=finds_strings), database=database)
            page = KeyPage.of(reply)
            yield page
            cursor = page.cursor
            if cursor == b"0":
                return

    def rows(self, database: int, keys: Sequence[bytes] | None, page: int, dump: int) -> Iterator[Iterator[Row]]:
        """Yield keys with their values, in batches. Each is parsed while it is read, which `read_ahead` need not wait for.

        Args:
            database: its number.
            keys: up to `LISTED` names; None: all keys.
            page: approximate bytes of the largest value that comes as `STRING` or `COMMANDS`.
            dump: bytes of the largest value that comes `DUMPED`; 0: none. Not for strings beyond a page.
                Types without commands always do.
        """
        cursor, left = b"0", keys or ()
        while True:
            command = _script("rows", page, cursor, LISTED, SEPARATOR, BATCH_BYTES, dump, *left)
            (reply,) = self.ask(command, database=database)
            cursor, left, parts = cast("tuple[bytes, list[bytes], list[bytes]]", reply)
            if parts:
                words = chain.from_iterable(part.split(SEPARATOR) for part in parts)
                yield zip(words, words, words, words, strict=True)
            if cursor == b"0" and not left:
                return

    def pages(self, database: int, key: bytes, size: int) -> Iterator[Page]:
        """Yield a key in pages of about `size` bytes."""
        page = Page(b"", 0, b"0", b"0", b"")
        while page.cursor:
            (reply,) = self.ask(_script("page", size, key, page.cursor, page.kind), database=database)
            page = Page._make(cast("list[Reply]", reply))
            yield page

    def survey(self, database: int, *, sizes: bool, field_ttls: bool) -> Iterator[Sighting]:
        """Yield all keys without their values. Finding `sizes` and `field_ttls` takes more time."""
        cursor = b"0"
        while True:
            command = _script("survey", BATCH_BYTES, cursor, LISTED, SEPARATOR, int(sizes), int(field_ttls))
            (reply,) = self.ask(command, database=database)
            cursor, names, weights, notable = cast("tuple[bytes, bytes | None, bytes, list[list[bytes]]]", reply)
            if names is not None:
                traits = {key: trait.decode("ascii", "replace") for key, trait in notable}
                yield Sighting(names.split(SEPARATOR), [*map(int, weights.split())], traits)
            if cursor == b"0":
                return


def read_ahead[T](batches: Iterator[T]) -> Generator[T]:
    """Yield the batches of a source, which reads the next one meanwhile. Close this before others use its transport."""
    with ThreadPoolExecutor(1, thread_name_prefix="source") as reader:
        reading = reader.submit(next, batches, None)
        while (batch := reading.result()) is not None:
            reading = reader.submit(next, batches, None)
            wait([reading], HEAD_START)
            yield batch


def batched[T](items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    """Yield the items in slices of at most `size`."""
    return (items[first : first + size] for first in range(0, len(items), size))


def _script(*arguments: str | bytes | int) -> Command:
    return ("EVAL_RO", with_small_steps(lua("values.lua")), 0, *arguments)


@cache
def lua(name: str) -> bytes:
    """Return a script of this package."""
    return files(__package__).joinpath(name).read_bytes()
