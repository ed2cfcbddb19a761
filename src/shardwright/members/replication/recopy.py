"""What it takes to replace the data of a replica that differs from its primary. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard
from shardwright.model.seat import Seat
from shardwright.server.limits import replicas_to_write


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
