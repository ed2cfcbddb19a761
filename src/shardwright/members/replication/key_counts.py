"""Judges the key counts of a replica and its primary, which are never read at the same moment. Pure."""

from __future__ import annotations

SHORTEST_KEY = len(b"$0\r\n\r\n")
"""Bytes that a key takes in the replication stream, at least."""


def is_unexplained(keys: int, other_keys: int, offset: int, other_offset: int) -> bool:
    """Whether two counts differ by more keys than the writes between the two offsets can have named.

    At equal offsets, any difference counts. FLUSHDB and SWAPDB name no keys, so look again before you trust the answer.
    """
    return abs(keys - other_keys) * SHORTEST_KEY > abs(offset - other_offset)
