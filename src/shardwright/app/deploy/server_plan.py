"""What a deploy would do to the running servers, and what they would refuse. Changes nothing."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from shardwright.app.session import Session
from shardwright.app.site import KeepsDisks, KeepsLook
from shardwright.errors import ObservationError, PlanError, ServersSilent, ShardwrightError
from shardwright.members.replication.control.blocked_servers import refuse_blocked
from shardwright.members.replication.recovery_plan import SHARD_DOWN
from shardwright.members.security.control.password_rotation import refused
from shardwright.model.consent import missing_consent, require_allowed
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.new_processes import NewProcesses
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Forget, Meet
from shardwright.model.refusals import collected
from shardwright.model.seat import Seat
from shardwright.modes.mode import PlanPreview
from shardwright.ports import Supervisor

_NOT_STARTED = ("nodes-silent", "pods-missing")
_LASTING = frozenset(
    {
        "belongs-to-another-cluster",
        "index-not-movable",
        "primaries-several",
        "primary-foreign",
        "primary-single",
        "primary-unknown",
        "restart-deletes-keys",
        "sync-lacks-memory",
        "target-lacks-memory",
    }
)
"""Refusals of a plan that neither new files nor a wait would end."""
_OF_INCIDENTS = (HazardKind.LOSES_SHARD, HazardKind.DISCARDS_WRITES)
"""These may be gone once the servers have settled. The run asks for them after it has waited for that."""
_UNMOUNTED = "No estimate can know what is on storage that is not mounted yet. The deploy plans with what it finds."


def plan(session: Session, *, restarts: bool = True) -> PlanPreview:
    """Return the plan for the servers, its cost, and what it was made from.

    Without `restarts`, it is a plan for `apply`: the hosts are not asked which servers need one.

    Raises:
        ObservationError: a server gave no view.
        PlanError: there is no safe plan.
    """
    session.find_servers()
    with session.context() as context:
        servers = session.mode.preview_plan(context if restarts else replace(context, supervisor=None, guarded=False))
        context.announce(servers.made.steps)
    _refuse_unreached_data(session, servers)
    return servers


def _refuse_unreached_data(session: Session, servers: PlanPreview) -> None:
    loses_shard = any(hazard.code == HazardKind.LOSES_SHARD for hazard in servers.made.hazards)
    if loses_shard and (refusal := session.platform.unreached_data()):
        raise refusal


def awaits_servers(session: Session, error: ShardwrightError) -> bool:
    """Whether the error only says that servers don't run which the previewed deploy would start."""
    assert session.preview is not None
    places = session.preview.places
    if isinstance(error, ServersSilent) and any(error.unreached.intersection(place.running) for place in places):
        return False
    return error.code in _NOT_STARTED and any(place.changes for place in places)


def meeting_hosts(session: Session) -> set[str]:
    """The hosts whose servers the plan introduces to others. While there is no plan, those of all shards may be."""
    try:
        with session.context() as context:
            steps = session.mode.preview_plan(replace(context, supervisor=None, guarded=False, deep=False)).made.steps
    except ShardwrightError:
        return {seat.host for seat in session.environment.servers.nodes}
    return {seat.host for step in steps if isinstance(step, Meet) for seat in (step.node, step.peer)}


def check_left_out(session: Session) -> None:
    """See `Rotation.refuse_left_out`. This comes before the first file, also on a host where nothing runs yet."""
    security, servers = session.environment.spec.security, session.environment.servers
    if session.platform.left_out and security.closed:
        with session.rotation() as rotation:
            rotation.refuse_left_out(rotation.survey_users(seat for seat in servers.nodes if seat not in session.down))


def check_new_files(session: Session, running: Sequence[Seat], refusals: list[ShardwrightError]) -> Sequence[Seat]:
    """Add to `refusals` why these servers can't take their new files. For the result, see `refuse_harmful_settings`."""
    losing_modules: Sequence[Seat] = ()
    with session.context() as context:
        assert context.rotation is not None
        # The other checks would take these servers for stopped.
        if refusing := context.rotation.survey(running).refusing:
            with collected(refusals):
                raise refused(refusing, context.security)
        if session.site.switches_together():
            refuse_blocked(context.transport, running)
        if context.certificates is not None:
            with collected(refusals):
                context.certificates.refuse_lockout(running)
        with collected(refusals):
            losing_modules = session.mode.refuse_harmful_settings(context, running)
        if context.tls is not None:
            with collected(refusals):
                context.tls.forecast(running)  # refuses settings that the servers do not know
    return losing_modules


