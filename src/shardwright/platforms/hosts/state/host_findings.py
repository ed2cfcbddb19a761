"""Findings about the hosts of a run, for the report. They are the same for every front end. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from shardwright.model.report import Finding, Report, Severity
from shardwright.server.fork_memory import MemoryRoom

SKEW_SECONDS = 1.0
UNLOADED = "modules-unloaded"
"""The one code of a host's notes that is no warning."""


@dataclass(frozen=True, slots=True)
class HostSummary:
    """What a run knows of one host, as text.

    Attributes:
        name: the host's name in the spec.
        looked: whether the run has inspected the host.
        notes: warnings, as (code, text).
        clock: the host's clock minus ours and the possible error, in seconds; None if it was not read.
        changes: the changes made there, in order.
        restart_needed: (server, text) of each server that needs a restart, with what has changed.
        unsure: whether a change was started there and its outcome is unknown.
        faults: problems that exist now, whether or not a deploy would fix them.
        unseen: why the host could not be inspected; empty if nobody tried.
        memory: each server with the limits on its memory.
        key_record: see `HostState`.
        keeps_aside: whether a server keeps data files aside.
        deployed_by: see `Platform.deployed_versions`; empty if there is none.
        admitted: the sources that its kernel admits to the cluster's ports; None if it admits all, or we don't know.
    """

    name: str
    looked: bool
    notes: tuple[tuple[str, str], ...] = ()
    clock: tuple[float, float] | None = None
    changes: tuple[str, ...] = ()
    restart_needed: tuple[tuple[str, str], ...] = ()
    unsure: bool = False
    faults: tuple[Finding, ...] = ()
    unseen: str = ""
    memory: tuple[tuple[str, tuple[MemoryRoom, ...]], ...] = ()
    key_record: str = ""
    keeps_aside: bool = False
    deployed_by: str = ""
    admitted: tuple[str, ...] | None = None


@dataclass(frozen=True, slots=True)
class LeftOut:
    """How a front end explains that hosts were left out: `of` what, and a `hint` how to include them."""

    of: str
    hint: str


def host_findings(told: Iterable[HostSummary], left_out: LeftOut) -> Iterator[Finding]:
    """Findings for problems and warnings of hosts, for hosts that were left out, and for clocks that differ."""
    hosts = tuple(told)
    yield from (fault for host in hosts for fault in host.faults)
    for names, code, text in _notes(hosts):
        yield Finding(code, Severity.INFO if code == UNLOADED else Severity.WARNING, names, text)
    if missed := ", ".join(host.name for host in hosts if not host.looked):
        text = f"left out of {left_out.of}, so files, services and kernel settings were not looked at: {missed}"
        if reason := next((host.unseen for host in hosts if host.unseen), ""):
            text += f" ({reason})"
        yield Finding("host-left-out", Severity.WARNING, "hosts", text, left_out.hint)
    if apart := clock_skew({host.name: host.clock for host in hosts if host.clock is not None}):
        yield Finding("clock-skew", Severity.WARNING, "hosts", apart, "let chrony or systemd-timesyncd set the clocks")


def clock_skew(clocks: dict[str, tuple[float, float]]) -> str:
    """Names the two hosts whose clocks differ most; empty unless they certainly differ by more than a second.

    Args:
        clocks: by host, its clock minus ours and the possible error, both in seconds. The error grows with the time
            that it took to ask the host.
    """
    if len(clocks) < 2:
        return ""
    slow = min(clocks, key=lambda h: sum(clocks[h]))
    fast = max(clocks, key=lambda h: clocks[h][0] - clocks[h][1])
    surely = (clocks[fast][0] - clocks[fast][1]) - sum(clocks[slow])
    apart = clocks[fast][0] - clocks[slow][0]
    return f"the clock of {fast} is {apart:.1f} s ahead of that of {slow}" if surely > SKEW_SECONDS else ""


def _notes(hosts: Iterable[HostSummary]) -> Iterator[tuple[str, str, str]]:
    """Hosts, code and text of each warning. Hosts with the same warning are listed together."""
    found: dict[tuple[str, str], list[str]] = {}
    for host in hosts:
        for note in host.notes:
            found.setdefault(note, []).append(host.name)
    yield from ((", ".join(names), code, text) for (code, text), names in found.items())


def warning_lines(told: Iterable[HostSummary]) -> Iterator[str]:
    """The warnings of hosts, one line each."""
    yield from (f"{names}: {text} [{code}]" for names, code, text in _notes(told))


def host_notes(told: Iterable[HostSummary], report: Report | None) -> Iterator[str]:
    """Lines for the record of a run: the warnings of hosts, and the servers that still need a restart.

    If there is a report, it decides which servers need a restart: the run may have restarted some of them since it
    inspected the hosts, or changed their settings without a restart.
    """
    hosts = tuple(told)
    yield from warning_lines(hosts)
    needed = [pair for host in hosts for pair in host.restart_needed]
    if report is not None:
        needed = [(f.subject, f.message) for f in report.findings if f.code == "restart-needed"]
    yield from (f"{name} needs a restart: {why} [restart-needed]" for name, why in needed)
