"""Chooses the preferred primary of each shard, so that primaries are spread evenly over zones, then racks, then hosts.

The members of each shard are given. A first choice is improved by moving primaries along chains of shards until nothing
gets better. This finds the best balance over zones that the members allow. Choosing the least loaded member shard by
shard would not.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence

from shardwright.members.replication.zones import in_primary_zone
from shardwright.model.seat import Seat
from shardwright.spec.failure_domains import WIDEST_FIRST, Key, domain_of
from shardwright.spec.model import Domain

_Edges = Mapping[Key, Sequence[tuple[Key, int, int]]]
"""From the domain of a shard's primary to the domains of its other members: (other domain, shard, member)."""


def choose_primaries(teams: Sequence[Sequence[Seat]]) -> list[list[Seat]]:
    """The same shards, each with its preferred primary first.

    It is in the primary zone, if the shard has a member there. The other members keep their order. No shard may be empty.
    """
    candidates = [in_primary_zone(team) or team for team in teams]
    leads = _first_guess(candidates)
    outer = Domain.NONE
    for level in WIDEST_FIRST:
        while _hand_over(candidates, leads, level, outer):
            pass
        outer = level
    shards = []
    for team, seats, lead in zip(teams, candidates, leads, strict=True):
        shards.append([seats[lead], *(seat for seat in team if seat != seats[lead])])
    return shards


def _first_guess(teams: Sequence[Sequence[Seat]]) -> list[int]:
    loads: Counter[Key] = Counter()
    leads = []
    for team in teams:
        keys = [[domain_of(seat.domains, level) for level in WIDEST_FIRST] for seat in team]
        strains = [[loads[key] for key in path] for path in keys]
        leads.append(strains.index(min(strains)))
        loads.update(keys[leads[-1]])
    return leads


def _hand_over(teams: Sequence[Sequence[Seat]], leads: list[int], level: Domain, outer: Domain) -> bool:
    """Move one primary from a domain to another that has at least two fewer. Returns whether that was possible.

    The move may be a chain, for example from a to b in one shard and from b to c in another. Only the ends of a chain
    change their number of primaries. Both ends are in the same `outer` domain, so levels that are already balanced stay
    balanced. Each move lowers the sum of squared numbers, so the search ends.
    """
    loads: Counter[Key] = Counter()
    edges: dict[Key, list[tuple[Key, int, int]]] = {}
    parents: dict[Key, Key] = {}
    for n, team in enumerate(teams):
        source = domain_of(team[leads[n]].domains, level)
        loads[source] += 1
        for i, seat in enumerate(team):
            target = domain_of(seat.domains, level)
            parents[target] = domain_of(seat.domains, outer)
            if target != source:
                edges.setdefault(source, []).append((target, n, i))
    least = _least_by_parent(loads, parents)
    for start in sorted(loads, key=lambda d: (-loads[d], d)):
        limit = loads[start] - 2
        if least[parents[start]] > limit:
            continue
        chain = _chain(start, edges, _lighter(start, limit, loads, parents))
        for n, i in chain:
            leads[n] = i
        if chain:
            return True
    return False


def _least_by_parent(loads: Counter[Key], parents: Mapping[Key, Key]) -> dict[Key, int]:
    least: dict[Key, int] = {}
    for domain, parent in parents.items():
        least[parent] = min(least.get(parent, loads[domain]), loads[domain])
    return least


def _lighter(start: Key, limit: int, loads: Counter[Key], parents: Mapping[Key, Key]) -> Callable[[Key], bool]:
    return lambda domain: parents[domain] == parents[start] and loads[domain] <= limit


def _chain(start: Key, edges: _Edges, wanted: Callable[[Key], bool]) -> list[tuple[int, int]]:
    """The shortest chain of (shard, new primary) from `start` to a wanted domain; empty if there is none."""
    came: dict[Key, tuple[Key, int, int]] = {}
    queue = deque([start])
    while queue:
        here = queue.popleft()
        if here != start and wanted(here):
            chain = []
            while here != start:
                here, n, i = came[here]
                chain.append((n, i))
            return chain
        for target, n, i in edges.get(here, ()):
            if target != start and target not in came:
                came[target] = (here, n, i)
                queue.append(target)
    return []
