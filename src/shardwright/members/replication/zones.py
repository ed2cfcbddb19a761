"""What both modes report about zones: what the loss of each would need, and primaries outside `primary_zone`. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum

from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.servers import Servers

TWO_SITES = "shardwright explain sites"

ZONE = "availability-zone"
"""The one setting that differs from server to server, and is set live."""


class ZoneLoss(StrEnum):
    """What follows from the loss of one zone."""

    SURVIVED = "needs no action"
    STOPS_WRITES = "stops writes"
    NEEDS_PROMOTION = "needs a promotion"
    LOSES_SHARD = "loses a shard"


def losses_text(losses: Mapping[str, ZoneLoss]) -> str:
    """The verdict on each zone, for the end of a message. Empty with only one zone."""
    if len(losses) < 2:
        return ""
    return f" ({'; '.join(f'losing {zone} {loss}' for zone, loss in losses.items())})"


def primary_zone(servers: Servers) -> str:
    """The zone in which the primaries should be; empty if `cluster.yml` names none."""
    return next((seat.zone for seat in servers.nodes if seat.in_primary_zone), "")


def in_primary_zone(seats: Iterable[Seat]) -> list[Seat]:
    """Those of the seats that are in that zone."""
    return [seat for seat in seats if seat.in_primary_zone]


def as_deployed(seat: Seat, settings: Mapping[str, str]) -> Seat:
    """The seat in the zone that its running server names. Only Valkey 8 and newer name one."""
    return replace(seat, zone=settings.get(ZONE) or seat.zone)


def outside_findings(zone: str, shard: str, primary: Seat, members: Sequence[Seat]) -> Iterator[Finding]:
    """Warn if the primary of a shard is not in the primary `zone`."""
    if not zone or primary.in_primary_zone:
        return
    text = f"the primary of {shard} is {primary} in zone {primary.zone}; primary_zone is {zone}"
    hint = f"shardwright deploy {ENVIRONMENT}  moves it back without losing writes"
    if not in_primary_zone(members):
        text += ", where the shard has no member"
        hint = f"add servers in zone {zone}, or raise replicas: {TWO_SITES}"
    yield Finding("primary-outside-zone", Severity.WARNING, shard, text, hint)
