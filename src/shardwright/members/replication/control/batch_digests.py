"""Commands that make a server list and digest many keys at once, by the read-only script `batch_digests.lua`.

Only equal digests prove something: equal values may be stored in another order, and clients may write meanwhile. So a
`Verdict` names the keys that need the closer look of `key_digests`. Names come and go as one string, because encoding
and parsing each would take most of the time.
"""

from __future__ import annotations

import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from itertools import chain, repeat
from typing import NamedTuple, cast

from shardwright.members.replication.control.key_digests import UNREADABLE
from shardwright.model.wire import Command, Reply
from shardwright.server.small_steps import with_small_steps

SEPARATOR = secrets.token_bytes(16)
"""Joins names or values. It is random, so that none of them has it."""
MOST_KEYS = 1_000
"""Keys in one command."""
LONGEST_NAME = 64 << 10
"""Bytes of the longest name that a comparison of replicas reads."""
NAME_BYTES = 1 << 20
"""Bytes of names after which a page ends."""


class KeyPage(NamedTuple):
    """The reply to `scan`. `cursor` is ``0`` after the last page.

    `strings` are the keys that are known to be strings. `left_out` is the number of names that were too long.
    """

    cursor: bytes
    strings: list[bytes]
    others: list[bytes]
    left_out: int

    @classmethod
    def of(cls, reply: Reply) -> KeyPage:
        """Parse a reply that is no error."""
        cursor, *names, left_out = cast("tuple[bytes, bytes | None, bytes | None, int]", reply)
        strings, others = ([] if text is None else text.split(SEPARATOR) for text in names)
        return cls(cursor, strings, others, left_out)


class Verdict(NamedTuple):
    """What the digests of two servers show.

    Attributes:
        read: how many of the keys they cover: the first ones, and at least one.
        unproved: those of them that may differ. Large keys and streams always do.
        modules: how many of the others are of modules. Only their types and TTLs were compared.
    """

    read: int
    unproved: list[bytes]
    modules: int


@dataclass(slots=True)
class BatchDigests:
    """Makes the commands for two servers, and judges their replies.

    A reply has a line for each group of 50 keys, so one write costs a closer look at only these. A line has the number
    of its keys, their digest, how many are of modules, and the positions of those that were left out.

    Attributes:
        budget: about the microseconds after which a call returns. It counts keys, elements and bytes, because a script
            has no clock, and both servers must stop at the same key.
        sorts: whether the elements of hashes and sets are sorted. That is slow, so it begins once many groups differ.
    """

    budget: int
    sorts: bool = False

    def command(self, keys: Sequence[bytes], *, are_strings: bool) -> Command:
        """Digests up to `MOST_KEYS` keys. `are_strings` saves a third of the work; if it is wrong, nothing is proved."""
        return _on_keys("digests", keys, self.budget, int(are_strings), int(self.sorts))

    def verdict(self, keys: Sequence[bytes], original: bytes, copy: bytes) -> Verdict:
        """Judge the replies of two servers to the same `command`."""
        read = modules = unequal = 0
        unproved: list[bytes] = []
        lines = original.split(b"\n")
        for line, other in zip(lines, chain(copy.split(b"\n"), repeat(b"")), strict=False):
            size, digest, of_modules, *left_out = line.split()
            first, read = read, read + int(size)
            if line != other or digest == UNREADABLE:
                unproved += keys[first:read]
                unequal += 1
                continue
            modules += int(of_modules)
            if left_out:
                unproved += [keys[first + int(position)] for position in left_out]
        if unequal > len(lines) / 8:
            self.sorts = True
        return Verdict(read, unproved, modules)


def scan(cursor: bytes, count: int, *, finds_strings: bool = False, longest: int = 0) -> Command:
    """Replies with a `KeyPage` of about `count` keys, or `NAME_BYTES`.

    Without `finds_strings`, all are among its `others`. Names of over `longest` bytes are left out; 0: none.
    """
    return ("EVAL_RO", _script(), 0, "scan", SEPARATOR, cursor, count, int(finds_strings), longest)


def absence(keys: Sequence[bytes]) -> Command:
    """For `absent_keys`. Fails if the server does not serve one of the keys."""
    return _on_keys("absent", keys)


def absent_keys(keys: Sequence[bytes], reply: bytes) -> list[bytes]:
    """The keys that the server lacks, by its reply to `absence`."""
    return [keys[int(position)] for position in reply.split()]


def existing_count(keys: Sequence[bytes]) -> Command:
    """Replies with how many of the keys exist. Much faster than `absence`, but not for a cluster's node."""
    return _on_keys("count", keys)


def _on_keys(operation: str, keys: Sequence[bytes], *arguments: int) -> Command:
    return ("EVAL_RO", _script(), 0, operation, SEPARATOR, SEPARATOR.join(keys), *arguments)


@cache
def _script() -> bytes:
    return with_small_steps(files(__package__).joinpath("batch_digests.lua").read_bytes())
