"""Moves slots until every shard has its quota.

This phase comes after replication, so that the new owners have their replicas before they get slots. All nodes must
agree on the slot owners, because a slot must not move while two nodes disagree about it.

Small differences are ignored: they do no harm, and each moved slot costs every client a redirection. Slots move only if
a shard differs from its quota by more than `TOLERANCE`, owns no slots, or must be drained. Then all shards get their
exact quotas at once. No slots move while members are down.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from shardwright.errors import PlanError
from shardwright.members.replication.stranded_replicas import can_copy, upgrade_hint
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SLOT_COUNT, SlotSet
from shardwright.model.wording import count
from shardwright.modes.cluster.plan.functions import has_libraries_of
from shardwright.modes.cluster.plan.slot_moves import Move, plan_moves
from shardwright.modes.cluster.plan.slot_owners import Assignment
from shardwright.modes.cluster.plan.target_memory import eviction_hazards
from shardwright.modes.cluster.server_features import can_import_slots, databases, have_same_modules, moves_atomically
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology

TOLERANCE = 0.02
"""Share of its quota by which a shard may differ before slots move."""


def reshard_phase(
    topology: Topology, state: ClusterState, assignment: Assignment, arriving: Mapping[Seat, SlotSet]
) -> tuple[Phase | None, tuple[Hazard, ...]]:
    """Plan the moves, with a hazard if most slots of the cluster move. No phase if every shard is near its quota.

    Args:
        topology: the wanted topology.
        state: the current state.
        assignment: the primaries, and slots without an owner that they get before this phase.
        arriving: slots that nodes get before this phase, when open slots are closed.

    Raises:
        PlanError: ``target-lacks-memory``, ``engine-older``.
    """
    owned = _owned(state, assignment, arriving)
    quotas = {assignment.primary_of(shard): shard.quota for shard in topology.shards}
    order = [*quotas, *sorted(e for e, slots in owned.items() if slots and e not in quotas)]
    if topology.down or not _worth_it(owned, quotas):
        return None, ()
    found = plan_moves(order, owned, quotas)
    evictions = dict(eviction_hazards(found, topology, state))
    importing = can_import_slots(state.views.values())
    steps = tuple(_step(move, topology, state, importing, evicts=move[1] in evictions) for move in found)
    _require_readers(steps, topology, state)
    phase = Phase("move slots", steps, Until.MOVED, 60.0 + len(state.nodes))
    return phase, (*_hazards(found, topology), *_left_behind(steps, state), *evictions.values())


def wait_for_agreement_phase(state: ClusterState, move: Phase) -> Phase | None:
    """Wait until all views agree and the sources and targets of `move` report ok; None if that is so already.

    A server that has just started accepts no keys for some seconds.
    """
    ends = {end for step in move.steps if isinstance(step, MigrateSlots) for end in (step.node, step.target)}
    calm = state.agreed and all(state.nodes[end].view.cluster_ok for end in ends)
    return None if calm else Phase("wait for all nodes", (), Until.WHOLE, 60.0 + len(state.nodes))


def _owned(state: ClusterState, assignment: Assignment, arriving: Mapping[Seat, SlotSet]) -> dict[Seat, SlotSet]:
    """The slots that each node owns after the earlier phases."""
    handed = SlotSet()
    for slots in arriving.values():
        handed |= slots
    return {
        e: (node.slots - handed) | arriving.get(e, SlotSet()) | assignment.slots.get(e, SlotSet())
        for e, node in state.nodes.items()
    }


def _worth_it(owned: Mapping[Seat, SlotSet], quotas: Mapping[Seat, int]) -> bool:
    for seat, slots in owned.items():
        quota = quotas.get(seat, 0)
        if abs(len(slots) - quota) > quota * TOLERANCE or (quota and not slots):
            return True
    return False


def _step(move: Move, topology: Topology, state: ClusterState, importing: bool, *, evicts: bool) -> MigrateSlots:
    """Plan an atomic migration if both ends can do one, or if the cluster is `importing` slots.

    An import also loads the source's functions on the target, and replaces those of the same name. So it is planned only
    if that changes nothing. The target and its replicas must also have the source's modules: the source deletes what they
    can't read.

    A target that `evicts` gets its keys one by one. During an atomic migration, Valkey evicts none of the arriving keys:
    it gives up all its own instead, and then fails.
    """
    source, target = state.nodes[move[0]], state.nodes[move[1]]
    if evicts:
        return MigrateSlots(move[0], source.id, move[1], target.id, move[2], False, databases(target.view))
    imported = importing and has_libraries_of(target, source, state)
    if imported:
        receivers = next(shard.members for shard in topology.shards if target.seat in shard.members)
        imported = all(have_same_modules(source.view, state.nodes[seat].view) for seat in receivers)
    atomic = imported or (moves_atomically(source.view, topology) and moves_atomically(target.view, topology))
    return MigrateSlots(move[0], source.id, move[1], target.id, move[2], atomic, databases(target.view), imported)


def _require_readers(steps: Sequence[MigrateSlots], topology: Topology, state: ClusterState) -> None:
    """Keys move in their source's snapshot format. An older target refuses them, and an older replica skips them."""
    members = {seat: shard.members for shard in topology.shards for seat in shard.members}
    for step in steps:
        source = state.nodes[step.node].view
        sends_commands = step.atomic and not step.imported  # as Valkey does
        if sends_commands or not source.keys:
            continue
        older = [seat for seat in members[step.target] if not can_copy(state.nodes[seat].view, source)]
        if not older:
            continue
        view = state.nodes[older[0]].view
        text = (
            f"slots can't move from {step.node}, which runs {source.product} {source.version}, to {step.target}: "
            f"{older[0]} runs {view.product} {view.version}, and can't read those keys"
        )
        hint = f"take back the change that moves them until the upgrade is done; {upgrade_hint(older, source)}"
        raise PlanError("engine-older", text, hint=hint)


def _hazards(found: Sequence[Move], topology: Topology) -> Iterator[Hazard]:
    total = sum(len(slots) for _, _, slots in found)
    if total * 2 > SLOT_COUNT:
        yield Hazard(
            HazardKind.MOVES_MOST_SLOTS,
            topology.name,
            f"{total:,} of {SLOT_COUNT:,} slots would move, with their keys, between {len(found)} pairs of nodes",
        )


def _left_behind(steps: Sequence[MigrateSlots], state: ClusterState) -> Iterator[Hazard]:
    """A hazard for keys in databases that the target does not have."""
    for step in steps:
        databases = state.nodes[step.node].view.load.databases
        lost = sum(keys for number, keys in databases.items() if number >= step.databases)
        if lost:
            text = f"{step.node} has {count(lost, 'key')} in databases that {step.target} does not have"
            yield Hazard(
                HazardKind.DATABASES_HOLD_KEYS, str(step.node), f"{text}: those of the moved slots would be deleted"
            )
