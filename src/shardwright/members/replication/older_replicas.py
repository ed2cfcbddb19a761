"""Keeps replicas from getting a newer primary, whose snapshots they would ask for again and again. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress

from shardwright.engines.snapshot_formats import readers_of_engine, reads_from
from shardwright.engines.version import Version
from shardwright.errors import PlanError, SpecError
from shardwright.members.replication.hand_over import is_older
from shardwright.members.replication.observed_server import ObservedProcess, ObservedServer
from shardwright.members.replication.resync import knows_where_it_stood
from shardwright.members.replication.stranded_replicas import (
    can_copy,
    format_warning,
    stranded_error,
    stranded_replicas,
)
from shardwright.model.plan import Failover, Replicate, Restart
from shardwright.model.seat import Seat


def refuse_older_replicas(
    steps: Iterable[object], views: Mapping[Seat, ObservedProcess], outdated: Collection[Seat]
) -> None:
    """Check each server that these steps make a replica, unless it is `outdated`: that one gets another program.

    Raises:
        PlanError: ``engine-older``.
    """
    for step in steps:
        if not isinstance(step, Replicate) or step.node in outdated or not {step.node, step.primary} <= views.keys():
            continue
        replica, primary = views[step.node], views[step.primary]
        try:
            version, wanted = Version.parse(replica.version), Version.parse(primary.version)
        except SpecError:
            continue
        if not reads_from(replica.product, version, primary.product, wanted):
            raise PlanError(
                "engine-older",
                f"{step.node} runs {replica.product} {version}, and can't copy {step.primary}, which runs "
                f"{primary.product} {primary.version}; wanted {readers_of_engine(primary.product, wanted)}",
                hint="write the primary's series into engine.version, and deploy: all servers need the same",
            )


def refuse_stranding(
    steps: Iterable[object],
    primaries: Mapping[Seat, Seat],
    views: Mapping[Seat, ObservedServer],
    upgraded: Collection[Seat],
) -> None:
    """Refuse restarts that would strand a replica, and restarts and failovers beside one that stays stranded.

    Args:
        steps: those of a plan, in their order.
        primaries: the primary that each replica follows now.
        views: all servers.
        upgraded: the servers that may get another engine at their restart.

    Raises:
        PlanError: ``engine-older``.
    """
    stranded = stranded_replicas(primaries, views)
    successors: dict[Seat, Seat] = {}
    for step in steps:
        if not isinstance(step, Restart | Failover):
            continue
        seat = step.node
        first_primary = primaries.get(seat, seat)
        primary = successors.get(first_primary, first_primary)
        if isinstance(step, Restart) and seat in stranded:
            # It has nothing to lose.
            if seat in upgraded:
                del stranded[seat]
        elif first_primary in stranded.values():
            verb = "restart" if isinstance(step, Restart) else "take over"
            raise stranded_error(f"{seat} can't {verb} now", stranded, views)
        elif isinstance(step, Failover):
            successors[first_primary] = seat
        elif seat != primary and seat not in upgraded and primary not in upgraded:
            needs_full_sync = not knows_where_it_stood(views[seat])
            if needs_full_sync and not can_copy(views[seat], views[primary]):
                raise stranded_error("a server would not sync again after its restart", {seat: primary}, views)


def refuse_stranding_drill(struck: Collection[Seat], primary: Seat, shard: Mapping[Seat, ObservedProcess]) -> None:
    """Refuse a drill after which a member of this shard might not sync. `struck` are the servers that it breaks.

    Raises:
        PlanError: ``engine-older``.
    """
    if primary in struck:
        concerned = shard  # any member may be elected
    else:
        older = [seat for seat in shard if seat in struck and not can_copy(shard[seat], shard[primary])]
        concerned = {seat: shard[seat] for seat in (primary, *older)}
    if warning := format_warning(concerned):
        danger, hint = warning
        raise PlanError("engine-older", f"the drill could cost a copy of the data. {danger}", hint=hint)


def engine_ranks(
    primary: Seat, members: Collection[Seat], views: Mapping[Seat, ObservedServer], upgraded: Collection[Seat] = ()
) -> Callable[[Seat], tuple[bool, bool]]:
    """A `rank` for `successor`: the oldest series that is not older than the primary's, so that all can copy it.

    The series of `upgraded` servers does not count: it is known only after their restart.
    """
    newer = newer_members(members, views, upgraded)

    def rank(seat: Seat) -> tuple[bool, bool]:
        return seat not in upgraded and is_older(views[seat], views[primary]), seat in newer

    return rank


def newer_members(
    members: Iterable[Seat], views: Mapping[Seat, ObservedProcess], outdated: Collection[Seat] = ()
) -> set[Seat]:
    """The members of a shard that run a newer series than another one. No failover for balance may choose them.

    Those that are `outdated` do not count: they restart first, perhaps with another program.
    """
    series = {}
    for seat in members:
        if seat in views and seat not in outdated:
            with suppress(SpecError):
                series[seat] = Version.parse(views[seat].version).series
    return {seat for seat in series if series[seat] > min(series.values())}
