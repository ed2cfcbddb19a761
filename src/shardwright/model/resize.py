"""`Resize`: the servers that get another limit on memory with their next restart, as those in pods do."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.seat import Seat


@dataclass(frozen=True, slots=True)
class Resize:
    """What a run has found at its start.

    Attributes:
        growing: servers whose present limit has no room for the wanted settings.
        waiting: the names of those settings. No server gets them until all `growing` ones have restarted.
        shrinking: servers that have to load their files under a lower limit.
        lower_limit: that limit, in bytes.
    """

    growing: frozenset[Seat] = frozenset()
    waiting: frozenset[str] = frozenset()
    shrinking: frozenset[Seat] = frozenset()
    lower_limit: int = 0


NO_RESIZE = Resize()
