"""`recover`: the one rule for which copy of a shard leads, and what it takes to let that copy lead. Pure.

The newest copy leads. Members that are empty, damaged or older follow it. The guard and the servers see to that as long
as only one member has data, or the others can rank themselves. So the files of every other member that could lead in
its place are moved aside before anything starts. That deletes nothing, and it is safe to be interrupted there.

A primary that serves clients is replaced only if the user names its successor.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from math import inf

from shardwright.errors import about
from shardwright.members.replication.positions import SAME_WRITES, Order, compare, compare_histories, contains
from shardwright.members.replication.survey import Member, ShardSurvey
from shardwright.model.disk import Position, Start
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import DEPLOY_LINE
from shardwright.model.plan import Hazard, SetAside
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import duration

PROMOTES = f"let the newest copy of the shard lead:  {DEPLOY_LINE}"
"""The hint for a shard without a primary."""

RAISE_EPOCHS = "raise the epochs"
SERVICE_LIMIT = 20.0
"""Seconds in which new primaries accept writes. Those of a cluster wait 5 s after they have got their majority back."""

STALE = 30.0
"""Seconds by which a copy may be older than one that is lost, before it takes a consent to let it lead."""


@dataclass(frozen=True, slots=True)
class Recovery:
    """What one shard needs.

    Attributes:
        shard: the survey of the shard.
        leader: the member with the newest copy; None if no member is known to have one, or if there are `rivals`.
        aside: the members whose files must be moved aside first.
        hazards: the writes that may be lost.
        rivals: members of which each has writes that the others may lack, the recommended one first. The user chooses.
    """

    shard: ShardSurvey
    leader: Member | None
    aside: tuple[SetAside, ...] = ()
    hazards: tuple[Hazard, ...] = ()
    rivals: tuple[Member, ...] = ()

    @property
    def successor(self) -> Member | None:
        """The leader, if it has to replace the primary."""
        return self.leader if self.leader is not self.shard.primary else None

    @property
    def can_take_over(self) -> bool:
        """Whether the successor runs as a replica of the primary, so that it can be promoted now."""
        return self.successor is not None and self.successor.answers and self.successor.follows

    @property
    def is_pending(self) -> bool:
        """Whether a member can be looked at only after the run has prepared its host."""
        return any(member.pending for member in self.shard.members)

    @property
    def elects(self) -> bool:
        """Whether the servers elect a successor by themselves."""
        successor = self.successor
        if successor is None or self.shard.primary.running:
            return False
        return self.shard.has_votes and successor.heard and successor.behind <= STALE

    @property
    def may_be_split(self) -> bool:
        """Whether silent members may run behind a broken link, with the votes to elect a primary of their own."""
        silent = (member for member in self.shard.members if member.unknown)
        return not self.shard.has_votes and any(not (member.fenced or member.pending) for member in silent)

    @property
    def outdated(self) -> tuple[Seat, ...]:
        """The members that lack writes of the leader, or can't show that they have them. Their keys may be deleted ones."""
        newest = self.leader.position if self.leader is not None else None
        if newest is None:
            return ()
        seats = []
        for member in self.shard.replicas:
            if member is self.leader or member.seat is None or member.position is None:
                continue
            is_unproved = _is_undecided(member.position, newest) and not member.position.blank
            if is_unproved or compare(member.position, newest) is Order.OLDER:
                seats.append(member.seat)
        return tuple(seats)

    @property
    def awaited(self) -> tuple[Member, ...]:
        """The silent members that may have newer data than the stopped primary that is to lead."""
        primary = self.shard.primary
        if self.leader is not primary or primary.running:
            return ()
        return tuple(member for member in self.shard.replicas if member.unknown)

    @property
    def wait_hazards(self) -> tuple[Hazard, ...]:
        """What may be lost if that primary starts without the `awaited` members."""
        primary, hazards = self.shard.primary, []
        data = f"only {_age(primary.position)}" if primary.position is not None else "no keys"
        for member in self.awaited:
            text = f"{self.shard.name}: {primary.name} would start with {data}, and {described(member)}"
            hazards.append(Hazard(HazardKind.DISCARDS_WRITES, primary.name, text))
        return tuple(hazards)

    @property
    def lost(self) -> bool:
        """Whether every member was looked at, and none has any data."""
        return not any(member.position or member.unknown or member.running for member in self.shard.members)

    @property
    def unreadable(self) -> tuple[Member, ...]:
        """The members with damaged files, if every member was looked at and no other one has a copy."""
        members = self.shard.members
        if self.leader is not None or self.rivals or any(member.unknown for member in members):
            return ()
        return tuple(member for member in members if member.damage)


