"""What a deploy does around the takeovers of its plan: it announces them, and confirms on the hosts that they are done."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from shardwright.app.hosts.takeover_losses import read_losses
from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError
from shardwright.model.consent import missing_consent
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Severity
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.takeover.file_access import access_warnings
from shardwright.platforms.hosts.takeover.old_servers import awaiting_takeover, old_servers
from shardwright.platforms.hosts.takeover.refusals import disk_change, incomplete, unwatched_hazards
from shardwright.platforms.hosts.takeover.script import base_path


def announcements(host: HostInspection) -> list[str]:
    """The takeovers on a host, as lines of a preview."""
    return [f"take over {old.instance.name} from {old.runner}" for old in old_servers(*host.blueprint_and_state)]


def refusal(session: Session, hosts: Sequence[HostInspection]) -> ShardwrightError | None:
    """The error about allowed takeovers that no single host can know; None if there is none."""
    seen = [host.seen for host in hosts if host.seen is not None]
    request = session.request
    if HazardKind.TAKE_OVER not in request.allow or not any(old_servers(*host) for host in seen):
        return None
    if request.plan is not None or request.out is not None:
        return PlanError("option-refused", "a saved plan can't take over servers", hint="run it without a plan file")
    hazards = tuple(unwatched_hazards(seen)) if len(seen) == len(hosts) else ()
    return missing_consent((*hazards, *_losses(session, hosts)), request.allow, "the takeover")


def _losses(session: Session, hosts: Sequence[HostInspection]) -> tuple[Hazard, ...]:
    """Warn of the settings, disks and file modes that the servers would lose, and return the hazards of lost logins."""
    found = [(host, old) for host in hosts if host.seen is not None for old in old_servers(*host.seen)]
    servers, sentinels = [], []
    for host, old in found:
        blueprint, state = host.blueprint_and_state
        if old.instance in blueprint.servers:
            servers.append(old.instance.spoken_to)
        else:
            sentinels.append(old.instance.spoken_to)
        if move := disk_change(old, blueprint, state):
            _warn(session, f"{old.instance.name}: {move}")
        for text in access_warnings(session.environment.spec, old.instance, blueprint, state):
            _warn(session, f"{old.instance.name}: {text}")
    losses = read_losses(session, servers, sentinels)
    for text in losses.settings:
        _warn(session, text)
    return losses.hazards


def _warn(session: Session, text: str) -> None:
    """Now, while the user can still stop the run, and in its report."""
    finding = Finding("takeover-differs", Severity.WARNING, session.environment.spec.name, text)
    if finding not in session.found:
        session.found += (finding,)
        session.warn(f"{text} [{finding.code}]")


def confirm(session: Session, access: HostAccess, host: HostInspection) -> Iterator[ShardwrightError]:
    """Look again at a host that had old servers. Gives an error if one is left, and notes the way back of the others.

    The plan can't tell: it takes an old server that its own service has restarted meanwhile for ours.
    """
    before = awaiting_takeover(*host.blueprint_and_state)
    if not before:
        return
    access.look(host)
    left = awaiting_takeover(*host.blueprint_and_state)
    for instance in before:
        if instance not in left:
            session.notes.append(f"{instance.name} is taken over; the way back: sh {base_path(instance)}.give-back")
    spares = session.environment.servers.spares
    wanted = [instance.name for instance in left if not instance.seat.leaving and instance.seat not in spares]
    if session.request.restart and (error := incomplete(subject(host.spec), *host.blueprint_and_state, wanted)):
        yield error
