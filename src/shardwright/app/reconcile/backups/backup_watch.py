"""`BackupWatch`: keeps the age of backups and drills in the status and in the metrics, whatever the deploys do."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from shardwright.app.environment import read
from shardwright.app.reconcile.backups.backup_status import PLACE, BackupStatus, newest_listing, read_listing
from shardwright.app.reconcile.backups.chart_jobs import ChartJobs, read_chart_jobs
from shardwright.app.reconcile.backups.claim import claim_findings, require_claim
from shardwright.app.reconcile.backups.unused_values import no_volume
from shardwright.app.reconcile.endpoints import Vitals
from shardwright.backups.freshness import metrics
from shardwright.errors import ShardwrightError
from shardwright.model.option_words import for_helm
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.jobs import read_jobs
from shardwright.platforms.kubernetes.control.records.reconciler_status import read_fields, write_status
from shardwright.platforms.kubernetes.jobs import created
from shardwright.ports import Clock
from shardwright.report.output import shown_values
from shardwright.spec.model.backup_schedule import BackupSchedule
from shardwright.spec.schema.json_schema import section_fields

LOOK_EVERY = 10.0
_WARNINGS, _LISTING = "backup-warnings", "backup-listing"
_KEYS = ("backup", "drill", _WARNINGS, _LISTING)
_NOT_YET = ("backup-missing", "backup-drill-missing")
"""Every new cluster has these, so they are no Events."""


@dataclass
class BackupWatch:
    """Call `follow` over and over, in a thread of its own. `file` is the spec; `warn` adds an Event."""

    api: Api
    clock: Clock
    cluster: str
    file: Path
    vitals: Vitals
    warn: Callable[[str], object]
    _schedule: BackupSchedule | None = field(default=None, init=False)
    _codes: frozenset[str] = field(default=frozenset(), init=False)
    _idle: bool = field(default=False, init=False)

    def follow(self) -> None:
        """Look once, and wait. For errors, see `look`."""
        if not self._idle:
            self.look()
        self.clock.sleep(LOOK_EVERY)  # paces a thread that never ends

    def look(self) -> None:
        """Update the metrics and the status.

        Raises:
            ShardwrightError: the spec has mistakes, or the API server can't be reached, or refuses.
        """
        jobs, stored = read_chart_jobs(self.file), read_fields(self.api, self.cluster)
        if jobs is not None and self._schedule is None:  # under Helm, the files of a pod never change
            self._schedule = read(self.file, passwords=False).spec.backup
        fields = dict.fromkeys(_KEYS, "")
        if jobs is not None and self._schedule is not None:
            fields |= self._fields(jobs, self._schedule, stored.get(_LISTING, ""))
        if changed := {key: text for key, text in shown_values(fields).items() if text != stored.get(key, "")}:
            write_status(self.api, self.cluster, changed)
        self._idle = self._schedule is None

    def _fields(self, jobs: ChartJobs, schedule: BackupSchedule, stored: str) -> dict[str, str]:
        claim, warnings = self._claim(jobs)
        found = read_jobs(self.api, self.cluster) if jobs.place else []
        own = [job for job in found if job.annotations.get(PLACE) == jobs.place]
        listing = newest_listing(own, read_listing(stored), jobs.place, _holds_backups_since(jobs, claim))
        status = BackupStatus(self.cluster, self.api.namespace, schedule, listing, own, time.time())
        warnings += status.warnings() if jobs.place else [no_volume(schedule)]
        self.vitals.backups = metrics(status.state, schedule)
        worded = for_helm("", self.cluster, self.api.namespace, section_fields())
        warnings = [replace(one, message=worded(one.message), hint=worded(one.hint)) for one in warnings]
        self._announce(warnings)
        lines = "\n".join(f"[{one.code}] {one.message}\n  hint: {one.hint}" for one in warnings)
        return status.lines() | {_WARNINGS: lines, _LISTING: listing.to_json() if listing is not None else ""}

    def _claim(self, jobs: ChartJobs) -> tuple[Object | None, list[Finding]]:
        try:
            claim = require_claim(self.api, self.cluster, jobs)
        except ShardwrightError as error:
            if error.code != "kubernetes-refused":
                raise
            return None, [Finding(error.code, Severity.WARNING, jobs.claim, error.message, "correct backups.claim")]
        return claim, [*claim_findings(jobs, claim)]

    def _announce(self, warnings: Sequence[Finding]) -> None:
        for finding in warnings:
            if finding.code not in (*self._codes, *_NOT_YET):
                self.warn(f"[{finding.code}] {finding.message}; {finding.hint}")
        self._codes = frozenset(finding.code for finding in warnings)


def _holds_backups_since(jobs: ChartJobs, claim: Object | None) -> float:
    if not jobs.claim:
        return 0
    return math.inf if claim is None or "deletionTimestamp" in claim["metadata"] else created(claim)
