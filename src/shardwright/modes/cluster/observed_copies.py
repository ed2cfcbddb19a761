"""Tells `KeyWatch` which slots each node has a copy of, and which slots a phase moves. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.members.replication.shard_copy import ShardCopy
from shardwright.model.plan import Phase
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.state import ClusterState


def observed_copies(state: ClusterState) -> Iterator[ShardCopy]:
    """The copy of each node that is not loading. Of several nodes that claim a slot, the highest epoch leads."""
    slots_of = {stranger.id: stranger.slots for stranger in state.strangers}
    slots_of |= {node.id: node.slots for node in state.nodes.values() if node.slots}
    outranked = set()
    for dispute in state.disputes:
        claimants = sorted(dispute.claimants, key=lambda seat: state.nodes[seat].view.myself.epoch)
        outranked.update(claimants[:-1])
    for seat, node in state.nodes.items():
        view = node.view
        if view.loading:
            continue
        yield ShardCopy(
            seat,
            view,
            slots_of.get(node.primary_id, SlotSet()) if node.primary_id else node.slots,
            leads=bool(node.slots) and seat not in outranked,
            linked=node.primary_id is not None and view.primary_link_up,
            history=view.history,
            offset=view.offset,
            former_history=view.former_history,
            former_until=view.former_until,
        )


def moved_slots(phase: Phase) -> SlotSet:
    """The slots whose keys the phase moves to other shards."""
    slots = SlotSet.of(*(step.slot for step in phase.steps if isinstance(step, FinishSlot)))
    for step in phase.steps:
        if isinstance(step, MigrateSlots):
            slots |= step.slots
    return slots
