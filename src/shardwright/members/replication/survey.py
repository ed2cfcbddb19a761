"""The survey: every copy of each shard, in memory and on disk, running or stopped. Pure.

A mode finds out which members form a shard. `recovery` then decides for both modes which copy leads.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from math import inf

from shardwright.model.disk import Disk, Position, Start
from shardwright.model.seat import Seat
from shardwright.model.slots import SlotSet
from shardwright.model.wire import Silence

ReadDisks = Callable[[Collection[Seat]], Mapping[Seat, Disk]]
"""Reads the disks of all servers. It gets the seats at which no server answers."""

NO_SERVER = frozenset({"refused", "closed"})
"""The reasons of a silence which show that the host is up, and that nothing listens."""
_NOT_REACHED = frozenset({"timed-out", "unreachable", "unresolved"})


@dataclass(frozen=True, slots=True)
class ServerAnswer:
    """What a running server says about its copy.

    Attributes:
        position: its replication history. The times are those of its last contact with its primary.
        follows: the address and port of its primary; None if it is a primary.
        linked: whether it is a replica with a link to its primary.
        link_age: seconds since it last heard from its primary; None if it has not since its start.
        held: whether the guard has started it without data, and it has neither been released nor taken over with a copy.
        aof_enabled: whether it writes an append-only file.
        clock: its own time, in seconds since 1970.
        uptime: seconds since its start.
        nodes: in a cluster, its reply to CLUSTER NODES.
        replicated: bytes that it has received from primaries since its start.
        inbound_peers: in a cluster, the IDs of the nodes that have a link to it; None if it does not tell.
    """

    position: Position
    follows: tuple[str, int] | None = None
    linked: bool = False
    link_age: float | None = None
    held: bool = False
    aof_enabled: bool = False
    clock: float = 0.0
    uptime: float = 0.0
    nodes: str = ""
    replicated: int = 0
    inbound_peers: frozenset[str] | None = None


@dataclass(frozen=True, slots=True)
class Member:
    """One member of a shard, with its copy of the data.

    Attributes:
        name: its seat, or its address if `cluster.yml` has none for it.
        seat: None if `cluster.yml` has none for it.
        position: how new its copy is; None if it has none.
        running: whether a server runs there, even one that tells nothing.
        answers: whether that server has told its position.
        unknown: why it can't be looked at; empty if it can.
        pending: whether it is unknown only until the run has prepared its host.
        damage: why it can't start from its files; empty if it can.
        crashed: whether it is down, and has not ended in order.
        start: its last start, if it started as a primary, and is not known to have copied another member since.
        follows: whether it is a replica of the shard's primary, and not of an earlier one.
        linked: whether it has a link to that primary now.
        heard: whether it has had one since its start. Only such a replica is elected.
        behind: seconds by which its link may have broken before the primary was last seen; 0 if that is not known.
        aside: the data files that it keeps aside, by their directory.
        fenced: whether it is unknown because its machine is known to be off.
        uptime: seconds since the start of its server, if that answers.
        replicated: bytes that this server has received from primaries.
        reported: see `Disk.reported`.
        newer: see `Disk.newer`.
        loaded: its last start in any role, unless it has copied another member since.
        waiting: why its guard keeps it down; empty if it does not.
        replaced: see `Disk.replaced`.
        missed: see `Disk.missed`.
        still_persists: see `Disk.still_persists`.
    """

    name: str
    seat: Seat | None = None
    position: Position | None = None
    running: bool = False
    answers: bool = False
    unknown: str = ""
    pending: bool = False
    damage: str = ""
    crashed: bool = False
    start: Start | None = None
    follows: bool = True
    linked: bool = False
    heard: bool = False
    behind: float = 0.0
    aside: Mapping[str, Position] = field(default_factory=dict)
    fenced: bool = False
    uptime: float = 0.0
    replicated: int = 0
    reported: frozenset[str] = frozenset()
    newer: frozenset[str] = frozenset()
    loaded: Start | None = None
    waiting: str = ""
    replaced: frozenset[str] = frozenset()
    missed: bool = False
    still_persists: bool = False


@dataclass(frozen=True, slots=True)
class Absence:
    """What the running servers or Sentinels remember of a server that does not answer us.

    Attributes:
        seconds: since it last answered any of them.
        failed: whether none of them still counts it as running.
        followed: the name of its primary at that time; empty if it was a primary, or if that is not known.
    """

    seconds: float
    failed: bool = True
    followed: str = ""


@dataclass(frozen=True, slots=True)
class ShardSurvey:
    """All members of one shard.

    Attributes:
        name: the shard in words, such as ``slots 0-5460``.
        primary: the member that the newest view takes for the primary.
        replicas: all other members, also former primaries.
        slots: its slots; empty with Sentinels.
        has_votes: whether enough primaries or Sentinels run to elect a replica.
        orphaned: whether the primary's identity is gone, so that no server will start in its place.
        absences: by name, for the servers of all shards: a primary that was replaced belongs to none.
    """

    name: str
    primary: Member
    replicas: tuple[Member, ...]
    slots: SlotSet = SlotSet()
    has_votes: bool = False
    orphaned: bool = False
    absences: Mapping[str, Absence] = field(default_factory=dict)

    @property
    def members(self) -> tuple[Member, ...]:
        """The primary, then the others."""
        return (self.primary, *self.replicas)


def is_down(answer: ServerAnswer | Silence) -> bool:
    """Whether no server answers. One that refuses the login, or loads its data, does."""
    return isinstance(answer, Silence) and answer.reason in NO_SERVER | _NOT_REACHED


def member_at(seat: Seat, answer: ServerAnswer | Silence, disk: Disk) -> Member:
    """The member at a seat, from what its server and its disk say."""
    member = Member(
        seat.name,
        seat,
        disk.position,
        start=disk.start,
        aside=disk.aside,
        reported=disk.reported,
        newer=disk.newer,
        replaced=disk.replaced,
        still_persists=disk.still_persists,
    )
    if isinstance(answer, ServerAnswer):
        # Once it has copied another member, the files of its start say nothing about its data.
        if answer.replicated:
            return _answering(replace(member, start=None, replicated=answer.replicated), answer)
        return _answering(replace(member, loaded=disk.start or disk.replica_start), answer)
    if answer.reason == "loading" and not disk.unknown:
        return replace(member, running=True)
    if not is_down(answer):
        return replace(member, running=True, unknown=answer.detail, pending=True)
    if disk.unknown:
        return replace(member, unknown=disk.unknown, pending=disk.pending, fenced=disk.fenced, missed=disk.missed)
    if disk.running and not disk.waiting and answer.reason not in NO_SERVER:
        return replace(member, unknown="it runs, but does not answer")
    return replace(member, damage=disk.damage, crashed=disk.crashed, loaded=disk.start, waiting=disk.waiting)


def _answering(member: Member, answer: ServerAnswer) -> Member:
    heard = answer.link_age is not None
    member = replace(member, running=True, answers=True, linked=answer.linked, heard=heard, uptime=answer.uptime)
    in_memory, on_disk = answer.position, member.position
    if answer.held and answer.follows is None:  # it has no data but what clients have written since its start
        member = replace(member, start=Start(inf, None))
    if answer.held and in_memory.blank:
        return replace(member, position=None)
    # An append-only file has every write. Other files are all that a replica has until it reaches its primary.
    if on_disk is not None and (answer.aof_enabled or not heard):
        if heard and on_disk.is_upper_bound:
            # Its link shows what its files don't: it had all writes until the last contact, which is in whole seconds.
            time = min(on_disk.written, in_memory.written)
            on_disk = replace(on_disk, written=time, complete=time, error=max(on_disk.error, 1.0), at_least=None)
        history = in_memory if heard or answer.follows is None or on_disk.from_snapshot else on_disk
        return replace(member, position=_with_history(on_disk, history, blank=in_memory.blank))
    return replace(member, position=in_memory)


def _with_history(position: Position, source: Position, *, blank: bool) -> Position:
    return replace(
        position,
        history=source.history,
        offset=source.offset,
        former_history=source.former_history,
        forked=source.forked,
        blank=blank,
    )
