"""Checks replication histories: whether a replica has lost keys, and whether a node could resync partially."""

from __future__ import annotations

from shardwright.members.replication.key_counts import is_unexplained
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState, NodeState

FEW = 1_000
"""If a primary has fewer keys, replicas are not checked: the keys are counted at slightly different moments."""


def lacks_keys(replica: NodeState, primary: NodeState) -> bool:
    """Whether a replica reports that it is in sync, but has less than half of its primary's keys, lag aside."""
    in_step = replica.view.primary_link_up and not replica.view.syncing and not replica.view.loading
    few = primary.view.keys >= FEW and 2 * replica.view.keys < primary.view.keys
    return (
        in_step
        and few
        and is_unexplained(primary.view.keys, replica.view.keys, primary.view.offset, replica.view.offset)
    )


def would_resync_partially(node: NodeState, primary: NodeState) -> bool:
    """Whether `node`, which is a primary now, would become a replica of `primary` without a full copy.

    This happens if `primary` was its replica and continues the same history. It is wrong here, because a primary
    becomes a replica only when it has no keys left. Or both were reset, which deleted the functions of the replica only.
    """
    differs = bool(primary.view.keys) or primary.view.functions != node.view.functions
    return node.role is Role.PRIMARY and differs and _continues(primary, node)


def awaits_other_history(node: NodeState, state: ClusterState) -> bool:
    """Whether a replica waits for a copy of another shard, and could still resync partially with its former one.

    It may be a former primary that has deleted its keys. A replica can't be told to drop its history.
    """
    if node.primary_id is None or node.view.primary_link_up:
        return False
    primary = state.by_id.get(node.primary_id)
    if primary is None or not primary.slots:
        return False
    if node.view.history in (primary.view.history, primary.view.former_history):
        return False
    return any(other.slots and other.view.keys and _continues(other, node) for other in state.nodes.values())


def _continues(primary: NodeState, node: NodeState) -> bool:
    """Whether `primary` has continued the history of `node` since a failover."""
    one, other = node.view, primary.view
    return bool(one.history) and one.history == other.former_history and one.offset < other.former_until
