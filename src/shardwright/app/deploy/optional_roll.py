"""The last stage of a deploy: the rolling restart that nobody has asked for. `members.settings.optional_roll` has its rule.

It comes after the proof. Only then is it a fact that all members are healthy, and that the run has changed nothing else.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace

from shardwright.app.preview import Preview
from shardwright.app.session import Session
from shardwright.app.site import OffersRoll, OptionalRoll
from shardwright.errors import ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.members.settings.optional_roll import RunFacts, obstacle, put_off
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.plan import Plan, Restart, Step, steps_of
from shardwright.model.report import Finding
from shardwright.modes.mode import PlanPreview
from shardwright.ports import Supervisor


def roll_if_due(session: Session, deploy_servers: Callable[[RunContext], object], *, is_awaited: bool) -> list[Finding]:
    """After a proof: roll if that is due. `deploy_servers` carries out a plan, and renews the proof.

    Returns:
        The warnings for the report, such as why the roll is put off.
    """
    proof = session.proof
    assert proof is not None
    facts = replace(
        _facts(session), is_healthy=proof.report.servers_healthy and not session.down, is_awaited=is_awaited
    )
    if (roll := _offer(session, steps_of(session.steps.phases), facts, is_preview=False)) is None:
        return []
    warnings: list[Finding] = []
    if roll.gains:
        has_changed = bool(session.steps.words or any(session.platform.changes()) or proof.postponed)
        facts = replace(facts, changes_more=has_changed or roll.has_other_changes)
        warnings = _decide(session, roll, facts, Plan())
    if roll.gains and not warnings:
        session.enter(DeployStage.FINISH)
        supervisor = roll.install()
        with session.context() as context:
            deploy_servers(_without_consents(context, supervisor))
    return [*warnings, *roll.warnings]


def preview_roll(session: Session, preview: Preview) -> Preview:
    """Return the preview of a deploy with its roll, or warn that the roll is put off."""
    plan = preview.servers.made if preview.servers is not None else None
    facts = _facts(session)
    if (roll := _offer(session, plan.steps if plan is not None else (), facts, is_preview=True)) is None:
        return preview
    warnings: list[Finding] = []
    if roll.gains:
        facts = replace(facts, changes_more=preview.changes or (plan is not None and bool(plan.postponed)))
        if not obstacle(facts):
            with session.context() as context:
                facts = replace(facts, is_healthy=session.mode.status(context).healthy)
        warnings = _decide(session, roll, facts, plan or Plan())
    if roll.gains and not warnings:
        with session.context() as context:
            servers = _plan(session, context, roll)
            context.announce(servers.made.steps)
        preview = replace(preview, places=roll.forecast(preview.places), servers=servers, only_rolls=True)
    session.announcements.give([*warnings, *roll.warnings])
    return preview


def _facts(session: Session) -> RunFacts:
    """What the request alone tells."""
    request = session.request
    return RunFacts(
        restores=request.from_backup is not None,
        is_partial=bool(session.platform.left_out),
        has_plan_file=request.plan is not None or request.out is not None,
        may_restart=request.restart,
        is_healthy=not session.down,
    )


def _offer(session: Session, steps: Iterable[Step], facts: RunFacts, *, is_preview: bool) -> OptionalRoll | None:
    if not isinstance(site := session.installed, OffersRoll):
        return None
    restarted = {step.node for step in steps if isinstance(step, Restart)}
    # A restore or a repair must not wait for a mirror.
    is_urgent = facts.restores or facts.is_partial or not facts.is_healthy
    return site.optional_roll(restarted, asks_hosts=not is_urgent, is_preview=is_preview)


def _decide(session: Session, roll: OptionalRoll, facts: RunFacts, asked: Plan[Step]) -> list[Finding]:
    """The warning if the roll is put off. Otherwise none, and the roll has obtained what it can.

    `asked` is the plan that comes before the roll, if it is not carried out yet.
    """
    # Even a run with other changes plans the roll: it must not promise what the next deploy would put off again.
    if not obstacle(replace(facts, changes_more=False)):
        try:
            with session.context() as context:
                plan, servers = _plan(session, context, roll).made, session.environment.servers
                replaced = session.announcements.replaced
                losses = replaced.losses(plan.steps, asked.steps, servers, session.platform, context)
            hazards = [hazard for hazard in plan.hazards if hazard not in asked.hazards]
            facts = replace(facts, hazards=hazards, losses=losses or {}, is_healthy=losses is not None)
        except ShardwrightError as error:
            if not facts.changes_more:  # otherwise, servers that the run has yet to start may be the cause
                facts = replace(facts, failure=f"{error.message} [{error.code}]")
    if warning := put_off(session.environment.spec.name, roll.gains, facts, way_out=roll.way_out):
        return [warning]
    roll.obtain()
    return []


def _plan(session: Session, context: RunContext, roll: OptionalRoll) -> PlanPreview:
    return session.mode.preview_plan(_without_consents(context, roll.expected_supervisor()))


def _without_consents(context: RunContext, supervisor: Supervisor) -> RunContext:
    """They were given for other changes. That also holds for a hazard that only comes up in the middle of the roll."""
    return replace(context, supervisor=supervisor, allowed=(), deep=False)
