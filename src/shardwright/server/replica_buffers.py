"""How many bytes of new writes a primary keeps for a replica, before it closes the connection. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import NamedTuple

from shardwright.engines.values import bytes_of

OUTPUT_LIMITS, BACKLOG = "client-output-buffer-limit", "repl-backlog-size"
USUAL_LIMITS: Mapping[str, str] = MappingProxyType(
    {"normal": "0 0 0", "replica": "256mb 64mb 60", "pubsub": "32mb 8mb 60"}
)
"""The default of every engine, by class of clients."""


class OutputLimit(NamedTuple):
    """A buffer may reach `hard` bytes, and stay above `soft` bytes for so many `seconds`. 0 bytes: no such limit."""

    hard: int
    soft: int
    seconds: int

    def capacity(self, rate: float) -> float:
        """The bytes at which a buffer that grows by `rate` bytes a second is cut off."""
        limits = (self.hard, self.soft and self.soft + rate * self.seconds)
        return min(filter(None, limits), default=float("inf"))


def limits_by_class(value: str) -> dict[str, str]:
    """Split a value of `OUTPUT_LIMITS`."""
    words = value.lower().replace("slave", "replica").split()
    return {words[n]: " ".join(words[n + 1 : n + 4]) for n in range(0, len(words) - 3, 4)}


def replica_limit(settings: Mapping[str, str]) -> OutputLimit:
    """The limit for replicas. A server raises a hard limit to the size of its backlog."""
    classes = {**USUAL_LIMITS, **limits_by_class(settings.get(OUTPUT_LIMITS, ""))}
    hard, soft, seconds = (bytes_of(word) or 0 for word in classes["replica"].split())
    backlog = bytes_of(settings.get(BACKLOG, "0")) or 0
    return OutputLimit(hard and max(hard, backlog), soft, seconds)
