"""Takes spares out of their shards: servers that `cluster.yml` names, but that no shard needs any more.

This comes late, when spares own no slots and every shard has its copies without them. An emptied primary that stays
needs no step: it redirects clients as it is (see `modes.cluster.spares`). A replica is reset, because nothing else ends
its replication on every engine, and then joins again without a shard.

A spare that stops redirects its clients for a while. It is reset before the others forget it, because a forgotten node
that still knows the others would rejoin. The reset is *hard*: it gives the spare a new ID that no node knows. `forget`
then stops the server, and removes the old ID.
"""

from __future__ import annotations

from collections.abc import Container

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Meet, Phase, Reset, Until
from shardwright.model.seat import Seat
from shardwright.modes.cluster.observation import NodeView, Role
from shardwright.modes.cluster.spares import is_listed, keeps_running, redirecting_spares
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Topology


def remove_spares_phase(
    topology: Topology, state: ClusterState, receiving: Container[Seat]
) -> tuple[Phase | None, tuple[Hazard, ...]]:
    """Reset the spares that can't stay as they are, with a hazard for each that has keys of slots that it does not own.

    `receiving` are the targets of open slots. They own these first, and then give them away with their keys.
    """
    members = spares_to_reset(topology, state, receiving)
    if not members or topology.down:
        return None, ()
    keys = {node.seat: 0 if node.seat in receiving else _keys(node) for node in members}
    steps = tuple(Reset(seat, keys[seat], after_clients=not keeps_running(seat, topology, state)) for seat in keys)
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


def orphaned_spares_phase(topology: Topology, state: ClusterState) -> Phase | None:
    """Reset the spares that have outlived all members of their cluster. They would report its shards as lost."""
    witnesses = {seat for owner in state.strangers if owner.slots and owner.dead for seat in owner.known_by}
    orphans: list[Seat] = []
    for group in state.groups:
        if all(state.nodes[seat].idle for seat in group):
            orphans += [seat for seat in topology.spares if seat in group & witnesses and not seat.redirects]
    return Phase("reset", tuple(Reset(seat, 0) for seat in orphans), Until.EMPTY, 30.0) if orphans else None


def spares_to_reset(topology: Topology, state: ClusterState, receiving: Container[Seat]) -> list[NodeState]:
    """The spares in the cluster that leave it, or that no move of slots turns into an empty member."""
    spares = []
    for seat in topology.spares:
        node = state.nodes.get(seat)
        if node is None or seat.redirects:
            continue
        is_drained = bool(node.slots) or seat in receiving
        is_empty_member = node.role is Role.PRIMARY and not _keys(node) and is_listed(seat, state)
        if not keeps_running(seat, topology, state) or not (is_drained or is_empty_member):
            spares.append(node)
    return spares


def kept_spares(topology: Topology, state: ClusterState, receiving: Container[Seat]) -> dict[Seat, NodeView]:
    """The spares that are members at the end of the plan, with their present views."""
    if topology.down:
        return {seat: state.nodes[seat].view for seat in redirecting_spares(topology, state)}
    outside = _outside(topology, state, receiving)
    views = {**state.views, **state.resting}
    kept = {}
    for seat in topology.spares:
        if seat not in views or not keeps_running(seat, topology, state):
            continue
        if seat not in outside or _joins_again(views[seat], state):
            kept[seat] = views[seat]
    return kept


def redirect_phase(topology: Topology, state: ClusterState, receiving: Container[Seat]) -> Phase | None:
    """Introduce the spares that were reset to all members. Gossip alone would take up to a node timeout."""
    spares, outside = kept_spares(topology, state, receiving), _outside(topology, state, receiving)
    members = [*topology.nodes, *(seat for seat in spares if seat not in outside)]
    steps: list[Meet] = []
    for spare in sorted(spares.keys() & outside):
        steps += [Meet(spare, member) for member in members]
        members.append(spare)
    return Phase("let spares redirect clients", tuple(steps), Until.REDIRECTING, 60.0 + len(members)) if steps else None


def _outside(topology: Topology, state: ClusterState, receiving: Container[Seat]) -> set[Seat]:
    """The spares that are alone after `remove_spares_phase`."""
    return {*state.resting, *(node.seat for node in spares_to_reset(topology, state, receiving))}


def _joins_again(spare: NodeView, state: ClusterState) -> bool:
    """Whether clients may know a spare that is reset, and it fits into the cluster."""
    if spare.seat in state.resting and (spare.keys or spare.myself.slots):
        return False  # that data is not the cluster's
    # A reset leaves these traces of replication, so the next run continues after one that has ended there.
    was_in_shard = spare.myself.role is Role.REPLICA or spare.offset > 0 or spare.former_until > 0
    # One that has lost its data directory has no such traces. But its clients still come.
    is_known = was_in_shard or spare.has_refused_clients
    # Outside the cluster, it may have missed upgrades.
    engines = {(view.product, view.version) for view in state.views.values()}
    return is_known and (spare.product, spare.version) in engines


def _keys(node: NodeState) -> int:
    """Keys that the reset would delete for good.

    The keys of replicas are copies, and slots that the node owns have moved away by then. A run waits for a node
    that is trimming its keys.
    """
    return 0 if node.role is Role.REPLICA or node.slots or node.view.trimming else node.view.keys
