"""Calculates what happens if one failure domain is lost. Planning and verification both use it.

The cluster survives if every shard has a member in another domain, and more than half of the primaries are in other
domains, to elect new ones. `place` sets the members. The primaries change with every failover, and can be moved back
without cost: `failovers_for_majority` plans that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence

from shardwright.members.replication.failure_levels import FEWEST_DOMAINS, Label, labelled_levels
from shardwright.members.replication.zones import TWO_SITES, in_primary_zone, primary_zone
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.modes.cluster.observation import Health
from shardwright.modes.cluster.state import ClusterState, StrangerState
from shardwright.modes.cluster.topology import Topology


def fatal_domains(
    copies: Sequence[Iterable[Seat]], leading: Iterable[Seat], label: Label, domains: Iterable[str]
) -> tuple[str, ...]:
    """The domains whose loss the cluster would not survive.

    Args:
        copies: for each shard, the nodes that have its current data.
        leading: the primaries, at most one for each shard.
        label: gives the domain of a node.
        domains: all domains of this level.
    """
    primaries = Counter(label(node) for node in leading)
    kept = sum(primaries.values())
    held = [{label(node) for node in nodes} for nodes in copies]
    return tuple(d for d in domains if any(h <= {d} for h in held) or (kept - primaries[d]) * 2 <= len(copies))


def best_leading(topology: Topology) -> list[Seat]:
    """The best distribution of primaries that the topology allows when all members are up."""
    preferred, able = {}, {}
    for shard in topology.shards:
        able[shard.name] = [node for node in shard.members if not node.cordoned]
        preferred[shard.name] = min((shard.primary, *shard.members), key=lambda node: node.cordoned)
    changed = failovers_for_majority(topology, preferred, able)
    return [*{**preferred, **dict(changed)}.values()]


def what_survives(topology: Topology, level: str, domains: int) -> str:
    """The hint for a topology that no choice of primaries lets survive the loss of one of its `domains`."""
    if level == "zone" and primary_zone(topology):
        return f"to prepare for the loss of a site: {TWO_SITES}"
    if domains < FEWEST_DOMAINS:
        return f"use three or more {level}s, and keep each shard's members apart (now: {count(domains, level)})"
    if any(len(shard.members) == 1 for shard in topology.shards):
        return "set replicas to 1 or more"
    # No other numbers force half of the primaries into one of three or more domains.
    if (len(topology.shards), domains) == (4, 3):
        return f"use 3 shards, 5 or more, or a fourth {level}: of 4 primaries, one of three {level}s always has half"
    return f"give each {level} about as many servers as the others, and keep each shard's members apart"


def owner_count(state: ClusterState) -> int:
    """Number of nodes that own slots, including silent ones. These nodes vote in elections."""
    return sum(bool(node.slots) for node in state.nodes.values()) + sum(bool(s.slots) for s in state.strangers)


def owners_gone(state: ClusterState) -> tuple[StrangerState, ...]:
    """Slot owners that gave no view and that no other node sees as healthy."""
    return tuple(s for s in state.strangers if s.slots and s.health is not Health.OK)


def votes_missing(state: ClusterState) -> int:
    """How many of `owners_gone` must come back before the others can replace the rest; 0 if enough are up.

    An election needs more than half of all slot owners, including those that are down.
    """
    owners, gone = owner_count(state), len(owners_gone(state))
    return max(0, owners // 2 + 1 - (owners - gone)) if gone else 0


def has_votes(state: ClusterState) -> bool:
    """Whether more than half of all slot owners can vote: they answer, or a member has a working link to them."""
    linked = {node_id for node in state.nodes.values() for node_id in node.knows - node.cut}
    silent_voters = [owner for owner in state.strangers if owner.slots and owner.address and owner.id in linked]
    voters = len(silent_voters) + sum(bool(node.slots) for node in state.nodes.values())
    return 2 * voters > owner_count(state)


def failovers_for_majority(
    topology: Topology, leading: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]]
) -> tuple[tuple[str, Seat], ...]:
    """Failovers after which no domain has half of the primaries or more.

    Each domain lies within a wider one, so solving this for zones also solves it for racks and hosts. If it is
    impossible for zones, the next level is tried. Levels with fewer than three domains are skipped: with two, one
    always has half of the primaries. With a primary zone, only its members take over.

    Args:
        topology: the shards and their domains.
        leading: the primary of each shard, by name.
        able: the members that could take over, by shard name.

    Returns:
        Names of shards with their new primaries, in the order of the shards.
    """
    if primary_zone(topology):
        able = {name: in_primary_zone(nodes) for name, nodes in able.items()}
    for _, label, domains in reversed(labelled_levels(topology)):
        after = _relieved(label, leading, able, (len(topology.shards) - 1) // 2) if len(domains) >= 3 else None
        if after is not None:
            return tuple((name, node) for name, node in after.items() if node != leading[name])
    return ()


def _relieved(
    label: Label, leading: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]], most: int
) -> dict[str, Seat] | None:
    """The primaries after failovers that leave at most `most` in each domain; None if that is impossible."""
    now = dict(leading)
    while True:
        led = Counter(label(node) for node in now.values())
        over = next((domain for domain in sorted(led) if led[domain] > most), None)
        if over is None:
            return now
        room = {label(node) for nodes in able.values() for node in nodes if led[label(node)] < most}
        chain = _chain(label, now, able, over, room)
        if chain is None:
            return None
        now |= chain


def _chain(
    label: Label, now: Mapping[str, Seat], able: Mapping[str, Sequence[Seat]], start: str, room: Collection[str]
) -> dict[str, Seat] | None:
    """The shortest chain of failovers that moves one primary from the domain `start` to a domain in `room`.

    In between, each domain gives one primary and gets one.
    """
    chains: dict[str, dict[str, Seat]] = {start: {}}
    queue = [start]
    for domain in queue:
        for name, primary in now.items():
            for node in able.get(name, ()) if label(primary) == domain else ():
                if label(node) in chains:
                    continue
                chains[label(node)] = {**chains[domain], name: node}
                if label(node) in room:
                    return chains[label(node)]
                queue.append(label(node))
    return None
