"""The use case `verify`: checks the deployment. Changes nothing but canary keys."""

from __future__ import annotations

from shardwright.app.run_and_record import Done, carry_out
from shardwright.app.session import Session


def verify(session: Session) -> Done:
    """Check the deployment from every server's own view, and the age of scheduled backups.

    Raises:
        ShardwrightError: the servers could not be looked at. If they are only unhealthy, the report says so.
    """
    spec = session.environment.spec
    if spec.backup is not None:
        from shardwright.app.recovery import recovery_findings  # rarely needed

        session.found += recovery_findings(spec.name, spec.backup)
    return carry_out(session, lambda context, told: session.mode.verify(context, extra_findings=told))
