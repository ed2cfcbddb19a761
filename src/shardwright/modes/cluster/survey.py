"""Sorts the servers of a cluster into shards for the survey, by the lists of nodes in their memory and on their disks.

A list on a disk may be old. So of all claims to the same slots, the one with the highest epoch names the primary, as it
does among the servers. Each server belongs to the shard whose data it has according to its own list. Pure.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from shardwright.members.replication.survey import Absence, Member, ServerAnswer, ShardSurvey, member_at
from shardwright.model.disk import Disk, FailedReplica
from shardwright.model.endpoint import NodeId, host_port
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Silence
from shardwright.modes.cluster.observation import Health, PeerView, Role
from shardwright.modes.cluster.parsing import last_answers, parse_nodes
from shardwright.server.replies import Unreadable

_JUST_STARTED = 3.0
"""A server that starts takes its saved peers for seen at that moment. Seconds for which such times tell nothing."""
_LAST_ANSWER_ERROR = 15.0
"""Seconds for which a node may have run after its last answer to a peer. Peers ask after half a node timeout."""


@dataclass(frozen=True, slots=True)
class _NodeList:
    """The list of nodes of one server.

    Attributes:
        myself: its own line.
        lines: all lines, by node ID.
        seen: when each peer last answered, in seconds since 1970 by the server's clock.
        answer: the server's answer; None if the list is from its disk.
        written: the time of the last write on that disk.
    """

    myself: PeerView
    lines: Mapping[NodeId, PeerView]
    seen: Mapping[NodeId, float]
    answer: ServerAnswer | None
    written: float

    @property
    def claim(self) -> PeerView:
        """The line of the primary whose data the server has."""
        return self.lines.get(self.myself.primary_id or self.myself.id, self.myself)

    def reaches(self, node_id: NodeId) -> bool:
        """Whether the server runs, and has a working link to this node."""
        line = self.lines.get(node_id)
        if self.answer is None or line is None:
            return False
        # For one node timeout after its start, a server lists a host that is off as healthy and connected.
        inbound_peers = self.answer.inbound_peers
        if inbound_peers is not None and node_id not in inbound_peers:
            return False
        return line.linked and bool(line.address) and line.health is Health.OK


def survey_shards(
    answers: Mapping[Seat, ServerAnswer | Silence],
    disks: Mapping[Seat, Disk],
    seats: Mapping[tuple[str, int], Seat],
    port: int = 0,
) -> tuple[ShardSurvey, ...]:
    """The shards that any list knows, in the order of their slots.

    Args:
        answers: what the server at each seat says.
        disks: what its disk holds.
        seats: the seats by the addresses under which nodes know each other.
        port: the port of all nodes, if they announce others to clients; else 0.
    """
    lists = {seat: nodes for seat in answers if (nodes := _node_list(answers[seat], disks[seat])) is not None}
    members = {seat: member_at(seat, answers[seat], disks[seat]) for seat in answers}
    failures = [failure for disk in disks.values() for failure in disk.failed_replicas]
    cluster = _Cluster(lists, members, seats, port, failures)
    owners = cluster.owners()
    has_votes = 2 * sum(cluster.is_up(owner.id) for owner in owners) > len(owners)
    shards = (cluster.shard(owner) for owner in (*owners, *cluster.first_targets(owners), *cluster.disowned(owners)))
    absences = dict(cluster.absences())
    return tuple(replace(shard, has_votes=has_votes and bool(shard.slots), absences=absences) for shard in shards)


def is_of_spare(disk: Disk) -> bool:
    """Whether the node list on this disk gives its server no shard."""
    nodes = _node_list(None, disk)
    if nodes is None:
        return False
    return not (nodes.myself.slots or nodes.myself.primary_id or nodes.myself.importing)


def _node_list(answer: ServerAnswer | Silence | None, disk: Disk) -> _NodeList | None:
    running = answer if isinstance(answer, ServerAnswer) else None
    lines = (running.nodes if running else disk.nodes).splitlines()
    text = "\n".join(line for line in lines if line.count(" ") >= 7)
    try:
        myself, peers = parse_nodes(text)
    except Unreadable:
        return None
    by_id = {line.id: line for line in (*peers, myself) if not line.handshake}
    return _NodeList(myself, by_id, last_answers(text), running, disk.position.written if disk.position else 0.0)


@dataclass(frozen=True, slots=True)
class _Cluster:
    lists: Mapping[Seat, _NodeList]
    members: Mapping[Seat, Member]
    seats: Mapping[tuple[str, int], Seat]
    port: int
    failures: Collection[FailedReplica]

    def owners(self) -> list[PeerView]:
        """The newest claim to the slots of each shard. A running server knows its own slots best."""
        claims: dict[NodeId, PeerView] = {}
        for nodes in self.lists.values():
            for line in nodes.lines.values():
                if line.slots and (line.id not in claims or line.epoch > claims[line.id].epoch):
                    claims[line.id] = line
        for nodes in self.lists.values():
            if nodes.answer is not None and nodes.myself.slots:
                claims[nodes.myself.id] = nodes.myself
        owners, taken = [], SlotSet()
        for claim in sorted(claims.values(), key=lambda line: (-line.epoch, line.id)):
            if 2 * len(claim.slots & taken) < len(claim.slots):
                owners.append(claim)
                taken |= claim.slots
        return sorted(owners, key=lambda owner: next(iter(owner.slots)))

    def first_targets(self, owners: Collection[PeerView]) -> Iterator[PeerView]:
        """Primaries that were importing their first slot, and whose running replica has the keys that have moved."""
        targets = {target for owner in owners for _, target in owner.migrating}
        claims = {nodes.claim.id: nodes.claim for nodes in self.lists.values() if _is_replica_with_keys(nodes)}
        return (claim for claim in claims.values() if claim.id in targets and not claim.slots)

    def disowned(self, owners: Collection[PeerView]) -> Iterator[PeerView]:
        """Primaries that have come back without keys, and with an old list in which they follow their own replica.

        When Redis 7.0 hears of that, it forgets who had their slots.
        """
        followed = {nodes.myself.id: nodes.claim.id for nodes in self.lists.values() if _is_replica_with_keys(nodes)}
        listed = {owner.id for owner in owners} | followed.keys()
        for nodes in self.lists.values():
            if nodes.myself.id not in listed and followed.get(nodes.claim.id) == nodes.myself.id:
                yield nodes.myself

    def is_up(self, node_id: NodeId) -> bool:
        """Whether the node answers us, or any member that does has a working link to it."""
        for seat, nodes in self.lists.items():
            if nodes.myself.id == node_id and self.members[seat].running:
                return True
            if nodes.reaches(node_id):
                return True
        return False

    def absences(self) -> Iterator[tuple[str, Absence]]:
        """What the running nodes remember of those whose own list was not found, by the names of their seats."""
        homes = {nodes.myself.id: seat.name for seat, nodes in self.lists.items()}
        views = [nodes for nodes in self.lists.values() if nodes.answer is not None]
        for node_id in sorted({node_id for nodes in views for node_id in nodes.lines} - homes.keys()):
            member, silence = self._absent(node_id), self._silence(node_id)
            if member.seat is None or silence is None:
                continue
            lines = [nodes.lines[node_id] for nodes in views if node_id in nodes.lines]
            failed = not self.is_up(node_id) and any(line.health is not Health.OK for line in lines)
            # A node that has only heard of a replica by gossip does not know its primary.
            informed = [line for line in lines if line.primary_id or line.role is Role.PRIMARY]
            followed = {homes.get(line.primary_id, "") if line.primary_id else "" for line in informed}
            yield member.name, Absence(silence, failed, followed.pop() if len(followed) == 1 else "")

    def shard(self, owner: PeerView) -> ShardSurvey:
        """The shard of this primary."""
        homes = {nodes.myself.id: seat for seat, nodes in self.lists.items()}
        present = [seat for seat, nodes in self.lists.items() if _belongs(nodes, owner)]
        replicas = [self._replica(seat, owner) for seat in present if self.lists[seat].myself.id != owner.id]
        replicas += [self._absent(node_id) for node_id in self._listed_replicas(owner) if node_id not in homes]
        primary = self._primary(homes[owner.id]) if owner.id in homes else self._absent(owner.id)
        if not primary.running and primary.unknown and self.is_up(owner.id):  # only we don't reach it
            primary = replace(primary, running=True)
        name = f"slots {owner.slots}" if owner.slots else f"the shard of {primary.name}"
        return ShardSurvey(name, primary, tuple(replicas), owner.slots, orphaned=owner.id not in homes)

    def _primary(self, seat: Seat) -> Member:
        member = self.members[seat]
        if self.lists[seat].myself.role is Role.REPLICA and not member.running and member.position is not None:
            return replace(member, damage=member.damage or "its disk is from before it became the primary")
        return member

    def _replica(self, seat: Seat, owner: PeerView) -> Member:
        nodes = self.lists[seat]
        lag = 0.0 if self.is_up(owner.id) else self._link_lag(nodes, owner.id)
        behind = lag or self._failed_for(nodes.myself.id, owner.id) or self._down_before_outage(seat)
        return replace(self.members[seat], follows=nodes.myself.primary_id == owner.id, behind=behind)

    def _listed_replicas(self, owner: PeerView) -> list[NodeId]:
        """The replicas that any list knows. One that failed long before its primary has nothing newer than the others."""
        lines = (line for nodes in self.lists.values() for line in nodes.lines.values())
        listed = {line.id for line in lines if line.primary_id == owner.id}
        return sorted(node_id for node_id in listed if not self._failed_for(node_id, owner.id))

    def _absent(self, node_id: NodeId) -> Member:
        """A node whose own list was not found. Peers drop its address when another node answers there."""
        lines = [nodes.lines[node_id] for nodes in self.lists.values() if node_id in nodes.lines]
        addresses = [(line.address, self.port or line.port) for line in lines if line.address and line.port]
        seat = next((self.seats[address] for address in addresses if address in self.seats), None)
        if seat is not None:
            # Another node has its place now, or it has only lost its list.
            return Member(seat.name) if seat in self.lists else self.members[seat]
        if len(addresses) < len(lines):
            return Member(f"the node {node_id[:8]}")
        return Member(host_port(*addresses[0]), unknown="it is not in cluster.yml")

    def _link_lag(self, replica: _NodeList, primary: NodeId) -> float:
        """Seconds between the last contact of a running replica and the last answer of its primary to any peer."""
        silence = self._silence(primary)
        if replica.answer is None or replica.answer.link_age is None or silence is None:
            return 0.0
        return max(0.0, replica.answer.link_age - silence)

    def _silence(self, node_id: NodeId) -> float | None:
        """Seconds since the node last answered any running peer; None if it has answered none since that one's start."""
        silences = []
        for nodes in self.lists.values():
            if nodes.answer is None or not nodes.answer.clock or not nodes.seen.get(node_id):
                continue
            silence = nodes.answer.clock - nodes.seen[node_id]
            if silence < nodes.answer.uptime - _JUST_STARTED:
                silences.append(silence)
        return min(silences, default=None)

    def _failed_for(self, replica: NodeId, primary: NodeId) -> float:
        """Seconds for which a stopped peer went on writing, with this replica marked as failed and its primary well."""
        spans = [0.0]
        for nodes in self.lists.values():
            health = [nodes.lines[node_id].health for node_id in (replica, primary) if node_id in nodes.lines]
            if nodes.answer is None and health == [Health.FAILED, Health.OK] and nodes.seen.get(replica):
                spans.append(nodes.written - nodes.seen[replica])
        return max(spans)

    def _down_before_outage(self, seat: Seat) -> float:
        """The most seconds for which a replica was down before its peers crashed; 0 if it has had a link since."""
        member, node_id = self.members[seat], self.lists[seat].myself.id
        if member.heard or member.position is None:
            return 0.0
        spans = []
        for failure in self.failures:
            # A write after its last answer shows that it came back. A rewrite or a save before the outage shows nothing.
            is_dated = not (member.position.is_upper_bound or member.position.from_snapshot)
            back_after = failure.seen + _LAST_ANSWER_ERROR if is_dated else failure.noted
            if failure.node == node_id and member.position.written < back_after:
                spans.append(failure.noted - failure.seen)
        return max(spans, default=0.0)


def _belongs(nodes: _NodeList, owner: PeerView) -> bool:
    claim = nodes.claim
    return claim.id == owner.id or 2 * len(claim.slots & owner.slots) > len(claim.slots)


def _is_replica_with_keys(nodes: _NodeList) -> bool:
    return nodes.answer is not None and nodes.answer.follows is not None and not nodes.answer.position.blank
