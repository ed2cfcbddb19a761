"""How much memory of a host or container the data of its servers may use. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

_TOLERANCE = 0.005
"""A host's memory varies a little with each boot and kernel. A limit that is this close to its share stays as it is."""
_MOST_WITH_SAVES, _MOST = 65, 85
"""Percent. While a server saves, changed memory pages are copied; buffers need memory, too."""


@dataclass(frozen=True, slots=True)
class HostMemory:
    """The `total` memory of a host, and the `maxmemory` that a share gives each of its servers. In bytes."""

    host: str
    total: int
    maxmemory: int


def most(*, saves: bool) -> int:
    """The percentage of the memory that data may use. `saves`: the servers write files to disk."""
    return _MOST_WITH_SAVES if saves else _MOST


def fitting_maxmemory(memory: int, servers: int, *, saves: bool) -> str:
    """A `maxmemory` with which `servers` servers fit in `memory` bytes, rounded to two digits; empty if none fits."""
    size = memory * most(saves=saves) // 100 // servers >> 20
    rounded = size - size % 10 ** max(0, len(str(size)) - 2)
    return f"{rounded}mb" if rounded else ""


def is_share(name: str, value: str) -> bool:
    """Whether this setting is `maxmemory` as a share, which no engine reads."""
    return name.lower() == "maxmemory" and value.endswith("%")


def percent_of(value: str) -> float:
    """The number in a share from ``1%`` to ``100%``; 0 for any other text."""
    match = re.fullmatch(r"([0-9]{1,3}(?:\.[0-9]{1,3})?) ?%", value)
    return float(match[1]) if match and 1 <= float(match[1]) <= 100 else 0


def share_bytes(memory: int, percent: float, servers: int) -> int:
    """The part of each server, in bytes. It is rounded down to whole MiB, but never to 0, which means no limit."""
    return max(1, int(memory * percent / 100 / servers) >> 20) << 20


def host_memory(host: str, total: int, percent: float, servers: int, limits: Iterable[int]) -> HostMemory:
    """Divide a share of `total` among the servers of a host. `limits` are those that they have now."""
    share = share_bytes(total, percent, servers)
    close = [limit for limit in limits if abs(limit - share) <= max(share * _TOLERANCE, 1 << 20) and limit]
    return HostMemory(host, total, max(close, default=share))
