"""Checks servers before and after a restart.

Before a restart, it reads each server's role again, because a failover may have made a replica a primary since the
plan. After the restart, a server is back when a new process of the wanted version runs, has its link, has finished
copying, and has at least the replication offset that its primary had at the previous look. Every node must also see the
cluster as whole. No fixed time decides.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from shardwright.members.settings.restart_needs import has_wanted_version
from shardwright.model.plan import Failover, Phase, Restart, Until
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.cluster.lacks import Lack
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import TIMEOUT, Answer, Transport
from shardwright.server.replies import Unreadable, parse_info

ROLLING = frozenset({Until.READY, Until.HANDED_OVER, Until.RESTARTED, Until.STARTED})

Unmet = Mapping[Seat, str]


def changed_role(steps: Sequence[Restart], before: ClusterState, transport: Transport) -> str:
    """Which server has another role than in `before`, in words. Empty if none has."""
    answers = transport.ask({step.node: (("INFO", "replication"),) for step in steps}, timeout=TIMEOUT)
    for seat, answer in answers.items():
        if isinstance(answer, Silence):
            return f"{seat}: {answer.detail}"
        try:
            role = parse_info(answer[0]).get("role")
        except Unreadable as error:
            return f"{seat}: {error}"
        was = before.nodes[seat].role
        now = Role.REPLICA if role == "slave" else Role.PRIMARY
        if now is not was:
            return f"{seat} is a {now.value} now, and was a {was.value}"
    return ""


class RestartWait:
    """One wait of a rolling restart, for `phase`, which was planned on `before`.

    Attributes:
        excused: replicas that need no link yet, because only their own restart may bring it back.
    """

    def __init__(self, topology: Topology, phase: Phase, before: ClusterState) -> None:
        self._topology = topology
        self._before = before
        self._restarted = {step.node for step in phase.steps if isinstance(step, Restart)}
        self._led = {step.node: step.primary for step in phase.steps if isinstance(step, Failover)}
        self.excused = {*before.outdated, *before.stranded} - self._restarted
        self._offsets: dict[Seat, int] = {}

    def failovers_done(self, state: ClusterState) -> bool:
        """Whether the new primaries report that they own slots."""
        return all(seat in state.nodes and bool(state.nodes[seat].slots) for seat in self._led)

    def have_swapped_roles(self, state: ClusterState) -> bool:
        """Whether the phase has failovers, and their former primaries follow the new ones."""
        followed = state.followed
        return bool(self._led) and all(followed.get(former) == seat for seat, former in self._led.items())

    def not_back(self, transport: Transport) -> Unmet:
        """Which restarted servers are not back yet, by a short check.

        Asks only those servers, to leave the others undisturbed.
        """
        asked = (("INFO", "server"), ("INFO", "replication"))
        answers = transport.ask(dict.fromkeys(sorted(self._restarted), asked), timeout=TIMEOUT)
        found = {e: self._at_a_glance(e, answer) for e, answer in answers.items()}
        return {seat: lack for seat, lack in found.items() if lack}

    def _at_a_glance(self, seat: Seat, answer: Answer) -> str:
        if isinstance(answer, Silence):
            return f"{answer.reason}: {answer.detail}"
        try:
            server, replication = map(parse_info, answer)
        except (Unreadable, ValueError) as error:
            return str(error)
        old = self._before.nodes[seat].view
        if server.get("run_id") == old.run_id:
            return f"did not restart: process {old.pid} still runs"
        linked = replication.get("role") != "slave" or replication.get("master_link_status") == "up"
        return "" if linked else Lack.UNLINKED

    def lacks(self, state: ClusterState, whole: Unmet) -> Unmet:
        """What each node still lacks before the phase is done.

        Args:
            state: the state that was just read.
            whole: what the nodes lack for a whole cluster.
        """
        if self._has_new_node(state):  # the next plan joins it, before any other restart
            whole = {seat: lack for seat, lack in whole.items() if seat in state.silences}
        unmet = dict(whole)
        for seat in sorted(self._led):
            if seat not in state.nodes or not state.nodes[seat].slots:
                unmet[seat] = "is not the primary yet"
        for seat in sorted(self._restarted & state.nodes.keys()):
            if lack := self._not_back(seat, state):
                unmet[seat] = lack
        return unmet

    def note_offsets(self, state: ClusterState) -> None:
        """Note how far the primaries are, before a pause. The replicas must be that far after it."""
        self._offsets = {e: node.view.offset for e, node in state.nodes.items() if node.role is Role.PRIMARY}

    def _has_new_node(self, state: ClusterState) -> bool:
        """Whether a server that was known to lose its storage has come back as another node."""
        seats = self._restarted & self._before.storage_losses.keys() & state.nodes.keys()
        return any(state.nodes[seat].id != self._before.nodes[seat].id for seat in seats)

    def _not_back(self, seat: Seat, state: ClusterState) -> str:
        node, old = state.nodes[seat], self._before.nodes[seat].view
        view = node.view
        if view.run_id == old.run_id:
            return f"did not restart: process {old.pid} still runs"
        if not has_wanted_version(self._topology, view):
            return (
                f"came back as {view.product} {view.version}, wanted {self._topology.product} {self._topology.versions}"
            )
        primary = state.by_id.get(node.primary_id) if node.primary_id else None
        if primary is None:
            return ""
        wanted = self._offsets.get(primary.seat)
        if wanted is None:
            return "was not seen to catch up with its primary yet"
        return f"is {wanted - view.offset:,} bytes behind its primary" if view.offset < wanted else ""
