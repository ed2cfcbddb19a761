"""`execute`: shows the plan of a job, or carries it out. Consent, lock, progress and record are the same for all verbs."""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.app.job import HostStep, Job, PlatformStep, ReadingStep
from shardwright.app.session import Session
from shardwright.errors import ShardwrightError
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Phase, Plan, changed_servers
from shardwright.model.progress import PhaseProgress, reporting
from shardwright.model.wording import count


def execute[JobStep](session: Session, job: Job[JobStep]) -> None:
    """Plan the job. A preview adds the plan to the session's notes; any other run carries it out, phase by phase.

    Raises:
        ShardwrightError: a hazard is not allowed, the run has lost its lock, or the job has failed.
    """
    plan, previews = job.plan(), session.request.dry
    if job.preview_needs_consent or not previews:
        _allowed(session, job, plan)
    job.announce(plan)
    if previews:
        session.notes += [*map(_would, plan.steps), *job.remarks(plan)]
        session.pending += plan.steps
        return
    while plan.phases:
        try:
            _carry_out(session, job, plan.phases[0])
        except ShardwrightError as error:
            if not job.survives(error):
                raise
        plan = _allowed(session, job, job.rest(plan))
    job.finish()


def _allowed[JobStep](session: Session, job: Job[JobStep], plan: Plan[JobStep]) -> Plan[JobStep]:
    if refusal := missing_consent(plan.hazards, session.request.allow, job.subject):
        raise refusal
    return plan


def _carry_out[JobStep](session: Session, job: Job[JobStep], phase: Phase[JobStep]) -> None:
    session.require_lock()
    if job.delegates(phase) or not phase.steps:
        job.carry_out(phase, PhaseProgress(session.progress, phase.name))
        return
    # Steps count from the moment when they begin: after an error, they may have worked.
    session.steps.add(*(step for step in phase.steps if not isinstance(step, PlatformStep | ReadingStep)))
    with reporting(session.progress, phase.name, _extent(phase.steps)) as progress:
        job.carry_out(phase, progress)


def _extent(steps: Sequence[object]) -> str:
    """How much a phase with several steps does, in words."""
    if len(steps) < 2:
        return ""
    if hosts := {step.host for step in steps if isinstance(step, HostStep)}:
        return count(len(hosts), "host")
    servers = {seat for step in steps for seat in changed_servers(step)}
    return count(len(servers), "server") if servers else f"{len(steps):,} in all"


def _would(step: object) -> str:
    if isinstance(step, HostStep):
        return f"{step.host}: would {step.action}"
    return f"would {step}"
