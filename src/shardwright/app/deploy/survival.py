"""Keeps an edit from ending the survival of a host, a rack or a zone in silence. Changes nothing.

It is checked before the first change, and is no hazard of the plan: that is made again in each state on the way.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace

from shardwright.app.session import Session
from shardwright.app.site import Schedules, Site
from shardwright.errors import ShardwrightError
from shardwright.model.consent import require_allowed
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.new_processes import NewProcesses
from shardwright.model.placement import SurvivalChange
from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat


def check_survival(session: Session, *, is_unattended: bool = False, only_servers: bool = False) -> None:
    """Ask for the consent to such an edit. Only warn if the deployment is new, or may need the run as a repair.

    The reconciler also asks while a member is down. It repairs beside a waiting edit, which must not slip through then.
    With `only_servers`, somebody else runs the servers, so none of them is new.

    Raises:
        PlanError: ``hazard-not-allowed``.
    """
    site = None if only_servers else session.installed
    change = site.survival_change() if isinstance(site, Schedules) else observed_change(session, site)
    if change is None:
        return
    if change.is_edit and change.knows_domains and (change.is_whole or is_unattended):
        hazards = []
        for loss in change.ended:
            harm = f"any one {loss.level} may be lost now; after this edit, {loss.message}"
            hazards.append(Hazard(HazardKind.ENDS_FAULT_TOLERANCE, loss.level, harm, instead=loss.hint))
        require_allowed(hazards, session.request.allow, "the edit")
        if not session.request.dry:  # the user has agreed, and the proof says it again
            return
    name = session.environment.spec.name
    session.announcements.give(
        [Finding(f"{loss.level}-loss-fatal", Severity.WARNING, name, loss.message, loss.hint) for loss in change.ended]
    )


def observed_change(
    session: Session, site: Site | None, place: Callable[[Sequence[Seat]], tuple[Seat, ...]] = tuple
) -> SurvivalChange | None:
    """What the servers say about it; None if there is no need to ask them. `place` may give pods other nodes."""
    try:
        seats = session.platform.seats()
    except ShardwrightError:  # the pods are missing or stopped, and the deploy may start them
        return None
    if seats is not None:
        session = replace(session, environment=replace(session.environment, seats=place(tuple(seats))))
    mode = session.mode
    if len({seat.host for seat in mode.processes}) == 1:
        return None
    new, losses = site.new_processes() if site is not None else (), mode.placement.losses
    # Running members stay in their shards. So new ones, spares or new zones may end up worse than in a new deployment.
    has_zones = any(seat.zone for seat in mode.processes)
    may_move = bool(new or mode.servers.spares or (has_zones and site is not None and site.rewriting()))
    if not may_move and all(loss.survived for loss in losses):
        return None
    if all(seat.name in new for seat in mode.servers.nodes) and not mode.servers.spares:
        return SurvivalChange(losses)
    with session.context() as context:
        return mode.survival_change(context, NewProcesses(new))
