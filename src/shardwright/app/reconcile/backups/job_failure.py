"""Says why a job of the chart has failed. Pure."""

from __future__ import annotations

from dataclasses import replace

from shardwright.backups.job_result import JobResult, read_result
from shardwright.model.report import Finding, Severity
from shardwright.platforms.kubernetes.jobs import OUT_OF_MEMORY, JobState
from shardwright.platforms.kubernetes.pods import quota_remedy

START_LIMIT = 300.0
"""Seconds for the pod of a job to get its node, its volume and its image."""
_LAST_WORDS = 500
_USAGE = 2
"""The exit code after a wrong option."""


def failure_of(job: JobState, namespace: str, *, late: bool) -> JobResult | None:
    """Return a result with an error if the job, or its last try, has failed. `late`: whether it should run by now."""
    work, log = job.work, f"kubectl logs -n {namespace} job/{job.name}"
    if job.complete or (work is not None and not work.status):
        return None
    result = read_result(work.words) if work is not None else None
    if result is not None and (error := result.error) is not None:
        return replace(result, findings=(replace(error, hint=error.hint or log),))
    if work is not None and work.reason == OUT_OF_MEMORY:
        return _failed(job, "used more memory than its limit", "raise backups.resources.limits.memory")
    if work is not None:
        words = " ".join(filter(None, (job.failure if not work.words else "", *work.words.split())))
        text = f"ended with exit code {work.status}: {words[-_LAST_WORDS:]}"
        return replace(_failed(job, text, log), refused=work.status == _USAGE)
    describe = f"kubectl describe -n {namespace} job/{job.name}"
    if job.failure:
        return _failed(job, f"was given up: {job.failure}", describe)
    if late and not job.running:
        hint = quota_remedy(job.obstacle, namespace, "backups.resources") or describe
        return _failed(job, f"does not start: {job.obstacle or 'Kubernetes gives no reason'}", hint)
    return None


def _failed(job: JobState, text: str, hint: str) -> JobResult:
    return JobResult((Finding("backup-job-failed", Severity.ERROR, job.name, f"Job {job.name} {text}", hint),))
