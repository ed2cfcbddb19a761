"""`Session`: creates everything that one run works with, and writes its record. Every use case takes one.

A front end provides the environment, the platform (how hosts and servers are reached), and the options.
"""

from __future__ import annotations

import socket
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from shardwright.adapters import run_metadata
from shardwright.adapters.bounded_stream import Connect
from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.adapters.tls_stream import TlsConnector
from shardwright.app import run_outcome
from shardwright.app.environment import Environment
from shardwright.errors import ShardwrightError
from shardwright.model.login import Login
from shardwright.model.option_words import Wording, for_environment
from shardwright.model.plan import Phase, worded
from shardwright.model.progress import Progress, no_progress
from shardwright.model.report import Finding, Report
from shardwright.model.run import Command, RunRecord, Verdict
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.modes.applied_phases import PhaseRecord
from shardwright.modes.mode import Mode, RunResult
from shardwright.modes.run_context import RunContext
from shardwright.modes.security.control.password_rotation import Rotation
from shardwright.platforms.platform import Platform
from shardwright.ports import RequireLock, Transport, no_lock
from shardwright.report import files as report_files
from shardwright.report import ledger

if TYPE_CHECKING:
    from shardwright.backups.control.set_reader import SetReader
    from shardwright.modes.security.control.certificate_renewal import CertificateRenewal
    from shardwright.modes.security.control.tls_change import TlsChange

CONNECT_SECONDS = 15.0


@dataclass(frozen=True, slots=True)
class Options:
    """The options of a run, in addition to the spec.

    Attributes:
        allow: names of allowed hazards.
        restart: whether servers may be restarted if that is needed and safe.
        bytes_per_second: limit for the data that slot moves, backups and restores send; None: no limit.
        even_primaries: whether to spread primaries evenly.
        primary: the server that must be the primary after the run; empty: any server.
        saved_plan: a saved plan that this run carries out.
        reports: directory of the records, on the control machine.
        identity: the private key that decrypts backups.
        signers: the keys that are trusted to sign backups; None: backups need no signature.
        lost_from: the backup from which a deploy restores lost shards; None: it restores none.
        server: the program on this machine that reads snapshots; None: the bundled engine.
    """

    allow: tuple[str, ...] = ()
    restart: bool = True
    bytes_per_second: float | None = None
    even_primaries: bool = False
    primary: str = ""
    saved_plan: SavedPlan | None = None
    reports: Path = Path("reports")
    identity: Path | None = None
    signers: Path | None = None
    lost_from: SetReader | None = None
    server: Path | None = None


Progresses = Callable[[], AbstractContextManager[Progress]]
"""Provides the receiver of progress events."""


def _to_stderr(text: str) -> None:
    print(f"warning: {text}", file=sys.stderr, flush=True)


def _nobody() -> AbstractContextManager[Progress]:
    return nullcontext(no_progress)


