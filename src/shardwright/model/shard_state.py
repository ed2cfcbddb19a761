"""`ShardState`: which servers have a part of the data now, in any mode. With Sentinels, one shard has all slots."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet


@dataclass(frozen=True, slots=True)
class ShardState:
    """One shard of a deployment whose servers agree about their roles.

    Attributes:
        name: such as ``shard-1``.
        slots: the hash slots of its keys.
        epoch: changes with each failover, and when the shard gets slots.
        primary: the server that accepts writes.
        replicas: those that are in sync; the one with the smallest lag first.
    """

    name: str
    slots: SlotSet
    epoch: int
    primary: Seat
    replicas: tuple[Seat, ...]

    @property
    def ownership(self) -> str:
        """A string that changes with every failover and slot move."""
        return f"{self.name} {self.primary} {self.epoch} {self.slots}"
