"""What both modes say about members that are down. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from shardwright.members.replication.silence_remedies import unreached
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.model.wording import listed


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Why no run can go on without the members that are down.

    Attributes:
        reason: what was found.
        patience: seconds in which the servers may end it by themselves, such as by a failover; 0 if they can't.
    """

    reason: str
    patience: float = 0.0


def missing_names(down: Collection[Seat], silences: Iterable[Silence]) -> tuple[str, ...]:
    """For `Report.missing`: the members that a run has skipped, and those that sent nothing at all."""
    return (*(seat.name for seat in sorted(down)), *unreached(silences))


def behind_finding(deployment: str, missing: Sequence[str]) -> Finding:
    """The warning that these members miss what the others get."""
    text = f"down and behind: {listed(missing)}. Members that are down keep their old data, settings and passwords"
    hint = f"when they are back: shardwright deploy {ENVIRONMENT}  Until then, no slots move and no member is forgotten"
    return Finding("members-down", Severity.WARNING, deployment, text, hint)
