"""`RunContext`: the connections, options and helpers of a run, in both modes."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from shardwright.members.applied_phases import PhaseRecord
from shardwright.members.phase_frame import PhaseFrame
from shardwright.members.phase_words import PhaseWords
from shardwright.members.replication.key_watch import KeyWatch
from shardwright.members.security.control.password_rotation import Rotation
from shardwright.model.drift import Drift
from shardwright.model.plan import Phase, Step, steps_of
from shardwright.model.progress import Progress, no_progress
from shardwright.model.report import Finding
from shardwright.model.saved_plan import SavedPlan
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import BusProber, Clock, RequireLock, Supervisor, Transport, no_lock
from shardwright.spec.model import Security
from shardwright.waiting import WORK_PAUSE, Wait

if TYPE_CHECKING:
    from shardwright.members.replication.control.large_keys import LargeKey
    from shardwright.members.security.control.certificate_renewal import CertificateRenewal
    from shardwright.members.security.control.tls_change import TlsChange


@dataclass(frozen=True, slots=True)
class RunContext:
    """The connections, options and helpers of a run.

    Attributes:
        transport: sends commands to the servers.
        clock: tells the time and waits.
        prober: tests the cluster bus ports between hosts.
        security: users and passwords.
        allowed: the hazards that the user allowed by name.
        progress: is told about each phase.
        supervisor: restarts servers. Without it, nothing is restarted.
        restart: whether to restart servers. If not, the run only finds out which of them need it.
        rotation: changes passwords.
        certificates: renews certificates.
        tls: changes ports and encryption.
        bytes_per_second: limit for all slot migrations together; None for no limit.
        record: what the run has done to the servers.
        require_lock: fails if the run has lost its lock.
        left_out: hosts that the run does not change.
        down: the servers, Sentinels and proxies that the run goes on without. See `app.down_members`.
        deep: whether to compare every key of each replica with its primary, and to measure it; not only a sample.
        look_again: asks for another run after so many seconds. Without it, this run waits for that time itself.
        keys: remembers the keys that the run has seen. The proof fails if they are gone.
        large_keys: what the search before a move has found on each source. A run plans several times, but searches once.
        after_phase: see `PhaseFrame`.
        guarded: whether guards are known to have started all servers. They undo some settings that a killed run leaves.
        is_starting: see `Platform.is_starting`.
        announcer: see `announce`.
        words: see `PhaseFrame`.
    """

    transport: Transport
    clock: Clock
    prober: BusProber | None = None
    security: Security = field(default=Security(), repr=False)
    allowed: Collection[str] = ()
    progress: Progress = no_progress
    supervisor: Supervisor | None = None
    restart: bool = True
    rotation: Rotation | None = None
    certificates: CertificateRenewal | None = None
    tls: TlsChange | None = None
    bytes_per_second: float | None = None
    record: PhaseRecord = field(default_factory=PhaseRecord)
    require_lock: RequireLock = no_lock
    left_out: Collection[str] = ()
    down: frozenset[Seat] = frozenset()
    deep: bool = False
    look_again: Callable[[float], object] | None = None
    keys: KeyWatch = field(default_factory=KeyWatch)
    large_keys: dict[Seat, list[LargeKey]] = field(default_factory=dict, repr=False)
    after_phase: Callable[[Phase], object] | None = None
    guarded: bool = True
    is_starting: Callable[[], bool] = bool
    announcer: Callable[[Sequence[Step], RunContext], object] | None = None
    words: PhaseWords = field(default_factory=PhaseWords)

    @property
    def frame(self) -> PhaseFrame:
        """The frame in which this run carries out a phase."""
        return PhaseFrame(self.require_lock, self.progress, self.record, self.after_phase, self.words, self.clock.now)

    def with_open_servers(self) -> RunContext:
        """The context while servers await their first password. A run that leaves hosts out must close none by a restart."""
        return self if self.rotation is None or self.rotation.retires else replace(self, restart=False)

    def for_saved_plan(self, saved: SavedPlan) -> RunContext:
        """The context in which `saved` was made. The hosts were not asked, and restarts may have been forbidden."""
        return replace(self, supervisor=None, restart=self.restart and bool(saved.restarts))

    def announce(self, steps: Sequence[Step]) -> None:
        """Warn of what clients will notice of these steps. Call it before the first of them is taken."""
        if self.announcer is not None:
            self.announcer(steps, self)

    def extend_while_starting(self, wait: Wait) -> None:
        """Let the limit of a wait for silent servers count from the end of their start."""
        if wait.waited >= WORK_PAUSE and self.is_starting():
            wait.extend()

    def encryption_phases(self, seats: Sequence[Seat]) -> tuple[Phase, ...]:
        """The phases of `change_encryption`."""
        seats = self._managed(seats)
        changes = [change for change in (self.certificates, self.tls) if change is not None]
        return tuple(phase for change in changes for phase in change.forecast(seats))

    def encryption_findings(self, seats: Sequence[Seat]) -> tuple[Finding, ...]:
        """Findings about the servers' certificates, ports and encryption; none if `cluster.yml` has no TLS."""
        return self.certificates.findings(seats) if self.certificates is not None else ()

    def status_certificates(self, answering: Iterable[Seat], silences: Iterable[Silence]) -> tuple[Finding, ...]:
        """Like `encryption_findings`. Of silent servers it asks only those whose TLS is the reason, so it never waits."""
        refusing = (silence.seat for silence in silences if silence.reason == "tls-refused")
        return self.encryption_findings((*answering, *refusing))

    def encryption_drift(self, seats: Sequence[Seat]) -> tuple[Drift, ...]:
        """The servers that have not loaded the certificates of `cluster.yml`; none if it has no TLS."""
        return self.certificates.drift(seats) if self.certificates is not None else ()

    def change_encryption(self, seats: Sequence[Seat], reviewed: Collection[str] | None = None) -> None:
        """Make running servers load new certificates, and change their ports and encryption.

        `reviewed` has the steps of a saved plan. If one is missing there, its change is not made.

        Raises:
            ApplyError: ``tls-not-renewed`` or ``tls-not-changed``.
        """
        seats = self._managed(seats)
        for change in (self.certificates, self.tls):
            if change is None:
                continue
            if reviewed is not None and any(str(step) not in reviewed for step in steps_of(change.forecast(seats))):
                return
            self.require_lock()
            change.apply(seats, self.frame)

    def _managed(self, seats: Sequence[Seat]) -> Sequence[Seat]:
        """Leaves out servers that wait for their takeover: they can't read our certificates."""
        if self.tls is None or self.certificates is None or self.supervisor is None:
            return seats
        starts = self.supervisor.started()
        return [seat for seat in seats if seat not in starts or not starts[seat].old_runner]

    @contextmanager
    def recording_rotation(self) -> Iterator[None]:
        """Record the password changes that are made inside this context, even if it ends with an error."""
        known = len(self.rotation.record.phases) if self.rotation is not None else 0
        try:
            yield
        finally:
            if self.rotation is not None and (phases := self.rotation.record.phases[known:]):
                self.record.extend(phases)
                self.record.passwords_changed = True
