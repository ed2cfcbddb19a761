"""Checks that all servers have the modules of `cluster.yml`, in both modes. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping

from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState
from shardwright.model.wording import count
from shardwright.modes.replication.observed_server import ObservedServer
from shardwright.modes.settings.wanted import Wanted
from shardwright.server.modules import missing_modules, module_differences

_RESTART = "run a deploy: it restarts servers if that is safe"


def module_findings(wanted: Wanted, servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    """An error for each server that lacks a module which `cluster.yml` lists or another server has."""
    lists = {seat: server.modules for seat, server in servers.items() if server.modules is not None}
    findings = [*_differences(wanted, lists), *_versions(wanted, lists)]
    yield from findings
    if not wanted.modules:
        return
    if unread := ", ".join(str(seat) for seat in servers if seat not in lists):
        hint = "allow MODULE LIST for the user with the role operator"
        yield Finding("modules-unread", Severity.ERROR, wanted.name, f"MODULE LIST is refused by {unread}", hint)
    elif not findings and all(seat in lists for seat in wanted.nodes):
        names = ", ".join(f"{module.name} {module.version}" for module in lists[wanted.nodes[0]])
        yield Finding("modules-wanted", Severity.OK, wanted.name, f"{count(len(lists), 'server')}, all with {names}")


def _differences(wanted: Wanted, lists: Mapping[Seat, tuple[ModuleState, ...]]) -> Iterator[Finding]:
    anywhere = {module.name for loaded in lists.values() for module in loaded}
    for seat, loaded in lists.items():
        reasons = "; ".join(module_differences(wanted.modules, loaded))
        lacking = ", ".join(sorted(anywhere - {module.name for module in loaded}))
        if missing_modules(wanted.modules, loaded):
            yield Finding("module-missing", Severity.ERROR, str(seat), f"{seat}: {reasons}", _RESTART)
        elif lacking:
            message = f"{seat} lacks {lacking}, which other servers have: it would fail to replicate their keys"
            yield Finding("module-missing", Severity.ERROR, str(seat), message, _RESTART)
        elif reasons:
            yield Finding("module-differs", Severity.WARNING, str(seat), f"{seat}: {reasons}", _RESTART)


def _versions(wanted: Wanted, lists: Mapping[Seat, tuple[ModuleState, ...]]) -> Iterator[Finding]:
    examples: dict[str, dict[int, Seat]] = defaultdict(dict)
    for seat, loaded in lists.items():
        for module in loaded:
            examples[module.name].setdefault(module.version, seat)
    for name, seats in sorted(examples.items()):
        if len(seats) > 1:
            found = ", ".join(f"{version} on {seat}" for version, seat in sorted(seats.items()))
            hint = "an older version may not read the keys of a newer one: give all hosts the same file, and deploy"
            yield Finding("modules-mixed", Severity.ERROR, wanted.name, f"{name} has several versions: {found}", hint)
