"""Gives up shards that have lost all copies.

It removes the dead owner, so that other shards can serve its slots, without the old keys.

This needs consent by name, because it makes the loss final: if the dead owner comes back later, its slots have new
owners, and it deletes its keys. A shard is never given up while any node of `cluster.yml` has a copy.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Configure, Forget, Hazard, Phase, Reset, Until
from shardwright.model.slots import SLOT_COUNT
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.plan.forget import may_return
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.survivors import lost_owners
from shardwright.server.temporary_settings import RESTORING_SHARD, WHILE_RESTORING


def is_restoring(view: NodeView) -> bool:
    """Whether the restore of a lost shard has begun on this server, and has not ended."""
    return view.settings.get(RESTORING_SHARD.name) == RESTORING_SHARD.value


def abandoned_restores(state: ClusterState) -> Iterator[Configure]:
    """Give each server with an unfinished restore the settings of the slot owners again."""
    usual = next((node.view.settings for node in state.nodes.values() if node.slots), dict[str, str]())
    for seat, node in state.nodes.items():
        if is_restoring(node.view) and not node.slots:
            yield from (Configure(seat, row.name, usual[row.name]) for row in WHILE_RESTORING if row.name in usual)


def detach_empty_replicas_phase(state: ClusterState) -> Phase | None:
    """Reset the replicas of lost shards, which have lost their data, too. A replica can't forget its primary."""
    lost = {owner.id for owner in lost_owners(state)}
    steps = tuple(Reset(seat, 0) for seat, node in state.nodes.items() if node.primary_id in lost)
    return Phase("reset", steps, Until.EMPTY, 30.0) if steps else None


def give_up_lost_shards_phase(state: ClusterState) -> tuple[Phase | None, tuple[Hazard, ...], ClusterState]:
    """Forget the owners of lost shards. Also returns the state after that, in which their slots have no owner."""
    lost = lost_owners(state)
    if not lost:
        return None, (), state
    steps = tuple(Forget(seat, owner.id, may_return(state, owner)) for owner in lost for seat in owner.known_by)
    hazards = tuple(
        Hazard(
            HazardKind.LOSES_SHARD,
            f"{owner.address or 'no address'}:{owner.port}",
            f"{len(owner.slots):,} of {SLOT_COUNT:,} slots ({owner.slots}) were held by {owner.id[:8]} at "
            f"{owner.address or 'an unknown address'}:{owner.port}; it is failed, no node of cluster.yml has a copy, and "
            "all keys in them are lost if it is given up (start it again with its data if it still exists)",
            owner.slots,
        )
        for owner in lost
    )
    gone = {owner.id for owner in lost}
    rest = replace(state, strangers=tuple(s for s in state.strangers if s.id not in gone))
    return Phase("give up lost shards", steps, Until.FORGOTTEN, 30.0), hazards, rest
