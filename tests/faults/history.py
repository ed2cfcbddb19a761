"""What the writers sent, and what they were told.

Each write adds a token that no other write has, or deletes a key that was written once. So the order of writes does not
matter, and a write that timed out may take effect at any later time without confusing the checker.
"""

from __future__ import annotations

from binascii import crc_hqx
from dataclasses import dataclass
from enum import StrEnum


class Outcome(StrEnum):
    REFUSED = "refused"
    """No server has executed it."""
    UNKNOWN = "unknown"
    ACKNOWLEDGED = "acknowledged"
    CONFIRMED = "confirmed"
    """WAIT has counted all replicas. Any replica that takes over has it."""
    EXCUSED = "excused"
    """Lost in an earlier power cut, or with the target of a slot move: no WAIT has confirmed a moved key there."""


@dataclass
class Write:
    """`keys` get `token` atomically; without a token, they are deleted."""

    database: int
    keys: tuple[str, ...]
    token: str | None
    sent: float
    outcome: Outcome = Outcome.UNKNOWN
    port: int | tuple[str, int] = 0


def key_name(tag, kind, database, suffix=""):
    return f"{{{tag}}}:{kind}:{database}:{suffix}"


def kind_of(key):
    """The kind in the name of a key; empty for a key of somebody else."""
    parts = key.split(":")
    return parts[1] if len(parts) == 4 and key.startswith("{w") else ""


def slot_of(key):
    return crc_hqx(key[key.find("{") + 1 : key.find("}")].encode(), 0) % 16384
