"""`merge_views`: merges the views of all nodes into one state. Pure.

Unusual data never raises an exception, but shows up in the state. The slots of a node come from its own view, not from
the majority's: while a cluster forms, its peers know less. If two nodes claim the same slot, the state contains both
claims.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from shardwright.model.endpoint import NodeId
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.observation import Health, NodeView, Observation, PeerView, Role
from shardwright.modes.cluster.state import ClusterState, Dispute, NodeState, OpenSlot, StrangerState

_HEALTH_ORDER = (Health.OK, Health.SUSPECT, Health.FAILED)


def merge_views(observation: Observation, spares: Collection[Seat] = ()) -> ClusterState:
    """Merge all views, in the order of the seats.

    Args:
        observation: the views and silences of all nodes.
        spares: servers that may be silent or alone. They are part of the state only if they are members of the cluster.
    """
    spares = frozenset(spares)
    resting = _resting(observation.views, spares)
    views = {e: view for e, view in sorted(observation.views.items()) if e not in resting}
    addresses = {view.id: (view.address, view.port) for view in views.values()}
    nodes = {seat: _node(view, addresses) for seat, view in views.items()}
    strangers = _strangers(views, frozenset(addresses))
    gone = frozenset(s.id for s in strangers if s.may_be_spare or (s.dead and not s.slots))
    return ClusterState(
        nodes=nodes,
        silences={e: s for e, s in sorted(observation.silences.items()) if e not in spares},
        strangers=strangers,
        duplicates=_duplicates(views),
        disputes=_disputes(nodes),
        open_slots=_open_slots(nodes),
        groups=_groups(nodes),
        agreed=_agreed(views.values(), gone),
        resting={seat: observation.views[seat] for seat in sorted(resting)},
        absent={e: s for e, s in sorted(observation.silences.items()) if e in spares},
    )


def with_views(state: ClusterState, changed: Mapping[Seat, NodeView], spares: Collection[Seat] = ()) -> ClusterState:
    """The state with some views replaced. It keeps what the hosts have told about restarts, addresses and memory."""
    views = {**state.views, **state.resting, **changed}
    seen = merge_views(Observation(views, {**state.silences, **state.absent}), {*state.resting, *state.absent, *spares})
    seen = replace(
        seen, storage_losses=state.storage_losses, own_settings=state.own_settings, restarted=state.restarted
    )
    seen = replace(seen, supervised=state.supervised)
    return replace(seen, outdated=state.outdated, announce=state.announce, refused=state.refused, memory=state.memory)


def _resting(views: Mapping[Seat, NodeView], spares: Collection[Seat]) -> frozenset[Seat]:
    """The spares that know no other node and that no other node knows.

    A spare that knows other nodes is part of the state, even if it knows none of the topology's nodes. Otherwise, a
    cluster whose members have all become spares would be overlooked, with all its data.
    """
    alone = {e for e in spares if e in views and not any(not peer.handshake for peer in views[e].peers)}
    known = {peer.id for e, view in views.items() if e not in alone for peer in view.peers}
    ids = {view.id for e, view in views.items() if e not in alone}
    return frozenset(e for e in alone if views[e].id not in known | ids)


def picture(view: NodeView, without: Collection[NodeId] = ()) -> frozenset[tuple[NodeId, str, NodeId | None, int]]:
    """What a view says about the whole cluster: ID, role, primary and slots of each node. Leaves out handshakes."""
    everyone = (view.myself, *(peer for peer in view.peers if not peer.handshake))
    return frozenset((p.id, p.role.value, p.primary_id, p.slots.mask) for p in everyone if p.id not in without)


def _agreed(views: Iterable[NodeView], without: Collection[NodeId]) -> bool:
    """Whether all views are the same.

    The number of lines grows with the square of the number of nodes, but few lines differ. So each distinct line is
    read once and gets a number, and views are compared as sets of numbers.
    """
    numbers: dict[tuple[NodeId, str, NodeId | None, int], int] = {}
    known: dict[int, int] = {}
    pictures: set[frozenset[int | None]] = set()

    def number(peer: PeerView) -> int:
        if peer.handshake or peer.id in without:
            return -1
        return numbers.setdefault((peer.id, peer.role.value, peer.primary_id, peer.slots.mask), len(numbers))

    for view in views:
        lines = set(map(known.get, map(id, view.peers)))
        if None in lines:
            known |= {id(peer): number(peer) for peer in view.peers if id(peer) not in known}
            lines = set(map(known.get, map(id, view.peers)))
        pictures.add(frozenset({*lines, number(view.myself)} - {-1}))
        if len(pictures) > 1:
            return False
    return True


def _node(view: NodeView, addresses: Mapping[NodeId, tuple[str, int]]) -> NodeState:
    met, well = [peer for peer in view.peers if not peer.handshake], Health.OK
    return NodeState(
        view,
        knows=frozenset(peer.id for peer in met),
        cut=frozenset(peer.id for peer in met if not peer.linked or peer.health is not well),
        misplaced=frozenset(p.id for p in met if addresses.get(p.id, (p.address, p.port)) != (p.address, p.port)),
    )


def _strangers(views: Mapping[Seat, NodeView], asked: frozenset[NodeId]) -> tuple[StrangerState, ...]:
    seen: dict[NodeId, list[tuple[Seat, PeerView]]] = defaultdict(list)
    for seat, view in views.items():
        outdated = _outdated_slots(view, views.values())
        for peer in view.peers:
            if peer.id not in asked and not peer.handshake:
                seen[peer.id].append((seat, replace(peer, slots=peer.slots - outdated) if outdated else peer))
    return tuple(_stranger(node_id, lines, views) for node_id, lines in sorted(seen.items()))


def _may_be_spare(node_id: NodeId, lines: list[tuple[Seat, PeerView]], views: Mapping[Seat, NodeView]) -> bool:
    if any(peer.slots or peer.role is Role.REPLICA for _, peer in lines):
        return False
    for seat, view in views.items():
        if seat.shard:
            return False  # pods keep no spares, and another deployment may get their addresses
        partners = [partner for _, partner in (*view.myself.migrating, *view.myself.importing)]
        if node_id == view.myself.primary_id or node_id in partners:
            return False  # it may have the first keys of a new shard
    # A node that the cluster does not know yet is a foreign one, which a MEET would bring in.
    owners = {seat for seat, view in views.items() if view.myself.slots}
    listing = owners.intersection(seat for seat, _ in lines)
    return len(listing) > 1 or (bool(owners) and listing == owners)


def _outdated_slots(view: NodeView, views: Collection[NodeView]) -> SlotSet:
    """The slots that `view` imports, and that an observed node owns.

    A Redis node ignores news about them, so it may list a failed source as their owner for ever.
    """
    imported = (slot for slot, _ in view.myself.importing)
    return SlotSet.of(*(slot for slot in imported if any(slot in other.myself.slots for other in views)))


def _stranger(node_id: NodeId, lines: list[tuple[Seat, PeerView]], views: Mapping[Seat, NodeView]) -> StrangerState:
    latest = max((peer for _, peer in lines), key=lambda p: (bool(p.address), p.epoch))
    slots = SlotSet()
    for _, peer in lines:
        slots |= peer.slots
    return StrangerState(
        id=node_id,
        address=latest.address,
        port=latest.port,
        health=min((peer.health for _, peer in lines), key=_HEALTH_ORDER.index),
        slots=slots,
        known_by=tuple(seat for seat, _ in lines),
        may_be_spare=_may_be_spare(node_id, lines, views),
    )


def _duplicates(views: Mapping[Seat, NodeView]) -> tuple[tuple[NodeId, tuple[Seat, ...]], ...]:
    holders: dict[NodeId, list[Seat]] = defaultdict(list)
    for seat, view in views.items():
        holders[view.id].append(seat)
    return tuple((node_id, tuple(found)) for node_id, found in sorted(holders.items()) if len(found) > 1)


def _disputes(nodes: Mapping[Seat, NodeState]) -> tuple[Dispute, ...]:
    claimed = SlotSet()
    twice = SlotSet()
    for node in nodes.values():
        twice |= claimed & node.slots
        claimed |= node.slots
    by_claimants: dict[tuple[Seat, ...], list[int]] = defaultdict(list)
    for slot in twice:
        by_claimants[tuple(e for e, n in nodes.items() if slot in n.slots)].append(slot)
    return tuple(Dispute(SlotSet.of(*slots), claimants) for claimants, slots in sorted(by_claimants.items()))


def _open_slots(nodes: Mapping[Seat, NodeState]) -> tuple[OpenSlot, ...]:
    """The open slots, by the marks of primaries.

    Marks of replicas are ignored, because newer servers repeat a primary's marks there.

    If source or target has become a replica after a failover, its new primary takes its place. It has the keys, but no
    mark on older servers.
    """
    homes = {node.id: seat for seat, node in nodes.items()}
    seats = {node.id: homes.get(node.primary_id or node.id, seat) for seat, node in nodes.items()}
    given: dict[int, dict[Seat, Seat | None]] = defaultdict(dict)
    taken: dict[int, dict[Seat, Seat | None]] = defaultdict(dict)
    for seat, node in nodes.items():
        if node.role is Role.PRIMARY:
            for slot, target in node.view.myself.migrating:
                given[slot][seat] = seats.get(target)
            for slot, source in node.view.myself.importing:
                taken[slot][seat] = seats.get(source)
    return tuple(_open_slot(slot, given[slot], taken[slot], nodes) for slot in sorted(given.keys() | taken.keys()))


def _open_slot(
    slot: int,
    given: Mapping[Seat, Seat | None],
    taken: Mapping[Seat, Seat | None],
    nodes: Mapping[Seat, NodeState],
) -> OpenSlot:
    owner = next((seat for seat, node in nodes.items() if slot in node.slots), None)
    source = owner or next(iter(given), None) or next((e for e in taken.values() if e is not None), None)
    target = given.get(source) if source is not None else None
    if taken and target not in taken:
        target = next(iter(taken))
    return OpenSlot(slot, source, target, tuple(sorted({*given, *taken})))


def _groups(nodes: Mapping[Seat, NodeState]) -> tuple[frozenset[Seat], ...]:
    """Sets of nodes that are connected because they know each other.

    An unknown node that two nodes know connects them, too.
    """
    root: dict[str, str] = {}

    def find(item: str) -> str:
        root.setdefault(item, item)
        while root[item] != item:
            root[item] = root[root[item]]
            item = root[item]
        return item

    joined: set[frozenset[NodeId]] = set()
    for seat, node in nodes.items():
        circle = node.knows | {node.id}
        root[find(f"at {seat}")] = own = find(node.id)
        if circle in joined:
            continue
        joined.add(circle)
        for node_id in circle:
            root[find(node_id)] = own = find(own)
    members: dict[str, set[Seat]] = defaultdict(set)
    for seat in nodes:
        members[find(f"at {seat}")].add(seat)
    return _largest_first(frozenset(group) for group in members.values())


def _largest_first(groups: Iterable[frozenset[Seat]]) -> tuple[frozenset[Seat], ...]:
    return tuple(sorted(groups, key=lambda group: (-len(group), min(group))))
