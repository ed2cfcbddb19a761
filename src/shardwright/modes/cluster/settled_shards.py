"""Finds the servers that have the data of each shard, for backups and restores. Pure."""

from __future__ import annotations

from shardwright.errors import PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.modes.cluster.shard_copies import live_copies, primary_of
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology


def settled_shards(topology: Topology, state: ClusterState) -> tuple[ShardState, ...]:
    """See `Mode.settled_shards`. `topology` must be fitted to the state."""
    found, down = _shards(topology, state)
    faults = [f"no primary in {name}" for name in down]
    if missing := state.uncovered:
        faults.append(f"{len(missing):,} slots have no owner")
    if state.open_slots:
        faults.append(f"{len(state.open_slots):,} slots are moving")
    if moving := _moving(state):
        faults.append(f"{moving[0]} is moving slots")
    if not state.agreed or state.disputes:
        faults.append("the servers disagree about the cluster")
    if sum(len(one.slots) for one in found) + len(missing) < len(missing | state.covered):
        faults.append("servers that cluster.yml does not need still own slots")
    if state.silences and not state.nodes:  # nothing is known about shards and slots
        seat, silence = min(state.silences.items())
        faults = [f"no server gave a usable answer; {seat}: {silence.detail}"]
    if faults:
        hint = f"shardwright deploy {ENVIRONMENT}  until the cluster is proved"
        raise PlanError("slots-unsettled", f"the cluster is not healthy: {'; '.join(faults)}", hint=hint)
    return found


def serving_shards(topology: Topology, state: ClusterState) -> tuple[tuple[ShardState, ...], tuple[str, ...]]:
    """See `Mode.serving_shards`. `topology` must be fitted to the state.

    Servers of a shard that is down may have come back empty, and know nobody. So only the primaries must be one
    cluster, and no other server may own their slots, or the slots that they lack.
    """
    found, down = _shards(topology, state)
    primaries, slots = {shard.primary for shard in found}, SlotSet()
    for shard in found:
        slots |= shard.slots
    lacks_shards = bool(found and down) and slots != ALL_SLOTS
    one_cluster = any(primaries <= group for group in state.groups)
    other_owners = any(node.slots for seat, node in state.nodes.items() if seat not in primaries)
    replaced = any(stranger.slots & slots for stranger in state.strangers)
    unsettled = state.disputes or state.open_slots or _moving(state)
    if lacks_shards and one_cluster and not (other_owners or replaced or unsettled):
        return found, down
    return settled_shards(topology, state), ()


def _moving(state: ClusterState) -> list[Seat]:
    """The nodes of an atomic import. They may have keys that another shard has, too."""
    return [seat for seat, view in state.views.items() if view.migrating or view.trimming]


def _shards(topology: Topology, state: ClusterState) -> tuple[tuple[ShardState, ...], tuple[str, ...]]:
    """The shards with a primary, and the names of the others."""
    found, down = [], []
    for shard, live in zip(topology.shards, live_copies(topology, state), strict=True):
        if (primary := primary_of(shard, state)) is None:
            down.append(shard.name)
            continue
        replicas = sorted((s for s in live if s != primary.seat), key=lambda seat: -state.nodes[seat].view.offset)
        found.append(ShardState(shard.name, primary.slots, primary.view.myself.epoch, primary.seat, tuple(replicas)))
    return tuple(found), tuple(down)
