"""Finds the nodes of a cluster that its inventory no longer has. See `members.replication.vanished_hosts`."""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.replication.vanished_hosts import Vanished, hazard_of, refuse_running
from shardwright.model.endpoint import NodeId
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState, StrangerState
from shardwright.modes.cluster.survivors import lost_owners
from shardwright.modes.cluster.topology import Topology


def vanished_nodes(topology: Topology, state: ClusterState) -> dict[NodeId, Vanished]:
    """The nodes that others still know, and that the inventory no longer has.

    A node at a declared address has not vanished, nor has one without an address: a new server took its place.
    """
    declared = topology.inventory_addresses
    if declared is None:
        return {}
    strangers = [s for s in state.strangers if s.address and (s.address, s.port) not in declared]
    # A primary that has failed over looks like a spare, but then its shard lacks a member.
    is_complete = all(_has_shard(seat, state) for seat in topology.nodes)
    strangers = [s for s in strangers if not (s.may_be_spare and (is_complete or not s.dead))]
    return {s.id: Vanished((s.address, s.port), _role(s, state), s.dead) for s in strangers}


def vanished_hazards(topology: Topology, state: ClusterState) -> tuple[Hazard, ...]:
    """A hazard for each vanished node that is down; ``loses-shard`` if its slots have no other copy.

    Raises:
        PlanError: ``host-vanished``: such a node runs.
    """
    nodes = vanished_nodes(topology, state)
    if not nodes or topology.down:  # then the run forgets no node
        return ()
    refuse_running([*nodes.values()])
    lost = {owner.id: owner.slots for owner in lost_owners(state)}
    hazards = {node_id: hazard_of(node) for node_id, node in nodes.items()}
    for node_id in hazards.keys() & lost.keys():
        hazards[node_id] = replace(hazards[node_id], code=HazardKind.LOSES_SHARD, slots=lost[node_id])
    return tuple(hazards.values())


def _has_shard(seat: Seat, state: ClusterState) -> bool:
    node = state.nodes.get(seat)
    return node is not None and bool(node.slots or node.primary_id)


def _role(stranger: StrangerState, state: ClusterState) -> str:
    if stranger.slots:
        return f"primary of {len(stranger.slots):,} slots"
    peers = (peer for seat in stranger.known_by for peer in state.nodes[seat].view.peers if peer.id == stranger.id)
    return "replica" if any(peer.role is Role.REPLICA for peer in peers) else "primary without slots"
