"""What the status and the metrics say about scheduled backups. Pure.

Only what a job has found in the place of the backups counts, and never that a job has succeeded.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from shardwright.app.reconcile.backups.job_failure import START_LIMIT, failure_of
from shardwright.backups import freshness
from shardwright.backups.freshness import DrillRecord, Freshness
from shardwright.backups.job_result import JobResult, read_result
from shardwright.model.report import Finding, Severity
from shardwright.model.stored_json import Stored
from shardwright.platforms.kubernetes.jobs import JobState
from shardwright.spec.model.backup_schedule import BackupSchedule

FORMAT = 1
PLACE = "shardwright/place"
"""The annotation with the `ChartJobs.place` that a Job works on."""
LISTS = "list"
"""The container that looks at the place after a backup or a drill."""


@dataclass(frozen=True, slots=True)
class Listing:
    """What a job has found in a place, or why it could not look. `at` is in seconds since 1970."""

    place: str
    at: float
    result: JobResult

    def to_json(self) -> str:
        """Return the form in the status. Kubernetes deletes old jobs and their pods."""
        return json.dumps({"format": FORMAT, "place": self.place, "at": self.at, "result": self.result.to_json()})


def read_listing(text: str) -> Listing | None:
    """Read the form in the status; None if there is none."""
    try:
        fields = Stored.parse(text, FORMAT)
        result = read_result(fields["result"].text)
        return Listing(fields["place"].text, fields["at"].seconds, result) if result is not None else None
    except ValueError:
        return None


def newest_listing(jobs: Sequence[JobState], stored: Listing | None, place: str, since: float) -> Listing | None:
    """The last look at `place`. One from before `since` saw another volume."""
    listings = [stored] if stored is not None else []
    for job in jobs:
        if (ended := job.exits.get(LISTS)) is not None:
            result = read_result(ended.words) or _unreported(job)
            listings.append(Listing(job.annotations.get(PLACE, ""), ended.at, result))
    current = (listing for listing in listings if listing.place == place and listing.at >= since)
    return max(current, key=lambda listing: listing.at, default=None)


def _unreported(job: JobState) -> JobResult:
    text = f"the container {LISTS} of Job {job.name} has left no result"
    return JobResult((Finding("backup-job-failed", Severity.ERROR, job.name, text, "see the log of that container"),))


@dataclass(frozen=True, slots=True)
class BackupStatus:
    """The backups of one cluster.

    Attributes:
        cluster: its name.
        namespace: its namespace.
        schedule: its section `backup`.
        listing: the last look at their place; None if there was none.
        jobs: the Jobs for that place, the newest first.
        now: in seconds since 1970.
    """

    cluster: str
    namespace: str
    schedule: BackupSchedule
    listing: Listing | None
    jobs: Sequence[JobState]
    now: float

    @property
    def state(self) -> Freshness:
        """The listed state. A drill that has failed since could not always note that beside the backups."""
        listed = self.listing.result.state if self.listing is not None else None
        state = listed or Freshness(self.cluster, "", 0, DrillRecord())
        failure = self._failure("drill", since=state.drill.ended)
        if failure is None:
            return state
        return replace(state, drill=replace(state.drill, failure=f"{failure.message} [{failure.code}]"))

    def lines(self) -> dict[str, str]:
        """The keys ``backup`` and ``drill`` of the status."""
        state = self.state
        notes = {one.code: one.message for one in freshness.findings(state, self.schedule, self.now)}
        drill = notes.get("recovery-time", "none")
        drill += f" ({freshness.age_text(self.now - state.drill.ended)} ago)" if state.drill.ended else ""
        drill += "; a later one has failed" if state.drill.failure else ""
        return {"backup": notes.get("recovery-point", "none is known"), "drill": drill}

    def warnings(self) -> Iterator[Finding]:
        """What is missing, too old or has failed."""
        if (failure := self._failure("backup", since=self.state.point)) is not None:
            yield replace(failure, message=f"the latest backup failed: {failure.message}")
        if self.listing is not None and (error := self.listing.result.error) is not None:
            yield replace(error, message=f"backups were not checked: {error.message}")
            return
        for finding in freshness.findings(self.state, self.schedule, self.now):
            if finding.severity is not Severity.INFO:
                yield self._for_helm(finding)

    def _for_helm(self, finding: Finding) -> Finding:
        kind = (
            "drill"
            if finding.code in ("backup-drill-failed", "backup-drill-missing", "backup-drill-too-old")
            else "backup"
        )
        name = f"{self.cluster}-{kind}s"
        hint = f"to start one now: kubectl create job -n {self.namespace} {name}-now --from cronjob/{name}"
        if finding.code == "backup-drill-failed" and (failure := self._failure("drill", since=self.state.drill.ended)):
            return replace(finding, hint=f"{failure.hint}  Then, {hint}")
        if finding.code != "backup-missing":
            return replace(finding, hint=hint)
        if self.listing is None:
            return replace(finding, message=f"no job has found a backup in {self.schedule.place} yet", hint=hint)
        lasting = "see that cluster.backup.to is not in the pod's /tmp, and that no option names another destination"
        return replace(finding, hint=f"{lasting}. Then, {hint}")

    def _failure(self, kind: str, since: float) -> Finding | None:
        """The error of the newest job of this kind that has a result, unless a later run has succeeded at `since`."""
        for job in (job for job in self.jobs if job.kind == kind):
            failure = failure_of(job, self.namespace, late=self.now - job.created > START_LIMIT)
            if failure is not None:
                ended = job.work.at if job.work is not None else job.created
                return _with_own_consents(failure.error) if ended >= since or not job.finished else None
            if job.work is not None or job.complete:
                return None
        return None


def _with_own_consents(error: Finding | None) -> Finding | None:
    """The consents of the reconciler do not reach a drill."""
    if error is None or error.code != "hazard-not-allowed":
        return error
    hint = "for more memory, raise backups.resources.limits.memory; or add the consent to cluster.backup.drill_options"
    return replace(error, hint=hint)
