"""Plans repairs when news spreads badly between nodes: repeated MEETs, temporary node timeouts, and REPLICATE. Pure.

A node tells others about its slots and role only in its own messages. The node timeout sets how often it writes to each
node, and news from third nodes that the peer is alive delays this further. A second MEET between nodes that know each
other changes nothing, but it is a message: the receiver learns the sender's slots and role, and a tenth of the nodes
that the sender knows. Repairs name only nodes whose ID and membership were clear before the first MEET.

Repairs are not in the plan that users see, because they depend on what a wait observes. Without the MEETs, the result
is the same, but it can take many node timeouts.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import islice

from shardwright.model.endpoint import NodeId
from shardwright.model.plan import Configure, Failover, Meet, Phase, PhaseKind, Replicate, Step
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.modes.cluster.observation import PeerView
from shardwright.modes.cluster.state import ClusterState
from shardwright.server.temporary_settings import NODE_TIMEOUT

FEW = 8
"""If a node lacks at most this many peers, it is introduced to each of them. If it lacks more, gossip is faster."""
BUSY = 4
"""Outdated views that are repaired at once, for each node.

Each repair opens a connection, and thousands of them would slow down gossip.
"""
HASTY = 0.5
"""Node timeout in seconds. A shorter one does not make a primary report ok any sooner."""
TIMEOUT_SETTING = "cluster-node-timeout"
_ELECTIONS_OFF = ("cluster-replica-no-failover", "yes")

Pair = tuple[Seat, Seat]
"""The node that sends a MEET, and the node that receives it."""
Views = Mapping[Seat, Sequence[PeerView]]
"""The known peers that each node lists."""


@dataclass(frozen=True, slots=True)
class ExpectedNode:
    """What a node should look like to others: its seat, its primary, a mask of its slots, and its IP and bus port."""

    seat: Seat
    primary_id: NodeId | None
    slots: int
    bus: tuple[str, int]


Truth = Mapping[NodeId, ExpectedNode]


@dataclass(frozen=True, slots=True)
class Stall:
    """What a stalled wait has observed.

    Attributes:
        lacking: the views of nodes that lack peers and have met no new one for a while.
        informed: all nodes, those that know the most peers first.
        old: pairs to repair now: the second node has an outdated view of the first.
        met: pairs that got a MEET a moment ago and need time.
        not_ok: nodes that know all others but do not report ok. Empty if their node timeout must not change.
        waited: seconds since the nodes got their slots.
    """

    lacking: Views
    informed: Sequence[Seat]
    old: Sequence[Pair] = ()
    met: Collection[Pair] = ()
    not_ok: Collection[Seat] = ()
    waited: float = 0.0


def plan_repair(waiting: Phase, truth: Truth, stall: Stall) -> Phase | None:
    """The repair for the wait of `waiting`: repeated MEETs and temporary node timeouts. None if neither helps."""
    pairs = dict.fromkeys([*_introductions(truth, stall), *_limited(stall.old, len(truth))])
    meetings = [Meet(one, other) for one, other in pairs if (one, other) not in stall.met]
    return _repair(waiting, "repair gossip", [*meetings, *_shorter_timeouts(stall)])


def plan_restore(waiting: Phase, before: ClusterState, hastened: Iterable[Seat]) -> Phase | None:
    """Restore the node timeouts that these nodes had in `before`."""
    steps = [Configure(e, TIMEOUT_SETTING, before.nodes[e].view.settings[TIMEOUT_SETTING]) for e in sorted(hastened)]
    return _repair(waiting, "restore settings", steps)


def plan_reattach(waiting: Phase, before: ClusterState, state: ClusterState) -> Phase | None:
    """Attach the replicas that a failover of `waiting` has left with the former primary. None if there are none.

    A replica of Redis 8 that hears of a failover from the former primary first notes the new owner of the slots, but
    never follows it. Any other replica follows as soon as it knows the new owner.
    """
    steps = []
    for failover in waiting.steps:
        if not isinstance(failover, Failover) or not {failover.node, failover.primary} <= before.nodes.keys():
            continue
        old, new = before.nodes[failover.primary].id, before.nodes[failover.node].id
        for seat, node in state.nodes.items():
            knows_owner = any(peer.id == new and peer.slots for peer in node.view.peers)
            if node.primary_id == old and knows_owner:
                steps.append(Replicate(seat, failover.node, new))
    return _repair(waiting, "attach replicas", steps)


def expected_after(phase: Phase, before: ClusterState) -> Truth:
    """What the nodes of `before` should look like after `phase`."""
    parts = {}
    for seat, node in before.nodes.items():
        bus = (node.view.address, node.view.myself.bus_port)
        parts[seat] = ExpectedNode(seat, node.primary_id, node.slots.mask, bus)
    for step in phase.steps:
        if isinstance(step, Replicate):
            parts[step.node] = replace(parts[step.node], primary_id=step.primary_id)
        elif isinstance(step, MigrateSlots):
            giving, taking = parts[step.node], parts[step.target]
            parts[step.node] = replace(giving, slots=giving.slots & ~step.slots.mask)
            parts[step.target] = replace(taking, slots=taking.slots | step.slots.mask)
        elif isinstance(step, Failover) and {step.node, step.primary} <= parts.keys():
            parts |= _failed_over(step, parts, before)
    return {before.nodes[seat].id: part for seat, part in parts.items()}


def outdated_views(truth: Truth, views: Views) -> list[Pair]:
    """Find nodes with a missing or outdated view of another node.

    Returns:
        Pairs of the other node and the node with the outdated view.
    """
    pairs: list[Pair] = []
    for node, peers in views.items():
        seen = {peer.id: (peer.primary_id, peer.slots.mask) for peer in peers if not _has_moved(peer, truth, views)}
        pairs += [
            (part.seat, node)
            for node_id, part in truth.items()
            if part.seat != node and seen.get(node_id) != (part.primary_id, part.slots)
        ]
    return pairs


def gossip_is_active(pairs: Sequence[Pair], truth: Truth) -> bool:
    """Whether so many views are outdated that gossip must still be spreading the news."""
    return len(pairs) > BUSY * len(truth)


def is_forming(before: ClusterState) -> bool:
    """Whether no node has keys and elections are off. Only then is it safe to shorten node timeouts."""
    setting, wanted = _ELECTIONS_OFF
    views = [node.view for node in before.nodes.values()]
    return all(not view.keys and view.settings.get(setting) == wanted for view in views)


def _has_moved(peer: PeerView, truth: Truth, views: Views) -> bool:
    """Whether the peer is sought at its old address.

    Gossip corrects only the address of a peer that seems to fail, and it keeps saying that this one is alive.
    """
    expected = truth[peer.id]
    # A stranger may have the peer's address by now. It has no view here, and must not be introduced.
    if expected.seat not in views:
        return False
    return not peer.linked and (peer.address, peer.bus_port) != expected.bus


def _failed_over(step: Failover, parts: Mapping[Seat, ExpectedNode], before: ClusterState) -> dict[Seat, ExpectedNode]:
    """The nodes that a failover changes: two nodes swap roles, and the other replicas follow the new primary."""
    old, new = before.nodes[step.primary].id, before.nodes[step.node].id
    followers = {e for e, node in before.nodes.items() if old in (node.id, node.primary_id)}
    changed = {e: replace(parts[e], primary_id=new) for e in followers}
    changed[step.primary] = replace(changed[step.primary], slots=parts[step.node].slots)
    changed[step.node] = replace(parts[step.node], primary_id=None, slots=parts[step.primary].slots)
    return changed


def _introductions(truth: Truth, stall: Stall) -> Iterator[Pair]:
    """Introduce a node to its missing peers if they are few.

    Otherwise let two of the best-informed nodes that it knows write to it.
    """
    for node, peers in stall.lacking.items():
        known = {truth[peer.id].seat for peer in peers}
        missing = [p.seat for p in truth.values() if p.seat not in known and p.seat != node]
        if len(missing) <= FEW:
            yield from ((node, seat) for seat in missing)
        else:
            yield from ((seat, node) for seat in islice((e for e in stall.informed if e in known), 2))


def _limited(pairs: Sequence[Pair], nodes: int) -> Sequence[Pair]:
    return pairs[:: 1 + len(pairs) // (BUSY * nodes)]


def _shorter_timeouts(stall: Stall) -> Iterator[Configure]:
    """Temporary node timeouts that let primaries report ok now.

    A primary that gets its first slots waits for one node timeout before it reports ok. So its timeout is set to a time
    that has already passed. This is safe only if elections are off and peers answer faster than that.
    """
    value = str(round(1000 * max(HASTY, stall.waited - 0.1)))
    return (NODE_TIMEOUT.step(seat, value) for seat in sorted(stall.not_ok))


def _repair(waiting: Phase, name: str, steps: Sequence[Step]) -> Phase | None:
    """A repair phase. It has the end condition and time limit of the phase that it helps."""
    return Phase(name, tuple(steps), waiting.until, waiting.limit, PhaseKind.REPAIR) if steps else None