@dataclass
class Session:
    """One run on one environment.

    Attributes:
        environment: the environment that the run works on.
        platform: how hosts and servers are reached, and what is known about the hosts.
        command: the command that the user gave.
        options: the options that the user gave.
        progress: returns a context manager, which provides the receiver of progress events.
        started: when the run started, in seconds since 1970.
        run_id: the run's ID, also in its record.
        admitted: steps that were done before this session, in the words of plans: password steps, or a restore.
        found: findings from before this session, for its report.
        admitting: password phases that this run does before files are written.
        steps: what the run does to the servers after that.
        last_record: the record that was written last; None if there is none yet.
        warn: called with warnings that are not part of the result.
        wording: replaces options in the text of errors by those of the front end.
        require_lock: fails if the run has lost its lock. A front end that takes the lock itself sets it.
    """

    environment: Environment
    platform: Platform
    command: Command
    options: Options = field(default_factory=Options)
    progress: Progresses = _nobody
    started: float = field(default_factory=time.time)
    run_id: str = ""
    admitted: tuple[str, ...] = ()
    found: tuple[Finding, ...] = ()
    admitting: list[Phase] = field(default_factory=list)
    steps: PhaseRecord = field(default_factory=PhaseRecord)
    last_record: RunRecord | None = None
    warn: Callable[[str], object] = _to_stderr
    wording: Wording = str
    require_lock: RequireLock = no_lock
    _failure: ShardwrightError | None = None

    def __post_init__(self) -> None:
        """Give the run its id."""
        self.run_id = self.run_id or run_metadata.run_id(datetime.fromtimestamp(self.started, UTC))

    def find_servers(self, progress: Progress) -> None:
        """Ask the platform for the servers' seats, if `cluster.yml` does not declare them.

        A platform that starts servers itself does so here.

        Raises:
            ShardwrightError: the platform can't look, or its servers do not start.
        """
        seats = self.platform.seats(progress)
        if seats is not None:
            self.environment = replace(self.environment, seats=tuple(seats))

    @property
    def mode(self) -> Mode:
        """The deployment that the spec describes, with the options of this run."""
        mode = self.environment.mode
        mode = mode.with_even_primaries() if self.options.even_primaries else mode
        return mode.with_primary(self.options.primary) if self.options.primary else mode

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
        return RespTransport(self.environment.addresses, login, connect=self.connect)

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
        main = self.transport()
        try:
            yield Rotation(
                security,
                main,
                self.open_transport,
                writes_files=platform.writes_files,
                retires=not platform.left_out,
                begun=bool(self.admitted or self.admitting),
                require_lock=self.require_lock,
            )
        finally:
            main.close()

    @contextmanager
    def context(self, progress: Progress = no_progress) -> Iterator[RunContext]:
        """Provide the `RunContext` that the methods of a mode work with."""
        with self.rotation() as rotation:
            yield RunContext(
                rotation.main,
                RealClock(),
                self.platform.prober,
                self.environment.spec.security,
                self.options.allow,
                progress,
                self.platform.supervisor,
                self.options.restart,
                rotation,
                self._renewal(rotation.main),
                self._tls_change(rotation.main),
                self.options.bytes_per_second,
                record=self.steps,
                require_lock=self.require_lock,
                left_out=self.platform.left_out,
            )

    def _renewal(self, transport: Transport) -> CertificateRenewal | None:
        """Return what renews the servers' certificates; None if they have none."""
        certificates, tls = self.environment.certificates, self.environment.spec.tls
        if certificates is None or tls is None or self.tls is None:
            return None
        from shardwright.modes.security.control.certificate_renewal import CertificateRenewal  # slow to import

        return CertificateRenewal(
            certificates, self.tls.served, transport, RealClock(), self.platform.writes_files, tls=tls
        )

    def _tls_change(self, transport: Transport) -> TlsChange | None:
        """Return what changes the ports and the encryption of running servers; None for pods, which must be stopped."""
        if self.environment.spec.kubernetes is not None:
            return None
        assert isinstance(transport, RespTransport)
        from shardwright.modes.security.control.tls_change import TlsChange

        served = self.tls.served if self.tls is not None else None
        wanted = self.environment.blueprints.configurations
        return TlsChange(transport, RealClock(), wanted, transport.reconnect, served, self.platform.writes_files)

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

    def count(self, error: ShardwrightError) -> None:
        """Complete an error that ends the run: reword it for the user, and add the changes before it, if known."""
        error.reword(self.wording)
        error.reword(for_environment(self.environment.place))
        error.done = self.steps.words
        places = (f"{place}: {text}" for place, text in self.platform.changes())
        counted = (*places, *self.admitted, *worded(self.admitting), *error.done)
        error.changes = counted if counted or not self.platform.unsure else None

    def told(self, report: Report) -> Report:
        """Return the report, with this environment in the commands of its hints."""
        return report.worded(for_environment(self.environment.place))

    def record(self, ended: RunResult | ShardwrightError | None) -> RunRecord:
        """Write the report files and the ledger's line for a run that ends now.

        Args:
            ended: the proof or the error that the run ended with; None if it did its work and there is nothing to
                verify.

        Raises:
            ApplyError: ``reports-not-writable`` or ``ledger-locked``.
        """
        if isinstance(ended, ShardwrightError):
            self.count(ended)
        report = self.told(ended.report) if ended is not None and not isinstance(ended, ShardwrightError) else None
        record = run_outcome.finish_record(self._done(report), ended)
        report_files.write_reports(self.options.reports, report, record)
        if note := ledger.append(self.options.reports, record):
            self.warn(note)
        self.last_record = record
        return record

    def _done(self, report: Report | None) -> RunRecord:
        """Return the record with all that the session knows. Only how the run ended is missing."""
        warnings = [f"{p.path}: {p.found} [{p.code}]" for p in self.environment.warnings]
        return RunRecord(
            run_id=self.run_id,
            cluster=self.environment.spec.name,
            command=self.command,
            started=run_metadata.started(datetime.fromtimestamp(self.started, UTC)),
            seconds=round(time.time() - self.started, 1),
            actor=run_metadata.actor(),
            tool_version=run_metadata.tool_version(),
            verdict=Verdict.DONE,
            exit_code=0,
            spec_sha256=self.environment.sha256,
            host_changes=tuple(self.platform.changes()),
            steps=(*self.admitted, *worded(self.admitting)),
            warnings=(*warnings, *self.platform.warnings(report)),
            unsure=self.platform.unsure,
        )

    def fail(self, error: ShardwrightError) -> None:
        """Write the record of a run that fails with `error`, only once. A proof before that does not count.

        If the record can't be written, `error` says so in its context, and stays the error of the run.
        """
        if error is self._failure:
            return
        self._failure = error
        try:
            self.record(error)
        except ShardwrightError as unwritable:
            error.context["record"] = f"not written: {unwritable.message}"