def given_up(recovery: Recovery) -> Recovery:
    """After the consent to lose a shard whose only copies are damaged: these go aside, and it starts without keys."""
    seats = {member.seat: member.damage for member in recovery.unreadable if member.seat is not None}
    aside = tuple(SetAside(seat, f"they are damaged ({damage}), and given up") for seat, damage in seats.items())
    return replace(recovery, aside=aside) if aside else recovery


def recover(shard: ShardSurvey, chosen: Collection[str] = ()) -> Recovery:
    """Decide which copy leads. `chosen` has the names of servers or hosts that the user prefers in case of doubt."""
    primary = shard.primary
    replicas = [member for member in shard.replicas if _has_copy(member)]
    if _has_copy(primary):
        return _with_primary(shard, replicas, chosen)
    if primary.running and primary.unknown:
        return Recovery(shard, primary)
    if primary.running:  # it is held; a replica without keys has nothing to add
        replicas = [member for member in replicas if not _position(member).blank]
    elif replicas and _starts_empty(shard):
        # Its guard promotes no replica that has started with nothing but an empty base.
        replicas = [member for member in replicas if not _has_only_empty_base(member)]
        if not replicas:
            return _led_by(shard, primary)
    if not replicas:
        return Recovery(shard, primary if primary.running else None)
    return _among(shard, replicas, chosen)


def recover_cache(shard: ShardSurvey, chosen: Collection[str] = ()) -> Recovery:
    """Like `recover`, for servers that load no files. If no member has a copy, the primary starts empty.

    A stopped member that `still_persists` starts with its old settings, so its files count.
    """
    primary, *replicas = (
        one if one.running or one.still_persists else replace(one, position=None, damage="") for one in shard.members
    )
    recovery = recover(replace(shard, primary=primary, replicas=tuple(replicas)), chosen)
    if recovery.leader or recovery.rivals or primary.unknown or shard.orphaned:
        return recovery
    return replace(recovery, leader=primary)


def copy_findings(recoveries: Sequence[Recovery]) -> Iterator[Finding]:
    """For each shard whose primary is down or has no data: where its data is."""
    for recovery in recoveries:
        shard, leader = recovery.shard, recovery.leader
        if leader is shard.primary and leader.running:
            continue
        members = "; ".join(map(described, shard.members))
        if leader is None:
            verdict = "the newest copy is not known" if not recovery.lost else "no member has a copy"
        else:
            verdict = f"the newest {'known ' if recovery.hazards else ''}copy is on {leader.name}"
        yield Finding("shard-data", Severity.INFO, shard.name, about(shard.name, f"{verdict}: {members}"))


def described(member: Member) -> str:
    """A member and its copy, in words."""
    if member.unknown:
        state = "could not be checked" if member.running else "is unreachable"
        return f"{member.name} {state} ({member.unknown})"
    if member.damage:
        return f"{member.name} has damaged files ({member.damage})"
    if member.position is None:
        return f"{member.name} has no data"
    where = "in memory" if member.answers else "on its disk"
    text = f"{member.name} has {_age(member.position)} {where}"
    if member.start is None or not member.running:
        return text
    if member.start.position is None:
        return f"{text}, and has started without data"
    return f"{text}, and has started with {_age(member.start.position)}"


