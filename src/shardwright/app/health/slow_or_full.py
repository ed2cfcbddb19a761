"""Adds to a report why servers are slow or full. The rules are in `members/causes`."""

from __future__ import annotations

from dataclasses import replace

from shardwright.app.session import Session
from shardwright.members.causes.control.read_symptoms import read_symptoms, with_pauses
from shardwright.members.causes.rules import EXPLAINED, explained, findings_with_causes
from shardwright.members.causes.symptoms import Symptoms
from shardwright.members.run_context import RunContext
from shardwright.model.report import Report


def with_causes(session: Session, context: RunContext, report: Report, *, pauses: bool = False) -> Report:
    """The report with all causes. `pauses`: whether to look for paused primaries, because no write was tried."""
    servers = _read(session, context, report)
    if pauses:
        servers = with_pauses(servers, context.transport)
    return replace(report, findings=findings_with_causes(report.findings, servers))


def with_full_servers_explained(session: Session, report: Report) -> Report:
    """For runs that change servers. They add no finding: what looks slow just then may be their own work."""
    if not any(finding.code in EXPLAINED for finding in report.findings):
        return report
    with session.context() as context:
        servers = _read(session, context, report)
    return replace(report, findings=tuple(explained(finding, servers) for finding in report.findings))


def _read(session: Session, context: RunContext, report: Report) -> list[Symptoms]:
    """Asks only those that have answered, so that nobody waits twice for a silent one."""
    rows = (row for shard in report.shards for row in (shard.primary, *shard.replicas))
    answering = {row.node for row in rows if row is not None and row.role != "silent"}
    silent = {finding.subject for finding in report.findings if finding.code in ("node-silent", "member-behind")}
    silent.update(report.missing)
    seats = (*session.mode.servers.nodes, *session.mode.servers.spares)
    servers = [seat for seat in seats if seat.name in answering]
    sentinels = [seat for seat in session.mode.client_seats if seat.name not in silent] if report.sentinels else []
    return read_symptoms(servers, sentinels, context.transport, context.clock)
