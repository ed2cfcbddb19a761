"""Watches nodes join into one cluster, and decides when a repair is due.

Every question takes time from the servers, which need it to form the cluster. So this module repeats its short
questions only to nodes that still lack something. It reads the long lists of nodes only from nodes that make no
progress, or when most nodes know all others. `plan.gossip_repair` plans the repair, and the caller sends it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from shardwright.model.plan import Meet, Phase, PhaseKind
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.cluster.lacks import Lack
from shardwright.modes.cluster.observation import PeerView
from shardwright.modes.cluster.parsing import parse_nodes
from shardwright.modes.cluster.plan.gossip_repair import (
    Pair,
    Stall,
    expected_after,
    gossip_is_active,
    is_forming,
    outdated_views,
    plan_repair,
    plan_restore,
)
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import TIMEOUT, Answer, Clock, Command, Transport
from shardwright.server.replies import Unreadable, number, parse_info, printable, text_of

REPAIR_EVERY = 0.25
"""Seconds between two repairs."""
STALLED = 0.35
"""A node that lacks peers gets a repair after this many seconds without a new peer."""
FEW = 0.1
"""Outdated views are repaired when at most this share of the nodes still lacks peers."""
PATIENCE = 1.0
"""Seconds to wait for the effect of a repeated MEET before it is sent again."""
QUIET = 5.0
"""Seconds after which a primary that got slots reports ok, even with the longest node timeout."""
MEET_AGAIN = 2.0
"""Seconds after which a MEET without effect is sent again. Servers give it up if the bus port can't be reached for a
moment, as right after a Kubernetes Service was created."""


@dataclass(frozen=True, slots=True)
class NodeSummary:
    """The state of one node in short: how many nodes it knows, whether it sees any as failing, and what it lacks."""

    known: int
    failing: bool
    lack: str


class JoinWait:
    """One wait until the nodes of `topology` form one cluster, after `phase`, which was planned on `before`.

    Attributes:
        rests: whether repairs are put off, because the wait is for a load or a copy. No MEET shortens those.
    """

    def __init__(
        self, topology: Topology, phase: Phase, before: ClusterState, transport: Transport, clock: Clock
    ) -> None:
        self.rests = False
        self._phase = phase
        self._before = before
        self._transport = transport
        self._clock = clock
        self._size = len(topology.nodes)
        self._summaries = {node: NodeSummary(0, False, "was not asked yet") for node in topology.nodes}
        self._truth = expected_after(phase, before)
        self._old: Sequence[Pair] = ()
        self._met: dict[Pair, float] = {}
        self._unsure = set(self._summaries)
        self._began = self._repair_from = clock.now()
        self._grew = dict.fromkeys(self._summaries, self._began)
        self._hastened: set[Seat] = set()

    def lacking(self) -> dict[Seat, str]:
        """What each node still lacks, by a short check. Asks only the nodes that lacked something the last time."""
        asked = [seat for seat, summary in self._summaries.items() if summary.lack]
        questions: list[Command] = [("CLUSTER", "INFO"), ("INFO", "replication")]
        answers = self._transport.ask(dict.fromkeys(asked, questions), timeout=TIMEOUT)
        seen = {seat: read_node_summary(answer, self._size) for seat, answer in answers.items()}
        now = self._clock.now()
        self._grew |= {e: now for e, summary in seen.items() if summary.known != self._summaries[e].known}
        self._summaries |= seen
        return {seat: summary.lack for seat, summary in self._summaries.items() if summary.lack}

    def recheck(self, lacks: Mapping[Seat, str]) -> None:
        """Note what a full look found missing on nodes that had passed the short check.

        Spares are ignored: they have no short check.
        """
        for seat, lack in lacks.items():
            summary = self._summaries.get(seat)
            if summary is not None:
                self._summaries[seat] = NodeSummary(summary.known, summary.failing, lack)
        self._unsure |= set(lacks)

    def repair(self) -> Phase | None:
        """The repair that is due now, if any.

        It introduces nodes that lack peers or have outdated views, and lets primaries of a new cluster report ok
        earlier.
        """
        now = self._clock.now()
        if self.rests or now < self._repair_from:
            return None
        ignorant = {seat for seat, summary in self._summaries.items() if summary.known < self._size}
        stalled = [seat for seat in ignorant if now - self._grew[seat] > STALLED]
        most_know = len(ignorant) <= self._size * FEW
        unsure: set[Seat] = self._unsure - ignorant if most_know else set()
        views = self._views([*stalled, *unsure])
        old: Sequence[Pair] = ()
        if most_know:
            old = self._to_mend({e: views[e] for e in unsure if e in views})
            self._unsure = {node for _, node in self._old} | ignorant
        self.repaired()
        return self._planned({e: views[e] for e in stalled if e in views}, old, self._not_ok() if most_know else ())

    def introduce_again(self, lacking: Collection[Seat]) -> Phase | None:
        """The MEET steps to resend for these nodes, if any."""
        now = self._clock.now()
        if now - max((self._began, *self._met.values())) < MEET_AGAIN:
            return None
        steps = [step for step in self._phase.steps if isinstance(step, Meet) and {step.node, step.peer} & {*lacking}]
        self._met |= {(step.node, step.peer): now for step in steps}
        return Phase("introduce again", tuple(steps), self._phase.until, self._phase.limit, PhaseKind.REPAIR)

    def refresh(self, state: ClusterState, nodes: Collection[Seat]) -> Phase | None:
        """The repair that is due for nodes that know all others but have outdated views of them in `state`, if any."""
        if not nodes or self._clock.now() < self._repair_from:
            return None
        self.repaired()
        return self._planned({}, self._to_mend(self._views_in(state, nodes)), ())

    def refresh_few(self, state: ClusterState, nodes: Collection[Seat]) -> Phase | None:
        """Like `refresh`, for the nodes of a few shards. It does not put off the repair of the others."""
        return self._planned({}, outdated_views(self._truth, self._views_in(state, nodes)), ())

    def repaired(self) -> None:
        """Note that a repair was sent. The next one is due after `REPAIR_EVERY`."""
        self._repair_from = self._clock.now() + REPAIR_EVERY

    def plan_restore_phase(self) -> Phase | None:
        """The phase that restores shortened node timeouts, if any. Send it: the next call does not return it again."""
        hastened, self._hastened = self._hastened, set()
        return plan_restore(self._phase, self._before, hastened)

    def _planned(
        self, lacking: Mapping[Seat, Sequence[PeerView]], old: Sequence[Pair], not_ok: Collection[Seat]
    ) -> Phase | None:
        now = self._clock.now()
        informed = sorted(self._summaries, key=lambda e: -self._summaries[e].known)
        met = {pair for pair, since in self._met.items() if now - since < PATIENCE}
        stall = Stall(lacking, informed, old, met, not_ok, now - self._began)
        repair = plan_repair(self._phase, self._truth, stall)
        self._hastened |= set(not_ok)
        if repair is not None:
            self._met |= {(step.node, step.peer): now for step in repair.steps if isinstance(step, Meet)}
        return repair

    def _to_mend(self, views: Mapping[Seat, Sequence[PeerView]]) -> Sequence[Pair]:
        """The outdated views to repair now.

        None while there are many and their number falls, because gossip updates them faster.
        """
        before, self._old = self._old, outdated_views(self._truth, views)
        settling = gossip_is_active(self._old, self._truth) and (len(self._old) < len(before) or not before)
        return () if settling else self._old

    def _not_ok(self) -> set[Seat]:
        """Nodes that could report ok now instead of after `QUIET`."""
        waited = self._clock.now() - self._began
        busy = gossip_is_active(self._old, self._truth) or any(summary.failing for summary in self._summaries.values())
        if busy or waited > QUIET or not is_forming(self._before):
            return set()
        return {seat for seat, summary in self._summaries.items() if summary.lack is Lack.NOT_OK} - self._hastened

    def _views(self, nodes: Iterable[Seat]) -> dict[Seat, list[PeerView]]:
        """Ask these nodes which peers they list."""
        asked: dict[Seat, Sequence[Command]] = {e: [("CLUSTER", "NODES")] for e in nodes}
        if not asked:
            return {}
        lists = {}
        for seat, answer in self._transport.ask(asked, timeout=TIMEOUT).items():
            if not isinstance(answer, Silence):
                with suppress(Unreadable):
                    lists[seat] = parse_nodes(text_of(answer[0]))
        return self._known_peers(lists)

    def _views_in(self, state: ClusterState, nodes: Collection[Seat]) -> dict[Seat, list[PeerView]]:
        lists = {seat: (view.myself, view.peers) for seat, view in state.views.items() if seat in nodes}
        return self._known_peers(lists)

    def _known_peers(self, lists: Mapping[Seat, tuple[PeerView, Sequence[PeerView]]]) -> dict[Seat, list[PeerView]]:
        """The peers in each node's list. Leaves out unknown peers, and nodes that have a new ID."""
        ids = {part.seat: node_id for node_id, part in self._truth.items()}
        found = {}
        for seat, (myself, peers) in lists.items():
            if ids.get(seat) == myself.id:
                found[seat] = [peer for peer in peers if peer.id in self._truth and not peer.handshake]
        return found


def read_node_summary(answer: Answer, nodes: int) -> NodeSummary:
    """Read the replies to CLUSTER INFO and INFO. `nodes` is the number of nodes that should know each other."""
    if isinstance(answer, Silence):
        return NodeSummary(0, False, f"{answer.reason}: {answer.detail}")
    try:
        cluster, replication = map(parse_info, answer)
    except Unreadable as error:
        return NodeSummary(0, False, printable(str(error)))
    known = number(cluster, "cluster_known_nodes")
    failing = number(cluster, "cluster_slots_pfail") + number(cluster, "cluster_slots_fail") > 0
    lack = ""
    if known < nodes:
        lack = f"knows {known} of {nodes} nodes"
    elif cluster.get("cluster_state") != "ok":
        lack = Lack.NOT_OK
    elif replication.get("role") == "slave" and replication.get("master_link_status") != "up":
        lack = Lack.UNLINKED
    return NodeSummary(known, failing, lack)
