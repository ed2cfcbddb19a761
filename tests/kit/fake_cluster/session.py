"""`Session`: the state of one client connection to a fake server."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Held:
    """A command that waits until this many replicas have reached an offset, or until a time limit."""

    replicas: int
    offset: int
    until: float


@dataclass
class Session:
    """One client connection: whether it is logged in, its modes, and the commands of its transaction."""

    logged_in: bool = False
    readonly: bool = False
    asking: bool = False
    waiting_since: float | None = None
    held: Held | None = None
    queued: list[list[bytes]] | None = None
    user: str = "default"
    encrypted: bool = False
    kills_seen: int = 0
    """How many times its user's connections were closed before it logged in. After one more, it is closed, too."""
