"""The stages of `restart`. It has no loop of its own: the chosen servers count as outdated, and the planner does the rest.

The planner would also make every other change that `cluster.yml` asks for. So a plan with such steps is refused.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

from shardwright.app.announce_upgrade import release_findings
from shardwright.app.clients.members import without_spares
from shardwright.app.down_members import offering_to_skip, skip_down_members
from shardwright.app.health.proof import prove
from shardwright.app.options.chosen_seats import choose
from shardwright.app.preview import Preview
from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError
from shardwright.members.replication.held_servers import HOLD_SETTINGS
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.undo_leftovers import undo_steps
from shardwright.model.consent import missing_consent
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import (
    Configure,
    Failover,
    ForceFullResync,
    Forget,
    Meet,
    Plan,
    RefreshTimeSeries,
    Replicate,
    Reset,
    Restart,
    Step,
)
from shardwright.model.price import Price
from shardwright.model.process import seat_name
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import EndFailover
from shardwright.model.servers import staying_servers
from shardwright.model.spec_change import Layout
from shardwright.model.start_state import StartState
from shardwright.model.takeover import OldFiles
from shardwright.model.wording import count, listed
from shardwright.ports import Supervisor
from shardwright.server.file_defaults import FILE_DEFAULTS
from shardwright.server.former_defaults import FORMER_DEFAULTS

REASON = "you asked for it"
_PASSING = ("nodes-silent", "sentinels-unsettled")
"""Refusals that end by themselves if an earlier run was killed during a restart or a failover."""
_LENT = ("replica-priority", "replica-announced", "repl-diskless-sync-delay")
"""A planned failover with Sentinels, or the hold of a replica that has restarted, changes these for a moment."""


def preview_restart(session: Session) -> None:
    """Keep the plan in the session, with the consents that it lacks. Changes nothing."""
    with _context(session) as context:
        servers = _plan(session, context)
        context.announce(servers.made.steps)
    if refusal := missing_consent(servers.made.hazards, context.allowed, "the restart"):
        refusal.reword(session.worded)
    session.preview = Preview(session.mode.placement, (), servers, refusal, down=session.down)


def restart(session: Session) -> None:
    """Restart the chosen servers wave by wave, and prove the deployment.

    Raises:
        ShardwrightError: the restart was refused, or a server did not come back.
    """
    with _context(session) as context:
        try:
            servers = _plan(session, context)
        except ShardwrightError as error:
            if error.code not in _PASSING:
                raise
            session.mode.await_ready(context)
            servers = _plan(session, context)
        if refusal := missing_consent(servers.made.hazards, context.allowed, "the restart"):
            raise refusal
        prove(session, session.mode.deploy(context, extra_findings=session.findings(), saved_plan=None))


@contextmanager
def _context(session: Session) -> Iterator[RunContext]:
    """Provide a context in which the chosen servers and Sentinels need a restart, and no others do."""
    skip_down_members(session)
    with offering_to_skip(session):
        session.look()
    session.find_servers()
    session.announcements.give(release_findings(session))
    with session.context() as context:
        assert context.supervisor is not None
        starts = context.supervisor.started()
        chosen = _chosen(session, context, starts)
        if stopped := [seat for seat in chosen if seat not in starts]:
            text = f"{count(len(stopped), 'server does', 'servers do')} not run: {listed(stopped)}"
            raise PlanError("deployment-stopped", text, hint=f"shardwright start {ENVIRONMENT}  starts what is stopped")
        for seat in chosen:
            if refusal := starts[seat].refusal:
                raise refusal
        yield replace(context, supervisor=_Asked(context.supervisor, chosen))


def _chosen(session: Session, context: RunContext, running: Collection[Seat]) -> tuple[Seat, ...]:
    sentinels = (seat for seat in running if seat_name(seat) != seat.name and not seat.leaving)
    servers = session.environment.servers
    staying = [seat for seat in staying_servers(servers) if seat not in session.down]
    missing = without_spares([seat for seat in staying if seat not in running], session, context)
    seats = [seat for seat in staying if seat in running or seat in missing]
    seats += [seat for seat in sentinels if seat not in session.down]
    return choose([seat for seat in seats if seat.host not in session.platform.left_out], session.request.servers)


@dataclass(frozen=True, slots=True)
class _Planned:
    """A `PlanPreview`."""

    made: Plan
    price: Price
    basis: Mapping[str, Any]
    layout: Layout
    is_settled: bool


def _plan(session: Session, context: RunContext) -> _Planned:
    seen = session.mode.preview_plan(context)
    repairs = undo_steps(session.mode.servers, context.transport, sharded=session.environment.spec.mode.sharded)
    steps = [*seen.made.steps]
    if session.environment.spec.persistence.aof:
        # Servers may have a former default. The user has edited nothing, so the restart sets today's.
        defaults = {(name, value) for name, _, value in FORMER_DEFAULTS}
        steps = [step for step in steps if not (isinstance(step, Configure) and step.pair in defaults)]
    steps = _without_full_syncs(steps, seen.layout)
    steps = [step for step in steps if not _ends_hold(step, seen.layout)]
    if others := [step for step in steps if step not in repairs and not _belongs_to_restart(step)]:
        more = count(len(others), "other step")
        text = f"the servers differ from cluster.yml, so a restart would take {more}, such as: {others[0]}"
        raise PlanError("changes-pending", text, hint=f"shardwright deploy {ENVIRONMENT}  first; then restart")
    hazards = tuple(replace(hazard, way_out="") for hazard in seen.made.hazards)
    return _Planned(replace(seen.made, hazards=hazards), seen.price, seen.basis, seen.layout, seen.is_settled)


def _without_full_syncs(steps: list[Step], layout: Layout) -> list[Step]:
    """A replica may need a full sync before it can take over. In a cluster, it then joins again with a new ID."""
    replicas = layout.followed.keys() & layout.shards.keys()
    synced = replicas & {step.node for step in steps if isinstance(step, Reset | ForceFullResync)}
    if not synced:
        return steps
    return [step for step in steps if step.node not in synced and not isinstance(step, Meet | Forget)]


def _ends_hold(step: Step, layout: Layout) -> bool:
    """A replica that has restarted empty syncs by itself, and its guard releases it. The plan only waits for that."""
    if step.node not in layout.held:
        return False
    return isinstance(step, Replicate) or (isinstance(step, Configure) and step.setting in HOLD_SETTINGS)


def _belongs_to_restart(step: Step) -> bool:
    if isinstance(step, Configure):
        return step.setting in _LENT
    if isinstance(step, Restart):
        return not step.takes_over
    return isinstance(step, Failover | EndFailover | RefreshTimeSeries)


def _with_reason(start: StartState) -> StartState:
    """Defaults that the servers lack are left to a deploy, and hold up no restart."""
    lines = {name: value for name, value in start.lines.items() if name not in FILE_DEFAULTS}
    return replace(start, reason=REASON, lines=lines, oversized=frozenset())  # only a deploy sets those


@dataclass(frozen=True, slots=True)
class _Asked:
    """A `ports.Supervisor` that gives a reason to restart the `chosen` seats, and hides the reasons of all others."""

    supervisor: Supervisor
    chosen: Collection[Seat]

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`."""
        starts = {}
        for seat, start in self.supervisor.started().items():
            if seat in self.chosen:
                starts[seat] = _with_reason(start)
            elif not seat.leaving:  # it is for a deploy to stop those
                starts[seat] = StartState(
                    start.pid, memory=start.memory, fork_room=start.fork_room, pod_memory=start.pod_memory
                )
        return starts

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.restart`."""
        return self.supervisor.restart(nodes)

    def retire_files(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.retire_files`."""
        return self.supervisor.retire_files(nodes)

    def take_over(self, node: Seat, files: OldFiles) -> str:
        """See `ports.Supervisor.take_over`."""
        return self.supervisor.take_over(node, files)

    def withdraw(self, nodes: Collection[Seat]) -> None:
        """See `ports.Supervisor.withdraw`."""
        self.supervisor.withdraw(nodes)

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.stop`."""
        return self.supervisor.stop(nodes)

    def last_words(self, node: Seat) -> str:
        """See `ports.Supervisor.last_words`."""
        return self.supervisor.last_words(node)

    def free_space(self, node: Seat) -> int | None:
        """See `ports.Supervisor.free_space`."""
        return self.supervisor.free_space(node)
