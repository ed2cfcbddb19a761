"""`price`: estimates what a plan costs, from the plan, its state, and the sizes measured on the servers. Pure.

This module does not count keys itself. The time of a plan is the sum of the times of its phases. The moves of one phase
run in parallel, so the busiest server sets their time.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from math import ceil

from shardwright.members.replication.rates import COPIED_BYTES, FAILOVER, FOLLOWS, START
from shardwright.members.replication.resync import backlog_advice
from shardwright.model.plan import Failover, Forget, Phase, Plan, Promote, Replicate, Reset, Restart, Step, Until
from shardwright.model.price import PhasePrice, Price, known_sum
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.rates import (
    ATOMIC,
    BAN,
    BY_KEY,
    IMPORTED,
    NODE,
    OTHER,
    PHASE,
    PHASE_TRIPS,
    Rate,
)
from shardwright.modes.cluster.resync_of import resync_of
from shardwright.modes.cluster.spares import QUIET_SECONDS
from shardwright.modes.cluster.state import ClusterState

TRIMMED_ENTRIES = "in streams that move, consumer groups lose the pending entries of trimmed or deleted messages"
"""An atomic migration rebuilds pending entries with XCLAIM, which skips these. MIGRATE keeps them."""
INDEXES_BY_KEY = (
    "with search indexes, slots move key by key; only one slot moves atomically to each shard that lacks them"
)
"""See `ArrivingIndexes`."""


@dataclass(frozen=True, slots=True)
class Weight:
    """The data of one primary.

    Attributes:
        keys: number of keys, by slot. A slot that could not be counted is missing.
        bytes_per_key: average size of a key; None if unknown.
        dataset: memory of all its keys in bytes; None if unknown.
    """

    keys: Mapping[int, int]
    bytes_per_key: float | None
    dataset: int | None


def price(
    made: Plan,
    state: ClusterState,
    weights: Mapping[Seat, Weight],
    gaps: Mapping[Seat, str] | None = None,
    round_trip: float = 0.0,
    indexed: Collection[Seat] = (),
) -> Price:
    """Estimate the price of each phase.

    Args:
        made: the plan.
        state: the state that the plan was made on.
        weights: the data of primaries that give slots or are copied. Primaries that could not be measured are missing.
        gaps: why they could not be measured.
        round_trip: seconds from this machine to the servers and back. The rates include those of a local network.
        indexed: the ends of imports that have search indexes.
    """
    copies = _Copies.of(state)
    moves = {step: _Move.of(step, weights.get(step.node), indexed) for step in made.steps if moved_slots(step)}
    phases = tuple(_phase(phase, state, weights, copies, round_trip, moves) for phase in made.phases)
    advice = backlog_advice(resync_of(step.node, state) for step in made.steps if isinstance(step, Restart))
    if any(move.is_indexed_import for move in moves.values()):
        advice = (*advice, INDEXES_BY_KEY)
    if any(move.keys != 0 and move.has_atomic_slots for move in moves.values()):
        advice = (*advice, TRIMMED_ENTRIES)
    amounts = {step: PhasePrice(len(move.slots), move.keys, move.bytes) for step, move in moves.items()}
    for step in made.steps:
        if isinstance(step, Replicate):
            dataset = _dataset(step, state, weights)
            amounts[step] = PhasePrice(copies=int(dataset != 0), copied=dataset)
    return Price(phases, tuple(f"{seat}: {why}" for seat, why in (gaps or {}).items()), advice, amounts)


def moved_slots(step: Step) -> SlotSet:
    """The slots that a step moves with their keys."""
    if isinstance(step, MigrateSlots):
        return step.slots
    return SlotSet.of(step.slot) if isinstance(step, FinishSlot) else SlotSet()


def _phase(
    phase: Phase,
    state: ClusterState,
    weights: Mapping[Seat, Weight],
    copies: _Copies,
    round_trip: float,
    all_moves: Mapping[Step, _Move],
) -> PhasePrice:
    kinds = Counter(type(step) for step in phase.steps)
    moves = [all_moves[step] for step in phase.steps if moved_slots(step)]
    taken = [step for step in phase.steps if isinstance(step, Replicate) and copies.is_new(step)]
    back = [resync_of(step.node, state, at_once=True) for step in phase.steps if isinstance(step, Restart)]
    datasets = [*(_dataset(step, state, weights) for step in taken), *(r.copied for r in back if r is not None)]
    seconds = PHASE.get(phase.until, OTHER) + NODE * len(state.nodes) + PHASE_TRIPS * round_trip
    seconds += _moving_seconds(moves, round_trip)
    copied = [data for data in datasets if data != 0]
    seconds += max([FOLLOWS + (data or 0) / COPIED_BYTES for data in datasets[: len(taken)] if data != 0], default=0.0)
    seconds += FAILOVER * bool(kinds[Failover]) + max([r.seconds if r else START for r in back], default=0.0)
    seconds += BAN * any(isinstance(step, Forget) and step.may_return for step in phase.steps)
    seconds += QUIET_SECONDS * any(isinstance(step, Reset) and step.after_clients for step in phase.steps)
    return PhasePrice(
        slots=sum(len(m.slots) for m in moves),
        keys=known_sum(m.keys for m in moves),
        bytes=known_sum(m.bytes for m in moves),
        copies=len(copied),
        copied=known_sum(datasets),
        failovers=kinds[Failover],
        restarts=kinds[Restart],
        resets=kinds[Reset],
        in_sync=copies.least_in(phase, moves),
        seconds=round(seconds, 1),
    )


@dataclass(frozen=True, slots=True)
class _Move:
    step: Step
    slots: SlotSet
    target: Seat
    rate: Rate
    keys: int | None
    bytes: int | None
    is_indexed_import: bool
    has_atomic_slots: bool

    @classmethod
    def of(cls, step: Step, weight: Weight | None, indexed: Collection[Seat]) -> _Move:
        assert isinstance(step, MigrateSlots | FinishSlot)
        slots = moved_slots(step)
        is_import = isinstance(step, MigrateSlots) and step.imported
        is_indexed_import = is_import and step.node in indexed
        has_atomic_slots = isinstance(step, MigrateSlots) and step.atomic
        rate = BY_KEY
        if is_indexed_import:
            # All slots move key by key, apart from one that brings the search indexes to a target that lacks them.
            has_atomic_slots = step.target not in indexed
        elif has_atomic_slots:
            rate = IMPORTED if is_import else ATOMIC
        counts = [weight.keys.get(slot) for slot in slots] if weight is not None else [None]
        keys = known_sum(counts)
        each = weight.bytes_per_key if weight is not None else None
        size = None if keys is None or (keys and each is None) else round(keys * (each or 0.0))
        return cls(step, slots, step.target, rate, keys, size, is_indexed_import, has_atomic_slots)


def _moving_seconds(moves: list[_Move], round_trip: float) -> float:
    """Seconds that the busiest server needs for its moves. Only Valkey's atomic moves share a target."""
    lanes: Counter[Seat] = Counter()
    for move in moves:
        rate = move.rate
        seconds = len(move.slots) / rate.slots + (move.keys or 0) / rate.keys + (move.bytes or 0) / rate.bytes
        windows = max(
            len(move.slots) / rate.window_slots,
            (move.keys or 0) / rate.window_keys,
            (move.bytes or 0) / rate.window_bytes,
        )
        seconds += max(1, ceil(windows)) * rate.trips * round_trip
        for end in (move.step.node,) if rate is ATOMIC else (move.step.node, move.target):
            lanes[end] += seconds  # type: ignore[assignment]
    return float(max(lanes.values(), default=0.0))


