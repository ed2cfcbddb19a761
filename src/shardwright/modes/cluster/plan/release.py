"""Lets held servers feed replicas. See `modes.replication.held_servers`.

That is safe in every plan, because none is made while a replica has the last copy of a missing primary. Primaries are
released before they get replicas. Replicas stay held until they have their copy, so that none of them counts as one.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.plan import Configure, Phase, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.modes.cluster.plan.slot_owners import Assignment
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.replication.held_servers import COPY_DELAY, is_held
from shardwright.server.temporary_settings import COPY_AT_ONCE


def release_phases(
    topology: Topology, state: ClusterState, assignment: Assignment, prepare: Phase | None
) -> tuple[Phase | None, Phase | None]:
    """The phases for primaries and for replicas. They leave out servers whose delay `prepare` sets anyway."""
    forming = {step.node for step in steps_of([prepare]) if isinstance(step, Configure) and step.setting == COPY_DELAY}
    held = [seat for seat in topology.nodes if is_held(state.nodes[seat].view) and seat not in forming]
    primaries = set(assignment.primaries.values())
    return (
        _release("release new primaries", (seat for seat in held if seat in primaries)),
        _release("release new replicas", (seat for seat in held if seat not in primaries)),
    )


def _release(name: str, seats: Iterable[Seat]) -> Phase | None:
    steps = tuple(COPY_AT_ONCE.step(seat) for seat in seats)
    return Phase(name, steps, Until.CONFIGURED, 30.0) if steps else None
