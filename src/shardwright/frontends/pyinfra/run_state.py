"""The state of one run: its session, and data that operations share. pyinfra has no place for these.

Each pyinfra `State` has one `Run`. Operations on several hosts write to it at the same time, each only to the entry of
its own host.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, cast
from weakref import WeakKeyDictionary

from pyinfra.api.host import Host
from pyinfra.api.state import State
from pyinfra.context import ctx_host, ctx_state

from shardwright.app.environment import Environment
from shardwright.app.hosts.hosts_over_ssh import through_hosts
from shardwright.app.run_and_record import Done
from shardwright.app.session import Options, Session
from shardwright.errors import ShardwrightError
from shardwright.frontends.pyinfra.connections import PyinfraConnections
from shardwright.model.drill import DrillKind, DrillTarget
from shardwright.model.run import Command
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.changes.batch_limits import LOCK_WAIT_SECONDS
from shardwright.platforms.hosts.changes.prune_engines import KEPT
from shardwright.platforms.hosts.control.bus_prober import ShellProber
from shardwright.platforms.hosts.control.compare import merged_drift
from shardwright.platforms.hosts.control.host_access import HostAccess, HostInspection
from shardwright.platforms.hosts.control.host_fault import HostFault
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.supervisor import HostsSupervisor, ObservedHost
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.platforms.hosts.state.host_findings import HostSummary, host_notes
from shardwright.platforms.platform import Platform
from shardwright.ports import Fault, Lock
from shardwright.report import terminal
from shardwright.spec.model import HostSpec

if TYPE_CHECKING:
    from shardwright.app.backup.create import BackupOptions
    from shardwright.app.restore.rebuild import Rebuild


@dataclass
class HostResult(HostInspection):
    """One host in this run, and its errors."""

    errors: tuple[ShardwrightError, ...] = ()


@dataclass
class Run:
    """One run over all hosts of an environment.

    Attributes:
        environment: the environment.
        hosts: host name in the spec to its result.
        state: pyinfra's state; None in a run that connects to no host.
        started: seconds since 1970.
        command: the command of the run; None for pyinfra's own commands.
        options: the options that all front ends have.
        apt_lock_wait: seconds to wait while another process installs packages.
        with_data: whether a removal also deletes the data.
        keep: number of unused versions that `prune` keeps.
        drill: what a drill breaks; None if the run is not a drill.
        drill_target: name of the target; empty to let the drill choose.
        backup: the backup that this run makes; None if it makes none.
        rebuild: the backup that this deploy restores; None if it restores none.
        lock: the cluster's lock, once it is taken.
        undo: repairs what a drill broke; must be called before the process ends. None if nothing is broken.
        done: result of the operation that forms or checks the cluster.
        error: the error that ended the run. Without one, a failed run exits with `exit_code` (1: not proved).
        warned: whether the warnings about hosts were printed.
        ended: whether the final message was printed.
    """

    environment: Environment
    hosts: dict[str, HostResult]
    state: State | None = None
    started: float = field(default_factory=time.time)
    command: Command | None = None
    flags: list[str] = field(default_factory=list)
    verbs: set[Command] = field(default_factory=set)
    options: Options = field(default_factory=Options)
    apt_lock_wait: int = LOCK_WAIT_SECONDS
    with_data: bool = False
    keep: int = KEPT
    drill: DrillKind | None = None
    drill_target: str = ""
    backup: BackupOptions | None = None
    rebuild: Rebuild | None = None
    lock: Lock | None = None
    undo: Callable[[], None] | None = None
    done: Done | None = None
    error: ShardwrightError | None = None
    exit_code: int = 1
    warned: bool = False
    ended: bool = False
    _open: ExitStack = field(default_factory=ExitStack)

    @classmethod
    def of(cls, environment: Environment, state: State | None = None) -> Run:
        """A new run."""
        return cls(environment, {h.name: HostResult(h) for h in environment.spec.hosts}, state)

    def use(self, environment: Environment) -> None:
        """Continues with another environment for the same hosts."""
        self.environment = environment
        for name in ("access", "session"):
            vars(self).pop(name, None)

    def require_lock(self) -> None:
        """See `ports.RequireLock`."""
        if self.lock is not None:
            self.lock.require()

    @cached_property
    def connections(self) -> PyinfraConnections:
        """The logins to the hosts."""
        return PyinfraConnections({h.data.shardwright_host: h for h in self.state.inventory} if self.state else {}, {})

    @cached_property
    def shell(self) -> HostShell:
        """Runs scripts on the hosts within `--limit`."""
        state = self.state
        included = {h.data.shardwright_host for h in state.inventory if state.is_host_in_limit(h)} if state else set()
        return HostShell(self.connections, self.hosts.keys() - included)

    @cached_property
    def access(self) -> HostAccess:
        """Access to the hosts."""
        return HostAccess(self.environment.spec, self.environment.blueprints, self.shell)

    @cached_property
    def session(self) -> Session:
        """The session for the use cases. Use it only after the options are read."""
        environment, platform = self._pods() if not self.hosts else (self.environment, self._hosts())
        return Session(
            environment,
            platform,
            self.command or Command.DEPLOY,
            self.options,
            lambda: closing(terminal.progress_to(sys.stderr)),
            self.started,
            admitted=self.rebuild.steps if self.rebuild else (),
            found=self.rebuild.findings if self.rebuild else (),
            require_lock=self.require_lock,
        )

    def _pods(self) -> tuple[Environment, Platform]:
        from shardwright.app.kubernetes.platform import open_pods  # runs on hosts don't need its imports

        deploys = self.command is Command.DEPLOY
        lock = deploys or self.command is Command.BACKUP
        return self._open.enter_context(
            open_pods(self.environment, lock=lock, restart=True, creates_pods=deploys, allowed=self.options.allow)
        )

    def _hosts(self) -> Platform:
        spec, shell = self.environment.spec, self.access.shell
        trust = HostPaths.trust_of(spec)
        return HostsPlatform(
            connect=through_hosts(spec, self.connections),
            prober=ShellProber(spec.hosts, self.environment.addresses, shell, self._bus_not_probed, trust),
            supervisor=HostsSupervisor(shell, self._looks),
            told=self._told,
            brings_files=True,
            notes=host_notes,
            compared=lambda: merged_drift(self.hosts.values()),
            breaks=self._fault,
        )

    @property
    def errors(self) -> tuple[ShardwrightError, ...]:
        """The errors of all hosts, in the order of the spec."""
        return tuple(e for r in self.hosts.values() for e in r.errors)

    def _told(self) -> Iterator[HostSummary]:
        return (result.summary for result in self.hosts.values())

    def _looks(self) -> tuple[ObservedHost, ...]:
        """The last inspection of each host. With these, a run without restarts needs no extra round trip."""
        return tuple(ObservedHost(r.spec, *r.seen) for r in self.hosts.values() if r.seen is not None)

    def _bus_not_probed(self, host: HostSpec, text: str) -> None:
        self.hosts[host.name].warn("bus-not-probed", text)

    def _fault(self, target: DrillTarget, seconds: float) -> Fault:
        fault = HostFault(target, seconds, self.hosts.values(), self.environment.spec, self.access.shell)
        return _UndoableFault(self, fault)


class _UndoableFault:
    """`ports.Fault` that is also repaired if a signal ends the run."""

    def __init__(self, run: Run, fault: Fault) -> None:
        self._run, self._fault = run, fault

    def strike(self) -> None:
        """See `ports.Fault.strike`."""
        self._run.undo = self.lift
        self._fault.strike()

    def lift(self) -> None:
        """See `ports.Fault.lift`."""
        self._fault.lift()
        self._run.undo = None


_RUNS: WeakKeyDictionary[State, Run] = WeakKeyDictionary()


def current_host() -> tuple[Host, State]:
    """Pyinfra's current host and state themselves, not the proxies that operations see."""
    return cast(Host, ctx_host.get()), cast(State, ctx_state.get())  # type: ignore[no-untyped-call]


def begin_run(state: State, environment: Environment) -> Run:
    """The run of this pyinfra state; created if there is none."""
    return _RUNS.setdefault(state, Run.of(environment, state))


def has_run(state: State) -> bool:
    """Whether this pyinfra state has a run."""
    return state in _RUNS


def run_of(state: State) -> Run:
    """The run that `begin_run` created.

    Raises:
        KeyError: the inventory was not loaded by `load_inventory`.
    """
    return _RUNS[state]
