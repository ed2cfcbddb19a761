"""`HostsPlatform`: the interface `platforms.platform.Platform` for hosts. Each front end passes in what it can do."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass

from shardwright.adapters.bounded_stream import Connect
from shardwright.errors import PlanError
from shardwright.model.drill import DrillTarget
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Report
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.state.host_findings import HostSummary, LeftOut, host_findings
from shardwright.ports import BusProber, Fault, Lock, Shell, Supervisor, UserRecord
from shardwright.server.fork_memory import fork_findings
from shardwright.server.host_drift import HostDrift

LIMITED = LeftOut("this run (--limit)", "run it again without --limit")
Notes = Callable[[Iterable[HostSummary], Report | None], Iterable[str]]


def _no_notes(told: Iterable[HostSummary], report: Report | None) -> Iterable[str]:  # noqa: ARG001 - as in `Notes`
    return ()


@dataclass(frozen=True, slots=True)
class HostsPlatform:
    """The hosts of one run.

    Attributes:
        connect: opens connections to servers; None: plain TCP.
        lock: keeps other runs out; None if the run already holds the lock or needs none.
        prober: tries to connect to bus ports from the hosts.
        supervisor: restarts servers; None if this run must not restart any.
        told: returns what the run knows of each host so far; empty if the run only talks to the servers.
        limited: how the report explains that some hosts were left out.
        brings_files: whether the run updates the files on the hosts that it includes.
        notes: makes the warnings about hosts for the record of the run: none, or `host_notes`.
        compared: returns the differences on the hosts; None if the run doesn't look for them.
        breaks: makes the fault with which a drill breaks hosts; None if this run can't break any.
        guards: lets the guards connect to servers with TLS; None if this run does not log in to the hosts.
        records_keys: writes the record of keys to the named hosts; None if this run does not log in to them.
        open_shell: logs in for a run without a site, which rarely needs to; None if it can't.
        user_record: see `Platform.user_record`.
    """

    connect: Connect | None = None
    lock: Lock | None = None
    prober: BusProber | None = None
    supervisor: Supervisor | None = None
    told: Callable[[], Iterable[HostSummary]] = tuple
    limited: LeftOut = LIMITED
    brings_files: bool = False
    notes: Notes = _no_notes
    compared: Callable[[], HostDrift] | None = None
    breaks: Callable[[DrillTarget, float], Fault] | None = None
    guards: Callable[[Collection[Seat]], Iterable[Finding]] | None = None
    records_keys: Callable[[Collection[str], str], Iterable[str]] | None = None
    open_shell: Callable[[], AbstractContextManager[Shell]] | None = None
    user_record: UserRecord | None = None

    @property
    def left_out(self) -> tuple[str, ...]:
        """See `Platform.left_out`."""
        return tuple(host.name for host in self.told() if not host.looked)

    @property
    def writes_files(self) -> bool:
        """See `Platform.writes_files`."""
        return self.brings_files and not self.left_out

    def seats(self) -> Iterable[Seat] | None:
        """None: `cluster.yml` declares them."""
        return None

    def findings(self) -> Iterable[Finding]:
        """See `Platform.findings`."""
        return host_findings(self.told(), self.limited)

    def client_findings(self, report: Report, *, wait: bool) -> Iterable[Finding]:  # noqa: ARG002 - as in `Platform`
        """See `Platform.client_findings`. Clients connect to the servers themselves, so only their hosts count."""
        hosts = tuple(self.told())
        yield from fork_findings(report, {name: rooms for host in hosts for name, rooms in host.memory})
        if lists := {host.name: host.admitted for host in hosts if host.admitted is not None}:
            from shardwright.platforms.hosts.firewall.member_lists import old_list_findings  # `status` reads no table

            yield from old_list_findings(report, lists)

    def silence_causes(self, names: Collection[str]) -> list[Finding]:  # noqa: ARG002 - as in `Platform`
        """None: the inspection of a host reports its silent file systems."""
        return []

    def unreached_data(self) -> None:
        """None: only the user knows whether a host that does not answer still has its data."""

    def is_starting(self) -> bool:
        """No: only Kubernetes tells that."""
        return False

    def with_old_certificate_files(self) -> Collection[str]:
        """None: a deploy replaces the files of running servers."""
        return ()

    def server_files(self, seats: Collection[Seat]) -> Mapping[Seat, str]:
        """See `Platform.server_files`."""
        starts = self.supervisor.started() if self.supervisor is not None else {}
        return {seat: starts[seat].file for seat in seats if seat in starts}

    def deployed_versions(self) -> Mapping[str, str]:
        """See `Platform.deployed_versions`."""
        return {host.name: host.deployed_by for host in self.told() if host.deployed_by}

    def keeps_files_aside(self) -> bool:
        """See `Platform.keeps_files_aside`."""
        return any(host.keeps_aside for host in self.told())

    def key_records(self) -> Iterable[str]:
        """See `Platform.key_records`."""
        return [host.key_record for host in self.told() if host.looked]

    def write_key_record(self, text: str) -> Iterable[str]:
        """See `Platform.write_key_record`."""
        hosts = [host.name for host in self.told() if host.looked]
        return self.records_keys(hosts, text) if self.records_keys is not None else ()

    def try_guards(self, seats: Collection[Seat]) -> Iterable[Finding]:
        """See `Platform.try_guards`."""
        if self.guards is None:
            return ()
        left_out = self.left_out
        return self.guards([seat for seat in seats if seat.host not in left_out])

    def changes(self) -> Iterable[tuple[str, str]]:
        """See `Platform.changes`."""
        return ((host.name, text) for host in self.told() for text in host.changes)

    @property
    def unsure(self) -> bool:
        """See `Platform.unsure`."""
        return any(host.unsure for host in self.told())

    def warnings(self, report: Report | None) -> Iterable[str]:
        """See `Platform.warnings`."""
        return self.notes(self.told(), report)

    def drift(self) -> HostDrift | None:
        """See `Platform.drift`."""
        return self.compared() if self.compared is not None else None

    def fault(self, target: DrillTarget, seconds: float) -> Fault:
        """See `Platform.fault`."""
        if self.breaks is None:
            text = f"{target} can't be broken from here"
            raise PlanError("drill-host-left-out", text, hint=f"shardwright drill {ENVIRONMENT}  breaks hosts")
        return self.breaks(target, seconds)
