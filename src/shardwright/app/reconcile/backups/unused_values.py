"""Warns of values that Helm accepts, and that change nothing. The loader refuses most others."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from shardwright.app.environment import Environment
from shardwright.app.reconcile.backups.chart_jobs import ChartJobs
from shardwright.model.report import Finding, Severity
from shardwright.spec.model.backup_schedule import BackupSchedule
from shardwright.spec.text.yaml_lines import read_yaml


def unused_values(environment: Environment, jobs: ChartJobs | None) -> Iterator[Finding]:
    """Yield a warning for each such field of the spec, and the loader's own warnings."""
    for problem in environment.warnings:
        yield Finding(problem.code, Severity.WARNING, problem.path, f"{problem.path}: {problem.found}", problem.hint)
    if jobs is not None and environment.spec.backup is not None and not jobs.place:
        yield no_volume(environment.spec.backup)
    fields: Any = read_yaml(environment.content.decode("utf-8", "replace")).data
    for path, reason in _unused(fields if isinstance(fields, dict) else {}):
        yield Finding("no-effect", Severity.WARNING, path, f"{path} has no effect: {reason}", "remove it")


def no_volume(schedule: BackupSchedule) -> Finding:
    """The warning for a section `backup` whose directory would end with the pod of its job."""
    text = f"cluster.backup has no effect, and no backup is made: {schedule.place} is on no volume that outlives a pod"
    hint = "write an absolute path, and add  backups: {claim: {size: 50Gi}}  to the values; or use restic or rclone"
    return Finding("no-effect", Severity.WARNING, "backup", text, hint)


def _unused(fields: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    pods = fields.get("kubernetes") or {}
    nfs = (pods.get("storage") or {}).get("nfs") or {}
    if pods.get("ssh") and not pods.get("nodes"):
        yield "kubernetes.ssh", "it is the login for kubernetes.nodes, and there are none"
    for name in ("connect", "directory"):
        if nfs.get(name) and nfs.get("ssh") is None:
            yield f"kubernetes.storage.nfs.{name}", "it is for kubernetes.storage.nfs.ssh, which is not set"
    if pods.get("imagePullPolicy", "Never") != "Never" and not pods.get("image"):
        yield "kubernetes.imagePullPolicy", "the image of the bundled engine is never pulled"
