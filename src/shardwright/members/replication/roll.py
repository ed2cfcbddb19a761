"""`roll`: the order of a rolling restart or upgrade, and what one restart needs. For both modes. Pure.

1. Replicas that have lost their primary restart first.
2. If a wave may have several hosts or pods, one whole shard follows, server by server. It shows whether the change works.
3. The other replicas restart. So after a failover, the new primary is already up to date. This matters for upgrades: a
   newer replica can follow an older primary, but not always the other way round.
4. The outdated primaries hand over, one after the other. They restart as replicas as soon as they fill a wave, so that
   few of them follow a newer primary, and not for long.
5. Primaries without a successor restart as they are.

Each turn depends only on which servers are outdated and which are primaries. So a new plan after any turn contains the
rest of the old one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from shardwright.members.replication.handover_order import next_handover
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.waves import WaveLimits, host_or_pod, hosts_or_pods
from shardwright.model.plan import Failover
from shardwright.model.seat import Seat

Turn = tuple[Seat, ...] | Failover
"""A wave of servers that restart together, or a handover."""

START_LIMIT = 120.0
"""Time limit in seconds for a server without data to stop, start, and find its primary."""
BYTES_A_SECOND = 10 * 2**20
"""The slowest speed at which a server loads its data, or a primary sends it."""


@dataclass(frozen=True, slots=True)
class RollingShard:
    """The servers with the same data. `successor` takes over if the `primary` must restart; None if no replica can."""

    members: Sequence[Seat]
    primary: Seat
    successor: Seat | None


def roll(
    shards: Sequence[RollingShard], outdated: Collection[Seat], *, unlinked: Collection[Seat], limits: WaveLimits
) -> Iterator[Turn]:
    """Yield each turn.

    If all servers are outdated, one restarts alone first. If it does not come back, no other has been touched.

    Args:
        shards: all shards.
        outdated: their members that must restart.
        unlinked: replicas without a link to their primary.
        limits: what may be down together.
    """
    by_host: dict[str, list[Seat]] = {}
    for shard in shards:
        for seat in shard.members:
            by_host.setdefault(seat.host, []).append(seat)
    seats = [seat for neighbours in by_host.values() for seat in neighbours]
    waiting = dict.fromkeys(seat for seat in seats if seat in outdated)
    while waiting:
        turn = _next_turn(shards, waiting, unlinked, limits)
        if isinstance(turn, Failover):
            shards = [_after(turn, shard) for shard in shards]
        else:
            turn = turn[:1] if len(waiting) == len(seats) else turn
            for seat in turn:
                del waiting[seat]
        yield turn


def _after(handover: Failover, shard: RollingShard) -> RollingShard:
    return RollingShard(shard.members, handover.node, None) if shard.primary == handover.primary else shard


def _next_turn(
    shards: Sequence[RollingShard], waiting: Collection[Seat], unlinked: Collection[Seat], limits: WaveLimits
) -> Turn:
    """`waiting` has the servers that must still restart, host by host."""
    primaries = {seat: shard.primary for shard in shards for seat in shard.members if seat != shard.primary}
    replicas = [seat for seat in waiting if seat in primaries]
    if urgent := [seat for seat in replicas if seat in unlinked]:
        return limits.first_wave(urgent, primaries)

    if limits.size > 1 and all(_waiting_members(shard, waiting) for shard in shards):
        first = _first_shard(shards, waiting)
        if its_replicas := [seat for seat in replicas if seat in first.members]:
            return (its_replicas[0],)
        return (first.primary,) if first.successor is None else Failover(first.successor, first.primary)

    if any(primaries[seat] in waiting for seat in replicas):
        return limits.first_wave(replicas, primaries)

    # The replicas that are left have their new primaries.
    handovers = _handovers(shards, waiting)
    if wave := _full_wave(replicas, primaries, handovers, limits):
        return wave
    if handovers:
        return next_handover(handovers, [shard.primary for shard in shards], hosts_or_pods(replicas))

    # Only primaries without a successor are left. Each takes its slots and its vote with it.
    minority = (len(shards) - 1) // 2
    most = max(1, minority) if limits.size > 1 else 1
    return limits.first_wave([*waiting], primaries)[:most]


def _waiting_members(shard: RollingShard, waiting: Collection[Seat]) -> int:
    return sum(seat in waiting for seat in shard.members)


def _handovers(shards: Sequence[RollingShard], waiting: Collection[Seat]) -> list[Failover]:
    return [
        Failover(shard.successor, shard.primary) for shard in shards if shard.successor and shard.primary in waiting
    ]


def _first_shard(shards: Sequence[RollingShard], waiting: Collection[Seat]) -> RollingShard:
    """The shard that restarts before all others. It stays the same until it is done."""
    if begun := [shard for shard in shards if shard.primary not in waiting]:
        return min(begun, key=lambda shard: _waiting_members(shard, waiting))
    if handovers := _handovers(shards, waiting):
        first = next_handover(handovers, [shard.primary for shard in shards])
        return next(shard for shard in shards if shard.primary == first.primary)
    return shards[0]


def _full_wave(
    replicas: Sequence[Seat], primaries: Mapping[Seat, Seat], handovers: Sequence[Failover], limits: WaveLimits
) -> tuple[Seat, ...]:
    """A wave of `replicas` to which none of the `handovers` would add a server; empty if there is none."""
    if any(seat in limits.alone for seat in replicas):
        return limits.first_wave(replicas, primaries)
    busy_hosts = hosts_or_pods(handover.primary for handover in handovers)
    busy_zones = {handover.primary.zone for handover in handovers}
    by_zone: dict[str, list[Seat]] = {}
    for seat in replicas:
        if host_or_pod(seat) not in busy_hosts:
            by_zone.setdefault(seat.zone, []).append(seat)
    for zone, seats in by_zone.items():
        wave = limits.first_wave(seats, primaries)
        if zone not in busy_zones or len(hosts_or_pods(wave)) == limits.size:
            return wave
    return ()


def restart_limit(memory: int) -> float:
    """Seconds for a server that uses `memory` bytes to stop, load its data, and copy that of its primary."""
    return START_LIMIT + 2 * memory / BYTES_A_SECOND


def may_have_damaged_aof(view: ObservedServer) -> bool:
    """Whether a write has failed, so that the server must rewrite its append-only file before it can load it."""
    return view.write_errors and view.aof_enabled
