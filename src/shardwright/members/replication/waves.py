"""Which servers may be down together. `roll` decides when. For both modes. Pure.

A wave stays within one zone, so it takes away no more than the loss of that zone would.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.model.seat import Seat
from shardwright.server.fork_memory import Fork


def host_or_pod(seat: Seat) -> str:
    """What `max_unavailable` counts: the host of a server, or its pod."""
    return seat.name if seat.shard else seat.host


def hosts_or_pods(seats: Iterable[Seat]) -> set[str]:
    """The `host_or_pod` of each of these servers."""
    return {host_or_pod(seat) for seat in seats}


def wave_size(max_unavailable: int, down: Iterable[Seat]) -> int:
    """How many hosts or pods a wave may have. Those that are `down` already count, but a run can always take one."""
    return max(1, max_unavailable - len(hosts_or_pods(down)))


@dataclass(frozen=True, slots=True)
class WaveLimits:
    """What keeps servers out of a wave.

    Attributes:
        size: how many hosts or pods it may have.
        forks: the memory that each server needs for a fork, and where it takes it. Servers without an entry need none.
        alone: servers that must not restart together with others.
    """

    size: int = 1
    forks: Mapping[Seat, Fork] = field(default_factory=dict)
    alone: Collection[Seat] = ()

    def first_wave(self, seats: Sequence[Seat], primaries: Mapping[Seat, Seat]) -> tuple[Seat, ...]:
        """The first of `seats`, and all others that may be down with it. `primaries` has the primary of each replica."""
        if not seats or seats[0] in self.alone:
            return tuple(seats[:1])
        wave: list[Seat] = []
        places: set[str] = set()
        shards: set[Seat] = set()
        rooms: dict[str, list[Fork]] = {}
        for seat in seats:
            primary = primaries.get(seat, seat)
            if seat.zone != seats[0].zone or seat in self.alone or primary in shards:
                continue
            if len(places) == self.size and host_or_pod(seat) not in places:
                continue
            # For a full sync, the primary forks. The replica may then fork, too, to rewrite its append-only file.
            forks = [self.forks[one] for one in (primary, seat) if one in self.forks and seat != primary]
            if not _have_room(forks, rooms):
                continue
            wave.append(seat)
            places.add(host_or_pod(seat))
            shards.add(primary)
            for fork in forks:
                rooms.setdefault(fork.room, []).append(fork)
        return tuple(wave)

    def waves(self, seats: Sequence[Seat]) -> Iterator[tuple[Seat, ...]]:
        """All waves of servers that belong to no shard."""
        while wave := self.first_wave(seats, {}):
            yield wave
            seats = [seat for seat in seats if seat not in wave]


def _have_room(forks: Sequence[Fork], rooms: Mapping[str, Sequence[Fork]]) -> bool:
    """Whether the `forks` of one sync fit beside those of others. For a single sync, see `require_sync_memory`."""
    for room in {fork.room for fork in forks} & rooms.keys():
        together = [*rooms[room], *(fork for fork in forks if fork.room == room)]
        if sum(fork.need for fork in together) > min(fork.free for fork in together):
            return False
    return True
