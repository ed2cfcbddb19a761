"""`judge_loss`, `judge_retirement`: whether the copy of a member on a dead or drained machine can be given up unseen. Pure.

It can if the member that leads its shard was in step with it until it died, and has run ever since. An election does not
show that: servers elect a replica whose link broke minutes earlier. All evidence is read from the members that survive,
so it does not matter who was watching at the time.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from math import inf

from shardwright.members.replication.recovery import STALE, Recovery
from shardwright.members.replication.survey import Absence, Member
from shardwright.model.wording import duration

LinkAge = Callable[[str], float | None]
"""Seconds since the server with this name last heard from a primary, even if it is one by now; None if unknown."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of `judge_loss`.

    Attributes:
        keeper: the member that has the data of the shard; empty if there is an `obstacle`.
        serves: whether it is the primary already.
        doubt: why it may lack writes of the lost copy; empty if it was in step. The user can give these up.
        obstacle: why the copy must stay in any case.
    """

    keeper: str = ""
    serves: bool = False
    doubt: str = ""
    obstacle: str = ""


def judge_loss(
    lost: str, others: Collection[str], recoveries: Sequence[Recovery], link_age: LinkAge, disk_age: float = inf
) -> Verdict:
    """Judge the copy of a server.

    Args:
        lost: the name of that server.
        others: the other servers that the platform runs for its shard.
        recoveries: the survey.
        link_age: see `LinkAge`.
        disk_age: seconds since its disk was empty, if that is known.
    """
    recovery = _recovery_of(lost, others, recoveries)
    leader = recovery.leader if recovery is not None else None
    absence = recovery.shard.absences.get(lost) if recovery is not None else None
    if (leader is not None and leader.name == lost) or (absence is not None and not absence.failed):
        return Verdict(obstacle="other servers still count it as running")
    return _judge_copy(lost, others, recovery, link_age, disk_age)


def judge_retirement(
    retired: str, others: Collection[str], recoveries: Sequence[Recovery], link_age: LinkAge, disk_age: float = inf
) -> Verdict:
    """Like `judge_loss`, for a server that is known to have ended, and could start again. Each doubt is an obstacle."""
    recovery = _recovery_of(retired, others, recoveries)
    verdict = _judge_copy(retired, others, recovery, link_age, disk_age)
    if recovery is None or verdict.obstacle:
        return verdict
    if not verdict.serves:
        return Verdict(obstacle="no other member has replaced it as the primary")
    if verdict.doubt:
        return Verdict(obstacle=f"it may have writes that {verdict.keeper} lacks: {verdict.doubt}")
    in_step = {verdict.keeper, *(member.name for member in recovery.shard.replicas if member.linked)}
    if behind := {*others} - in_step:
        return Verdict(obstacle=f"{min(behind)} is not in sync with {verdict.keeper}")
    return verdict


def _judge_copy(
    lost: str, others: Collection[str], recovery: Recovery | None, link_age: LinkAge, disk_age: float
) -> Verdict:
    leader = recovery.leader if recovery is not None else None
    if recovery is None or leader is None or leader.name not in others or not leader.answers or not leader.position:
        return Verdict(obstacle="no running member is known to have the data of its shard")
    serves, absence = recovery.successor is None, recovery.shard.absences.get(lost)
    # Such a disk has only what it has copied from the leader. Its server may have ended before any other met it.
    if serves and _has_led_for(leader, disk_age, link_age):
        return Verdict(leader.name, serves)
    if absence is not None and leader.uptime > absence.seconds:
        return Verdict(leader.name, serves, _gap(leader, absence, link_age, serves=serves))
    if leader.position.blank or (leader.start is not None and leader.start.position is None):
        return Verdict(obstacle=f"{leader.name} may have started without the data of their shard")
    if absence is None:
        return Verdict(leader.name, serves, f"no running server remembers when {lost} last answered")
    return Verdict(leader.name, serves, f"{leader.name} has restarted since {lost} last answered")


def _has_led_for(leader: Member, seconds: float, link_age: LinkAge) -> bool:
    if leader.uptime <= seconds:
        return False
    age = link_age(leader.name)
    return not leader.replicated if age is None else age > seconds


def _recovery_of(lost: str, others: Collection[str], recoveries: Sequence[Recovery]) -> Recovery | None:
    """A primary that was replaced belongs to no shard any more, as far as the servers know."""
    own = (recovery for recovery in recoveries if recovery.shard.primary.name == lost)
    shared = (recovery for recovery in recoveries if recovery.shard.primary.name in others)
    return next(own, None) or next(shared, None)


def _gap(leader: Member, absence: Absence, link_age: LinkAge, *, serves: bool) -> str:
    """Why the leader may lack writes, although it has run all along; empty if it was in step."""
    if serves and absence.followed == leader.name:
        return ""
    age = link_age(leader.name)
    if serves and age is None:
        return f"nothing shows until when {leader.name} had its link, before it took over"
    if not serves and not leader.heard:
        return f"{leader.name} has had no link to its primary since its start"
    lag = leader.behind if age is None else max(leader.behind, age - absence.seconds)
    return f"the link of {leader.name} broke {duration(lag)} earlier" if lag > STALE else ""
