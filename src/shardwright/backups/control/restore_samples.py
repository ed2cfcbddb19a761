"""Reads some values of a backup where it was loaded, and compares them with the restored ones.

Keys and hash fields that expire soon are not compared, because time passes between the reads, and clocks differ.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import cast

from shardwright.backups.control.ask_servers import ask
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply
from shardwright.ports import Transport
from shardwright.server.load import has_field_ttls
from shardwright.server.replies import text_of

SAMPLES, LARGEST_SAMPLE = 25, 64 << 10
"""For each primary and snapshot: how many values of each kind are compared, and their maximum size."""
SOON_MS = 600_000
FIELDS = 1_000
"""Fields in one command. A script can't pass many more."""
_READS: Mapping[str, Command] = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
}
"""How to read a whole value of each type. DUMP is unsuitable: it can differ for equal values."""
Send = Callable[[Sequence[Command]], Sequence[Reply]]


@dataclass(frozen=True, slots=True)
class Sample:
    """One key. Times are Unix milliseconds; -1: never, -2: it is gone.

    Attributes:
        kind: its type.
        value: in a form that can be compared.
        expires: when the key expires.
        fields: when each field of a hash expires; None if that was not asked.
    """

    kind: str
    value: object
    expires: int
    fields: Mapping[bytes, int] | None = None

    def at(self, moment: float) -> object:
        """Return what is left of the key at a later moment; None if it is gone by then."""
        if not _outlives(self.expires, moment):
            return None
        if self.fields is None:
            return self.value, self.expires
        values = cast("Mapping[bytes, bytes]", self.value)
        fields = {name: (values[name], end) for name, end in self.fields.items() if _outlives(end, moment)}
        return (fields, self.expires) if fields else None


def soon() -> float:
    """Return the time in Unix milliseconds until which keys may have expired already, by another clock."""
    return time.time() * 1000 + SOON_MS


def sender(transport: Transport, seat: Seat, database: int) -> Send:
    """Return the function that asks one database of a server. For its errors, see `ask`."""
    return lambda commands: ask(transport, seat, *commands, database=database)


def kinds_of(send: Send, keys: Sequence[bytes]) -> dict[bytes, str]:
    """Return the types of those keys that `read_samples` can read."""
    kinds = map(text_of, send([("TYPE", key) for key in keys]))
    return {key: kind for key, kind in zip(keys, kinds, strict=True) if kind in _READS}


def read_samples(send: Send, kinds: Mapping[bytes, str]) -> dict[bytes, Sample]:
    """Read keys of these types from a server that has loaded a snapshot."""
    keyspace = text_of(send([("INFO", "keyspace")])[0])
    return _read(send, kinds, field_ttls=has_field_ttls(keyspace))  # older engines lack the command


def differing(
    samples: Mapping[bytes, Sample], send: Send, primary: Seat, has_evicted: Callable[[], bool], slack: int = 0
) -> Iterator[str]:
    """Yield a text for each sample that has another value or time to live on `primary`, which `send` asks.

    `has_evicted`: whether a sample may be missing.
    `slack`: milliseconds by which the time at which a key expires may differ.
    """
    moment = soon()
    for field_ttls in (False, True):
        kinds = {
            key: sample.kind
            for key, sample in samples.items()
            if (sample.fields is not None) == field_ttls and sample.at(moment) is not None
        }
        for key, found in _read(send, kinds, field_ttls=field_ttls).items():
            if found.expires == -2 and has_evicted():
                continue
            wanted = samples[key]
            if min(found.expires, wanted.expires) > 0 and abs(found.expires - wanted.expires) <= slack:
                wanted = replace(wanted, expires=found.expires)
            if found.at(moment) != wanted.at(moment):
                yield f"the {found.kind} {key[:100]!r} on {primary} differs from the backup"


def _read(send: Send, kinds: Mapping[bytes, str], *, field_ttls: bool) -> dict[bytes, Sample]:
    if not kinds:
        return {}
    reads = (((_READS[kind][0], key, *_READS[kind][1:]), ("PEXPIRETIME", key)) for key, kind in kinds.items())
    replies = send([command for pair in reads for command in pair])
    samples = {}
    for (key, kind), reply, expires in zip(kinds.items(), replies[::2], replies[1::2], strict=True):
        value, fields = _comparable(kind, reply), None
        if field_ttls and kind == "hash":
            fields = _field_ends(send, key, list(cast("Mapping[bytes, bytes]", value)))
        samples[key] = Sample(kind, value, _rounded(expires), fields)
    return samples


def _field_ends(send: Send, key: bytes, names: Sequence[bytes]) -> dict[bytes, int]:
    parts = [names[first : first + FIELDS] for first in range(0, len(names), FIELDS)]
    replies = send([("HPEXPIRETIME", key, "FIELDS", len(part), *part) for part in parts]) if parts else ()
    ends = (end for reply in replies for end in cast("Sequence[Reply]", reply))
    return dict(zip(names, map(_rounded, ends), strict=False))


def _rounded(end: Reply) -> int:
    return min(cast("int", end), 2**53)  # Lua rounds larger numbers


def _outlives(end: int, moment: float) -> bool:
    return end == -1 or end > moment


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
