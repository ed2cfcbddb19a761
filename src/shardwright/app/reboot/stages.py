"""The stages of `reboot`, and its refusals before the first host is touched."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from shardwright.app.environment import Environment
from shardwright.app.executor import execute
from shardwright.app.health.verify import verify
from shardwright.app.hosts.site import HostSite
from shardwright.app.reboot.host_machine import HostMachine
from shardwright.app.reboot.resume import Task, earlier_turns
from shardwright.app.reboot.rolling import RollingReboot
from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError
from shardwright.members.settings.control.undo_leftovers import undo_leftovers
from shardwright.model.progress import no_progress
from shardwright.model.reboot import BootState, Turn
from shardwright.model.report import Report
from shardwright.model.saved_plan import digest
from shardwright.model.wording import listed
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.rebooter import control_machine

SHOWN = 5
_WITHOUT_REPLICAS = ("writes-refused", "write-unconfirmed", "canary-refused")
"""What a proof finds on a primary whose replicas are stranded."""


def refuse_own_machine(environment: Environment, included: Collection[str] | None) -> None:
    """Refuse to reboot this machine. Contacts nothing.

    Raises:
        PlanError: ``reboot-own-machine``.
    """
    for host in environment.spec.hosts:
        if host.connect == "@local" and (included is None or host.name in included):
            raise control_machine(host, "it is reached as @local")


def reboot(session: Session) -> None:
    """Patch and reboot the hosts. It proves the deployment before and after that.

    Raises:
        ShardwrightError: the run was refused, or has stopped at a host.
    """
    with _prepared(session) as job:
        if job.turns:
            # An interrupted run may have left a replica that still copies, or half a failover.
            job.servers.settle()
        _require_healthy(session.mode.verify(replace(job.context, progress=no_progress), extra_findings=()).report)
        undo_leftovers(session.mode.servers, job.context, sharded=session.environment.spec.mode.sharded)
        _execute(session, job)


def preview_reboot(session: Session) -> None:
    """Like `reboot`, but it judges the deployment by one look, because a proof writes keys."""
    with _prepared(session) as job:
        _require_healthy(session.mode.status(replace(job.context, progress=no_progress)))
        _execute(session, job)


@contextmanager
def _prepared(session: Session) -> Iterator[RollingReboot]:
    """Check the hosts, and provide the job. It resumes an interrupted run."""
    site, request = session.site, session.request
    assert isinstance(site, HostSite)
    machines = {host.spec.name: HostMachine(session, site, host) for host in site.included}
    states: dict[str, BootState] = {}

    def look(host: HostInspection) -> Iterable[ShardwrightError]:
        states[host.spec.name] = machines[host.spec.name].look()
        machines[host.spec.name].engine()
        return ()

    site.on_each(look)
    _refuse_shared_kernels(states)
    identity = site.operations.identity if site.operations is not None else ""
    facts = {"run": request.run, "operations": identity, "if_needed": request.if_needed, "hosts": sorted(machines)}
    task = Task(digest(facts), bool(request.run or identity), request.if_needed)
    turns = {} if request.start_over else earlier_turns(states, task)
    if finished := [name for name in machines if turns.get(name) is Turn.DONE]:
        text = f"skipping {listed(finished)}, which an interrupted run has finished (to redo: --data start_over=yes)"
        session.warn(session.worded(text))
    with session.context() as context:
        yield RollingReboot(machines, task, session.mode.maintenance(context), context, partial(_prove, session), turns)


def _execute(session: Session, job: RollingReboot) -> None:
    execute(session, job)
    if not job.due and not job.turns:
        session.notes.append("no host asks for a reboot")


def _prove(session: Session) -> bool:
    session.steps.close()
    session.look()
    verify(session)
    return session.proof is not None and session.proof.report.servers_healthy


def _refuse_shared_kernels(states: Mapping[str, BootState]) -> None:
    owners: dict[str, str] = {}
    for name, state in sorted(states.items()):
        if (other := owners.setdefault(state.boot, name)) != name:
            text = f"{other} and {name} have the same boot ID: they are one machine, or containers on one"
            raise PlanError(
                "reboot-shared-machine", text, hint="reboot that machine by hand: both would go down at once"
            )


def _require_healthy(report: Report) -> None:
    """Too many primaries in one failure domain are no obstacle: each handover may cause that, and the run ends it."""
    errors = [finding for finding in report.server_errors if finding.code != "setting-temporary"]  # the run undoes them
    # Only an upgrade helps a stranded replica. The job sees to it that no other host goes down first.
    if stranded := {finding.subject for finding in errors if finding.code == "engine-older"}:
        errors = [one for one in errors if one.subject not in stranded and one.code not in _WITHOUT_REPLICAS]
    if errors := [finding for finding in errors if not finding.is_about_fatal_loss]:
        lines = "".join(f"\n- [{finding.code}] {finding.message}" for finding in errors[:SHOWN])
        text = f"the deployment is not healthy, so no host may go down:{lines}"
        raise PlanError("reboot-unhealthy", text, hint=errors[0].hint or "repair that, then run the same command again")
