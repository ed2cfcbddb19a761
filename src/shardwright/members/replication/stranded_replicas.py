"""Recognises replicas that can't sync, because they can't read the snapshots of their newer primary. Pure.

Such a replica works until it needs a full sync. Then it drops its keys, fails to load the snapshot, and asks again. Only
its own upgrade ends that, so no run waits for it. Elections are not steered: Sentinels rank priority above offset, so a
preference for older servers would lose writes.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping

from shardwright.engines.snapshot_formats import readers_of_engine, reads_from
from shardwright.engines.version import Version
from shardwright.errors import PlanError, SpecError
from shardwright.members.replication.observed_server import ObservedEngine, ObservedServer
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.wording import listed

RELINK_LIMIT = 10.0
"""Seconds in which an older replica may still get its link back by a partial sync, as it does after a failover."""


def can_copy(replica: ObservedEngine, primary: ObservedEngine) -> bool:
    """Whether a server may read the snapshots of another. True if a version is unreadable."""
    if (replica.product, replica.version) == (primary.product, primary.version):
        return True
    try:
        version, wanted = Version.parse(replica.version), Version.parse(primary.version)
    except SpecError:
        return True
    return reads_from(replica.product, version, primary.product, wanted)


def stranded_replicas(primaries: Mapping[Seat, Seat], views: Mapping[Seat, ObservedServer]) -> dict[Seat, Seat]:
    """The stranded replicas that are to stay, with their primaries. `primaries` has the one that each replica follows."""
    stranded = {}
    for replica, primary in primaries.items():
        if not replica.leaving and not views[replica].primary_link_up and not can_copy(views[replica], views[primary]):
            stranded[replica] = primary
    return stranded


def upgrade_hint(replicas: Iterable[Seat], primary: ObservedEngine) -> str:
    """How these servers get an engine that can copy `primary`. `for_pods` rewrites it for Kubernetes."""
    hosts = " --limit ".join(sorted({shlex.quote(seat.host) for seat in replicas}))
    major, minor = Version.parse(primary.version).series
    return (
        f"keep the primary running, and upgrade the older servers to {primary.product} {major}.{minor}. "
        f"With your command that upgrades a host:  shardwright reboot {ENVIRONMENT} --limit {hosts} --run 'COMMAND'  "
        f"Or install it there, or ask for it under engine in cluster.yml; then: shardwright deploy {ENVIRONMENT}"
    )


def stranded_findings(stranded: Mapping[Seat, Seat], views: Mapping[Seat, ObservedEngine]) -> Iterator[Finding]:
    """An error for each stranded replica. Each hint names the hosts of all, so that one command is enough."""
    for replica, primary in stranded.items():
        older, newer = views[replica], views[primary]
        text = (
            f"{replica} runs {older.product} {older.version}, and can't read the snapshots of {primary}, which runs "
            f"{newer.product} {newer.version}; wanted {readers_of_engine(newer.product, Version.parse(newer.version))}"
        )
        yield Finding("engine-older", Severity.ERROR, replica.name, text, upgrade_hint(stranded, newer))


def stranded_cause(
    stranded: Mapping[Seat, Seat], views: Mapping[Seat, ObservedEngine], awaited: Collection[Seat]
) -> tuple[str, str, str] | None:
    """The code, the cause and the hint, if one of the servers that a wait has `awaited` is stranded; else None."""
    if not stranded.keys() & awaited:
        return None
    finding = next(stranded_findings(stranded, views))
    return finding.code, finding.message, finding.hint


def stranded_error(refusal: str, stranded: Mapping[Seat, Seat], views: Mapping[Seat, ObservedEngine]) -> PlanError:
    """The error that begins with `refusal`, and gives these replicas as the reason."""
    finding = next(stranded_findings(stranded, views))
    return PlanError("engine-older", f"{refusal}: {finding.message}", hint=finding.hint)


def format_warning(views: Mapping[Seat, ObservedEngine]) -> tuple[str, str] | None:
    """The danger and the hint, if some servers could not copy others; else None."""
    engines = {(view.product, view.version): view for view in views.values()}
    older: list[Seat] = []
    newest = None
    for engine in engines.values():
        unable = [seat for seat, view in views.items() if not can_copy(view, engine)]
        if len(unable) > len(older):
            older, newest = unable, engine
    if newest is None:
        return None
    danger = (
        f"{listed(older)} can't read the snapshots of {newest.product} {newest.version}: under such a primary, which "
        "any failover may elect, they can't sync until you upgrade them"
    )
    return danger, upgrade_hint(older, newest)
