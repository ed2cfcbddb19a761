"""`RestartNeeds`: finds out from the hosts how servers were started, and which of them need a restart.

It asks the hosts once per run. After that, the process ID of a server tells whether it has restarted. A server gets its
whole file before a run restarts it, so a newer process counts as up to date.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.zones import ZONE
from shardwright.members.settings.due_defaults import due_defaults
from shardwright.members.settings.restart_needs import (
    dropped_settings,
    is_same_process,
    reasons_by_host,
    settings_to_read,
)
from shardwright.members.settings.wanted import Wanted
from shardwright.model.seat import Seat
from shardwright.model.servers import Settings
from shardwright.model.start_state import StartState, storage_losses
from shardwright.model.wire import Silence
from shardwright.ports import TIMEOUT, Supervisor, Transport
from shardwright.server.fork_memory import Fork, fork_in_pod, fork_on_host
from shardwright.server.replies import parse_settings


@dataclass
class RestartNeeds:
    """What a run knows about the processes of the servers.

    Attributes:
        starts: how each server was started.
        told: the settings that servers run with.
        refused: servers and settings that they refused to change live.
        restarted: servers that the run has restarted.
    """

    starts: Mapping[Seat, StartState] = field(default_factory=dict)
    told: Mapping[Seat, Mapping[str, str]] = field(default_factory=dict)
    refused: set[tuple[Seat, str]] = field(default_factory=set)
    restarted: set[Seat] = field(default_factory=set)

    def outdated(self, topology: Wanted, views: Mapping[Seat, ObservedServer]) -> dict[Seat, tuple[str, ...]]:
        """The servers that need a restart, with the reasons as text."""
        found: dict[Seat, tuple[str, ...]] = {}
        for seat, start in self.starts.items():
            if seat in views:
                reasons = reasons_by_host(topology, views[seat], start, self.told.get(seat, {}))
                if is_same_process(start, views[seat]):
                    reasons += tuple(
                        f"it refused to change {name} live" for e, name in sorted(self.refused) if e == seat
                    )
                elif (start.oversized or start.lower_limit) and seat not in self.restarted:
                    reasons = ("it may still have its old limit on memory",)  # a container restarts within its pod
                if reasons:
                    found[seat] = reasons
        return found

    @property
    def memory(self) -> dict[Seat, int]:
        """Available memory in bytes on the host of each server, if known."""
        return {seat: start.memory for seat, start in self.starts.items() if start.memory}

    def forks(self, views: Mapping[Seat, ObservedServer]) -> dict[Seat, Fork]:
        """The memory that each server needs for a fork, and where it takes it."""
        forks = {}
        for seat, view in views.items():
            start = self.starts.get(seat, StartState(pid=0))
            if start.pod_memory is None:
                forks[seat] = fork_on_host(seat, view.load, start.fork_room)
            else:
                forks[seat] = fork_in_pod(seat, view.load, *start.pod_memory)
        return forks

    @property
    def own_settings(self) -> dict[Seat, dict[str, str]]:
        """The zone of each server whose file has one, or had one. Adopted servers keep theirs."""
        starts = {seat: start for seat, start in self.starts.items() if ZONE in start.lines or ZONE in start.named}
        return {seat: {ZONE: start.lines.get(ZONE, "")} for seat, start in starts.items()}

    @property
    def storage_losses(self) -> dict[Seat, str]:
        """The servers that would come back without their data files, and why."""
        return storage_losses(self.starts)

    @property
    def unmanaged(self) -> frozenset[Seat]:
        """The servers that no deploy had started when their hosts were checked."""
        return frozenset(seat for seat, start in self.starts.items() if start.old_runner)

    @property
    def same_program(self) -> frozenset[Seat]:
        """The servers that a restart would give the program that they run."""
        return frozenset(
            seat for seat, start in self.starts.items() if not (start.replaced or start.old_runner or start.pulls)
        )

    def only(self, nodes: Collection[str]) -> Self:
        """Limit this to `nodes`, given as text. All other servers count as up to date."""
        return replace(self, starts={e: start for e, start in self.starts.items() if str(e) in nodes})

    def restart_applies(self, seat: Seat) -> bool:
        """Whether a restart may apply a setting that this server refuses to change live."""
        return seat in self.starts and self.starts[seat].rewritten


def ask_hosts(
    topology: Wanted, views: Mapping[Seat, ObservedServer], supervisor: Supervisor, transport: Transport
) -> tuple[Settings, Mapping[Seat, StartState], Mapping[Seat, Mapping[str, str]]]:
    """Ask the hosts how their servers were started.

    Returns:
        The settings that no file has any more, with their defaults, and the `due_defaults`; how each server was started;
        and the settings that servers run with, as far as they must be compared.
    """
    starts = supervisor.started()
    default = dropped_settings(topology, views, starts)
    starts = {
        e: replace(_with_run_id(start, views.get(e)), lines={**default, **start.lines}) for e, start in starts.items()
    }
    found = {seat: names for seat, names in settings_to_read(starts).items() if seat in views}
    answers = transport.ask({e: (("CONFIG", "GET", *names),) for e, names in found.items()}, timeout=TIMEOUT)
    told = {e: parse_settings(answer[0]) for e, answer in answers.items() if not isinstance(answer, Silence)}
    due = {} if topology.by_host else due_defaults(topology, views, starts)  # see `due_by_host`
    return (*default.items(), *due.items()), starts, told


def _with_run_id(start: StartState, view: ObservedServer | None) -> StartState:
    """Identify the process by its run ID if its process ID is unknown."""
    return start if start.pid or view is None else replace(start, run_id=view.run_id)
