"""Reads all keys of a throw-away server.

A script in that server joins many keys into one string, because parsing a reply for each key would take most
of the time of a restore. Large values bypass it: see `LargeDump`.
"""

from __future__ import annotations

import secrets
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass
from typing import cast

from shardwright.backups.control.ask_servers import ask, read_loads
from shardwright.backups.control.large_dump import LargeDump, large_dump
from shardwright.backups.control.snapshot_server import SEAT, SnapshotReader
from shardwright.backups.dumps import in_common_format
from shardwright.ports import Command, Transport

Row = tuple[bytes, bytes, bytes]
"""A key; when it expires, as digits of Unix milliseconds, or `NEVER`; its value as DUMP returns it."""
NEVER = b"0"
ALL_KEYS = b"*"
LISTED = 2_000
"""Approximate number of keys in one batch."""
MOST = 4 << 20
"""Bytes of values after which a batch ends. A value that is larger by itself is read in pieces."""
_SCRIPT = """
local cursor, keys, rows, left, size, n = ARGV[1], KEYS, {}, {}, 0, 0
local most, call, parts = tonumber(ARGV[4]), redis.call, {}
local function flush() -- Lua is slow to build long strings
    if n > 0 then parts[#parts + 1], n = table.concat(rows, ARGV[2], 1, n), 0 end
end
if #keys == 0 then cursor, keys = unpack(call('SCAN', cursor, 'COUNT', ARGV[3], 'MATCH', ARGV[5])) end
for _, key in ipairs(keys) do
    if most > 0 and size > most then
        left[#left + 1] = key
    else
        local expires, memory, value = call('PEXPIRETIME', key), call('MEMORY', 'USAGE', key) or 0, ''
        if most == 0 then
            value = string.format('%d', memory)
        elseif memory <= most then
            value = call('DUMP', key)
        end
        if value and expires ~= -2 then
            expires = expires < 0 and '0' or string.format('%.0f', math.min(expires, 2 ^ 63 - 1024))
            rows[n + 1], rows[n + 2], rows[n + 3] = key, expires, value
            n, size = n + 3, size + #value
            if #value > 2000 then
                n = n - 1
                flush()
                parts[#parts + 1] = value
            elseif n >= 120 then
                flush()
            end
        end
    end
end
flush()
return {cursor, left, parts}
"""
"""Returns rows. The value of a large key is empty. If the limit is 0, each value is the key's bytes in memory."""
_FIELD_TTL_TYPES = 22
"""A DUMP starts with the number of its encoding. Those of hashes whose fields can expire are at least this."""
_HASH_SCRIPT = """
local ends = {}
for n, key in ipairs(KEYS) do
    ends[n] = -1
    if redis.call('TYPE', key).ok == 'hash' then
        ends[n] = 0
        for _, field in ipairs(redis.call('HKEYS', key)) do
            local time = redis.call('HPEXPIRETIME', key, 'FIELDS', 1, field)[1]
            ends[n] = time == -1 and -1 or math.min(math.max(ends[n], time), 2 ^ 53)
            if time == -1 then break end
        end
    end
end
return ends
"""
"""Returns when the last field of each hash expires; -1: never, or it is no hash; 0: it has expired."""


@dataclass(frozen=True, slots=True)
class Batch:
    """Some keys of one database.

    Attributes:
        database: its number.
        rows: the keys.
        fading: the hashes among them in which every field has a time to live. Such a key ends with its last field, at
            this time in Unix milliseconds; 0: it has ended.
        large: the value of the only row, which then has just its first byte. Read it before the next batch.
    """

    database: int
    rows: list[Row]
    fading: Mapping[bytes, int]
    large: LargeDump | None = None

    @property
    def size(self) -> int:
        """The bytes of its values."""
        return self.large.length if self.large else sum(len(value) for _, _, value in self.rows)


def read_sizes(reader: Transport, pattern: bytes = ALL_KEYS) -> Iterator[tuple[int, list[Row]]]:
    """Like `read_batches`, but yield databases and rows. Instead of its value, a key has the digits of its memory."""
    return _read_rows(reader, 0, pattern)


def read_batches(reader: SnapshotReader, pattern: bytes = ALL_KEYS) -> Generator[Batch]:
    """Yield all keys that have not expired.

    Args:
        reader: see `loaded_snapshot`.
        pattern: only keys that match it, as for ``SCAN MATCH``.

    Raises:
        ObservationError: ``command-unanswered``.
    """
    for database, rows in _read_rows(reader, MOST, pattern):
        small = [(key, expires, in_common_format(value)) for key, expires, value in rows if value]
        if small:
            yield _batch(reader, database, small)
        for key, expires, _ in (row for row in rows if not row[2]):
            with large_dump(reader, database, key) as dump:
                if dump is None:
                    continue
                if dump.length > MOST:
                    yield _batch(reader, database, [(key, expires, dump.encoding)], dump)
                else:  # it is large only in memory
                    yield _batch(reader, database, [(key, expires, b"".join(dump.pieces()))])


def _read_rows(reader: Transport, most: int, pattern: bytes) -> Iterator[tuple[int, list[Row]]]:
    separator = secrets.token_bytes(16)
    for database in read_loads(reader, [SEAT])[SEAT].databases:
        cursor, left = b"0", list[bytes]()
        while True:
            command: Command = ("EVAL_RO", _SCRIPT, len(left), *left, cursor, separator, LISTED, most, pattern)
            (reply,) = ask(reader, SEAT, command, database=database)
            cursor, left, parts = cast("tuple[bytes, list[bytes], list[bytes]]", reply)
            if parts:
                words = iter([word for part in parts for word in part.split(separator)])
                yield database, list(zip(words, words, words, strict=True))
            if cursor == b"0" and not left:
                break


def _batch(reader: Transport, database: int, rows: list[Row], large: LargeDump | None = None) -> Batch:
    """Find the hashes that expire."""
    fading = {}
    if keys := [key for key, _, value in rows if value[0] >= _FIELD_TTL_TYPES]:
        (ends,) = ask(reader, SEAT, ("EVAL_RO", _HASH_SCRIPT, len(keys), *keys), database=database)
        fading = {key: end for key, end in zip(keys, cast("list[int]", ends), strict=True) if end != -1}
    return Batch(database, rows, fading, large)
