"""Makes the table of shards for reports."""

from __future__ import annotations

from dataclasses import replace

from shardwright.model.report import MemberRow, ShardRow
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.observation import NodeView, Role
from shardwright.modes.cluster.shard_copies import lag_of, primary_of
from shardwright.modes.cluster.spares import idle_members, is_stopped
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.server.fork_memory import copied_by_save


def shard_rows(topology: Topology, state: ClusterState) -> tuple[ShardRow, ...]:
    """A row for each shard, in the order of the topology."""
    return tuple(_row(shard, state) for shard in topology.shards)


def spare_rows(topology: Topology, state: ClusterState) -> tuple[MemberRow, ...]:
    """A row for each server that `cluster.yml` names but no shard needs.

    Servers outside the cluster, and members that only redirect clients, have the role `spare`. It is `stopped` for
    a spare that does not listen, and that the cluster does not expect back.
    """
    idle = {**state.resting, **{seat: state.nodes[seat].view for seat in idle_members(topology, state)}}
    rows = []
    for seat in topology.spares:
        row = _outside(seat, idle[seat]) if seat in idle else _member(seat, state.nodes.get(seat), None)
        rows.append(replace(row, role="stopped") if is_stopped(seat, state) else row)
    return tuple(rows)


def slots_elsewhere(topology: Topology, state: ClusterState) -> SlotSet:
    """Slots that are still served by spares."""
    slots = SlotSet()
    for seat in topology.spares:
        if seat in state.nodes:
            slots |= state.nodes[seat].slots
    return slots


def _row(shard: Shard, state: ClusterState) -> ShardRow:
    primary = primary_of(shard, state)
    slots = SlotSet()
    for node in shard.members:
        if node in state.nodes:
            slots |= state.nodes[node].slots
    members = {node: _member(node, state.nodes.get(node), primary) for node in shard.members}
    replicas = tuple(row for seat, row in members.items() if primary is None or seat != primary.seat)
    return ShardRow(shard.name, slots, members[primary.seat] if primary else None, replicas)


def _outside(seat: Seat, view: NodeView) -> MemberRow:
    return MemberRow(
        seat.name,
        view.at,
        seat.host,
        seat.zone,
        seat.rack,
        "spare",
        view.version,
        True,
        None,
        view.keys,
        view.memory_used,
    )


def _member(node: Seat, seen: NodeState | None, primary: NodeState | None) -> MemberRow:
    role = seen.role if seen else None
    follows = seen is not None and primary is not None and seen.primary_id == primary.id
    lag = 0 if seen is not None and seen is primary else lag_of(seen, primary) if follows and seen and primary else None
    return MemberRow(
        node=node.name,
        address=seen.view.at if seen else "",
        host=node.host,
        zone=node.zone,
        rack=node.rack,
        role=role.value if role else "silent",
        version=seen.view.version if seen else "",
        link_up=bool(seen and (seen is primary or (follows and seen.view.primary_link_up and role is Role.REPLICA))),
        lag=lag,
        keys=seen.view.keys if seen else 0,
        memory=seen.view.memory_used if seen else 0,
        resident=seen.view.load.resident if seen else 0,
        copied=copied_by_save(seen.view, seen.view.load) if seen else 0,
    )
