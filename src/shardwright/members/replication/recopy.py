"""Which replicas that differ from their primaries get a new full copy, and what that takes. Pure.

Other keys stop a run until the replica may be synced again. Other search indexes hold up no work: a replica that lacks one
is passed over. It must be synced again only if it is to take over all the same.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Failover, Hazard, Step
from shardwright.model.seat import Seat
from shardwright.server.limits import replicas_to_write


@dataclass(frozen=True, slots=True)
class ReplicaDifference:
    """How a replica differs from its primary.

    Attributes:
        text: a sentence that says so.
        needs_copy: whether a plan must sync it again. False if only its search indexes differ.
        lacks_index: whether it lacks a search index of its primary.
    """

    text: str
    needs_copy: bool = True
    lacks_index: bool = False


Differences = Mapping[Seat, ReplicaDifference]


def to_recopy(differing: Differences) -> set[Seat]:
    """The replicas that a plan must sync again."""
    return {seat for seat, difference in differing.items() if difference.needs_copy}


def without_index(differing: Differences) -> set[Seat]:
    """The replicas that lack a search index, and that no full copy is about to mend."""
    return {seat for seat, difference in differing.items() if difference.lacks_index and not difference.needs_copy}


def possible_successors(replicas: Collection[Seat], differing: Differences) -> list[Seat]:
    """Those of `replicas` that will have all search indexes. If there are none, all: one is then synced again first."""
    passed_over = without_index(differing)
    return [seat for seat in replicas if seat not in passed_over] or list(replicas)


def with_copied_successors(differing: Differences, steps: Iterable[Step]) -> Differences:
    """`differing`, in which each replica needs a copy that would take over in `steps` without a search index."""
    successors = {step.node for step in steps if isinstance(step, Failover)}
    return _with_copies(differing, successors & without_index(differing))


def with_allowed_copies(differing: Differences, links: Mapping[Seat, Seat], allowed: Collection[str]) -> Differences:
    """`differing`, in which replicas that lack a search index need a copy, too, if the user has allowed that.

    `links` has the primary of each replica. If all replicas of a primary differ, only one of these is added, so that the
    others keep their data meanwhile.
    """
    if HazardKind.RECOPIES_REPLICA not in allowed:
        return differing
    due = to_recopy(differing)
    with_equal_replica = {primary for replica, primary in links.items() if replica not in differing}
    for replica in (seat for seat, difference in differing.items() if difference.lacks_index):
        primary = links[replica]
        if primary in with_equal_replica or all(links[other] != primary for other in due):
            due.add(replica)
    return _with_copies(differing, due)


def _with_copies(differing: Differences, seats: Collection[Seat]) -> Differences:
    return {**differing, **{seat: replace(differing[seat], needs_copy=True) for seat in seats}}


def recopy_hint(*, deep: bool = False) -> str:
    """What to do about such a replica. With `deep`, the deploy compares every key, too."""
    hint = f"save what you need from the replica; then: shardwright deploy {ENVIRONMENT} --allow recopies-replica"
    return f"{hint} --deep" if deep else hint


def recopy_hazards(
    replica: Seat, difference: str, primary: Seat, view: ObservedServer, others: int
) -> Iterator[Hazard]:
    """The hazards of a new full copy.

    Args:
        replica: the server that gets the copy.
        difference: a sentence that says how it differs.
        primary: its primary.
        view: what the primary reports.
        others: replicas of that primary that stay linked meanwhile.
    """
    text = f"{difference}. A full sync replaces its data, and it may have the only copy of a key"
    if not others:
        text += f". Until the copy ends, {primary} has no replica"
    yield Hazard(HazardKind.RECOPIES_REPLICA, str(replica), text)
    if others < replicas_to_write(view.settings):
        text = f"{primary} refuses writes (NOREPLICAS) until {replica} ends its full sync: see min-replicas-to-write"
        yield Hazard(HazardKind.PAUSES_WRITES, str(primary), text)
