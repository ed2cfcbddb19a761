"""The steps that move slots between primaries, or close slots that a move left open."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from shardwright.model.endpoint import NodeId
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet


@dataclass(frozen=True, slots=True)
class NameOwner:
    """Tell a node that imports a slot who owns it. The slot stays open, and no key moves."""

    node: Seat
    slot: int
    owner: Seat
    owner_id: NodeId

    def __str__(self) -> str:
        return f"tell {self.node} that {self.owner} owns slot {self.slot}"


@dataclass(frozen=True, slots=True)
class CloseSlot:
    """Clear the migrating or importing state of a slot whose other node holds none of its keys."""

    node: Seat
    slot: int

    def __str__(self) -> str:
        return f"close slot {self.slot} on {self.node}"


@dataclass(frozen=True, slots=True)
class FinishSlot:
    """Finish a slot migration that somebody else began: move the other keys from `node` to `target`, the new owner."""

    node: Seat
    node_id: NodeId
    slot: int
    target: Seat
    target_id: NodeId

    def __str__(self) -> str:
        return f"finish moving slot {self.slot} from {self.node} to {self.target}"


@dataclass(frozen=True, slots=True)
class CancelImport:
    """End an atomic import of an earlier run, which `node` would retry for ever. The source keeps its slots."""

    node: Seat
    task_id: str
    slots: SlotSet

    def __str__(self) -> str:
        return f"cancel the import of slots {self.slots} on {self.node}"


@dataclass(frozen=True, slots=True)
class MigrateSlots:
    """Move slots with their keys from `node` to `target`, while both serve clients.

    `atomic`: use the servers' atomic slot migration, which both nodes must support; otherwise migrate key by key.
    `databases`: how many databases the target has. The keys of all these move.
    `imported`: the migration is atomic, and the target fetches the slots, as in Redis. In Valkey, the source sends them.
    """

    node: Seat
    node_id: NodeId
    target: Seat
    target_id: NodeId
    slots: SlotSet
    atomic: bool
    databases: int = 1
    imported: bool = False

    def __str__(self) -> str:
        return f"move {len(self.slots):,} slots ({self.slots}) from {self.node} to {self.target}"


def leaving_slots(moves: Iterable[MigrateSlots]) -> dict[Seat, SlotSet]:
    """The slots that each source gives away."""
    leaving: dict[Seat, SlotSet] = {}
    for move in moves:
        leaving[move.node] = leaving.get(move.node, SlotSet()) | move.slots
    return leaving
