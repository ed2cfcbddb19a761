"""Finds the servers on which keys would expire early, because their clock is ahead. For both modes. Pure.

A key's expiry is stored as a point in time, and only a primary deletes keys by its clock. So a wrong clock does no harm to
the data while its server is a replica. What counts is the difference to the server that gives the keys away. The clock of
the machine that runs shardwright plays no part in that.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from statistics import median_low

from shardwright.errors import PlanError
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Failover, Hazard, Plan, Promote, Replicate
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.wording import duration
from shardwright.server.load import ServerLoad

TOLERANCE = 60.0
"""Seconds that a clock may be ahead. The servers of one look answer within a few seconds of each other."""
_CURE = "synchronize the clocks, with chrony or systemd-timesyncd"


def seconds_ahead(server: ObservedServer, other: ObservedServer) -> float:
    """How far the clock of `server` is ahead of that of `other`, by one look; 0 if that is tolerable or unknown."""
    if server.load.clock is None or other.load.clock is None:
        return 0.0
    difference = server.load.clock - other.load.clock
    return difference if difference > TOLERANCE else 0.0


def expected_load(seat: Seat, others: Mapping[Seat, ObservedServer], host_clocks: Mapping[str, float]) -> ServerLoad:
    """The load of a new server on `seat`: nothing but the time that it would have told in the look at the `others`."""
    for other, view in others.items():
        if view.load.clock is not None and {seat.host, other.host} <= host_clocks.keys():
            return ServerLoad(clock=view.load.clock + host_clocks[seat.host] - host_clocks[other.host])
    return ServerLoad()


def expires_early(server: ObservedServer, primary: ObservedServer) -> bool:
    """Whether keys of `primary` would expire early if `server` took over."""
    return primary.load.has_ttls and seconds_ahead(server, primary) > 0


def clock_hazards(steps: Iterable[object], views: Mapping[Seat, ObservedServer]) -> list[Hazard]:
    """A hazard for each server that these failovers or slot moves give keys with a TTL, although its clock is ahead."""
    with_ttls = {seat for seat, view in views.items() if view.load.has_ttls}
    hazards: dict[Seat, Hazard] = {}
    for step in steps:
        if isinstance(step, MigrateSlots):
            source, target = step.node, step.target
        elif isinstance(step, Failover | Replicate):
            source, target = step.primary, step.node
        else:
            continue
        if source not in with_ttls:
            continue
        with_ttls.add(target)  # a later step may hand these keys on
        if isinstance(step, Replicate) or source not in views or target not in views:
            continue
        if ahead := seconds_ahead(views[target], views[source]):
            hazards.setdefault(target, _early_expiry(target, ahead, f"that of {source}"))
    return list(hazards.values())


def with_clock_hazards(plan: Plan, views: Mapping[Seat, ObservedServer]) -> Plan:
    """The plan, with its `clock_hazards`. They must not hold up a promotion, so only the plan after it has them."""
    if any(isinstance(step, Promote) for step in plan.steps):
        return plan
    return replace(plan, hazards=(*plan.hazards, *clock_hazards(plan.steps, views)))


def refuse_drill_with_skew(broken: Collection[Seat], primary: Seat, views: Mapping[Seat, ObservedServer]) -> None:
    """Refuse to break a primary whose clock differs from a replica's. Any replica may be elected, and hands back later.

    Raises:
        PlanError: ``drill-not-whole``.
    """
    for replica in views if primary in broken else ():
        for server, other in ((primary, replica), (replica, primary)):
            if ahead := seconds_ahead(views[server], views[other]):
                text = (
                    f"the clock of {server} is {duration(ahead)} ahead of that of {other}, so keys would expire early"
                )
                raise PlanError("drill-not-whole", text, hint=f"{_CURE}; then run the same command again")


def agreed_offset(offsets: Mapping[Seat, float], own: float = 0.0) -> float:
    """The right time, as far as a vote can tell it. For keys from a file, whose writer can't be asked.

    Each host has one vote, and so has this machine. A tie goes to the earlier time, at which no key expires early.

    Args:
        offsets: for each server, its clock minus that of this machine, in seconds. The result is such an offset, too.
        own: the vote of this machine.
    """
    by_host = {seat.host: offset for seat, offset in sorted(offsets.items(), key=lambda row: -row[1])}
    return median_low([own, *by_host.values()])


def voted_clock_hazards(primaries: Iterable[Seat], offsets: Mapping[Seat, float], own: float = 0.0) -> list[Hazard]:
    """A hazard for each of the `primaries` whose clock is ahead of the `agreed_offset`."""
    agreed = agreed_offset(offsets, own)
    reference = "that of this machine" if agreed == own else "those of the other hosts"
    return hazards_against(primaries, offsets, agreed, reference)


def hazards_against(
    primaries: Iterable[Seat], offsets: Mapping[Seat, float], right: float, reference: str
) -> list[Hazard]:
    """A hazard for each of the `primaries` whose offset is ahead of the `right` one, which `reference` names."""
    hazards = []
    for seat in primaries:
        if seat in offsets and offsets[seat] - right > TOLERANCE:
            hazards.append(_early_expiry(seat, offsets[seat] - right, reference))
    return hazards


def late_reader_warning(offsets: Mapping[Seat, float]) -> str:
    """Says that a server on this machine, which reads a snapshot, takes keys for expired too early. Empty if it does not."""
    ahead = -max(offsets.values(), default=0.0)
    if ahead <= TOLERANCE:
        return ""
    return (
        f"the clock of this machine is {duration(ahead)} ahead of those of all servers. It reads the keys, and leaves "
        "out those that have expired by its own time"
    )


def _early_expiry(seat: Seat, ahead: float, reference: str) -> Hazard:
    """The hazard that `seat` gets keys with a TTL, while its clock is so many seconds `ahead` of the `reference`."""
    text = (
        f"{seat} would be the primary of keys with a TTL, and its clock is {duration(ahead)} ahead of {reference}. "
        f"They would expire that much earlier, and those with less time left at once (to keep them: {_CURE})"
    )
    return Hazard(HazardKind.EVICTS_KEYS, str(seat), text)
