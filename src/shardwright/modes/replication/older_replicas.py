"""Keeps replicas from getting a newer primary, whose snapshots they would ask for again and again. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress

from shardwright.engines.snapshot_formats import readers_of_engine, reads_from
from shardwright.engines.version import Version
from shardwright.errors import PlanError, SpecError
from shardwright.model.plan import Replicate
from shardwright.model.seat import Seat
from shardwright.modes.replication.observed_server import ObservedProcess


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
