"""`ShardCopy`: what both modes report of a server to `KeyWatch` and `LeaderWatch`."""

from __future__ import annotations

from dataclasses import dataclass

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet


@dataclass(frozen=True, slots=True)
class ShardCopy:
    """The data of one server at one moment.

    Attributes:
        seat: the server.
        view: what it has reported.
        slots: the slots of its shard; all of them without a cluster.
        leads: whether it is the primary that clients use for these slots.
        linked: whether it is a replica with a link and a full copy.
        history: its replication ID.
        offset: how many bytes of that history it has.
        former_history: its replication ID before that.
        former_until: the first offset of that history which it lacks.
    """

    seat: Seat
    view: ObservedServer
    slots: SlotSet
    leads: bool
    linked: bool
    history: str
    offset: int
    former_history: str = ""
    former_until: int = -1

    @property
    def process(self) -> str:
        """Changes when the server restarts."""
        return f"{self.seat} {self.view.run_id}"

    @property
    def is_current(self) -> bool:
        """Whether it is the primary, or has a link to it."""
        return self.leads or self.linked

    @property
    def lasting_keys(self) -> int:
        """The keys that are meant to stay: those without a TTL, on a server that saves them."""
        view = self.view
        saves = view.aof_enabled or view.settings.get("save") != ""
        return view.keys - view.load.expiring if saves else 0
