"""Decides what to do if MIGRATE fails for a key.

The target may still carry out a MIGRATE that has timed out. Then the key exists on both nodes, and the next MIGRATE
fails. If the values are equal, the key can safely be sent again with REPLACE. If they differ, the user must decide.
"""

from __future__ import annotations

from shardwright.model.wire import Command, Reply
from shardwright.model.wording import key_text
from shardwright.server.error_replies import RefusalReason, reason_of

MIGRATE_MS = 5_000
"""Milliseconds that a source waits for the target.

Both block their clients meanwhile, so it is less than any sensible node timeout.
"""
PATIENT_SHARE = 0.8
"""Share of the node timeout that a second try with a single key may take.

After a longer silence, the source would count as failed.
"""
ASK_TIMEOUT: Command = ("CONFIG", "GET", "cluster-node-timeout")


def is_key_error(message: str) -> bool:
    """Whether the error is about a key, not about a node's role or state."""
    return reason_of(message) in (RefusalReason.IO_ERROR, RefusalReason.KEY_EXISTS)


def key_exists(message: str) -> bool:
    """Whether the key already exists on the target."""
    return reason_of(message) is RefusalReason.KEY_EXISTS


def retry_timeout(reply: Reply) -> int:
    """Milliseconds for a second try, from the reply to `ASK_TIMEOUT`."""
    text = reply[1] if isinstance(reply, list) and len(reply) == 2 else b""
    limit = int(text) if isinstance(text, bytes) and text.isdigit() else 0
    return max(MIGRATE_MS, int(PATIENT_SHARE * limit))


def same_value(one: Reply, other: Reply) -> bool:
    """Whether two DUMPs have the same value. Ignores their last ten bytes, which are a version and a checksum."""
    return isinstance(one, bytes) and isinstance(other, bytes) and len(one) > 10 and one[:-10] == other[:-10]


def too_slow(key: bytes, limit: int, why: str) -> str:
    """The message for a key that could not be moved in `limit` milliseconds."""
    hint = "raise cluster-node-timeout for the move, or make the key smaller"
    return f"{key_text(key)} could not be moved within {limit / 1000:g} s ({why}): {hint}"
