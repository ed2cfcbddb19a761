"""How long steps take, for estimates of a plan's time. A slow network, a busy server or a slow disk takes longer.

The values were measured with `python -m benchmarks.slots.rates` (moves, copies, failover, start) and the forming benchmark
(phases), with Valkey 9.1.2 in November 2026. Both ran over loopback on a busy machine with two cores (load 9 to 13), so
most estimates are too high rather than too low. No timeout is derived from these values.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from math import inf
from types import MappingProxyType

from shardwright.model.plan import Until


@dataclass(frozen=True, slots=True)
class Rate:
    """The speed of a move, per second: empty slots, small keys, and bytes of large keys.

    From afar, it also waits for `trips` round trips for each window. That is full at `window_slots`, `window_keys` or
    `window_bytes`.
    """

    slots: float
    keys: float
    bytes: float
    trips: int
    window_slots: float = inf
    window_keys: float = inf
    window_bytes: float = inf


BY_KEY = Rate(2_500, 13_000, 60e6, trips=13, window_slots=128, window_keys=50_000)
"""The slowest of three runs, December 2026, load 2."""
ELEMENTS_BY_KEY = 500_000
"""Elements of one hash or (sorted) set that move in a second: the target builds it, and the source frees it, one by one.

With a million elements, Redis 7.0 moved 760,000 (hash) to 1,200,000 (sorted set), in one run on a busy machine. This value
decides about a hazard, so it has a margin.
"""
ATOMIC = Rate(5_700, 48_000, 35e6, trips=4, window_keys=100_000)
IMPORTED = Rate(14_500, 130_000, 310e6, trips=8, window_bytes=32e6)
"""Redis 8.8, the slowest of three runs, December 2026, load 1. Keys of `benchmarks.slots.moving`, with replicas."""
NODE = 0.008
"""Seconds for each node in each phase, because every phase looks at all nodes."""
PHASE_TRIPS = 6
"""Round trips of a phase: for its steps, its wait, and the next plan."""
OTHER = 0.1
"""Seconds of a phase whose end condition holds as soon as its steps are done."""
BAN = 70.0
"""Seconds after which the run checks that silent nodes, which it forgot, did not come back."""
PHASE: Mapping[Until, float] = MappingProxyType(
    {
        Until.INTRODUCED: 0.4,
        Until.WHOLE: 1.2,
        Until.TESTED: 2.1,
        Until.LINKED: 1.1,
    }
)
"""Seconds until the end condition of a phase holds, in addition to the time of its steps."""
