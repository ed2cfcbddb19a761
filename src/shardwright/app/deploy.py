"""The use case `deploy`: makes running servers match the spec, and verifies them. Also `apply` of the command line.

Hosts come first: see `app.hosts.configure_host`. The checks before the first file is written are also here.
`check_saved_plan` refuses a plan that no longer fits. `prepare_running_servers` checks that running servers accept the
new settings and the new password.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from shardwright.app.run_and_record import Done, carry_out
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.model.plan import worded
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.modes.mode import RunResult
from shardwright.modes.run_context import RunContext


def deploy(session: Session) -> Done:
    """Make the servers match the spec, and verify them.

    Raises:
        ShardwrightError: the deploy failed. If the result is only unhealthy, the report says so.
    """

    def work(context: RunContext, told: Iterable[Finding]) -> RunResult:
        if (source := session.options.lost_from) is not None:
            from shardwright.app.restore.lost_shards import restore_lost  # most deploys don't need its imports

            told = (*told, *restore_lost(session, context, source))
            context = replace(context, allowed={*context.allowed} - {"loses-shard"})  # else it would be served empty
        return session.mode.deploy(context, extra_findings=told, saved_plan=session.options.saved_plan)

    return carry_out(session, work, first=lambda: _prepare_rewritten_servers(session))


def _prepare_rewritten_servers(session: Session) -> None:
    """Prepare running servers for the configuration that the platform itself is about to write."""
    if running := tuple(session.platform.rewriting()):
        servers = session.environment.servers
        # Servers that cluster.yml no longer declares still hold data.
        seats = tuple(dict.fromkeys((*servers.nodes, *servers.spares, *running)))
        session.environment = replace(session.environment, seats=seats)
        prepare_running_servers(session, running)


def check_saved_plan(session: Session) -> None:
    """Refuse a saved plan that no longer fits; changes nothing.

    Raises:
        PlanError: ``stale-plan``.
        ObservationError: a server gave no view.
    """
    if session.options.saved_plan is not None:
        with session.context() as context:
            session.mode.check_saved_plan(context, session.options.saved_plan)


def prepare_running_servers(session: Session, running: Iterable[Seat]) -> tuple[str, ...]:
    """Check the new settings of running servers, and make these servers accept the new password.

    This must happen before any file is written.

    Args:
        session: the run's session. It records the steps, even if this fails.
        running: servers that run, or may run.

    Returns:
        The steps that were done, in the words of plans.

    Raises:
        ShardwrightError: a changed setting would harm data or clients and is not allowed; or a server accepts none of
            the passwords, or refused the change.
    """
    seats = tuple(running)
    with session.progress() as progress, session.context(progress) as context:
        rotation = context.rotation
        assert rotation is not None
        session.admitting = rotation.done
        try:
            session.mode.refuse_harmful_settings(context, seats)
            rotation.admit(seats, progress)
            if context.tls is not None:
                context.tls.forecast(seats)  # refuses settings that the servers do not know
        except ShardwrightError as error:
            session.count(error)
            raise
    return worded(session.admitting)
