"""Decides which node is the primary of each shard, and which primary gets slots that have no owner.

The topology sets the members of a shard, but not its primary: a node that owns slots stays their owner. Slots without
an owner fill each shard up to its quota, in the order of the shards. So a new cluster gets contiguous ranges.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from types import MappingProxyType

from shardwright.errors import PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.drained_nodes import leader_in
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology


@dataclass(frozen=True, slots=True)
class Assignment:
    """The primary of each shard, by shard name, and the slots that primaries will get, by seat."""

    primaries: Mapping[str, Seat]
    slots: Mapping[Seat, SlotSet]

    def primary_of(self, shard: Shard) -> Seat:
        """The current or future primary of the shard."""
        return self.primaries[shard.name]


def assign(
    topology: Topology, state: ClusterState, arriving: Mapping[Seat, SlotSet] = MappingProxyType({})
) -> Assignment:
    """Assign primaries and slots for `topology`.

    Args:
        topology: the wanted topology.
        state: the current state.
        arriving: slots that nodes get in an earlier phase of the same plan.

    Raises:
        PlanError: ``stray-keys``: slots without an owner have keys, and no single primary can take them.
    """
    primaries = {shard.name: _primary(shard, state) for shard in topology.shards}
    return Assignment(primaries, _share_out(topology, state, primaries, arriving))


def _primary(shard: Shard, state: ClusterState) -> Seat:
    """The primary of the shard.

    If all members replicate other primaries, an earlier reset makes the first member a primary.
    """
    leader = leader_in(shard, state)
    return next((node for node in shard.members if node == leader), shard.primary)


def _share_out(
    topology: Topology,
    state: ClusterState,
    primaries: Mapping[str, Seat],
    arriving: Mapping[Seat, SlotSet],
) -> dict[Seat, SlotSet]:
    free = state.uncovered
    handed = SlotSet()
    for slots in arriving.values():
        handed |= slots
    free -= handed
    owned = {e: (node.slots - handed) | arriving.get(e, SlotSet()) for e, node in state.nodes.items()}
    shares: dict[Seat, SlotSet] = {}
    ours = set(primaries.values())
    given_up = _given_up(state, ours) if free else ()  # that reads each line of each view
    for seat, slots in (*_slots_with_keys(state, free, ours), *given_up):
        back = slots & free
        free -= back
        if back:
            shares[seat] = shares.get(seat, SlotSet()) | back
    for shard in topology.shards:
        seat = primaries[shard.name]
        mine = owned[seat] | shares.get(seat, SlotSet())
        share = free.take(max(0, shard.quota - len(mine)))
        if share:
            shares[seat] = shares.get(seat, SlotSet()) | share
            free -= share
    return shares


def _slots_with_keys(state: ClusterState, free: SlotSet, ours: Collection[Seat]) -> Iterator[tuple[Seat, SlotSet]]:
    """Give slots without an owner to the primary that has keys of them."""
    for slot, seat in _holders(state, free).items():
        if seat not in ours:
            raise PlanError(
                "stray-keys",
                f"slot {slot} has no owner, and {seat}, which holds keys of it, is not a primary in this plan",
                hint="make that node a primary again, or move its keys by hand, and run again. To list them:  "
                f"shardwright cli {ENVIRONMENT} {seat} CLUSTER GETKEYSINSLOT {slot} 100",
            )
        yield seat, SlotSet.of(slot)


def _given_up(state: ClusterState, ours: Collection[Seat]) -> Iterator[tuple[Seat, SlotSet]]:
    """Give slots back to a primary that no longer owns them, if its peers still list it as the owner.

    Other nodes can't get these slots, because servers refuse a slot that they know as owned by another node.
    """
    owned = {n.id: (n.seat, n.slots) for n in reversed([*state.nodes.values()]) if n.seat in ours}
    for node in state.nodes.values():
        for peer in node.view.peers:
            if peer.slots and peer.id in owned and peer.slots != owned[peer.id][1]:
                yield owned[peer.id][0], peer.slots - owned[peer.id][1]


def _holders(state: ClusterState, free: SlotSet) -> dict[int, Seat]:
    """For each slot without an owner, the primary that has keys of it."""
    found: dict[int, Seat] = {}
    for seat, node in state.nodes.items():
        if node.role is not Role.PRIMARY:
            continue
        for slot, count in node.view.stray.items():
            if not count or slot not in free:
                continue
            if slot in found:
                raise PlanError(
                    "stray-keys",
                    f"slot {slot} has no owner, and both {found[slot]} and {seat} hold keys of it",
                    hint="compare the keys on both, delete the wrong ones, and run again. To list those of one node:  "
                    f"shardwright cli {ENVIRONMENT} {seat} CLUSTER GETKEYSINSLOT {slot} 100",
                )
            found[slot] = seat
    return found
