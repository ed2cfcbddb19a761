"""A cluster without the members that are down: whether it works, and the topology that a run then aims for. Pure.

That topology has the shards as they are. No replica leaves its primary, whatever `cluster.yml` says: it may be the
last one. The planner and the proof then need almost no rules of their own.
"""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.replication.down_members import Obstacle
from shardwright.model.endpoint import host_port
from shardwright.model.seat import Seat
from shardwright.model.slots import ALL_SLOTS, SlotSet
from shardwright.model.wording import count
from shardwright.modes.cluster.domain_losses import owner_count
from shardwright.modes.cluster.drained_nodes import owner_in
from shardwright.modes.cluster.election_times import failed_flag_limit, failover_limit
from shardwright.modes.cluster.observation import Health
from shardwright.modes.cluster.state import ClusterState, StrangerState
from shardwright.modes.cluster.survivors import is_displaced, survivors
from shardwright.modes.cluster.topology import Shard, Topology


def obstacle(topology: Topology, state: ClusterState) -> Obstacle | None:
    """See `Mode.obstacle_without`."""
    if unserved := unserved_slots(state):
        living, owners = sum(bool(node.slots) for node in state.nodes.values()), owner_count(state)
        if owners and 2 * living <= owners:
            return Obstacle(f"{living} of {owners} primaries are left, which is no majority")
        gone = [stranger for stranger in state.strangers if stranger.slots]
        may_elect = bool(gone) and all(survivors(state, owner) for owner in gone)
        running = [owner for owner in gone if owner.health is Health.OK and not owner.dead]
        if may_elect and running:
            return _still_running(topology, running[0])
        reason = f"no primary answers for {count(len(unserved), 'slot')}"
        return Obstacle(reason, failover_limit(topology) if may_elect else 0.0)
    # A server that only we can't reach would lose its link when a password is retired.
    stopped = {(silence.address, silence.port) for silence in state.silences.values()}
    for stranger in state.strangers:
        address = stranger.address, stranger.port
        has_failed = stranger.dead or is_displaced(state, stranger) or address in stopped
        if stranger.slots or not (has_failed or stranger.is_running_spare):
            return _still_running(topology, stranger)
    return None


def _still_running(topology: Topology, stranger: StrangerState) -> Obstacle:
    address = host_port(stranger.address, stranger.port)
    return Obstacle(f"other servers still count {address} as running", failed_flag_limit(topology))


def unserved_slots(state: ClusterState) -> SlotSet:
    """The slots that no node owns which has answered."""
    slots = ALL_SLOTS
    for node in state.nodes.values():
        slots -= node.slots
    return slots


def living_topology(fitted: Topology, state: ClusterState) -> Topology:
    """The topology with one shard for each living primary that has slots. Servers of future shards are spares."""
    owners = {node.id: seat for seat, node in state.nodes.items() if node.slots}
    homes = {seat: owners[state.data_of(seat)] for seat in state.nodes if state.data_of(seat) in owners}
    shards: dict[Seat, Shard] = {}
    for shard in fitted.shards:
        if (owner := owner_in(shard, state)) is None:
            continue
        shards[owner] = shard
        # A member that is stopped, or has come back empty, joins where a plain deploy would put it.
        for seat in shard.members:
            homes.setdefault(seat, owner)
    # These primaries wait to be drained.
    for owner in owners.values():
        shards.setdefault(owner, Shard(f"shard of {owner}", (), 0))

    living, kept = fitted.living, []
    for owner, shard in shards.items():
        replicas = [seat for seat in living if seat != owner and homes.get(seat) == owner]
        kept.append(replace(shard, members=(owner, *replicas)))
    return replace(fitted, shards=tuple(kept), spares=tuple(seat for seat in living if seat not in homes))
