"""The drift that both modes look for: settings, start and configuration file of each server. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from shardwright.engines import owner
from shardwright.engines.reserved_directives import PER_SERVER
from shardwright.members.replication.held_servers import is_unsynced, without_hold
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.settings.due_defaults import has_room_for_backlog
from shardwright.members.settings.restart_needs import reasons_by_host
from shardwright.members.settings.wanted import Wanted
from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.option_words import DEPLOY_LINE, ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.servers import defaults_on, settings_on
from shardwright.model.start_state import StartState
from shardwright.model.wording import count
from shardwright.server.config_lines import ConfigFile, line_differences
from shardwright.server.host_drift import HostDrift
from shardwright.server.modules import shown_value
from shardwright.server.replica_buffers import BACKLOG
from shardwright.server.running_settings import SECRETS, undeclared
from shardwright.server.settings_diff import differing_settings, is_live

_FIXES = {
    "node-silent": (Fix.PERSON, "an answer"),
    "replica-link-down": (Fix.PERSON, "a link to its primary"),
    "replication-login": (Fix.LIVE, "a login that the shard's other members accept"),
    "users-differ": (Fix.PERSON, "the same users on every node"),
    "users-unread": (Fix.PERSON, "a list of its users"),
    "user-open": (Fix.PERSON, "only administrators of cluster.yml"),
    "user-unnamed": (Fix.PERSON, "only administrators of cluster.yml"),
    "user-kept": (Fix.PERSON, "only the users of cluster.yml"),
    "user-unlike": (Fix.LIVE, "the users of cluster.yml"),
    "password-unnamed": (Fix.LIVE, "the passwords of cluster.yml"),
    "module-missing": (Fix.RESTART, "the modules of cluster.yml"),
    "module-differs": (Fix.RESTART, "the modules of cluster.yml"),
    "modules-mixed": (Fix.PERSON, "the same version on every server"),
    "modules-unread": (Fix.PERSON, "a list of its modules"),
    "product-differs": (Fix.PERSON, "the engine of cluster.yml"),
    "version-differs": (Fix.DEPLOY, "the version of cluster.yml"),
}
_ENGINE = ("product-differs", "version-differs")
_ORDER = list(Truth)
_LOOSE = frozenset({"dir", "logfile"})
"""Paths that a server may report in another form than in its configuration file."""


def as_drift(findings: Iterable[Finding], fixes: Mapping[str, tuple[Fix, str]]) -> Iterator[Drift]:
    """One row for each finding that is drift. `fixes` has the fix and the wanted state for a mode's own codes."""
    known = {**_FIXES, **fixes}
    for finding in findings:
        if finding.code in known:
            fix, wanted = known[finding.code]
            truth = Truth.ENGINE if finding.code in _ENGINE else Truth.CLUSTER
            what = finding.code.replace("-", " ")
            yield Drift(finding.code, truth, finding.subject, what, wanted, finding.message, fix, finding.hint)


def in_order(found: Sequence[Drift]) -> tuple[Drift, ...]:
    """The rows, ordered by kind and subject. A silent server gets its cause if its service is stopped."""
    stopped = {d.subject for d in found if d.code == "drift-service"}
    found = [_with_cause(d) if d.code == "node-silent" and d.subject in stopped else d for d in found]
    return tuple(sorted(found, key=lambda d: (_ORDER.index(d.truth), d.subject, d.name)))


def drift_findings(
    topology: Wanted, rows: Sequence[Drift], hosts: HostDrift | None, warnings: Iterable[Finding] = ()
) -> tuple[Finding, ...]:
    """An error for each difference, the `warnings`, and a finding for each kind without differences."""
    findings = [
        Finding(d.code, Severity.ERROR, d.subject, f"{d.name}: {d.found}; wanted {d.wanted}; fix: {d.fix}", d.hint)
        for d in rows
    ]
    findings += warnings
    if hosts is None:
        findings.append(
            Finding(
                "drift-hosts-not-compared",
                Severity.INFO,
                topology.name,
                "files, kernel and services of the hosts were not compared: that needs host access",
                f"shardwright drift {ENVIRONMENT} --hosts",
            )
        )
    looked = [t for t in _ORDER if t not in hosts.unseen] if hosts else [Truth.CLUSTER, Truth.SERVER]
    clean = [truth for truth in looked if all(d.truth is not truth for d in rows)]
    findings += [
        Finding("no-drift", Severity.OK, truth.value, f"as declared, on {count(len(topology.nodes), 'node')}")
        for truth in clean
    ]
    return tuple(findings)


def server_differences(
    topology: Wanted, node: Seat, view: ObservedServer | None, file: ConfigFile | None, start: StartState | None
) -> Iterator[Drift]:
    """Differences of one server: its settings, its start, and its configuration file."""
    if view is not None:
        yield from _declared(topology, node, view, file)
        yield from _changed_defaults(topology, node, view)
        yield from _undeclared(topology, node, view, file)
        if start is not None:
            yield from _outdated(topology, node, view, start)
        if file is not None:
            yield from _owned(node, view, file)
    if file is not None:
        yield from _lines(node, view, file)


