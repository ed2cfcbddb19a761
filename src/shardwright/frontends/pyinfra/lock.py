"""The cluster's lock (`platforms.hosts.control.lock`), taken over pyinfra's connection to the first host."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from paramiko import SSHException
from pyinfra.api.host import Host
from pyinfra.api.state import State

from shardwright.errors import ObservationError
from shardwright.model.report import Finding, Severity
from shardwright.platforms.hosts.bootstrap import COMMAND
from shardwright.platforms.hosts.control import lock
from shardwright.platforms.hosts.control.lock import HeldLock
from shardwright.platforms.hosts.script_errors import subject
from shardwright.spec.model import HostSpec

if TYPE_CHECKING:
    from shardwright.frontends.pyinfra.run_state import Run


class PyinfraLock:
    """`ports.Lock` of one run. It is on the first host of the spec that can be reached, whatever `--limit` says.

    Otherwise, runs with different limits would not exclude one another. The lock is held until the process ends.
    """

    def __init__(self, state: State, run: Run) -> None:
        self._state, self._run = state, run
        self._held: HeldLock | None = None

    def take(self) -> tuple[Finding, ...]:
        """See `ports.Lock.take`.

        Raises:
            ObservationError: ``lock-failed`` or ``sudo-refused``.
        """
        host, missed = self._place()
        spec = self._run.hosts[host.data.shardwright_host].spec
        self._held = hold(host, spec, self._run.environment.spec.name)
        if self._held is None:
            text = "flock is missing there: nothing prevents two deploys at the same time"
            return (Finding("no-lock", Severity.WARNING, spec.name, text),)
        if missed:
            gone = ", ".join(missed)
            text = (
                f"the lock is on {spec.name}, as {gone} can't be reached: a second run that reaches it would not wait"
            )
            return (Finding("lock-elsewhere", Severity.WARNING, spec.name, text),)
        return ()

    def require(self) -> None:
        """See `ports.Lock.require`."""
        if self._held is not None:
            self._held.require()

    def release(self) -> None:
        """See `ports.Lock.release`."""
        if self._held is not None:
            self._held.release()
            self._held = None

    def _place(self) -> tuple[Host, list[str]]:
        """The host that holds the lock, and the names of earlier hosts that can't be reached."""
        known = {h.data.shardwright_host: h for h in self._state.inventory}
        missed: list[str] = []
        for spec in self._run.environment.spec.hosts:
            host = known[spec.name]
            if not host.connected:
                host.connect("for the lock", show_errors=False)
                self._run.hosts[spec.name].errors = ()
            if host.connected:
                return host, missed
            missed.append(spec.name)
        raise LookupError("no host is connected")


def hold(host: Host, spec: HostSpec, cluster: str) -> HeldLock | None:
    """Takes the cluster's lock on `host`; returns None if the host has no `flock`.

    Raises:
        PlanError: ``locked``, with the run that holds it.
        ObservationError: ``lock-failed``.
    """
    program = lock.lock_program(spec, cluster)
    session = lock.lock_locally(program) if spec.connect == "@local" else _remote(host, spec, program)
    return lock.require_lock(session, subject(spec), cluster)


def _remote(host: Host, spec: HostSpec, program: str) -> HeldLock:
    connector: Any = host.connector
    try:
        channel = connector.client.get_transport().open_session(timeout=lock.ANSWER_SECONDS)
        channel.settimeout(lock.ANSWER_SECONDS)
        channel.exec_command(COMMAND)
    except (OSError, EOFError, SSHException) as error:
        text = f"{subject(spec)}: the lock could not be taken ({error})"
        raise ObservationError("lock-failed", text, hint="check that ssh to this host works, then run again") from error
    return HeldLock(channel, program)
