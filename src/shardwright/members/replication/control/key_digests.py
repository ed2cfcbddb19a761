"""Commands that make a server digest its keys, by the read-only script `key_digests.lua`.

Values stay on the servers. A call returns after a fixed amount of work, so it may answer for only the first keys.

A script's memory does not count towards `maxmemory`, and it needs several times what it reads. No command tells the size
of an element before it is read. So a collection is weighed first, and is read only if all of it would do no harm.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files

from shardwright.model.wire import Command, Reply
from shardwright.model.wording import count, size
from shardwright.server.replies import parse_settings

UNREADABLE = b"?"
"""The answer for a key that the server does not serve, or whose type has just changed."""
LARGEST_COLLECTION = 16 << 20
"""Bytes in memory up to which the elements of a collection are compared."""
LARGEST_STREAM = 2 << 20
"""The same for a stream. The script explains why, and gives a larger one no weight."""
PIECE_BYTES, PIECE_ELEMENTS = 256 << 10, 200
"""The size of a piece of a large key."""
_COMPRESS_DEPTH = "list-compress-depth"
_BEST_COMPRESSION = 88
"""LZF needs at least 3 bytes for 264."""


@dataclass(frozen=True, slots=True)
class KeySummary:
    """One line of the reply to `summaries`.

    Attributes:
        kind: the key's type; ``none`` if it does not exist.
        expires: when it expires, in milliseconds since 1970; -1 if never.
        length: its bytes or elements.
        digest: of the value; ``large`` if it must be read with `piece`, and ``module`` if it can't be read.
    """

    kind: str
    expires: int = -1
    length: int = 0
    digest: str = ""

    @classmethod
    def of(cls, line: bytes) -> KeySummary:
        """Parse a line."""
        kind, *words = line.decode("ascii", "replace").split(" ")
        return cls(kind, int(words[0]), int(words[1]), words[2]) if words else cls(kind)


BEFORE: tuple[Command, ...] = (("READONLY",), ("CLIENT", "NO-TOUCH", "ON"))
"""Lets a cluster's replica answer, and keeps our reads out of the order of eviction. Not all servers have these."""
AFTER: tuple[Command, ...] = (("SELECT", 0), ("CLIENT", "NO-TOUCH", "OFF"))
"""With NO-TOUCH, a command that names a key of an open slot crashes Redis 8.0.2 and Valkey 8.1.1. The script names none."""


def summaries(keys: Sequence[bytes]) -> Command:
    """Replies with one line for each key. Equal keys have equal lines."""
    return ("EVAL_RO", _script(), 0, "summary", *keys)


def aligned(original: bytes, copy: bytes) -> tuple[bytes, bytes]:
    """The lines of two servers for one key, both ``large`` if one is. Equal values may take unequal memory."""
    if b" large" not in original and b" large" not in copy:
        return original, copy
    return _as_large(original), _as_large(copy)


def _as_large(line: bytes) -> bytes:
    words = line.split(b" ")
    if words[3:]:
        words[3] = b"large"
    return b" ".join(words)


def weighing(key: bytes, kind: str) -> list[Command]:
    """The commands whose replies `piece_length` needs. They read no element."""
    weight: Command = ("EVAL_RO", _script(), 0, "weight", key)
    return [weight, ("CONFIG", "GET", _COMPRESS_DEPTH)] if kind == "list" else [weight]


def piece_length(length: int, *answers: Sequence[Reply]) -> int:
    """How many of a collection's `length` elements make a piece; 0 if it must not be read.

    `answers` has each server's replies to `weighing`.
    """
    heaviest = 1
    for weight, *settings in answers:
        if not isinstance(weight, int):
            return 0
        is_compressed = any(parse_settings(reply).get(_COMPRESS_DEPTH, "0") != "0" for reply in settings)
        heaviest = max(heaviest, weight * _BEST_COMPRESSION if is_compressed else weight)
    if heaviest > LARGEST_COLLECTION:
        return 0
    return max(1, min(PIECE_ELEMENTS, length * PIECE_BYTES // heaviest))


def oversized_note(keys: int) -> str:
    """Says that so many collections have no `piece_length`."""
    return (
        f"{count(keys, 'key')} may hold over {size(LARGEST_COLLECTION)} (a stream: {size(LARGEST_STREAM)}), "
        "too much to read safely: only types, lengths and TTLs were compared"
    )


def existence(keys: Sequence[bytes]) -> Command:
    """Replies with one line for each key: 1 if it exists, else 0."""
    return ("EVAL_RO", _script(), 0, "exists", *keys)


def piece(key: bytes, kind: str, *selection: bytes | int) -> Command:
    """Replies with the digest of a piece of a large key.

    `selection` is the members of a set, the fields of a hash, start and length of a stream's range, or else the first
    and last index. For a stream, the reply ends with the last ID that was read, or with ``-`` at its end.
    """
    return ("EVAL_RO", _script(), 0, kind, key, *selection)


@cache
def _script() -> bytes:
    return files(__package__).joinpath("key_digests.lua").read_bytes()