def was_missed(position: Position, start: Start | None) -> bool:
    """Whether a copy has writes that were made before this start of the primary, and that its disk lacked then."""
    if start is None or position.blank:
        return False
    if start.position is None:
        # Data of unknown age may have come from this very primary, unless that is held, and so has fed nobody.
        return position.written < start.time if position.written else start.time == inf
    by_history = compare_histories(position, start.position)
    if by_history is not Order.UNKNOWN:
        return by_history is Order.NEWER
    if not position.by_write or position.is_upper_bound or not start.position.written:
        return False
    margin = SAME_WRITES + position.error + start.position.error
    return start.position.complete + margin < position.written < start.time


def _is_undecided(one: Position, other: Position) -> bool:
    """Whether two copies can't be compared, since the time of one is only an upper bound."""
    return (one.is_upper_bound or other.is_upper_bound) and compare(one, other) is Order.UNKNOWN


def _starts_empty(shard: ShardSurvey) -> bool:
    """Whether the primary has lost only its data files, so that its guard decides, and sees all members."""
    primary = shard.primary
    if primary.seat is None or primary.seat.leaving:
        return False
    return not (shard.orphaned or primary.damage or any(member.unknown for member in shard.members))


def _has_only_empty_base(member: Member) -> bool:
    position = _position(member)
    return position.blank and position.is_upper_bound and not position.by_write


def _with_primary(shard: ShardSurvey, replicas: Sequence[Member], chosen: Collection[str]) -> Recovery:
    """The primary has data. Only its own replicas can have newer data: it was elected in place of any other member."""
    primary = shard.primary
    followers = [member for member in replicas if member.follows and not member.linked]
    # It has started from an older disk, and clients may have written to it since. Nobody is asked twice about that.
    start = None if primary.start is None or primary.start.allowed else primary.start
    if missed := [member for member in followers if was_missed(_position(member), start)]:
        rivals = (*_newest(missed)[:1], primary) if _newest(missed) else (*missed, primary)
        return _chosen_among(shard, rivals, chosen)
    if primary.running:
        return _led_by(shard, primary)
    # It is about to start from an older disk.
    if newer := [member for member in followers if compare(_position(member), _position(primary)) is Order.NEWER]:
        return _among(shard, newer, chosen)
    # After a crash, the guard prefers a replica that has been running all along.
    in_step = [member for member in followers if member.heard and contains(_position(member), _position(primary))]
    if primary.crashed and (newest := _newest(in_step)):
        return _led_by(shard, newest[0])
    return _led_by(shard, primary)


def _among(shard: ShardSurvey, candidates: Sequence[Member], chosen: Collection[str]) -> Recovery:
    if newest := _newest(candidates):
        return _led_by(shard, newest[0])
    recovery = _chosen_among(shard, sorted(candidates, key=lambda member: -_position(member).written), chosen)
    if recovery.rivals and (likeliest := _likeliest(candidates)):
        return _led_by(shard, likeliest[0])
    return recovery


def _likeliest(members: Sequence[Member]) -> list[Member]:
    """The members that may lead, if only upper bounds keep the copies from being ranked. The others' files go aside."""
    unbeaten = []
    for member in members:
        if not any(compare(_position(member), _position(other)) is Order.OLDER for other in members):
            unbeaten.append(member)
    # A write shows until when a replica was in step. A later base does not.
    if dated := [member for member in unbeaten if not _position(member).is_upper_bound]:
        return [member for member in _newest(dated) if member.behind <= STALE]
    # Each full sync of an idle shard leaves a base of the same size. If the sizes differ, so does the data.
    sizes = {_position(member).base_size for member in unbeaten}
    if len(sizes) > 1 or 0 in sizes:
        return []
    return sorted(unbeaten, key=lambda member: (member.behind, not member.follows, -_position(member).written))


def _chosen_among(shard: ShardSurvey, rivals: Sequence[Member], chosen: Collection[str]) -> Recovery:
    for member in rivals:
        if member.seat is not None and {member.seat.name, member.seat.host} & {*chosen}:
            return _led_by(shard, member, losers=[other for other in rivals if other is not member])
    return Recovery(shard, None, rivals=tuple(rivals))


