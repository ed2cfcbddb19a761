"""Decides which seats form each shard. Knows nothing of primaries or slots.

The members of a shard do not depend on hosts that come later in the list. So if a user appends hosts to `cluster.yml`,
earlier shards stay the same, as far as balance and free seats allow it. This matters because every change moves data.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from shardwright.model.seat import Seat
from shardwright.modes.cluster.two_zones import mix_zones
from shardwright.spec.failure_domains import Key, Path, domain_of, widest
from shardwright.spec.model import Domain


def choose_members(seats: Sequence[Seat], shards: int, size: int) -> list[list[Seat]]:
    """Choose `shards` lists of `size` members each.

    Lists are shorter only if there are too few seats. No seat is used twice.

    Hosts keep the order in which `seats` first names them, and the seats of each host keep their order.
    """
    level = widest((seat.domains for seat in seats), shards, size)
    homes: dict[Path, list[Seat]] = {}
    for seat in seats:
        homes.setdefault(seat.domains, []).append(seat)
    sites = [_Site(path, free, rank, level) for rank, (path, free) in enumerate(homes.items())]
    dealer = _Dealer(sites, level, size, len({seat.zone for seat in seats}))
    teams = [dealer.deal(shards - n) for n in range(1, shards + 1)]
    mix_zones(teams, [seat for site in sites for seat in site.free])
    return teams


class _Site:
    """One host and its free seats. `apart` is its domain at the level that members of a shard should not share."""

    __slots__ = ("apart", "free", "key", "rack", "rank", "zone")

    def __init__(self, path: Path, free: Sequence[Seat], rank: int, level: Domain) -> None:
        self.rank, self.free = rank, deque(free)
        self.apart = domain_of(path, level)
        self.zone, self.rack, self.key = (domain_of(path, at) for at in (Domain.ZONE, Domain.RACK, Domain.HOST))


@dataclass(slots=True)
class _Dealer:
    """Chooses the members of one shard after the other.

    Attributes:
        sites: hosts with free seats.
        level: the level of domains that members of a shard should not share.
        size: members of each shard.
        zones: the number of zones.
        left: free seats of each domain.
        used: seats that each domain has given.
        together: how often two hosts share a shard.
    """

    sites: list[_Site]
    level: Domain
    size: int
    zones: int
    left: Counter[Key] = field(init=False)
    used: Counter[Key] = field(init=False, default_factory=Counter)
    together: Counter[tuple[int, int]] = field(init=False, default_factory=Counter)

    def __post_init__(self) -> None:
        self.left = Counter()
        for site in self.sites:
            self.left[site.apart] += len(site.free)

    def deal(self, shards_after: int) -> list[Seat]:
        """Choose the members of the next shard, and keep enough seats for the `shards_after` it.

        A later shard takes at most one seat from each domain. So a domain with more than `shards_after` free seats can
        give one without harm. `spare` is how many members may come from other domains.
        """
        plenty = {d for d, n in self.left.items() if n > shards_after}
        spare = sum(min(n, shards_after) for n in self.left.values()) - shards_after * self.size
        team: list[_Site] = []
        members: list[Seat] = []
        for _ in range(self.size):
            site = self._pick(team, plenty if spare <= 0 else None)
            if site is None:
                break
            spare -= site.apart not in plenty
            members.append(self._take(site, team))
            team.append(site)
        return members

    def _pick(self, team: list[_Site], only: set[Key] | None) -> _Site | None:
        taken = {s.apart for s in team} if self.level is not Domain.NONE else set()
        apart = [s for s in self.sites if s.apart not in taken]
        candidates = [s for s in apart if only is None or s.apart in only] or apart or self.sites
        if not candidates:
            return None
        # Of two zones, a shard gets both anyway. So a switch between them leaves the members as they are.
        if not team and self.zones > 2:
            candidates = [site for site in candidates if site.free[0].in_primary_zone] or candidates
        zones, racks, ranks = {s.zone for s in team}, {s.rack for s in team}, {s.rank for s in team}
        used = self.used
        strains = [
            (s.zone in zones, s.rack in racks, s.rank in ranks, used[s.zone], used[s.rack], used[s.key])
            for s in candidates
        ]
        least = min(strains)
        best = [s for s, strain in zip(candidates, strains, strict=True) if strain == least]
        if least[-1] == 0:
            return best[0]
        return min(best, key=lambda s: (sum(self.together[_pair(s, t)] for t in team), s.rank))

    def _take(self, site: _Site, team: list[_Site]) -> Seat:
        seat = site.free.popleft()
        if not site.free:
            self.sites.remove(site)
        self.left[site.apart] -= 1
        self.used.update((site.zone, site.rack, site.key))
        self.together.update(_pair(site, other) for other in team)
        return seat


def _pair(a: _Site, b: _Site) -> tuple[int, int]:
    return (a.rank, b.rank) if a.rank < b.rank else (b.rank, a.rank)
