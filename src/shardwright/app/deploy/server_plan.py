"""What a deploy would do to the running servers, and what they would refuse. Changes nothing."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from shardwright.app.session import Session
from shardwright.app.site import KeepsLook
from shardwright.errors import ObservationError, ServersSilent, ShardwrightError
from shardwright.members.replication.control.blocked_servers import refuse_blocked
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Meet
from shardwright.model.refusals import collected
from shardwright.model.seat import Seat
from shardwright.modes.mode import PlanPreview
from shardwright.ports import Supervisor

_NOT_STARTED = ("nodes-silent", "pods-missing")
_LASTING = frozenset(
    {
        "belongs-to-another-cluster",
        "index-not-movable",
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
    loses_shard = any(hazard.code == HazardKind.LOSES_SHARD for hazard in servers.made.hazards)
    if loses_shard and (refusal := session.platform.unreached_data()):
        raise refusal
    return servers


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


def check_plan(session: Session, supervisor: Supervisor | None, *, knows_options: bool) -> None:
    """Raise what would end the run only after its files are written.

    Args:
        session: the run.
        supervisor: tells which servers would restart.
        knows_options: whether the request has the consents for the plan, and says whether servers may restart.
    """
    try:
        session.find_servers()
        with session.context() as context:
            restart = context.restart and knows_options
            expected = replace(context, supervisor=supervisor, restart=restart, deep=False)
            if new := session.site.new_processes():
                coming = session.mode.growth_plan(replace(expected, host_clocks=_host_clocks(session)), new)
            else:
                coming = session.mode.preview_plan(expected).made
            if session.request.dry:  # it has no other plan while the new servers are missing
                context.announce(coming.steps)
    except ShardwrightError as error:
        if error.code in _LASTING and not error.may_pass:
            raise
        # There is no plan yet, but a new engine must not wait in the files for its consents.
        if supervisor is not None and knows_options and (upgraded := session.site.awaiting_engine()):
            with suppress(ObservationError):  # the run waits for these servers, and asks then
                check_upgrade(session, upgraded)
        return
    refusal = missing_consent(coming.hazards, (*session.request.allow, *_OF_INCIDENTS), "the plan")
    if refusal is not None and knows_options:
        raise refusal


def _host_clocks(session: Session) -> dict[str, float]:
    hosts = session.site.resources() if isinstance(session.site, KeepsLook) else {}
    return {name: host.clock_offset for name, host in hosts.items() if host.clock_offset is not None}


def check_upgrade(session: Session, restarted: Collection[Seat]) -> None:
    """Ask for the consents of these restarts, although a stopped member prevents a plan."""
    session.find_servers()
    with session.context() as context:
        if not context.restarts:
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
