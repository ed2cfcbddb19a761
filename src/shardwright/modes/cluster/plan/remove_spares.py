"""Removes spares from the cluster: servers that `cluster.yml` names, but that no shard needs any more.

This comes late, when spares own no slots and every shard has its copies without them. Each spare is reset before the
others forget it, because a forgotten node that still knows the others would rejoin. The reset is *hard*: it gives the
spare a new ID that no node knows, and `forget` removes the old one.
"""

from __future__ import annotations

from collections.abc import Container

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Phase, Reset, Until
from shardwright.model.seat import Seat
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Topology


def remove_spares_phase(
    topology: Topology, state: ClusterState, receiving: Container[Seat]
) -> tuple[Phase | None, tuple[Hazard, ...]]:
    """Reset the spares that are in the cluster, with a hazard for each that has keys of slots that it does not own.

    `receiving` are the targets of open slots. They own these first, and then give them away with their keys.
    """
    members = spare_members(topology, state)
    if not members or topology.down:
        return None, ()
    keys = {node.seat: 0 if node.seat in receiving else _keys(node) for node in members}
    steps = tuple(Reset(node.seat, keys[node.seat]) for node in members)
    hazards = tuple(
        Hazard(
            HazardKind.RESETS_NONEMPTY_NODE,
            str(node.seat),
            f"cluster.yml no longer needs {node.seat}, which still has {_keys(node):,} keys of slots that it does not own",
        )
        for node in members
        if keys[node.seat]
    )
    return Phase("remove spares", steps, Until.EMPTY, 30.0), hazards


def spare_members(topology: Topology, state: ClusterState) -> list[NodeState]:
    """The spares that are in the cluster but should not be."""
    return [state.nodes[node] for node in topology.spares if node in state.nodes and not node.redirects]


def _keys(node: NodeState) -> int:
    """Keys that the reset would delete for good.

    The keys of replicas are copies, and slots that the node owns have moved away by then. A run waits for a node
    that is trimming its keys.
    """
    return 0 if node.role is Role.REPLICA or node.slots or node.view.trimming else node.view.keys
