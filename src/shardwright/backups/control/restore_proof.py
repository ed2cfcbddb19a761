"""Proves a restore by what the primaries report: their numbers of keys, their functions, and samples of values."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import cast

from shardwright.backups.control.ask_servers import ask, read_functions, read_loads
from shardwright.backups.control.restore_keys import KeyWriter
from shardwright.backups.control.snapshot_server import SEAT
from shardwright.errors import ApplyError
from shardwright.model.seat import Seat
from shardwright.model.slots import slot_of
from shardwright.model.wire import Command, Reply
from shardwright.ports import Transport
from shardwright.server.commands import RESTORING
from shardwright.server.replies import text_of

_READS: Mapping[str, Command] = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
}
"""How to read a whole value of each type. DUMP is unsuitable: it can differ for equal values."""
SOON_MS = 600_000
"""Keys that expire within this time are not compared, because clocks differ."""
Send = Callable[[Sequence[Command]], Sequence[Reply]]
Value = tuple[object, int]
"""A value in a form that can be compared, and when it expires in Unix milliseconds; -1: never."""


def differing_samples(writer: KeyWriter, reader: Transport) -> Iterator[str]:
    """Compare the values and times to live of a writer's samples with the snapshot. Yield a text for each difference."""
    primary = writer.shard.primary
    for database in {number for number, _ in writer.samples}:
        keys = [key for number, key in writer.samples if number == database]
        backup, restored = sender(reader, SEAT, database), partial(writer.ask, database=database)
        left = comparable_kinds(backup, keys)
        for _ in range(2):  # a field of a hash may expire between two reads
            wanted, found = read_values(backup, left), read_values(restored, left)
            left = {key: kind for key, kind in left.items() if wanted[key] != found[key]}
        yield from (f"the {kind} {key[:100]!r} on {primary} differs from the backup" for key, kind in left.items())


def sender(transport: Transport, seat: Seat, database: int) -> Send:
    """Return the function that asks one database of a server. For its errors, see `ask`."""
    return lambda commands: ask(transport, seat, *commands, database=database)


def comparable_kinds(send: Send, keys: Sequence[bytes]) -> dict[bytes, str]:
    """Return the types of those keys that `read_values` can read, and that don't expire soon."""
    told = send([(word, key) for key in keys for word in ("TYPE", "PTTL")])
    return {
        key: text_of(kind)
        for key, kind, ttl in zip(keys, told[::2], told[1::2], strict=True)
        if text_of(kind) in _READS and isinstance(ttl, int) and (ttl == -1 or ttl > SOON_MS)
    }


def read_values(send: Send, kinds: Mapping[bytes, str]) -> dict[bytes, Value]:
    """Read keys of these types."""
    reads = (((_READS[kind][0], key, *_READS[kind][1:]), ("PEXPIRETIME", key)) for key, kind in kinds.items())
    told = send([command for pair in reads for command in pair])
    return {
        key: (_comparable(kind, value), min(cast("int", expires), 2**53))  # Lua rounds
        for (key, kind), value, expires in zip(kinds.items(), told[::2], told[1::2], strict=True)
    }


def _comparable(kind: str, value: Reply) -> object:
    words = [word for word in value if isinstance(word, bytes)] if isinstance(value, list) else []
    match kind:
        case "set":
            return set(words)
        case "hash":
            return dict(zip(words[::2], words[1::2], strict=True))
        case "zset":
            return dict(zip(words[::2], map(float, words[1::2]), strict=True))
        case _:
            return value


def missing_data(
    writers: Sequence[KeyWriter], functions: Mapping[str, bytes], expiring: int, *, exact: bool, marked: bool
) -> Iterator[str]:
    """Yield a text for each primary that lacks keys or functions. `marked`: the restore marker exists.

    With `exact`, a primary may have only the keys that it was sent. So it has none in slots that it does not own.
    `expiring` is the number of keys with a time to live in the backup.
    """
    found = 0
    for writer in writers:
        seat, transport = writer.shard.primary, writer.transport
        load = read_loads(transport, [seat])[seat]
        lasting = load.keys - load.expiring - (marked and slot_of(RESTORING.encode()) in writer.shard.slots)
        if lasting < writer.lasting or (exact and lasting > writer.lasting):
            yield f"{seat} has {lasting:,} keys without a time to live, wanted {writer.lasting:,}"
        found += load.expiring
        if not functions.items() <= read_functions(transport, seat).items():
            yield f"{seat} lacks functions"
    if exact and found > expiring:
        yield f"there are {found:,} keys with a time to live, wanted at most {expiring:,}"


def require_none(faults: Iterable[str]) -> None:
    """Raise `ApplyError` with the code ``restore-incomplete`` if there are faults."""
    if found := list(faults):
        hint = "check maxmemory-policy, and that no client writes; then run again with --data allow=overwrites-keys"
        raise ApplyError("restore-incomplete", f"the restore is not complete: {'; '.join(found[:5])}", hint=hint)
