"""`Steps`: the steps of a plan or a run with their prices, while they are put into a list of changes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from shardwright.model.plan import Failover, Phase, Promote, Replicate, Reset, Restart
from shardwright.model.price import PhasePrice, Price, known_sum
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.spec_change import Layout


class Steps:
    """The steps, and which of them a change stands for.

    Args:
        phases: their phases, in order.
        layout: what they start from, and what they aim at.
        price: one for each phase; None for a run, which measures nothing.
    """

    def __init__(self, phases: Sequence[Phase[object]], layout: Layout, price: Price | None = None) -> None:
        self.layout, self._price = layout, price
        self.all = [step for phase in phases for step in phase.steps]
        # By identity, because a run may take equal steps in two phases.
        self._phase_of = {id(step): number for number, phase in enumerate(phases) for step in phase.steps}
        self._listed: set[int] = set()

    @property
    def unlisted(self) -> list[object]:
        """The steps that no change stands for so far."""
        return [step for step in self.all if id(step) not in self._listed]

    def of[Step](self, kind: type[Step]) -> list[Step]:
        """The `unlisted` steps of one kind."""
        return [step for step in self.unlisted if isinstance(step, kind)]

    def take(self, steps: Collection[object]) -> PhasePrice:
        """Note that a change stands for these steps, and return what they cost."""
        self._listed.update(map(id, steps))
        moves = [self._move(step) for step in steps if isinstance(step, MigrateSlots | FinishSlot)]
        phases = [self._price.phases[number] for number in self.phases(steps)] if self._price is not None else []
        total = Price(tuple(phases)).total
        # The replicas of several shards join in one phase, so its price has the copies of all.
        if self._price is not None and any(isinstance(step, Replicate) for step in steps):
            own = Price(tuple(self._price.moves[step] for step in steps if step in self._price.moves)).total
            total = replace(total, copies=own.copies, copied=own.copied)
        return replace(
            total,
            slots=sum(move.slots for move in moves),
            keys=known_sum(move.keys for move in moves),
            bytes=known_sum(move.bytes for move in moves),
            failovers=sum(isinstance(step, Failover | Promote) for step in steps),
            restarts=sum(isinstance(step, Restart) for step in steps),
            resets=sum(isinstance(step, Reset) for step in steps),
        )

    def phases(self, steps: Iterable[object]) -> set[int]:
        """The positions of the phases of these steps."""
        return {self._phase_of[id(step)] for step in steps}

    def only_on(self, seats: Iterable[Seat]) -> tuple[str, ...]:
        """The names of these servers; none if they include every member that runs."""
        chosen, layout = set(seats), self.layout
        running = layout.shards.keys() & {*layout.slots, *layout.followed} or layout.shards.keys()
        return () if running and chosen >= running else names_of(chosen)

    def _move(self, step: MigrateSlots | FinishSlot) -> PhasePrice:
        unmeasured = PhasePrice(slots=len(step.slots) if isinstance(step, MigrateSlots) else 1, keys=None, bytes=None)
        return self._price.moves.get(step, unmeasured) if self._price is not None else unmeasured


def names_of(seats: Iterable[Seat]) -> tuple[str, ...]:
    """The names of these servers, sorted, each once."""
    return tuple(seat.name for seat in sorted(set(seats)))
