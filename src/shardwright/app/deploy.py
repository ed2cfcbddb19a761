"""The stages of a deploy, for both platforms and all front ends.

Each stage ends on all hosts before the next one starts. So no host is changed before all have passed their checks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial

from shardwright.app import recovery
from shardwright.app.idle_imports import importing_when_idle
from shardwright.app.proof import prove
from shardwright.app.saved_data import save_moved_data
from shardwright.app.session import Session
from shardwright.errors import PlanError, ShardwrightError
from shardwright.model.consent import asks_for
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.report import Finding
from shardwright.model.saved_plan import SavedPlan
from shardwright.modes.replication.recovery import Recovery
from shardwright.modes.run_context import RunContext
from shardwright.modes.settings.control.module_data import drop_module_commands
from shardwright.spec.model import Mode

_LATER_IMPORTS = {
    Mode.CLUSTER: ("shardwright.modes.cluster.control.run", "shardwright.adapters.resp"),
    Mode.SENTINEL: ("shardwright.modes.sentinel.control.run", "shardwright.adapters.resp"),
    Mode.STANDALONE: ("shardwright.modes.sentinel.control.run", "shardwright.adapters.resp"),
}
"""Large modules that the stages after `inspect` import on first use."""


def deploy(session: Session) -> None:
    """The verb `deploy`."""
    Deploy(session).run()


def apply(session: Session) -> None:
    """The verb `apply`."""
    Deploy(session).apply()


def end_without_hosts(session: Session, error: ShardwrightError) -> None:
    """End a deploy whose front end has lost hosts. Replicas on the other hosts can still take over from theirs."""
    with suppress(ShardwrightError):  # the error says more
        session.look()
    if session.request.dry:
        recovery.preview_recovery(session, (), error)
    else:
        recovery.rescue(session, error, before_change=Session.take_lock)
    raise error


@dataclass
class Deploy:
    """One deploy: its stages, and what they hand to each other. Its subclasses extend single stages.

    Attributes:
        session: the run.
        saved_plan: the reviewed plan that the run carries out.
        recoveries: what each shard needs, if the run has surveyed their copies.
    """

    session: Session
    saved_plan: SavedPlan | None = None
    recoveries: Sequence[Recovery] = ()

    def run(self) -> None:
        """All stages."""
        self.read_saved_plan()
        self.session.take_lock()
        self.install_and_prove()

    def install_and_prove(self) -> None:
        """The stages that need the lock."""
        self.install()
        self.converge()
        self.restore_spread()
        self.finish()

    def install(self) -> None:
        """The stages that end with running servers."""
        self.inspect()
        self.check_saved_plan()
        self.replace_lost_members()
        self.prepare_running_servers()
        self.prepare()

    def apply(self) -> None:
        """The stages for servers that run. They change no files or packages."""
        self.read_saved_plan()
        self.session.take_lock()
        self.survey()
        recovery.promote_first(self.session, self.recoveries)
        self.converge()

    def read_saved_plan(self) -> None:
        """Read the reviewed plan, and refuse one that was made for another spec. Contacts nothing."""
        if (path := self.session.request.plan) is not None:
            from shardwright.app.plan_file import load_saved_plan  # most deploys don't need its imports

            self.saved_plan = load_saved_plan(path, self.session.environment)

    def inspect(self) -> None:
        """Look at all hosts or pods, and refuse what can't be deployed there."""
        with self._rescuing(), importing_when_idle(_LATER_IMPORTS[self.session.environment.spec.mode]):
            self.session.site.inspect()
        self.survey()

    def survey(self) -> None:
        """If a server is down, find the newest copy of each shard. Refuse to go on if the user has to decide."""
        if recovery.needs_survey(self.session):
            self.recoveries = recovery.survey(self.session)
            recovery.require_decision(self.session, self.recoveries)

    def check_saved_plan(self) -> None:
        """Refuse a reviewed plan that no longer fits the servers."""
        session = self.session
        if self.saved_plan is not None:
            session.find_servers()
            with session.context() as context:
                session.mode.check_saved_plan(context, self.saved_plan)

    def replace_lost_members(self) -> None:
        """If a machine is dead for good, let replicas take over from it, and have its members made again elsewhere."""
        session = self.session
        if (healing := session.site.healing()) is None or not healing.has_lost_members:
            return
        with self._rescuing():
            healing.replace_lost_members(self.recoveries, partial(recovery.promote_first, session, self.recoveries))
            session.site.inspect()
        self.recoveries = recovery.with_work_on_disks(self.recoveries)

    def prepare_running_servers(self) -> None:
        """Judge the new settings against the running servers, and make these accept the new password.

        This must happen before any file is written: a server that restarts reads whatever its file says.

        Raises:
            ShardwrightError: a changed setting would harm data or clients and is not allowed; or a server accepts none
                of the passwords, or refused the change. The session keeps the steps before that.
        """
        session = self.session
        running = session.site.rewriting()
        if not running:
            return
        with session.context() as context:
            rotation = context.rotation
            assert rotation is not None
            if context.certificates is not None:
                context.certificates.refuse_lockout(running)
            losing_modules = session.mode.refuse_harmful_settings(context, running)
            with context.recording_rotation():
                rotation.admit(running, session.progress)
            drop_module_commands(losing_modules, context)
            if context.tls is not None:
                context.tls.forecast(running)  # refuses settings that the servers do not know

    def prepare(self) -> None:
        """Install the engine, write the configuration, and start the servers. The newest copy of each shard leads."""
        recovery.promote_first(self.session, self.recoveries)
        with self._rescuing():
            self.prepare_site(partial(recovery.set_older_aside, self.session, self.recoveries))

    def prepare_site(self, before_start: Callable[[], object]) -> None:
        """See `Site.prepare`."""
        self.session.site.prepare(before_start)

    def converge(self) -> None:
        """Make the servers match the spec, and verify them. If the result is only unhealthy, the report says so."""
        try:
            self._converge_once()
        except ShardwrightError as obstacle:
            if not self._rescue(obstacle) or obstacle.code not in recovery.SHARD_DOWN:
                raise
            self._converge_once()

    def restore_spread(self) -> None:
        """After the loss of a machine, move replicas to one that has come, with a proof after each."""
        session = self.session
        if self.saved_plan is not None or self.restores or (healing := session.site.healing()) is None:
            return
        while session.proof is not None and session.proof.report.healthy and healing.move_back():
            self.converge()

    def finish(self) -> None:
        """Do what had to wait for the proof, such as deleting emptied pods. Nothing is done without one."""
        proof = self.session.proof
        assert proof is not None
        if proof.report.healthy:
            self.session.site.finish(proof)

    @property
    def rescues(self) -> bool:
        """Whether replicas are promoted after an error. A reviewed plan has no such steps."""
        return self.saved_plan is None

    @property
    def restores(self) -> bool:
        """Whether the run fills shards from a backup."""
        return False

    def deploy_servers(self, context: RunContext, findings: Sequence[Finding]) -> None:
        """Let the mode carry out its plan, and keep the proof. `findings` are added to the report."""
        result = self.session.mode.deploy(context, extra_findings=findings, saved_plan=self.saved_plan)
        save_moved_data(self.session, context, result)
        prove(self.session, result, restored=self.restores, surveyed=bool(self.recoveries))

    def _converge_once(self) -> None:
        self.session.find_servers()
        with self.session.context() as given, self._keeping_unreached_data(given) as context:
            self.deploy_servers(context, self.session.findings())

    def _rescue(self, obstacle: ShardwrightError) -> bool:
        return self.rescues and recovery.rescue(self.session, obstacle)

    @contextmanager
    def _rescuing(self) -> Iterator[None]:
        """If a member that is down ends the run, still promote the replicas that can take its place."""
        try:
            yield
        except ShardwrightError as obstacle:
            self._rescue(obstacle)
            raise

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
