"""Waits until the servers accept a node again after CLUSTER FORGET.

For a minute, they refuse its ID, and tell each other to refuse it. A CLUSTER MEET
seems to work in that time, but is undone a moment later, so a verification would pass too early. No command shows the
ban. It is inferred when a member knows other members that do not know it.
"""

from __future__ import annotations

from shardwright.errors import ObservationError
from shardwright.members.replication.held_servers import is_held
from shardwright.members.run_context import RunContext
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.seat import Seat
from shardwright.model.wording import duration
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Topology
from shardwright.waiting import Wait

MEET_LIMIT = 2.0
"""Seconds in which two members that have just met learn of each other. After that, a ban is the cause."""
BAN, SETTING = 60, "cluster-blacklist-ttl"
"""The ban in seconds for servers that have no setting for it, and the name of that setting."""
SPREADS = 3.0
"""Seconds after the ban until the last server has heard of the member."""
LONGEST = 120.0
"""Maximum seconds that a run waits for the end of a ban."""


def wait_for_forget_ban(topology: Topology, state: ClusterState, context: RunContext) -> ClusterState:
    """Wait for the end of a ban, if there is one. Returns `state`, or a newer state after a wait.

    Raises:
        ObservationError: ``member-banned``: the ban may last longer than `LONGEST`.
    """
    if forgotten_by(topology, state) is None:
        return state
    for _ in Wait(context.clock, MEET_LIMIT, 0.25):
        state = read_state(topology, context.transport)
        pair = forgotten_by(topology, state)
        if pair is None:
            return state
    assert pair is not None
    ban = max(_ban(node.view.settings.get(SETTING, "")) for node in state.nodes.values()) + SPREADS
    if ban > LONGEST:
        raise _too_long(pair, ban)
    context.progress(ProgressEvent(Moment.WAITING, "forgotten member", _ban_text(pair, ban)))
    context.clock.sleep(ban - MEET_LIMIT)  # a fixed hold: no command shows when the ban is over
    return read_state(topology, context.transport)


def forgotten_by(topology: Topology, state: ClusterState) -> tuple[Seat, Seat] | None:
    """Find a member that another member does not know, although it knows that one.

    Returns both, the forgotten member first.

    Only members that report a healthy cluster count. An empty server is none yet: Valkey's nodes meet one that they
    find at a known address, but not all at once.
    """
    seen = [state.nodes[seat] for seat in topology.nodes if seat in state.nodes]
    serving = {node.id: node for node in seen if node.view.cluster_ok and not _is_new(node)}
    for other in serving.values():
        for missing in serving.keys() - other.knows - {other.id}:
            if other.knows and other.id in serving[missing].knows:
                return serving[missing].seat, other.seat
    return None


def _is_new(node: NodeState) -> bool:
    return is_held(node.view) and not node.slots and node.primary_id is None


def _ban(told: str) -> int:
    return int(told) if told.isdecimal() else BAN


def _too_long(pair: tuple[Seat, Seat], ban: float) -> ObservationError:
    text = f"{_ban_text(pair, ban)} ({SETTING}); a run waits for that at most {LONGEST:.0f} s"
    return ObservationError("member-banned", text, hint=f"run again in {duration(ban)}")


def _ban_text(pair: tuple[Seat, Seat], ban: float) -> str:
    member, other = pair
    return f"{other} was told to forget {member}: the servers accept it again in at most {ban:.0f} s"
