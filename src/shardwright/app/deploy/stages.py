"""The stages of a deploy, for both platforms and all front ends.

Each stage ends on all hosts before the next one starts. So no host is changed before all have passed their checks.
A preview goes through the same list of stages. It runs those that only check, so it meets the same refusal first.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import cache, cached_property, partial

from shardwright.app.announce_upgrade import announce_upgrade
from shardwright.app.data_safety.empty_start import note_unseen_mounts, refuse_empty_start
from shardwright.app.data_safety.recovery import RecoveryRun, Rescued, survey
from shardwright.app.data_safety.restore_hints import hints_of
from shardwright.app.data_safety.saved_data import save_moved_data
from shardwright.app.deploy import server_plan
from shardwright.app.deploy.idle_imports import importing_when_idle
from shardwright.app.deploy.optional_roll import preview_roll, roll_if_due
from shardwright.app.deploy.survival import check_survival
from shardwright.app.down_members import (
    give_up_silent_hosts,
    give_up_unreached_hosts,
    offer_to_skip,
    offering_to_skip,
    refuse_down_members,
    skip_down_members,
)
from shardwright.app.health.proof import prove, with_report
from shardwright.app.preview import Preview, memories_of
from shardwright.app.session import Session
from shardwright.app.sidecar_password import refuse_unread_hosts
from shardwright.app.site import FiltersBus, Healing, Heals, KeepsDisks, SwitchesBus
from shardwright.errors import PlanError, ServersSilent, ShardwrightError, merged
from shardwright.members.replication.recovery import Recovery
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.members.settings.control.module_data import drop_module_commands
from shardwright.model.consent import asks_for, missing_consent, require_allowed
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Configure, Phase, Restart
from shardwright.model.progress import reporting
from shardwright.model.refusals import as_one, collected, is_about_an_edit
from shardwright.model.report import Finding
from shardwright.model.run import Command
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.model.servers import staying_servers
from shardwright.modes.mode import PlanPreview
from shardwright.ports import Supervisor
from shardwright.server.logins import listed_users
from shardwright.server.pending_settings import BUS_ENCRYPTION, VETTED
from shardwright.spec.model import Mode

_LATER_IMPORTS = {
    Mode.CLUSTER: ("shardwright.modes.cluster.control.run", "shardwright.adapters.resp"),
    Mode.SENTINEL: ("shardwright.modes.sentinel.control.run", "shardwright.adapters.resp"),
    Mode.STANDALONE: ("shardwright.modes.sentinel.control.run", "shardwright.adapters.resp"),
}
"""Large modules that the stages after `inspect` import on first use."""
_ADOPTED = frozenset({"port-taken", "distribution-service-running", "takeover-unsupported", "takeover-upgrades"})
"""Refusals of hosts on which somebody else runs the servers. If these answer, `plan` is meant for `apply`."""


def apply(session: Session) -> None:
    """The verb `apply`."""
    Deploy(session).apply()


def end_without_hosts(session: Session, error: ShardwrightError) -> None:
    """End a deploy whose front end has lost hosts. Replicas on the other hosts can still take over from theirs."""
    with suppress(ShardwrightError):  # the error says more
        session.look()
    recovery = RecoveryRun(session)
    if session.request.dry:
        _, refusal = recovery.preview(error)
        raise refusal or error
    raise recovery.rescue(error, before_change=session.take_lock).error


@dataclass(frozen=True, slots=True)
class _Stage:
    """What a run does, and what a preview does in its place. Both raise the stage's refusals."""

    run: Callable[[], object]
    preview: Callable[[], object] = tuple

    @classmethod
    def check(cls, check: Callable[[], object]) -> _Stage:
        """A stage that changes nothing is its own preview."""
        return cls(check, check)


