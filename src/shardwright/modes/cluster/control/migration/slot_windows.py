"""Splits an atomic move into windows: groups of slots that move together. Sizes are estimates from key counts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from math import inf

from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Silence
from shardwright.modes.cluster.control.migration.key_sizes import MEAN
from shardwright.modes.cluster.control.observation.databases import count_keys, read_load
from shardwright.ports import Transport

WINDOW = 2.0
"""The data that all sources together send in one round, in seconds at the bandwidth limit."""
TIMEOUT = 30.0
"""Seconds for one exchange."""


@dataclass(frozen=True, slots=True)
class Window:
    """Some `slots` of `step`. Their keys take about `size` bytes on the source."""

    step: MigrateSlots
    slots: SlotSet
    size: float

    @property
    def part(self) -> MigrateSlots:
        """The step that moves only these slots."""
        return replace(self.step, slots=self.slots)


def windows(
    step: MigrateSlots, room: float, transport: Transport, *, most_keys: float = inf, probe: bool = False
) -> Iterator[Window]:
    """Split a step into windows of about `room` bytes and up to `most_keys`, with at least one slot each.

    A `probe` starts with only one slot.
    """
    load = read_load(step.node, transport, TIMEOUT)
    mean = load.dataset / load.keys if load.dataset and load.keys else MEAN
    counts = count_keys({step.node: step.slots}, {step.node: load}, transport, TIMEOUT)[step.node]
    slots: list[int] = []
    keys, fitting = 0, min(most_keys, room / mean)
    for slot in step.slots:
        more = 0 if isinstance(counts, Silence) else counts.get(slot, 0)
        if slots and (probe or keys + more > fitting):
            yield Window(step, SlotSet.of(*slots), keys * mean)
            slots, keys, probe = [], 0, False
        slots.append(slot)
        keys += more
    yield Window(step, SlotSet.of(*slots), keys * mean)