def _dataset(step: Replicate, state: ClusterState, weights: Mapping[Seat, Weight]) -> int | None:
    primary = state.nodes.get(step.primary)
    if primary is not None and not primary.view.keys:
        return 0
    weight = weights.get(step.primary)
    return weight.dataset if weight is not None else None


@dataclass
class _Copies:
    """Tracks the in-sync replicas of each primary from phase to phase.

    Only shards with keys count: the others can't lose data.

    Attributes:
        follows: the primary of each in-sync replica.
        slots: the slots of each primary.
        holding: the primaries that have keys.
    """

    follows: dict[Seat, Seat] = field(default_factory=dict)
    slots: dict[Seat, SlotSet] = field(default_factory=dict)
    holding: set[Seat] = field(default_factory=set)

    @classmethod
    def of(cls, state: ClusterState) -> _Copies:
        made, ids = cls(), state.by_id
        for seat, node in state.nodes.items():
            view = node.view
            if node.role is Role.PRIMARY:
                made.slots[seat] = node.slots
                made.holding |= {seat} if view.keys and node.slots else set()
            elif view.primary_link_up and not view.syncing and node.primary_id in ids:
                made.follows[seat] = ids[node.primary_id].seat
        return made

    def is_new(self, step: Replicate) -> bool:
        """Whether the replica needs a full copy."""
        return self.follows.get(step.node) != step.primary

    def least_in(self, phase: Phase, moves: list[_Move]) -> int | None:
        """The lowest number of in-sync replicas of any shard during `phase`. Also applies the phase to this object."""
        away = {step.node for step in phase.steps if isinstance(step, Reset | Restart | Failover)}
        away |= {step.node for step in phase.steps if isinstance(step, Replicate) and self.is_new(step)}
        during = self._least(away)
        self._take_in(phase, moves)
        after = self._least(set()) if phase.until in (Until.MOVED, Until.CLOSED) else during
        return min((count for count in (during, after) if count is not None), default=None)

    def _least(self, away: set[Seat]) -> int | None:
        counts = Counter(primary for node, primary in self.follows.items() if node not in away)
        return min((counts[primary] for primary in self.holding), default=None)

    def _take_in(self, phase: Phase, moves: list[_Move]) -> None:
        for step in phase.steps:
            if isinstance(step, Replicate):
                self.follows[step.node] = step.primary
            elif isinstance(step, Failover):
                self._hand_over(step)
            elif isinstance(step, Promote):
                self.holding.add(step.node)
            elif isinstance(step, Reset):
                self.follows.pop(step.node, None)
                self.holding.discard(step.node)
        for move in moves:
            left = self.slots.get(move.step.node, SlotSet()) - move.slots
            self.slots[move.step.node] = left
            self.slots[move.target] = self.slots.get(move.target, SlotSet()) | move.slots
            if not left:
                self.holding.discard(move.step.node)
            if move.keys is None or move.keys:
                self.holding.add(move.target)

    def _hand_over(self, step: Failover) -> None:
        self.follows = {n: step.node if p == step.primary else p for n, p in self.follows.items() if n != step.node}
        self.follows[step.primary] = step.node
        self.slots[step.node] = self.slots.pop(step.primary, SlotSet())
        if step.primary in self.holding:
            self.holding = (self.holding - {step.primary}) | {step.node}