@dataclass
class Deploy:
    """One deploy: its stages, and what they hand to each other. Its subclasses extend single stages.

    Attributes:
        session: the run.
        saved_plan: the reviewed plan that the run carries out.
        rewritten: the running servers, if any gets a new configuration.
        losing_modules: those of them whose append-only files need a module that they lose.
        files_refused: whether they can't take that configuration, whatever their restarts need; None until they are asked.
        only_servers: whether a preview has found that somebody else runs the servers.
        is_awaited: see `RunFacts`.
        estimate: the plan as if the new servers ran already, or why there is none; None if none was asked for.
    """

    session: Session
    saved_plan: SavedPlan | None = None
    rewritten: Sequence[Seat] = ()
    losing_modules: Sequence[Seat] = ()
    files_refused: bool | None = None
    only_servers: bool = False
    is_awaited: bool = False
    estimate: PlanPreview | ShardwrightError | None = None

    def run(self) -> None:
        """All stages."""
        self.read_saved_plan()
        self.session.take_lock()
        self.install_and_prove()

    def install_and_prove(self) -> None:
        """The stages that need the lock."""
        self.install()
        with self._offering_to_skip_unrepaired():
            self.converge()
        self.restore_spread()
        self.roll_if_due()
        self.finish()
        self.ask_for_postponed()

    def install(self) -> None:
        """The stages that end with running servers."""
        self.check_installation()
        with self._offering_to_skip_unrepaired():
            self.prepare_running_servers()
            self.prepare()

    def check_installation(self) -> None:
        """The stages of `install` that can refuse it, and the repairs that they need."""
        inspection, *others = self._installing_stages()
        inspection.run()
        with self._offering_to_skip_unrepaired():
            for stage in others:
                stage.run()

    def _offering_to_skip_unrepaired(self) -> AbstractContextManager[None]:
        """A member that is down passes the inspection only if the deploy may repair it."""
        return offering_to_skip(self.session) if isinstance(self.session.site, Heals) else nullcontext()

    def apply(self) -> None:
        """The stages for servers that run. They change no files or packages."""
        self.read_saved_plan()
        self.session.take_lock()
        give_up_silent_hosts(self.session)
        skip_down_members(self.session)
        with offering_to_skip(self.session):
            for stage in self._applying_stages():
                stage.run()
            self.converge()
        self.ask_for_postponed()

    def _installing_stages(self) -> tuple[_Stage, ...]:
        return (
            _Stage(self.inspect, self._preview_inspection),
            _Stage(self.check_empty_start, self._preview_empty_start),
            _Stage.check(self.announce_surviving_data),
            _Stage.check(self.check_saved_plan),
            _Stage.check(self.check_joins),
            _Stage.check(self.announce_upgrade),
            _Stage(self.replace_lost_members, self._preview_lost_members),
            _Stage(self.restore_addresses),
            _Stage.check(self.check_running_servers),
            _Stage(self.await_unrepaired, self._preview_unrepaired),
        )

    def _applying_stages(self) -> tuple[_Stage, ...]:
        return (
            _Stage.check(self.survey),
            _Stage.check(self.check_joins),
            _Stage.check(partial(check_survival, self.session)),
            _Stage(self.recovery.promote_first, self.check_saved_plan),
        )

    def preview(self) -> ShardwrightError | None:
        """Find out what the run would do, and keep that in the session. Returns the error that would end the run."""
        session, refusal = self.session, None
        installs = session.installed is not None
        if not installs:
            give_up_silent_hosts(session)
        skip_down_members(session)
        places = session.site.forecast() if installs else ()
        memories = memories_of(session.environment.spec)
        session.preview = Preview(session.environment.placement, places, down=session.down, memories=memories)
        give_up_unreached_hosts(session, self._refusals_of_places)
        try:
            for stage in self._installing_stages() if installs else self._applying_stages():
                stage.preview()
            self._preview_convergence()
        except ShardwrightError as error:
            refusal = error
        # The steps are shown beside a refusal, too: they help to decide.
        plan, preview = self._plan, self._preview
        if isinstance(plan, ServersSilent) and plan.silent < plan.asked:
            preview = replace(preview, silent=plan.silent)
        if not isinstance(plan, ShardwrightError):
            preview = replace(preview, servers=plan)
        elif self.recovery.plan.refusal is None:
            steps, refusal = self.recovery.preview(refusal, rescues=self.rescues)
            preview = replace(preview, recovery=steps, has_data=bool(self.recoveries))
        if preview.servers is None and not isinstance(self.estimate, ShardwrightError):
            preview = replace(preview, estimate=self.estimate)
        if refusal is None and not self.only_servers:
            preview = preview_roll(session, preview)
        if refusal is not None:
            with suppress(ShardwrightError):  # the refusal says more
                refusal = offer_to_skip(session, refusal)
            refusal = hints_of(session).with_restore(refusal)
        session.preview = replace(preview, error=refusal)
        return refusal

    def read_saved_plan(self) -> None:
        """Read the reviewed plan, and refuse one that was made for another spec. Contacts nothing."""
        if (path := self.session.request.plan) is not None:
            from shardwright.app.deploy.plan_file import load_saved_plan  # most deploys don't need its imports

            self.saved_plan = load_saved_plan(path, self.session.environment)

    def inspect(self) -> None:
        """Look at all hosts or pods, and refuse what can't be deployed there."""
        skip_down_members(self.session)
        later_imports = _LATER_IMPORTS[self.session.environment.spec.mode]
        with offering_to_skip(self.session), self._rescuing(), importing_when_idle(later_imports):
            try:
                self.session.site.inspect()
            except PlanError as refusal:
                raise self._with_other_reasons(refusal) from None
            if self.knows_options:
                refuse_down_members(self.session)
        self.session.site.catch_up()  # the survey could not read a server that refuses us
        self.survey()

    def _preview_inspection(self) -> None:
        session, refusals = self.session, self._refusals_of_places
        could_apply = bool(refusals) and not isinstance(self._plan, ShardwrightError)
        if could_apply and self._is_for_apply:
            refusals = [e for e in refusals if e.code not in _ADOPTED and not asks_for(e, HazardKind.TAKE_OVER)]
            self.only_servers = not refusals
        if refusals:
            refusal = self._with_other_reasons(merged(refusals, subject="checks"))
            if could_apply and session.request.command is Command.PLAN:
                line = session.environment.worded(f"shardwright plan {ENVIRONMENT} --servers-only")
                refusal.context["to plan for apply, which needs no login on the hosts"] = line
            raise refusal
        if not self.only_servers:
            refuse_down_members(session)
            self.survey()

    def _with_other_reasons(self, refusal: ShardwrightError) -> ShardwrightError:
        """Add what the servers would refuse in the next run, once the hosts no longer refuse anything."""
        if not all(map(is_about_an_edit, refusal.parts)) or self.session.site.expected_supervisor() is None:
            return refusal
        refusals = self._refusals_of_servers(refusal.parts)
        return as_one(refusals) if len(refusals) > len(refusal.parts) else refusal

    def survey(self) -> None:
        """If a server is down, find the newest copy of each shard. Refuse to go on if the user has to decide."""
        self.recovery.decide()

    def check_empty_start(self) -> None:
        """Refuse to start a shard without the keys that it is known to have had."""
        if not self.restores and not self.only_servers:
            refuse_empty_start(self.session, self.recoveries)

    def _preview_empty_start(self) -> None:
        self.check_empty_start()
        if not self.restores and not self.only_servers:
            note_unseen_mounts(self.session)

    def announce_surviving_data(self) -> None:
        """Say which servers start with data that has outlasted a reinstall or a removal."""
        session = self.session
        if self.restores or self.only_servers or not isinstance(session.site, KeepsDisks):
            return
        finding = session.site.surviving_data()
        if finding is None or finding in session.found:
            return
        if session.request.dry:
            session.notes.append(finding.message)
            return
        # The run may end before its report, and the next one can't know this.
        with reporting(session.progress, "keep the data", title=finding.message):
            session.found += (finding,)

    def check_saved_plan(self) -> None:
        """Refuse a reviewed plan that no longer fits the servers."""
        session = self.session
        if self.saved_plan is not None:
            session.find_servers()
            with session.context() as context:
                session.mode.check_saved_plan(context, self.saved_plan)

    def check_joins(self) -> None:
        """Refuse to add an address that a member may not admit, if the run can't change that member's filter."""
        session = self.session
        if session.environment.has_bus_between_hosts and (session.installed is None or session.platform.left_out):
            from shardwright.app.hosts.joins import refuse_unadmitted  # `apply` rarely needs its imports

            refuse_unadmitted(session, partial(server_plan.meeting_hosts, session))

    def announce_upgrade(self) -> None:
        """Say what changes because another shardwright has deployed last."""
        announce_upgrade(self.session, by_chart=self.is_unattended)

    def replace_lost_members(self) -> None:
        """If a machine is dead or retired, let replicas take over from it, and have its members made again elsewhere."""
        session = self.session
        if (healing := self.healing()) is None or not healing.has_lost_members:
            return
        with self._rescuing():
            healing.replace_lost_members(self.recoveries, self.recovery.promote_first)
            session.site.inspect()
        self.recovery.forget_settled()

    def _preview_lost_members(self) -> None:
        if (healing := self.healing()) is None:
            return
        members = healing.forecast(self.recoveries)
        if not members.settled or members.warnings:
            self.session.preview = replace(self._preview, places=(*self._preview.places, members))
        if members.errors:
            raise merged(members.errors, subject="checks")

    def restore_addresses(self) -> None:
        """A server without its Service can't be asked what its restart would cost."""
        if (healing := self.healing()) is not None and healing.restore_addresses():
            self.session.site.inspect()

    def check_running_servers(self) -> None:
        """Judge the new settings and the plan against the running servers, and raise all refusals as one.

        A server that can't be asked now is judged by the plan. Until then, the new settings stay out of all files.
        """
        if self.only_servers:
            check_survival(self.session, only_servers=True)
            return
        refuse_unread_hosts(self.session)
        if refusals := self._refusals_of_servers(()):
            raise as_one(refusals)

    def _refusals_of_servers(self, earlier: Sequence[ShardwrightError]) -> list[ShardwrightError]:
        session, refusals = self.session, [*earlier]
        with collected(refusals):
            server_plan.check_left_out(session)
        self.rewritten = session.site.rewriting()
        if self.rewritten:
            session.add_servers(self.rewritten)
            self.losing_modules = server_plan.check_new_files(session, self.rewritten, refusals)
        self.files_refused = bool(refusals)
        supervisor = session.site.expected_supervisor()
        upgraded = () if self.restores else session.site.awaiting_engine()
        if supervisor is None and upgraded and self.knows_options and not self._has_plan_file:
            with collected(refusals):
                server_plan.check_upgrade(session, upgraded)
        elif supervisor is None and refusals:  # the run ends anyway, so it says what else is known by now
            supervisor = session.platform.supervisor
        if supervisor is not None and not self.restores:
            with collected(refusals):
                self._check_plan(None if self._has_plan_file else supervisor)
        if self.knows_options and not self.restores:
            with collected(refusals):
                check_survival(session, is_unattended=self.is_unattended)
        return refusals

    def _check_plan(self, supervisor: Supervisor | None) -> None:
        session, knows_options = self.session, self.knows_options
        new = session.site.new_processes()
        if new and self._repairs_data:  # a shard without a primary must not wait for an estimate
            return
        coming = server_plan.coming_plan(session, supervisor, new, knows_options=knows_options)
        self.estimate = coming if new else None
        server_plan.check_plan(
            session, coming, is_estimate=bool(new), may_restart=supervisor is not None, knows_options=knows_options
        )

    def await_unrepaired(self) -> None:
        """End the run before its first write, if a pod stays down that it would not repair."""
        if self._repairs_data or (healing := self.healing()) is None:
            return
        # `prepare` may still find work on a disk that it has yet to mount.
        if any(member.pending and not member.running for one in self.recoveries for member in one.shard.members):
            return
        with self._rescuing():
            if not healing.await_unrepaired():
                return
        # These members could not be asked before.
        self.inspect()
        self.check_running_servers()

    def _preview_unrepaired(self) -> None:
        if not self._repairs_data and (healing := self.healing()) is not None:
            healing.refuse_unrepaired()

    @property
    def _repairs_data(self) -> bool:
        """Whether `prepare` promotes replicas or works on disks, which may be what a member waits for."""
        plan = self.recovery.plan
        return self.restores or bool(plan.at_once or plan.before_start)

    def prepare_running_servers(self) -> None:
        """Make the running servers and Sentinels accept the new password, before any file has it.

        Raises:
            ShardwrightError: a server accepts none of the passwords, or refused the change. The session keeps the
                steps before that.
        """
        if not self.rewritten:
            return
        # Only the old files tell an edit of cluster.yml from a change that somebody has made on a server.
        self.session.announcements.replaced.read_files(self.session.environment.servers, self.session.platform)
        with self.session.context() as context:
            assert context.rotation is not None
            if record := self.session.platform.user_record:
                record.note([user.name for user in context.security.others])
            context.rotation.before_use = cache(partial(self._accept_logins, context.rotation))
            self.session.mode.admit_passwords(context, self.rewritten)
            # Files that wait for a switch of the bus get the new login too late.
            if context.rotation.record.changed and self.session.site.switches_together():
                context.rotation.before_use()
            drop_module_commands(self.losing_modules, context)

    def _accept_logins(self, rotation: Rotation) -> None:
        """The old files refuse the new login, and the new files the old one. In between, files must accept both."""
        running = [listed_users(replies) for replies in rotation.survey(self.rewritten).replies.values()]
        lines = self.session.mode.member_lines(running)
        if any(lines.values()):
            self.session.site.accept_logins(lines)

    def prepare(self) -> None:
        """Install the engine, write the configuration, and start the servers. The newest copy of each shard leads."""
        site = self.session.site
        if isinstance(site, FiltersBus):
            with self._rescuing():
                site.admit_members()  # a promotion needs the votes of new members, too
        self.recovery.promote_first()
        with self._rescuing():
            if isinstance(site, FiltersBus):
                left_out = site.try_filters(goes_on=self.changes_hosts_itself)
                self.session.found += left_out
            self.prepare_site(self.recovery.before_start)
        self.session.enter(DeployStage.FORM)

    def prepare_site(self, before_start: Callable[[], object]) -> None:
        """See `Site.prepare`."""
        site = self.session.site
        if isinstance(site, KeepsDisks) and site.awaits_mounts():
            site.mount()
            self._check_mounted_data()
            self.announce_surviving_data()
        site.prepare(before_start)

    def _check_mounted_data(self) -> None:
        """The inspection could not see the data on storage that this run has mounted since."""
        if self.restores:
            return
        if self.recoveries:  # `before_start` plans again for the disks that were pending
            refuse_empty_start(self.session, survey(self.session))
        else:
            self.survey()
            self.check_empty_start()

    def converge(self) -> None:
        """Make the servers match the spec, and verify them. If the result is only unhealthy, the report says so."""
        try:
            self._converge_once()
        except ShardwrightError as obstacle:
            rescued = self._rescue(obstacle)
            if not rescued.may_go_on:
                raise rescued.error from obstacle.__cause__
            self._converge_once()

    def _preview_convergence(self) -> None:
        plan = self._plan
        if isinstance(plan, ShardwrightError):
            if not server_plan.awaits_servers(self.session, plan):
                raise plan
            self.estimate = self.estimate or self._estimate_after_repairs()
            if isinstance(self.estimate, ShardwrightError) and server_plan.ends_run(self.estimate):
                raise self.estimate
            if self.estimate is None or isinstance(self.estimate, ShardwrightError):
                return
            plan = self.estimate
        require_allowed(plan.made.hazards, self.session.request.allow, "the plan")
        require_allowed(plan.made.postponed, self.session.request.allow, "the last step of the plan")

    def _estimate_after_repairs(self) -> PlanPreview | ShardwrightError | None:
        """The estimate of a run that first promotes replicas, or makes the members of a lost node again."""
        session = self.session
        renewed = {name for place in self._preview.places for name in place.renewed}
        if session.installed is None or not (renewed or self._repairs_data):
            return None
        if not (new := {*session.site.new_processes(), *renewed}):
            return None
        supervisor = None if self._has_plan_file else session.site.expected_supervisor()
        return server_plan.coming_plan(session, supervisor, new, knows_options=True)

    def restore_spread(self) -> None:
        """After drains or the loss of a machine, move replicas to one that has come, with a proof after each."""
        session = self.session
        if self.saved_plan is not None or self.restores or (healing := self.healing()) is None:
            return
        if session.proof is not None and session.proof.report.servers_healthy and not session.down:
            healing.restore_spread(self.converge)

    def roll_if_due(self) -> None:
        """Restart the servers for a security patch or a safeguard, if the run has proved them and changed nothing."""
        session = self.session
        warnings = roll_if_due(
            session, lambda one: self.deploy_servers(one, session.findings()), is_awaited=self.is_awaited
        )
        if warnings and (proof := session.proof) is not None:
            session.proof = with_report(proof, replace(proof.report, findings=(*proof.report.findings, *warnings)))

    def finish(self) -> None:
        """Do what had to wait for the proof, such as deleting emptied pods. Nothing is done without one."""
        proof = self.session.proof
        assert proof is not None
        self.session.enter(DeployStage.FINISH if proof.report.servers_healthy else DeployStage.VERIFY)
        if proof.report.servers_healthy:
            self.session.site.finish(proof)

    def ask_for_postponed(self) -> None:
        """End a healthy run with the question for the steps that it has left out."""
        proof = self.session.proof
        if proof is None or not proof.report.servers_healthy:
            return
        if refusal := missing_consent(
            proof.postponed, self.session.request.allow, "all else is done, but the last step"
        ):
            refusal.follows_proof = True
            raise refusal

    def healing(self) -> Healing | None:
        """What repairs and moves members, as of the last inspection; None if servers stay where they are."""
        site = self.session.site
        return site.healing() if isinstance(site, Heals) else None

    @cached_property
    def recovery(self) -> RecoveryRun:
        """Lets the newest copy of each shard lead."""
        return RecoveryRun(self.session)

    @property
    def recoveries(self) -> Sequence[Recovery]:
        """What each shard needs, if the run has surveyed their copies."""
        return self.recovery.plan.recoveries

    @property
    def rescues(self) -> bool:
        """Whether replicas are promoted after an error. A reviewed plan has no such steps."""
        return self.saved_plan is None

    @property
    def is_unattended(self) -> bool:
        """Whether the chart's reconciler deploys. Then the proof says why servers are slow or full."""
        return False

    @property
    def restores(self) -> bool:
        """Whether the run fills shards from a backup."""
        return False

    @property
    def knows_options(self) -> bool:
        """Whether `install` gets the same options as `converge`."""
        return True

    @property
    def changes_hosts_itself(self) -> bool:
        """Whether `prepare_site` writes the files. Otherwise, later tasks do, which know nothing of this run."""
        return True

    def deploy_servers(self, context: RunContext, findings: Sequence[Finding]) -> None:
        """Let the mode carry out its plan, and keep the proof. `findings` are added to the report."""
        context = replace(context, after_phase=self._save_taken_settings)
        if context.tls is not None and isinstance(site := self.session.installed, SwitchesBus):
            context.tls.before_switch = site.follow_bus
            context.tls.renew_on_hosts = site.renew_bus
            context.tls.after_switch = partial(self._save_settings, (BUS_ENCRYPTION,))
        # A restore goes on after this proof.
        before_proof = tuple if self.restores else partial(self.session.enter, DeployStage.VERIFY)
        result = self.session.mode.deploy(
            context, extra_findings=findings, saved_plan=self.saved_plan, before_proof=before_proof
        )
        # Until a first password is on all servers, the files need the login that open ones take, too.
        if not any(finding.code == "password-open" for finding in result.report.findings):
            is_untried = any(finding.code == "restart-needed" for finding in result.report.findings)
            self._save_settings((VETTED,) if is_untried else None)
        save_moved_data(self.session, context, result)
        prove(
            self.session,
            result,
            restored=self.restores,
            surveyed=bool(self.recoveries),
            verdicts=self.recovery.verdicts,
            causes=self.is_unattended,
        )

    def _save_taken_settings(self, phase: Phase) -> None:
        """The plan of this phase had all consents, and a server now runs with its settings. So files may have them."""
        restarted = {step.node for step in phase.steps if isinstance(step, Restart)}
        if restarted and restarted.intersection(staying_servers(self.session.environment.servers)):
            self._save_settings(None)
        elif names := {step.setting for step in phase.steps if isinstance(step, Configure) and not step.temporary}:
            self._save_settings(names)

    def _save_settings(self, names: Collection[str] | None) -> None:
        if self.session.installed is not None:
            self.session.site.save_settings(names)

    @property
    def _preview(self) -> Preview:
        assert self.session.preview is not None
        return self.session.preview

    @property
    def _refusals_of_places(self) -> list[ShardwrightError]:
        return [error for place in self._preview.places for error in place.errors]

    @property
    def _is_for_apply(self) -> bool:
        request = self.session.request
        return request.command is Command.PLAN and HazardKind.TAKE_OVER not in request.allow

    @property
    def _has_plan_file(self) -> bool:
        """A plan in a file has only the restarts that the servers' own answers call for."""
        return self.session.request.out is not None or self.saved_plan is not None

    @cached_property
    def _plan(self) -> PlanPreview | ShardwrightError:
        """The plan that a preview shows, or why there is none."""
        obstacles = [e for e in self._refusals_of_places if self._is_for_apply or not asks_for(e, HazardKind.TAKE_OVER)]
        try:
            return server_plan.plan(self.session, restarts=not obstacles and not self._has_plan_file)
        except ShardwrightError as error:
            return error

    def _converge_once(self) -> None:
        self.session.find_servers()
        with self.session.context() as given, self._keeping_unreached_data(given) as context:
            self.deploy_servers(context, self.session.findings())

    def _rescue(self, obstacle: ShardwrightError) -> Rescued:
        give_up_unreached_hosts(self.session, obstacle.parts)
        return self.recovery.rescue(obstacle) if self.rescues else Rescued(obstacle)

    @contextmanager
    def _rescuing(self) -> Iterator[None]:
        """If a member that is down ends the run, still promote the replicas that can take its place."""
        try:
            yield
        except ShardwrightError as obstacle:
            raise self._rescue(obstacle).error from obstacle.__cause__

    @contextmanager
    def _keeping_unreached_data(self, context: RunContext) -> Iterator[RunContext]:
        """Neither take nor ask for the consent to lose a shard while the platform may have its data."""
        platform = self.session.platform
        if HazardKind.LOSES_SHARD in context.allowed and platform.unreached_data():
            context = replace(context, allowed={*context.allowed} - {HazardKind.LOSES_SHARD})
        try:
            yield context
        except PlanError as error:
            if asks_for(error, HazardKind.LOSES_SHARD) and (refusal := platform.unreached_data()):
                raise refusal from None
            raise
