"""The use case `status`: looks at the deployment once. Writes nothing, not even a canary key or a record."""

from __future__ import annotations

from dataclasses import replace

from shardwright.app.session import Session
from shardwright.model.report import Report


def status(session: Session) -> Report:
    """Report what one look at the servers finds. A silent server is a finding, not an error."""
    with session.context() as context:
        report = session.mode.status(context)
    return session.told(replace(report, findings=(*session.platform.findings(), *report.findings)))
