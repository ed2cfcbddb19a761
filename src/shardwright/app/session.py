"""`Session`: what every verb needs: the deployment, the ways to reach it, and what the run has done and found.

It imports no verb. A verb keeps its own state.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING

from shardwright.adapters import run_metadata
from shardwright.adapters.bounded_stream import Connect
from shardwright.adapters.clock import RealClock
from shardwright.adapters.tls_stream import TlsConnector
from shardwright.app.announcements import Announcements
from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.app.site import KeepsLook, Site
from shardwright.app.stage_record import StageRecord
from shardwright.app.verbs import Verb, verb_of
from shardwright.errors import ShardwrightError
from shardwright.members.applied_phases import PhaseRecord
from shardwright.members.replication.key_watch import KeyWatch
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.login import Login
from shardwright.model.option_words import Wording
from shardwright.model.plan import Step, hosts_of_steps
from shardwright.model.progress import Progress, no_progress
from shardwright.model.report import Finding, Report
from shardwright.model.run import Command, RunRecord
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.modes.mode import Mode, RunResult
from shardwright.platforms.platform import Platform
from shardwright.ports import RequireLock, Transport, no_lock
from shardwright.report.output import echo

if TYPE_CHECKING:
    from shardwright.adapters.resp import RespTransport
    from shardwright.app.preview import Preview
    from shardwright.members.replication.control.large_keys import LargeKey
    from shardwright.members.security.control.certificate_renewal import CertificateRenewal
    from shardwright.members.security.control.tls_change import TlsChange

CONNECT_SECONDS = 15.0


def warn_on_stderr(text: str) -> None:
    """Print a warning."""
    echo(f"warning: {text}", err=True)


@dataclass
class Session:
    """One run on one environment.

    Attributes:
        environment: the environment that the run works on.
        platform: how hosts and servers are reached, and what is known about the hosts.
        request: the verb and the options that the user gave.
        progress: receives progress events.
        warn: called with warnings that are not part of the result.
        wording: replaces options in the text of errors by those of the front end.
        records: whether the run writes reports.
        installed: see `site`; None if the run only talks to the servers.
        require_lock: fails if the run has lost its lock.
        resources: what is held until the last stage has ended, such as the lock.
        undo: repairs what the run has broken on purpose; a front end calls it if a signal ends the process.
        started: when the run started, in seconds since 1970.
        run_id: the run's ID, also in its record.
        found: findings of earlier stages, for the report.
        announcements: what the run has said about its plans. A preview shows it, and the report has it.
        steps: what the run has done to the servers.
        stages: how far a deploy has come, and what its stages have changed.
        proof: the result of the verification, once there is one.
        preview: what a deploy would do, once a dry run has found that out.
        pending: the steps that another dry run has found.
        notes: lines for the user.
        last_record: the record that was written last; None if there is none yet.
        failure: the error that has ended the run, once it is recorded.
        keys: see `RunContext`.
        large_keys: see `RunContext`.
        down: see `RunContext`.
        stopping: the members that a previewed deploy would stop first. They seem to be stopped.
        unreachable: the members whose host has cost this run a time-out. Nobody connects to them again, or to `down`.
    """

    environment: Environment
    platform: Platform
    request: Request
    progress: Progress = no_progress
    warn: Callable[[str], object] = warn_on_stderr
    wording: Wording = str
    records: bool = True
    installed: Site | None = None
    require_lock: RequireLock = no_lock
    resources: ExitStack = field(default_factory=ExitStack)
    undo: Callable[[], None] | None = None
    started: float = field(default_factory=time.time)
    run_id: str = ""
    found: tuple[Finding, ...] = ()
    announcements: Announcements = field(default_factory=Announcements)
    steps: PhaseRecord = field(default_factory=PhaseRecord)
    stages: StageRecord = field(default_factory=StageRecord)
    proof: RunResult | None = None
    preview: Preview | None = None
    pending: list[object] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    last_record: RunRecord | None = None
    keys: KeyWatch = field(default_factory=KeyWatch)
    large_keys: dict[Seat, list[LargeKey]] = field(default_factory=dict, repr=False)
    failure: ShardwrightError | None = None
    down: frozenset[Seat] = frozenset()
    stopping: frozenset[Seat] = frozenset()
    unreachable: dict[Seat, Silence] = field(default_factory=dict)

    def __post_init__(self) -> None:
        """Give the run its id."""
        self.run_id = self.run_id or run_metadata.run_id(datetime.fromtimestamp(self.started, UTC))

    @property
    def verb(self) -> Verb:
        """The request's row in the table of verbs."""
        return verb_of(self.request)

    @property
    def site(self) -> Site:
        """The hosts or pods that the run installs on. Only for a run that has them."""
        assert self.installed is not None, f"{self.request.command} only talks to the servers"
        return self.installed

    def use(self, environment: Environment, platform: Platform) -> None:
        """Continue with another environment for the same places. The keys that were seen so far no longer count."""
        self.environment, self.platform = environment, platform
        self.keys = KeyWatch()
        self.large_keys = {}
        vars(self).pop("tls", None)

    def enter(self, stage: DeployStage) -> None:
        """Begin a stage of a deploy. A run that repeats earlier work, as a rebuild does, stays where it is."""
        if stage > self.stages.current:
            self.count_changes()
            self.stages.current = stage
            self.stages.begins(stage)

    def count_changes(self) -> None:
        """Bring `stages` up to date."""
        self.stages.count((place for place, _ in self.platform.changes()), self.steps.steps_by_host.elements())

    def look(self) -> None:
        """Read the hosts, if the run has logged in there. See `KeepsLook`."""
        if isinstance(self.installed, KeepsLook):
            self.installed.look()

    def find_servers(self) -> None:
        """Ask the platform for the servers' seats, if `cluster.yml` does not declare them.

        Raises:
            ShardwrightError: the platform can't look, or has no servers.
        """
        seats = self.platform.seats()
        if seats is not None:
            self.environment = replace(self.environment, seats=tuple(seats))

    def add_servers(self, running: Sequence[Seat]) -> None:
        """Count these as servers, too. Those that `cluster.yml` no longer declares still hold data."""
        mode = self.environment.mode
        if surplus := [seat for seat in running if seat not in mode.processes]:
            self.environment = replace(self.environment, seats=(*mode.servers.nodes, *mode.servers.spares, *surplus))

    def changed_hosts(self) -> frozenset[str]:
        """The hosts that the run has changed so far, or whose servers it has changed. For a preview: that it would."""
        hosts = {place for place, _ in self.platform.changes()} | self.steps.hosts | hosts_of_steps(self.pending)
        if (preview := self.preview) is not None:
            hosts |= {place.place for place in preview.places if place.changes}
            hosts |= hosts_of_steps(preview.recovery.steps)
            if preview.servers is not None:
                hosts |= hosts_of_steps(preview.servers.made.steps)
        return frozenset(hosts)

    def findings(self) -> tuple[Finding, ...]:
        """What is known apart from the servers' answers, for the report."""
        return (*self.found, *self.platform.findings())

    @property
    def mode(self) -> Mode:
        """The deployment that the spec describes, with the options of this run."""
        mode = self.environment.mode
        mode = mode.with_even_primaries() if self.request.rebalance_primaries else mode
        mode = mode.with_moving_replicas() if self.request.rebalance_replicas else mode
        return mode.with_primary(self.request.primary) if self.request.primary else mode

    @cached_property
    def tls(self) -> TlsConnector | None:
        """Opens encrypted connections; None if servers do not use TLS.

        Raises:
            SpecError: the certificates would not work.
        """
        certificates = self.environment.certificates
        if certificates is None:
            return None
        tls = self.environment.spec.tls
        plain = tls is not None and tls.plain
        return TlsConnector(self.platform.connect, certificates, self.environment.addresses, plain=plain)

    @property
    def connect(self) -> Connect | None:
        """Opens connections to servers; None: plain TCP."""
        return self.tls.open if self.tls is not None else self.platform.connect

    def open_stream(self, seat: Seat) -> socket.socket:
        """Open a stream to the server at `seat`, without logging in.

        Raises:
            OSError: the server can't be reached.
        """
        endpoint = self.environment.addresses.endpoint(seat)
        if self.connect is not None:
            return self.connect(seat, endpoint, CONNECT_SECONDS)
        return socket.create_connection((endpoint.host, endpoint.port), CONNECT_SECONDS)

    def open_transport(self, login: Login | None) -> RespTransport:
        """Make a transport that logs in with only this login; None: that does not log in. The caller closes it."""
        from shardwright.adapters.resp import RespTransport  # redis-py is slow to import

        skipped = {seat: Silence(seat, "unreachable", "it is down") for seat in self.down}
        skipped |= {seat: Silence(seat, "refused", "the deploy would stop it first") for seat in self.stopping}
        return RespTransport(
            self.environment.addresses, login, connect=self.connect, silences=skipped | self.unreachable
        )

    def transport(self) -> RespTransport:
        """Make a transport that logs in as the spec says. The caller closes it."""
        return self.open_transport(self.environment.spec.security.login)

    @contextmanager
    def rotation(self) -> Iterator[Rotation]:
        """Provide what changes passwords in this run. Its `main` is the run's transport.

        Hosts that were left out keep files with the old password. So servers accept that password until these hosts
        take part again.
        """
        platform, security = self.platform, self.environment.spec.security
        # A plan in a file may be for `apply`, which leaves the sidecars as they are.
        if self.verb.installs and self.request.restart and self.request.plan is None and self.request.out is None:
            security = replace(security, ends_sidecar=True)
        places = self.preview.places if self.preview is not None else ()
        main = self.transport()
        try:
            yield Rotation(
                security,
                main,
                self.open_transport,
                writes_files=platform.writes_files,
                retires=not platform.left_out,
                begun=self.steps.passwords_changed,
                require_lock=self.require_lock,
                allowed=self.request.allow,
                revokes=self.request.command in (Command.DEPLOY, Command.APPLY, Command.PLAN),
                user_record=platform.user_record,
                caught_up=[seat for place in places for seat in place.caught_up],
            )
        finally:
            main.close()

    @contextmanager
    def context(self) -> Iterator[RunContext]:
        """Provide the `RunContext` that the methods of a mode work with."""
        with self.rotation() as rotation:
            context = RunContext(
                rotation.main,
                RealClock(),
                self.platform.prober,
                self.environment.spec.security,
                self.request.allow,
                self.progress,
                self.platform.supervisor,
                self.request.restart,
                rotation,
                self._renewal(rotation.main),
                self._tls_change(rotation.main),
                self.request.bandwidth,
                record=self.steps,
                require_lock=self.require_lock,
                left_out=self.platform.left_out,
                down=self.down,
                deep=self.request.deep,
                keys=self.keys,
                large_keys=self.large_keys,
                guarded=self._is_guarded,
                is_starting=self.platform.is_starting,
                announcer=self._announce,
            )
            rotation.announce = context.announce
            yield context

    def _announce(self, steps: Sequence[Step], context: RunContext) -> None:
        servers, sharded = self.environment.servers, self.environment.spec.mode.sharded
        seats = [seat for seat in (*servers.nodes, *servers.spares) if seat not in self.down]
        self.announcements.add(steps, seats, context, sharded=sharded)
        if steps and self.request.from_backup is None:  # a rebuild has its own settings and users, on new servers
            self.announcements.give(self.announcements.replaced.warnings(steps, servers, self.platform, context))

    @property
    def _is_guarded(self) -> bool:
        # A plan in a file must have the same steps for `deploy` as for `apply`.
        if self.request.plan is not None or self.request.out is not None:
            return False
        sees_all_hosts = self.installed is not None and not self.platform.left_out
        return sees_all_hosts and HazardKind.TAKE_OVER not in self.request.allow

    def _renewal(self, transport: Transport) -> CertificateRenewal | None:
        """Return what renews the servers' certificates; None if they have none."""
        certificates, tls = self.environment.certificates, self.environment.spec.tls
        if certificates is None or tls is None or self.tls is None:
            return None
        from shardwright.members.security.control.certificate_renewal import CertificateRenewal  # slow to import

        platform = self.platform
        return CertificateRenewal(
            certificates,
            self.tls.served,
            transport,
            RealClock(),
            platform.writes_files,
            tls=tls,
            guards=platform.try_guards,
            needing_restart=platform.with_old_certificate_files,
        )

    def _tls_change(self, transport: Transport) -> TlsChange | None:
        """Return what changes the ports and the encryption of running servers.

        None if the verb only reads, or if the servers must be stopped for that.
        """
        if self.verb.only_reads or not self.environment.spec.platform.changes_ports_live:
            return None
        from shardwright.adapters.resp import RespTransport
        from shardwright.members.security.control.tls_change import TlsChange

        assert isinstance(transport, RespTransport)
        served = self.tls.served if self.tls is not None else None
        wanted = self.environment.blueprints.configurations
        return TlsChange(transport, RealClock(), wanted, transport.reconnect, served, self.platform.writes_files)

    def take_lock(self) -> None:
        """Keep other runs out until this one ends. What was seen before that may have changed since."""
        self.found += self.resources.enter_context(self.locked())

    @contextmanager
    def locked(self) -> Iterator[tuple[Finding, ...]]:
        """Hold the cluster's lock, if this run has to take it. Provides the warnings about the lock.

        Raises:
            PlanError: ``locked``.
        """
        lock = self.platform.lock
        if lock is None:
            yield ()
            return
        warned = lock.take()
        self.require_lock = lock.require
        try:
            yield warned
        finally:
            self.require_lock = no_lock
            lock.release()

    def worded(self, text: str) -> str:
        """Return the text with the options of this front end, and with this environment in its commands."""
        return self.environment.worded(self.wording(text))

    def told(self, report: Report) -> Report:
        """Return the report, in the words of this front end and this environment."""
        return report.worded(self.worded)


Stage = Callable[[Session], None]
"""One part of a run. It raises `ShardwrightError` to end the run."""
NewSession = Callable[[Environment, Platform], Session]
"""Makes the session of a run, once its platform is there."""