def coming_plan(
    session: Session, supervisor: Supervisor | None, new: Collection[str], *, knows_options: bool
) -> PlanPreview | ShardwrightError:
    """The plan that is expected once the hosts are prepared, or why there is none.

    Args:
        session: the run.
        supervisor: tells which servers would restart.
        new: the processes that start for the first time. With any, the plan is an estimate.
        knows_options: whether the request has the consents for the plan, and says whether servers may restart.
    """
    try:
        session.find_servers()
        with session.context() as context:
            restart = context.restart and knows_options
            expected = replace(context, supervisor=supervisor, restart=restart, deep=False)
            coming = session.mode.preview_plan(expected, NewProcesses(new, _host_clocks(session)) if new else None)
            if new:
                _refuse_unseen_data(session, coming)
            if session.request.dry:  # it has no other plan while the new servers are missing
                context.announce(coming.made.steps)
    except ShardwrightError as error:
        return error
    return coming


def _refuse_unseen_data(session: Session, estimate: PlanPreview) -> None:
    """An estimate takes new servers for empty. On storage that is not mounted yet, one may find a lost member's files."""
    site = session.site
    if isinstance(site, KeepsDisks) and site.awaits_mounts():
        if session.request.dry:
            session.notes.append(_UNMOUNTED)
        if any(isinstance(step, Forget) for step in estimate.made.steps):
            raise ObservationError("nodes-silent", _UNMOUNTED, hint=f"shardwright deploy {ENVIRONMENT}  mounts it")
    _refuse_unreached_data(session, estimate)


def check_plan(
    session: Session,
    coming: PlanPreview | ShardwrightError,
    *,
    is_estimate: bool,
    may_restart: bool,
    knows_options: bool,
) -> None:
    """Raise what would end the run only after its files are written. `coming` is the result of `coming_plan`."""
    if isinstance(coming, ShardwrightError):
        if _is_lasting(coming):
            raise coming
        # There is no plan yet, but a new engine must not wait in the files for its consents.
        if may_restart and knows_options and (upgraded := session.site.awaiting_engine()):
            with suppress(ObservationError):  # the run waits for these servers, and asks then
                check_upgrade(session, upgraded)
    elif knows_options:
        is_settled = is_estimate or coming.is_settled  # an estimate has waited for that
        asked_later = () if is_settled else _OF_INCIDENTS
        require_allowed(coming.made.hazards, (*session.request.allow, *asked_later), "the plan")


def ends_run(error: ShardwrightError) -> bool:
    """Whether the run will meet this error of an estimate, too. It waits for servers, and promotes replicas."""
    is_refusal = isinstance(error, PlanError) and not error.may_pass
    return _is_lasting(error) or (is_refusal and error.code not in SHARD_DOWN)


def _is_lasting(error: ShardwrightError) -> bool:
    return error.code in _LASTING and not error.may_pass


def _host_clocks(session: Session) -> dict[str, float]:
    hosts = session.site.resources() if isinstance(session.site, KeepsLook) else {}
    return {name: host.clock_offset for name, host in hosts.items() if host.clock_offset is not None}


def check_upgrade(session: Session, restarted: Collection[Seat]) -> None:
    """Ask for the consents of these restarts, although a stopped member prevents a plan."""
    session.find_servers()
    with session.context() as context:
        if not context.restart:
            return
        transport, rotation = context.transport, context.rotation
        if rotation is not None and rotation.security.closed:
            transport = rotation.transport_with_working_logins(rotation.survey(restarted))
        hazards = session.mode.upgrade_hazards(replace(context, transport=transport), restarted)
    if refusal := missing_consent(hazards, session.request.allow, "the plan"):
        if session.environment.spec.platform.keeps_starting:  # then `start` would not help
            raise refusal
        line = session.environment.worded(f"shardwright start {ENVIRONMENT}")
        raise refusal.amended(context={"to start the stopped members with the installed engine": line})