def _newest(members: Sequence[Member]) -> list[Member]:
    """The members that have every write of all others. Those that can take over at once come first."""
    newest = [one for one in members if all(contains(_position(one), _position(o)) for o in members if o is not one)]
    newest.sort(key=lambda member: not (member.seat and member.seat.in_primary_zone))
    return sorted(newest, key=lambda member: (not member.heard, not member.answers, not member.follows))


def _led_by(shard: ShardSurvey, leader: Member, losers: Sequence[Member] = ()) -> Recovery:
    others = [member for member in shard.members if member is not leader]
    aside = tuple(
        SetAside(member.seat, why)
        for member in others
        if member.seat is not None and (why := _why_aside(member, leader, shard.primary))
    )
    risks = [f"{described(member)}, with writes that {leader.name} may lack" for member in losers]
    risks += _risks(shard, leader)
    hazards = tuple(
        Hazard(HazardKind.DISCARDS_WRITES, leader.name, f"{shard.name}: {leader.name} would lead, but {risk}")
        for risk in risks
    )
    return Recovery(shard, leader, aside, hazards)


def _why_aside(member: Member, leader: Member, primary: Member) -> str:
    """Why this member could not start, or could lead in place of the leader; empty if it follows by itself."""
    if member.unknown:
        return ""
    if member.damage:
        return f"they are damaged ({member.damage})"
    if member.position is None or leader is primary:
        return ""
    if member is primary or member.linked:
        # A running leader is promoted over a running primary. The guard of one that crashed asks for newer data.
        follows = leader.answers if primary.running else primary.crashed and leader.heard
    else:
        ranked = compare_histories(member.position, _position(leader)) is not Order.UNKNOWN
        same = member.follows and compare(member.position, _position(leader)) is Order.SAME
        follows = same or (ranked and member.answers and leader.answers)
    return "" if follows else f"the data of {leader.name} is to lead"


def _risks(shard: ShardSurvey, leader: Member) -> Iterator[str]:
    """Why there may be writes that the leader lacks, apart from the last moments before an outage."""
    replaces = leader is not shard.primary
    serves = leader.running and not replaces
    for member in shard.members:
        if member is leader:
            continue
        if member.fenced and replaces:  # it takes no more writes, so only the leader's link counts
            if not leader.heard:
                yield f"it has had no link since its start, and {described(member)}"
        elif member.unknown and replaces:
            clients = "; if it still runs, its clients' writes will be lost" if member is shard.primary else ""
            yield f"{described(member)}{clients}"
        elif member.damage and member.follows and not serves and (lead := _lead(member, leader)) > STALE:
            yield f"the damaged files of {member.name} have writes of up to {duration(lead)} more"
    if replaces and leader.behind > STALE and not _has_copy(shard.primary):
        gap = duration(leader.behind)
        yield f"its link broke up to {gap} before its primary failed: it has {_age(_position(leader))}"


def _lead(member: Member, leader: Member) -> float:
    """Seconds for which `member` got writes that the leader lacks, or may have got them."""
    if member.position is None or leader.position is None:
        return 0.0
    is_newer = compare(member.position, leader.position) is Order.NEWER
    if not (is_newer or _is_undecided(member.position, leader.position)):
        return 0.0
    return member.position.written - leader.position.complete


def _has_copy(member: Member) -> bool:
    return member.position is not None and not member.damage and not member.unknown


def _position(member: Member) -> Position:
    assert member.position is not None
    return member.position


def _age(position: Position) -> str:
    if position.written:
        text = f"the writes until {datetime.fromtimestamp(position.written, UTC):%Y-%m-%d %H:%M:%S} UTC"
        return f"at most {text}" if position.is_upper_bound else text
    return f"the writes until offset {position.offset:,}" if position.offset > 1 else "data of unknown age"
