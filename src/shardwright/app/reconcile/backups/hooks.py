"""What the reconciler calls before and after each deploy. All raise `ShardwrightError`, as the deploy does."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from shardwright.app.environment import Environment
from shardwright.app.reconcile.backups.chart_jobs import ChartJobs, read_chart_jobs
from shardwright.app.reconcile.backups.first_restore import FirstRestore
from shardwright.app.reconcile.backups.unused_values import unused_values
from shardwright.app.reconcile.cluster_domain import domain_findings
from shardwright.app.reconcile.unattended import Deployed
from shardwright.model.progress import Progress
from shardwright.model.report import Finding, Report, Severity
from shardwright.platforms.kubernetes.control.client.api import Api
from shardwright.platforms.kubernetes.control.storage.restores import read_records
from shardwright.ports import Clock


def restore_first(api: Api, clock: Clock, environment: Environment, allowed: Collection[str], tell: Progress) -> bool:
    """See `FirstRestore.run`."""
    jobs = read_chart_jobs(environment.path) or ChartJobs()
    return FirstRestore(api, clock, environment, jobs, allowed, tell).run()


def with_unused_values(api: Api, environment: Environment, deployed: Deployed) -> Deployed:
    """Add the warnings about values that have no effect, or do not fit this Kubernetes, to the report."""
    jobs, report = read_chart_jobs(environment.path), deployed.report
    findings = (*report.findings, *unused_values(environment, jobs), *_passed_over(api, environment, jobs, report))
    return replace(deployed, report=replace(report, findings=(*findings, *domain_findings(environment.spec))))


def _passed_over(api: Api, environment: Environment, jobs: ChartJobs | None, report: Report) -> Iterator[Finding]:
    """Warn somebody who has added ``restore.from`` to an empty cluster, and expects its keys."""
    has_keys = any(shard.primary is not None and shard.primary.keys for shard in report.shards)
    if jobs is None or not jobs.restore_from or has_keys or read_records(api, environment.spec):
        return
    text = f"{report.cluster} has no keys, and restore.from was not restored: it acts only where no volume exists"
    hint = "to restore it, remove the servers with their volumes first: shardwright explain helm-backups"
    yield Finding("not-restored", Severity.WARNING, report.cluster, text, hint)
