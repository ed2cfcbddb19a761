"""Chooses the replica to which a primary hands over before it goes down. For all verbs and both modes. Pure.

Every verb prefers the same replicas. What it does if even the best one has a flaw is its own decision: a restart
repairs the replica first, a reboot refuses, and a remount asks for consent, because its primary is lost anyway.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from shardwright.engines.version import Version
from shardwright.errors import SpecError
from shardwright.members.replication.clocks import expires_early
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.recopy import ReplicaDifference
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Failover, Hazard
from shardwright.model.seat import Seat


@dataclass(frozen=True, slots=True)
class Candidate:
    """A replica that could take over, and its flaws. See also `after_restart`.

    Attributes:
        seat: the replica.
        unlinked: it has no link to its primary, or no full copy yet.
        failing: it can't write to its disk.
        difference: how its data differs from its primary's; empty if no difference is known.
        lacks_index: it lacks a search index of its primary.
        older: it runs an older series than its primary, so it may have missed commands that it does not know.
        ahead: its clock is so far ahead of its primary's that keys would expire early.
    """

    seat: Seat
    unlinked: bool = False
    failing: bool = False
    difference: str = ""
    lacks_index: bool = False
    older: bool = False
    ahead: bool = False

    @classmethod
    def of(
        cls, seat: Seat, view: ObservedServer, primary: ObservedServer, difference: ReplicaDifference | None = None
    ) -> Candidate:
        """Judge a replica by what it and its primary report, and by their comparison."""
        return cls(
            seat,
            unlinked=not view.primary_link_up or view.syncing,
            failing=bool(view.failing),
            difference=difference.text if difference is not None and difference.needs_copy else "",
            lacks_index=difference is not None and difference.lacks_index,
            older=is_older(view, primary),
            ahead=expires_early(view, primary),
        )

    @classmethod
    def after_restart(cls, seat: Seat, view: ObservedServer, primary: ObservedServer) -> Candidate:
        """Judge a replica that restarts before the failover. That is expected to cure all flaws but a wrong clock."""
        return cls(seat, ahead=expires_early(view, primary))

    @property
    def flaws(self) -> tuple[bool, ...]:
        """Whether it has each flaw, the worst one first."""
        return self.unlinked, self.failing, bool(self.difference), self.lacks_index, self.older, self.ahead


def is_older(server: ObservedServer, other: ObservedServer) -> bool:
    """Whether `server` runs an older series than `other`."""
    try:
        return Version.parse(server.version).series < Version.parse(other.version).series
    except SpecError:
        return False


def successor(
    candidates: Iterable[Candidate], rank: Callable[[Seat], tuple[object, ...]] = lambda _: ()
) -> Candidate | None:
    """The candidate with the mildest flaws; None if there is none.

    Among equals, the lowest `rank` decides, then the primary zone, then their order.
    """
    return min(candidates, key=lambda one: (one.flaws, rank(one.seat), not one.seat.in_primary_zone), default=None)


def hand_over_before_kill(primary: Seat, best: Candidate | None) -> Failover | Hazard:
    """The failover from a primary that is about to be killed, or the hazard of killing it without one.

    A missing index, an older series or a wrong clock is no obstacle: that replica would be elected after the kill, with
    fewer writes.
    """
    if best is None or best.unlinked or best.failing:
        return stranded(primary)
    if best.difference:
        return stranded(primary, best.difference)
    return Failover(best.seat, primary)


def stranded(seat: Seat, why: str = "it has no replica that is in sync and can write to its disk") -> Hazard:
    """The hazard of killing a server that can't save its keys. `why` says why no replica takes over."""
    text = (
        f"{seat} would be killed without a failover, because {why}. Keys that are only in its memory would be lost; "
        f"copy them first: shardwright backup create {ENVIRONMENT} --to DIR"
    )
    return Hazard(HazardKind.KILLS_PRIMARY, str(seat), text)
