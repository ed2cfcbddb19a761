"""Asks the servers whether their shards keep a copy, if some of those that are to stop would lose their data."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from shardwright.members.replication.control.last_writes import read_copies
from shardwright.members.replication.stop_hazards import last_copy_hazards
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.ports import Transport


def read_last_copy_hazards(
    stopping: Collection[Seat], seats: Iterable[Seat], losses: Mapping[Seat, str], transport: Transport
) -> list[Hazard]:
    """See `last_copy_hazards`. `seats` are all servers. It asks none unless one of `stopping` is in `losses`."""
    if losses.keys().isdisjoint(stopping):
        return []
    return list(last_copy_hazards(stopping, read_copies(seats, transport)[0], losses))
