"""Spreads the primaries as evenly as possible over failure domains, with the fewest failovers.

Zones count first, then the racks of each zone, then hosts. But the most important rule is that no domain has half of
the primaries, if that is possible. Otherwise `domain_losses.failovers_for_majority` would undo the result.
Only `primary_zone` comes before that.

This is solved as a minimum-cost flow. Each shard sends one unit, its primary, to a host, and from there to the rack,
the zone and a common sink. Each additional primary in a domain costs more than the one before. A flow has the lowest
cost exactly if no cycle of changes has a negative cost. So such cycles are applied until none is left, and the result
is optimal. A rule like "take from the most loaded domain" would not ensure that.

A hash of names decides between equal choices. It does not change while the failovers are carried out, so a new plan
contains exactly the rest.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from shardwright.members.replication.failure_levels import labelled_levels
from shardwright.model.seat import Seat
from shardwright.modes.cluster.topology import Topology

Place = tuple[str, ...]
"""A domain, as the path to it: (), (zone,), (zone, rack), (zone, rack, host)."""
Arc = tuple[int, Place, Place, str, Seat | None]
"""One more primary that moves between two places: cost, from, to, shard, new primary.

The last two are empty without a failover.
"""
TIE = 1 << 32
"""Greater than every hash that decides between equal choices."""


def even_failovers(
    topology: Topology, leading: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]]
) -> tuple[tuple[str, Seat], ...]:
    """Failovers after which the primaries are spread evenly.

    Args:
        topology: the shards, in order.
        leading: the primary of each shard, by name.
        able: the members that could take over, by shard name.

    Returns:
        Names of shards with their new primaries, the most useful failover first.
    """
    weights = _Weights(topology)
    now = dict(leading)
    while chain := _saving(now, leading, able, weights):
        now |= chain
    return tuple(_in_order({n: node for n, node in now.items() if node != leading[n]}, leading, weights))


class _Weights:
    """The cost of one more primary in a domain. Each level costs more than all later levels together."""

    def __init__(self, topology: Topology) -> None:
        self.shards = len(topology.shards)
        self.most = (self.shards - 1) // 2
        many = {name for name, _, domains in labelled_levels(topology) if len(domains) >= 3}
        self.critical = [name in many for name in ("zone", "rack", "host")]
        failover = 2 * TIE
        step = 4 * self.shards * self.shards * failover
        self.failover = failover
        self.even = [step**3, step**2, step]
        self.excess = [step**4, step**5, step**6]
        self.outside = step**7

    def of(self, place: Place, lead: int) -> int:
        """The cost of the primary number `lead` (from 1) in this place."""
        if not place:
            return 0
        level = len(place) - 1
        excess = self.excess[level] if self.critical[level] and lead > self.most else 0
        return (2 * lead - 1) * self.even[level] + excess


def _path(node: Seat) -> tuple[Place, Place, Place]:
    return (node.zone,), (node.zone, node.rack), (node.zone, node.rack, node.host)


def _loads(leading: Mapping[str, Seat]) -> Counter[Place]:
    return Counter(place for node in leading.values() for place in _path(node))


def _saving(
    now: Mapping[str, Seat], first: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]], weights: _Weights
) -> dict[str, Seat]:
    """Find a cycle of changes that lowers the total cost. Returns the new primaries by shard; empty if there is none.

    This is the Bellman-Ford algorithm: if the recorded steps to the places form a cycle, the cycle has a negative cost.
    """
    arcs = [*_handovers(now, first, able, weights), *_flows(now, first, able, weights)]
    cost: dict[Place, int] = {}
    came: dict[Place, Arc] = {}
    while True:
        fell = False
        for arc in arcs:
            reached = cost.get(arc[1], 0) + arc[0]
            if reached < cost.get(arc[2], 0):
                cost[arc[2]], came[arc[2]], fell = reached, arc, True
        if not fell:
            return {}
        circle = _circle(came)
        if circle:
            return {shard: node for _, _, _, shard, node in circle if node is not None}


def _circle(came: Mapping[Place, Arc]) -> list[Arc]:
    """A cycle in the recorded steps to the places; empty if there is none."""
    seen: dict[Place, Place] = {}
    for start in came:
        here = start
        while here in came and here not in seen:
            seen[here] = start
            here = came[here][1]
        if seen.get(here) == start and here in came:
            circle, at = [came[here]], came[here][1]
            while at != here:
                circle.append(came[at])
                at = came[at][1]
            return circle
    return []


def _handovers(
    now: Mapping[str, Seat], first: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]], weights: _Weights
) -> Iterator[Arc]:
    for name, primary in now.items():
        for node in {*able.get(name, ()), first[name]} - {primary}:
            price = _price(name, node, first, weights) - _price(name, primary, first, weights)
            yield price, _path(primary)[2], _path(node)[2], name, node


def _price(name: str, node: Seat, first: Mapping[str, Seat], weights: _Weights) -> int:
    outside = 0 if node.in_primary_zone else weights.outside
    if node == first[name]:
        return outside
    digest = hashlib.sha256(f"{name} {node.name}".encode()).digest()
    return outside + weights.failover + int.from_bytes(digest[:4], "big") // (2 * weights.shards)


def _flows(
    now: Mapping[str, Seat], first: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]], weights: _Weights
) -> Iterator[Arc]:
    """For each place, the cost of one more primary, towards the common sink.

    In the other direction, the saving of one less.
    """
    loads = _loads(now)
    nodes = [*now.values(), *first.values(), *(node for nodes in able.values() for node in nodes)]
    for place in {place for node in nodes for place in _path(node)}:
        yield weights.of(place, loads[place] + 1), place, place[:-1], "", None
        if loads[place]:
            yield -weights.of(place, loads[place]), place[:-1], place, "", None


def _in_order(changes: dict[str, Seat], leading: Mapping[str, Seat], weights: _Weights) -> Iterator[tuple[str, Seat]]:
    """Order the failovers so that each one improves the balance as much as possible.

    So no domain gets too many primaries in between.
    """
    now, left = dict(leading), dict(changes)
    loads = _loads(now)

    def gain(name: str) -> int:
        ups, downs = set(_path(left[name])), set(_path(now[name]))
        more = sum(weights.of(place, loads[place] + 1) for place in ups - downs)
        return more - sum(weights.of(place, loads[place]) for place in downs - ups)

    while left:
        best = min(left, key=gain)
        loads.subtract(_path(now[best]))
        now[best] = left.pop(best)
        loads.update(_path(now[best]))
        yield best, now[best]
