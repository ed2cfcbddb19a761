"""What a drill checks for the deployment of `cluster.yml`, which its throw-away cluster can't show. Contacts nothing.

A drill is green only if a rebuild would not be refused. The hosts may be gone by then, so they are not asked: their engine
is taken to be the one that made the backup, if `cluster.yml` allows that.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from shardwright.app.data_safety.unfinished_restore import closed
from shardwright.app.restore.keys import require_room
from shardwright.app.restore.planned_servers import planned_rooms, planned_shards, planned_targets
from shardwright.app.restore.preflight import refuse, require_fit, require_indexes
from shardwright.app.restore.seed_boot import memory_obstacle, obstacle, way
from shardwright.app.session import Session
from shardwright.backups.control.set_reader import SetReader
from shardwright.backups.control.snapshot_trial import copy_refusals
from shardwright.backups.restore_target import RestoreTarget
from shardwright.engines import Version, VersionRange
from shardwright.errors import PlanError
from shardwright.model.backup import BackupSet, ShardSnapshot
from shardwright.model.report import Finding, Severity
from shardwright.ports import Transport


@dataclass(frozen=True, slots=True)
class RebuildForecast:
    """How a rebuild would get the data to `targets`. `obstacle`: why it would copy keys; empty for a seed boot."""

    targets: Sequence[RestoreTarget]
    obstacle: str
    findings: tuple[Finding, ...] = ()

    def __str__(self) -> str:
        return f"in a rebuild, {way(self.obstacle)}"

    def require_loadable(self, snapshot: ShardSnapshot, reader: Transport) -> None:
        """Refuse a snapshot whose keys the rebuild could not copy. See `copy_refusals`."""
        if self.obstacle:
            refuse(copy_refusals(snapshot, reader, self.targets))


def forecast_rebuild(session: Session, source: SetReader) -> RebuildForecast:
    """Make the checks of a rebuild that need neither hosts nor loaded snapshots.

    Raises:
        ShardwrightError: see `require_fit`, `require_room` and `require_indexes`.
    """
    environment, snapshots, findings = session.environment, source.backup.shards, list[Finding]()
    targets = [_like_the_backup(target, source.backup) for target in planned_targets(environment, {})]
    rooms = planned_rooms(environment, {})
    require_fit(session, source, snapshots, targets)
    why = obstacle(environment, source, targets[0].versions)
    why = why or memory_obstacle(environment, snapshots, rooms, session.request.allow)
    try:
        closed(environment)
    except PlanError as error:  # the way that its hint names is checked instead
        findings.append(Finding(error.code, Severity.WARNING, environment.spec.name, error.message, error.hint))
        why = "the cluster has no password, so it must be deployed first"
    if why:
        require_room(session, snapshots, planned_shards(environment), rooms)
        require_indexes(session, source, targets)
    return RebuildForecast(targets, why, tuple(findings))


def _like_the_backup(target: RestoreTarget, backup: BackupSet) -> RestoreTarget:
    versions, version = target.versions, Version.parse(backup.version)
    if target.product == backup.product and isinstance(versions, VersionRange) and versions.contains(version):
        return replace(target, versions=version)
    return target
