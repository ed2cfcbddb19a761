"""Commands that make a server digest its keys, by the read-only script `key_digests.lua`.

Values stay on the servers. A call returns after a fixed amount of work, so it may answer for only the first keys.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files

from shardwright.model.wire import Command

UNREADABLE = b"?"
"""The answer for a key that the server does not serve, or whose type has just changed."""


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


def existence(keys: Sequence[bytes]) -> Command:
    """Replies with one line for each key: 1 if it exists, else 0."""
    return ("EVAL_RO", _script(), 0, "exists", *keys)


def piece(key: bytes, kind: str, *selection: bytes | int) -> Command:
    """Replies with the digest of a piece of a large key.

    `selection` is the members of a set, the fields of a hash, the start of a stream's range, or else the first and last
    index. For a stream, the reply ends with the last ID that was read, or with ``-`` at the end of the stream.
    """
    return ("EVAL_RO", _script(), 0, kind, key, *selection)


@cache
def _script() -> bytes:
    return files(__package__).joinpath("key_digests.lua").read_bytes()
