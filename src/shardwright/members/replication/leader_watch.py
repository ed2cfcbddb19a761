"""`LeaderWatch`: notices that an older copy has replaced the one that the survey chose. Pure.

Who is the primary at the end proves nothing, because a failover may follow a recovery. What counts is the direction of
the first sync: the chosen member must not copy one that has received nothing since the survey found it older.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from shardwright.members.replication.recovery import STALE, Recovery, described
from shardwright.members.replication.shard_copy import ShardCopy
from shardwright.members.replication.survey import Member
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat


@dataclass(frozen=True, slots=True)
class _Choice:
    """The member that is to lead, and one that must copy it."""

    leader: Member
    older: Member


class LeaderWatch:
    """Remembers each older member until it has synced."""

    def __init__(self) -> None:
        self._open: dict[Seat, _Choice] = {}
        self._reversed: list[_Choice] = []

    def expect(self, recovery: Recovery) -> None:
        """Take in the result of a survey. One that finds a serving primary chooses nothing."""
        leader, primary = recovery.leader, recovery.shard.primary
        if leader is None or leader.seat is None or leader.position is None or (leader is primary and leader.running):
            return
        self._open.pop(leader.seat, None)
        stale = {*recovery.outdated, *(step.node for step in recovery.aside)}
        for member in recovery.shard.members:
            # Replicas that were in step differ by the last moments, and the servers may elect any of them.
            was_in_step = member.heard and member.behind <= STALE
            is_empty = member.position is None and not member.unknown and not leader.position.blank
            if member.seat is not None and member.follows and not was_in_step and (is_empty or member.seat in stale):
                self._open[member.seat] = _Choice(leader, member)

    def see(self, copies: Sequence[ShardCopy]) -> None:
        """Take in one look at the servers."""
        for copy in copies:
            choice = self._open.get(copy.seat)
            if choice is None:
                continue
            has_synced = copy.view.load.replicated not in (0, choice.older.replicated)
            followers = [other.seat for other in copies if other.linked and other.history == copy.history]
            if copy.linked or has_synced:
                del self._open[copy.seat]
            elif copy.leads and choice.leader.seat in followers:
                self._reversed.append(self._open.pop(copy.seat))

    def findings(self) -> Iterator[Finding]:
        """An error for each chosen member that has copied an older one."""
        for choice in self._reversed:
            leader, older = choice.leader, choice.older
            text = (
                f"{leader.name} had the newest copy, but {older.name} became the primary, and has replaced it. "
                f"This run first found: {described(leader)}; {described(older)}"
            )
            hint = (
                f"{leader.name} keeps its former data files in its directory aside/. "
                f"To see the command that imports their keys:  shardwright verify {ENVIRONMENT}"
            )
            yield Finding("keys-lost", Severity.ERROR, leader.name, text, hint)
