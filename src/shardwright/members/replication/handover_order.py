"""Chooses the next handover of a rolling restart, so that the primaries stay spread over zones, racks and hosts. Pure.

If a domain with half of the primaries fails, the others can't elect new ones. Some handovers can't avoid such a domain,
and the best one for now may lead to a worse one later. So a handover may leave the order of the shards only if the rest
of that order then crowds no domain more than it would have.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from shardwright.model.plan import Failover
from shardwright.model.seat import Seat

Domain = tuple[str, ...]
"""A zone, a rack or a host, as the path to it."""


def next_handover(handovers: Sequence[Failover], primaries: Sequence[Seat], begun: Collection[str] = ()) -> Failover:
    """The one of `handovers` that comes first.

    Args:
        handovers: all that are left, in the order of the shards; at least one.
        primaries: the primary of each shard.
        begun: hosts on which a former primary waits until the others there have handed over.
    """
    counts = Counter(domain for seat in primaries for domain in _domains(seat))
    minority = (len(primaries) - 1) // 2
    usual_peaks = _peaks(counts, handovers)

    def crowding(number: int) -> int:
        return max(0, number - minority) ** 2

    def preference(handover: Failover) -> tuple[int, bool, list[int]]:
        harm, differences = 0, []
        for source, target in zip(_domains(handover.primary), _domains(handover.node), strict=True):
            if source != target:
                harm += crowding(counts[target] + 1) - crowding(counts[target])
                harm -= crowding(counts[source]) - crowding(counts[source] - 1)
            differences.append(counts[target] - counts[source])
        return harm, handover.primary.host not in begun, differences

    def is_safe(handover: Failover) -> bool:
        rest = (other for other in handovers if other is not handover)
        peaks = _peaks(counts, (handover, *rest))
        return all(peak <= max(minority, usual_peaks[domain]) for domain, peak in peaks.items())

    # The first in the order of the shards is always safe.
    return next(filter(is_safe, sorted(handovers, key=preference)))


def _domains(seat: Seat) -> tuple[Domain, Domain, Domain]:
    return seat.domains[:1], seat.domains[:2], seat.domains


def _peaks(counts: Counter[Domain], handovers: Iterable[Failover]) -> Counter[Domain]:
    """The most primaries that each domain has at any time, from now until these handovers are done."""
    now, peaks = counts.copy(), counts.copy()
    for handover in handovers:
        for source, target in zip(_domains(handover.primary), _domains(handover.node), strict=True):
            now[source] -= 1
            now[target] += 1
            peaks[target] = max(peaks[target], now[target])
    return peaks