def _declared(topology: Wanted, node: Seat, view: ObservedServer, file: ConfigFile | None) -> Iterator[Drift]:
    wanted = settings_on(topology, node.host)
    if is_unsynced(view):  # the guard restores these settings
        wanted = without_hold(wanted)
    for name, value in differing_settings(wanted, view.settings, view.product, view.version).items():
        found, declared = view.settings.get(name), _shown(shown_value(name, value))
        if found is None:
            hint = "this version may not have it: remove it from cluster.yml, or upgrade the servers"
            yield Drift(
                "drift-setting", Truth.SERVER, node.name, name, declared, "not reported by the server", Fix.PERSON, hint
            )
            continue
        live = is_live(name, view.product, view.version)
        in_file = file is not None and file.says(name) == found
        if in_file:
            hint = f"the file on the host says so too. To set both back:  {DEPLOY_LINE}"
        elif live:
            hint = f"to set it back:  shardwright apply {ENVIRONMENT}"
        else:
            hint = _by_restart(node)
        fix = Fix.LIVE if live else Fix.RESTART
        yield Drift(
            "drift-setting", Truth.SERVER, node.name, name, declared, _shown(shown_value(name, found)), fix, hint
        )


def _by_restart(node: Seat) -> str:
    return f"only a start sets it back:  shardwright restart {ENVIRONMENT} {node.name}"


def _changed_defaults(topology: Wanted, node: Seat, view: ObservedServer) -> Iterator[Drift]:
    """Settings that have neither our default nor the engine's. A full server keeps the backlog that it has."""
    differing = differing_settings(defaults_on(topology, node.host), view.settings, view.product, view.version)
    if not has_room_for_backlog(topology, node, view):
        differing.pop(BACKLOG, None)
    hint = f"to keep it, write it under settings. To set it back:  {DEPLOY_LINE}"
    for directive, found in undeclared(view, dict(topology.settings)) if differing else ():
        if wanted := differing.get(directive.name):
            yield Drift("drift-setting", Truth.SERVER, node.name, directive.name, wanted, _shown(found), Fix.LIVE, hint)


def _undeclared(topology: Wanted, node: Seat, view: ObservedServer, file: ConfigFile | None) -> Iterator[Drift]:
    """Settings with a value other than their default that neither `cluster.yml` nor the configuration file sets."""
    names = [*dict((*topology.live, *topology.settings)), *defaults_on(topology, node.host)]
    written = file.wanted if file is not None else {}
    for directive, found in undeclared(view, [*names, *written]):
        default = directive.default or ""
        if directive.live:
            fix, hint = (
                Fix.PERSON,
                "write it under settings to keep it; else  shardwright cli "
                f"{ENVIRONMENT} {node.name} CONFIG SET {directive.name} {shlex.quote(default)}",
            )
        else:
            fix, hint = Fix.RESTART, "write it under settings to keep it; otherwise a restart resets it"
        yield Drift(
            "drift-setting-undeclared",
            Truth.SERVER,
            node.name,
            directive.name,
            f"{_shown(default)} (the default)",
            _shown(found),
            fix,
            hint,
        )


def _outdated(topology: Wanted, node: Seat, view: ObservedServer, start: StartState) -> Iterator[Drift]:
    """A server that a deploy would restart. Changes in its file that were also made at runtime need no restart."""
    if reasons := reasons_by_host(topology, view, start, view.settings):
        hint = f"shardwright deploy {ENVIRONMENT}  restarts it, if that is safe"
        wanted, found = "started with the current files", "; ".join(reasons)
        yield Drift("drift-restart", Truth.SERVICE, node.name, "its start", wanted, found, Fix.RESTART, hint)


def _owned(node: Seat, view: ObservedServer, file: ConfigFile) -> Iterator[Drift]:
    """Differences in settings that shardwright sets itself, such as ports and access."""
    mine = {n: v for n, v in file.wanted.items() if (owner(n) is not None or n in PER_SERVER) and n in view.settings}
    wanted = {n: v for n, v in mine.items() if n not in SECRETS | _LOOSE and not n.startswith("append") and n != "save"}
    for name, value in differing_settings(wanted, view.settings, view.product, view.version).items():
        found = _shown(view.settings[name])
        yield Drift(
            "drift-setting", Truth.SERVER, node.name, name, _shown(value), found, Fix.RESTART, _by_restart(node)
        )


def _lines(node: Seat, view: ObservedServer | None, file: ConfigFile) -> Iterator[Drift]:
    running = view.settings if view is not None else {}
    for line in line_differences(file, view):
        if line.name in SECRETS or line.name not in running:
            hint = "a deploy corrects the file"
        elif line.found is not None and running[line.name] == line.found:
            hint = "a deploy corrects the file; the server runs with this value now"
        else:
            hint = "a deploy corrects the file; without it, the server reads this value at its next start"
        wanted, found = (shown_value(line.name, one) if one else "no such line" for one in (line.wanted, line.found))
        yield Drift("drift-file-line", Truth.FILE, node.name, line.name, wanted, found, Fix.DEPLOY, hint)
    if file.rewritten:
        yield Drift(
            "drift-file-rewritten",
            Truth.FILE,
            node.name,
            file.path,
            "as deployed",
            "rewritten by the server (CONFIG REWRITE)",
            Fix.DEPLOY,
            "a deploy corrects the file; to keep a setting, write it into cluster.yml",
        )


def _with_cause(drift: Drift) -> Drift:
    """Explain a silent node whose service is stopped."""
    return replace(drift, fix=Fix.DEPLOY, hint="its service is stopped")


def _shown(value: str) -> str:
    return value if value else "empty"
