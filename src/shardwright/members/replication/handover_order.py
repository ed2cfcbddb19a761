"""Chooses the next handover of a rolling restart, so that the primaries stay spread over zones, racks and hosts. Pure.

If a domain with half of the primaries fails, the others can't elect new ones. Some handovers can't avoid such a domain,
and the best one for now may lead to a worse one later. So a handover may leave the order of the shards only if the rest
of that order then crowds no domain more than it would have.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache

from shardwright.model.plan import Failover
from shardwright.model.seat import Seat

Domain = tuple[str, ...]
"""A zone, a rack or a host, as the path to it."""
Place = tuple[str, str, str]
"""The zone, rack and host of a server."""
Move = tuple[Place, Place]
"""Where the primary of a shard is before a handover, and after it."""


def next_handover(handovers: Sequence[Failover], primaries: Sequence[Seat], begun: Collection[str] = ()) -> Failover:
    """The one of `handovers` that comes first.

    Args:
        handovers: all that are left, in the order of the shards; at least one.
        primaries: the primary of each shard.
        begun: hosts on which a former primary waits until the others there have handed over.
    """
    moves = tuple((handover.primary.domains, handover.node.domains) for handover in handovers)
    return handovers[_next_move(moves, tuple(seat.domains for seat in primaries), frozenset(begun))]


@lru_cache(maxsize=1_024)
def _next_move(moves: tuple[Move, ...], primaries: tuple[Place, ...], begun: frozenset[str]) -> int:
    """The index of the move that comes first. Cached, because the plan after each turn repeats all later choices."""
    counts = Counter(domain for place in primaries for domain in _domains(place))
    minority = (len(primaries) - 1) // 2
    usual_peaks = _peaks(counts, moves)

    def crowding(number: int) -> int:
        return max(0, number - minority) ** 2

    def preference(index: int) -> tuple[int, bool, list[int]]:
        old, new = moves[index]
        harm, differences = 0, []
        for source, target in zip(_domains(old), _domains(new), strict=True):
            if source != target:
                harm += crowding(counts[target] + 1) - crowding(counts[target])
                harm -= crowding(counts[source]) - crowding(counts[source] - 1)
            differences.append(counts[target] - counts[source])
        _, _, old_host = old
        return harm, old_host not in begun, differences

    def is_safe(index: int) -> bool:
        peaks = _peaks(counts, (moves[index], *moves[:index], *moves[index + 1 :]))
        return all(peak <= max(minority, usual_peaks[domain]) for domain, peak in peaks.items())

    # The first in the order of the shards is always safe.
    return next(filter(is_safe, sorted(range(len(moves)), key=preference)))


def _domains(place: Place) -> tuple[Domain, Domain, Domain]:
    return place[:1], place[:2], place


def _peaks(counts: Counter[Domain], moves: Iterable[Move]) -> Counter[Domain]:
    """The most primaries that each domain has at any time, from now until these moves are done."""
    now, peaks = counts.copy(), counts.copy()
    for old, new in moves:
        for source, target in zip(_domains(old), _domains(new), strict=True):
            now[source] -= 1
            now[target] += 1
            peaks[target] = max(peaks[target], now[target])
    return peaks
