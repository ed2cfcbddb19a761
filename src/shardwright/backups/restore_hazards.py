"""Finds out whether the data of a backup fits into memory, before any of it is loaded. Pure.

The numbers are estimates: they assume that all slots of a snapshot hold the same amount of data.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from shardwright.model.backup import ShardSnapshot
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.model.servers import Settings
from shardwright.model.shard_state import ShardState
from shardwright.model.wording import size
from shardwright.server.limits import evictable_keys

CACHE_MARGIN = 0.1
"""The share by which the backup of a cache may exceed `maxmemory`. Its size includes buffers, and a replica that makes a
snapshot does not keep to the limit."""


@dataclass(frozen=True, slots=True)
class Room:
    """The memory of one server, in bytes.

    Attributes:
        used: what it holds now.
        maxmemory: its setting; 0: none.
        place: the host or pod whose memory it uses.
        free: what is available there; None if that is unknown.
    """

    used: int
    maxmemory: int
    place: str
    free: int | None


def drill_hazards(snapshots: Sequence[ShardSnapshot], portion: int, here: int) -> Iterator[Hazard]:
    """Yield a hazard if `here` bytes are too few for the largest shard, and a copy of up to `portion` bytes of it."""
    largest = max(snapshots, key=lambda snapshot: snapshot.memory)
    need = largest.memory + min(largest.memory, portion)
    if need > here:
        text = f"this machine has room for {size(here)}, and {largest.shard} needs about {size(need)}"
        yield Hazard(HazardKind.EXCEEDS_MEMORY, "this machine", text)


def memory_hazards(
    snapshots: Sequence[ShardSnapshot],
    shards: Sequence[ShardState],
    rooms: Mapping[Seat, Room],
    here: int,
    settings: Settings,
    *,
    adds: bool,
) -> Iterator[Hazard]:
    """Yield a hazard for each place that the data would not fit.

    `here`: the bytes available on this machine. `settings`: those of `cluster.yml`. `adds`: the data comes on top of
    what the servers hold.
    """
    yield from local_hazards(max(snapshot.memory for snapshot in snapshots), here)
    needs = [sum(one.memory * len(one.slots & shard.slots) // len(one.slots) for one in snapshots) for shard in shards]
    keys, expiring = sum(one.counts.keys for one in snapshots), sum(one.counts.expiring for one in snapshots)
    evictable_share = evictable_keys(dict(settings), keys, expiring) / max(1, keys)
    margin = 0.0 if adds else min(CACHE_MARGIN, evictable_share)
    yield from room_hazards(needs, shards, rooms, adds=adds, margin=margin)


def local_hazards(need: int, here: int) -> Iterator[Hazard]:
    """Yield a hazard if `here` bytes are too few to load a snapshot."""
    return _exceeded({"a throw-away server on this machine": (need, here)})


def room_hazards(
    needs: Sequence[int], shards: Sequence[ShardState], rooms: Mapping[Seat, Room], *, adds: bool, margin: float = 0.0
) -> Iterator[Hazard]:
    """Like `memory_hazards`, if the bytes that each shard needs are known. For `margin`, see `CACHE_MARGIN`."""
    limits = {}
    more = Counter[str]()
    for shard, need in zip(shards, needs, strict=True):
        maxmemory = rooms[shard.primary].maxmemory
        total = need + (rooms[shard.primary].used if adds else 0)
        if maxmemory and total > maxmemory * (1 + margin):
            limits[f"{shard.primary}, with its maxmemory,"] = total, maxmemory
        for room in (rooms[seat] for seat in (shard.primary, *shard.replicas)):
            more[room.place] += need if adds else max(0, need - room.used)
            if room.free is not None:
                limits[room.place] = more[room.place], room.free
    return _exceeded(limits)


def _exceeded(limits: Mapping[str, tuple[int, int]]) -> Iterator[Hazard]:
    for place, (need, has) in limits.items():
        if need > has:
            yield Hazard(
                HazardKind.EXCEEDS_MEMORY, place, f"{place} has room for {size(has)}, and needs about {size(need)}"
            )
