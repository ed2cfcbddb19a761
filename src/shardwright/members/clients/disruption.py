"""`Disruption`: those effects of a plan's steps that clients can notice. Pure; for both modes."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass

from shardwright.model.plan import Failover, ForceFullResync, Meet, Reset, Restart, Shutdown, Step
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import Detach, ForgetLost, StopMonitoring
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet


@dataclass(frozen=True, slots=True)
class Disruption:
    """What happens to the servers. It is false if clients can notice nothing.

    Attributes:
        restarted: the servers that restart.
        demoted: the primaries that hand over.
        emptied: the servers that give up their data, to leave or to copy a primary again.
        sources: the primaries that give slots away.
        slots: the slots that move.
        has_new_servers: whether servers join a cluster.
        stopped: the emptied servers that stop for good.
        idle_sentinels: the Sentinels that stop watching the primary, but keep running on a leaving host.
        reset: the emptied servers that forget their cluster.
        reset_sentinels: the Sentinels that forget all replicas, and find them again.
    """

    restarted: frozenset[Seat] = frozenset()
    demoted: frozenset[Seat] = frozenset()
    emptied: frozenset[Seat] = frozenset()
    sources: frozenset[Seat] = frozenset()
    slots: SlotSet = SlotSet()
    has_new_servers: bool = False
    stopped: frozenset[Seat] = frozenset()
    idle_sentinels: frozenset[Seat] = frozenset()
    reset: frozenset[Seat] = frozenset()
    reset_sentinels: frozenset[Seat] = frozenset()

    def __bool__(self) -> bool:
        affects_servers = self.restarted or self.demoted or self.emptied or self.sources
        return bool(affects_servers or self.idle_sentinels or self.reset_sentinels)


def disruption_of(steps: Iterable[Step], servers: Collection[Seat]) -> Disruption:
    """The effects of these steps on `servers`. The restart of a Sentinel, for example, has none."""
    restarted, demoted, emptied, sources = set[Seat](), set[Seat](), set[Seat](), set[Seat]()
    slots, has_new_servers, stopped = SlotSet(), False, set[Seat]()
    idle_sentinels = set[Seat]()
    reset, reset_sentinels = set[Seat](), set[Seat]()
    for step in steps:
        match step:
            case Restart() if step.node in servers:
                restarted.add(step.node)
            case Failover():
                demoted.add(step.primary)
            case MigrateSlots():
                sources.add(step.node)
                slots |= step.slots
            case Reset():
                emptied.add(step.node)
                reset.add(step.node)
            case Detach() | ForceFullResync():
                emptied.add(step.node)
            case ForgetLost():
                reset_sentinels.add(step.node)
            case Meet():
                has_new_servers = True
            case Shutdown():
                stopped.add(step.node)
            case StopMonitoring() if step.node.leaving and not step.node.shard:
                idle_sentinels.add(step.node)
    return Disruption(
        frozenset(restarted),
        frozenset(demoted),
        frozenset(emptied),
        frozenset(sources),
        slots,
        has_new_servers,
        frozenset(stopped & emptied),
        frozenset(idle_sentinels - stopped),
        frozenset(reset),
        frozenset(reset_sentinels),
    )
