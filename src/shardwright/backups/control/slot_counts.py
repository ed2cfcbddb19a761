"""Counts the keys of each slot in a throw-away server.

A script there joins many names into one string, and no line of Python runs for each key: with small values, that would
take longer than the server needs to load them.
"""

from __future__ import annotations

import secrets
from binascii import crc_hqx
from collections import Counter
from collections.abc import Iterator
from itertools import repeat
from typing import cast

from shardwright.backups.control.ask_servers import ask, read_loads
from shardwright.backups.control.snapshot_server import SEAT
from shardwright.model.slots import SLOT_COUNT, SlotSet, slot_of
from shardwright.ports import Command, Transport

LISTED = 2_000
"""Approximate number of keys in one reply."""
_SCRIPT = """
local call = redis.call
local cursor, keys = unpack(call('SCAN', ARGV[1], 'COUNT', ARGV[3]))
local n = #keys
if ARGV[4] ~= '0' then
    n = 0
    for i = 1, #keys do
        local key = keys[i]
        if call('PEXPIRETIME', key) == -1 then
            n = n + 1
            keys[n] = key
        end
    end
end
local parts = {}
for first = 1, n, 100 do -- Lua is slow to build long strings
    parts[#parts + 1] = table.concat(keys, ARGV[2], first, math.min(n, first + 99))
end
return {cursor, parts}
"""


def count_per_slot(reader: Transport, slots: SlotSet) -> tuple[int, ...]:
    """Count the keys without a time to live in each of `slots`, in the order of the slots. See `loaded_snapshot`.

    Raises:
        ObservationError: ``command-unanswered``.
    """
    separator = b"\0" + secrets.token_urlsafe(9).encode() + b"\1"  # has no brace, and can't overlap itself
    checksums = Counter[int]()
    for names in _lasting_keys(reader, separator):
        keys = names.split(separator)
        checksums.update(map(slot_of, keys) if b"{" in names else map(crc_hqx, keys, repeat(0)))
    counts = [0] * SLOT_COUNT
    for checksum, found in checksums.items():
        counts[checksum % SLOT_COUNT] += found
    return tuple(counts[slot] for slot in slots)


def _lasting_keys(reader: Transport, separator: bytes) -> Iterator[bytes]:
    """Yield the names of the keys without a time to live, many at a time, with `separator` between them."""
    load = read_loads(reader, [SEAT])[SEAT]
    for database in load.databases:
        cursor = b"0"
        while True:
            command: Command = ("EVAL_RO", _SCRIPT, 0, cursor, separator, LISTED, load.expiring)
            (reply,) = ask(reader, SEAT, command, database=database)
            cursor, parts = cast("tuple[bytes, list[bytes]]", reply)
            if parts:
                yield separator.join(parts)
            if cursor == b"0":
                break
