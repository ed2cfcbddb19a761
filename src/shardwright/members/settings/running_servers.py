"""Checks that servers run the wanted version with the wanted settings, in both modes."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping

from shardwright.engines.advisories import known_faults, newest_advisory
from shardwright.engines.version import Version, VersionRange
from shardwright.errors import SpecError, about
from shardwright.members.replication.held_servers import is_held, is_unsynced, without_hold
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.replication.primary_findings import FENCE_HINT
from shardwright.members.replication.stranded_replicas import format_warning
from shardwright.members.settings.leftovers import leftovers
from shardwright.members.settings.wanted import Wanted
from shardwright.model.masking import MASK
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.server_modules import ModuleState
from shardwright.model.servers import settings_on
from shardwright.model.wording import count, listed
from shardwright.server.former_defaults import FORMER_DEFAULTS
from shardwright.server.limits import MAXCLIENTS, disk_hint
from shardwright.server.modules import is_secret_setting, missing_modules, module_differences
from shardwright.server.settings_diff import differing_settings, is_live
from shardwright.server.temporary_settings import COPY_ON_REQUEST, FENCE, FENCED, NO_CLIENT_LIMIT, STOPPING

_RESTART = "run a deploy: it restarts servers if that is safe"


def running(wanted: Wanted, servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    """Check product, version, settings and modules of every server. Also finds mixed versions and security advisories.

    Args:
        wanted: what the servers should run.
        servers: what each server reports, for those that answered.
    """
    if not servers:
        return
    versions = [*_versions(wanted, servers)]
    yield from versions
    for product, version in sorted({(server.product, server.version) for server in servers.values()}):
        yield from _advised(wanted, product, version)
        yield from _faults(product, version)
    settings = [finding for seat, server in servers.items() for finding in _settings(wanted, seat, server)]
    settings += _leftovers(wanted, servers)
    yield from settings
    yield from module_findings(wanted, servers)
    found = sorted({f"{server.product} {server.version}" for server in servers.values()})
    if any(seat not in servers for seat in wanted.nodes):
        return
    if not versions:
        yield Finding(
            "versions-wanted", Severity.OK, wanted.name, f"{count(len(servers), 'server')}, all {', '.join(found)}"
        )
    if not settings:
        text = f"{len(wanted.live) + len(wanted.settings)} settings are as wanted on {count(len(servers), 'node')}"
        yield Finding("settings-wanted", Severity.OK, wanted.name, text)


def failing_disks(servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    """Report servers that can't write to their disk."""
    for seat, server in servers.items():
        if server.failing:
            text = f"{seat} can't write to its disk ({', '.join(server.failing)}) and may refuse writes with MISCONF"
            yield Finding("persistence-failing", Severity.ERROR, str(seat), text, disk_hint(server.failing))


def _versions(wanted: Wanted, servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    versions = VersionRange.parse(wanted.versions)
    for seat, server in servers.items():
        if server.product != wanted.product:
            message = f"{seat} runs {server.product} {server.version}, wanted {wanted.product}"
            yield Finding(
                "product-differs",
                Severity.ERROR,
                str(seat),
                message,
                "run a deploy: it restarts them with the right one",
            )
        elif (version := _parsed(server.version)) is None or not versions.contains(version):
            message = f"{seat} runs {server.product} {server.version}, wanted {wanted.versions}"
            yield Finding("version-differs", Severity.ERROR, str(seat), message, "run the deploy, or widen the range")
    found = sorted({(server.product, server.version) for server in servers.values()})
    if len(found) > 1:
        text = ", ".join(f"{product} {version}" for product, version in found)
        hint = "upgrade the older ones"
        if warning := format_warning(servers):
            danger, hint = warning
            text += f"; {danger}"
        yield Finding("versions-mixed", Severity.WARNING, wanted.name, f"the servers run {text}", hint)


def _advised(wanted: Wanted, product: str, text: str) -> Iterator[Finding]:
    """One line for all security fixes that a version lacks. A distribution's package may have some that it hides."""
    version = _parsed(text)
    advisory = newest_advisory(product, version, cluster=wanted.sharded) if version else None
    if advisory is None:
        return
    engine = f"{product} {text}"
    lack = f"lacks security fixes (latest: {advisory.month})"
    if wanted.bundled:
        message = f"{engine} (bundled) {lack}; get {advisory.fixed} with engine.repository or kubernetes.image"
    else:
        message = f"{engine} {lack}, unless its package has backported them; {advisory.fixed} has them"
    yield Finding("version-insecure", Severity.WARNING, engine, message)


def _faults(product: str, text: str) -> Iterator[Finding]:
    engine, version = f"{product} {text}", _parsed(text)
    for fault in known_faults(product, version) if version else ():
        hint = f"{fault.advice}: {fault.source}"
        yield Finding("version-faulty", Severity.WARNING, engine, f"{engine} {fault.text}", hint)


def _leftovers(wanted: Wanted, servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    stopping = []
    for seat, server in servers.items():
        for row, usual in leftovers(wanted, server.settings, sharded=wanted.sharded).items():
            if row is STOPPING:
                stopping.append(seat)
                continue
            message = f"{seat} runs with {row.name} {row.value}, wanted {usual}: a {row.purpose} sets that for a while"
            hint = f"if that run has ended,  shardwright deploy {ENVIRONMENT}  undoes it. To keep it, set it in cluster.yml"
            # An import may keep that one for days, and it holds up neither clients nor failovers.
            severity = Severity.WARNING if row is NO_CLIENT_LIMIT else Severity.ERROR
            yield Finding("setting-temporary", severity, str(seat), message, hint)
    if stopping:
        message = f"a stop has not finished; still running: {listed(stopping)}"
        hint = (
            f"to serve clients again: shardwright start {ENVIRONMENT}  "
            f"To finish the stop: shardwright stop {ENVIRONMENT} --allow stops-servers"
        )
        yield Finding("stop-incomplete", Severity.ERROR, wanted.name, message, hint)


def _settings(wanted: Wanted, seat: Seat, server: ObservedServer) -> Iterator[Finding]:
    absent = missing_modules(wanted.modules, server.modules or ())
    settings = settings_on(wanted, seat.host)
    for row in leftovers(wanted, server.settings, sharded=wanted.sharded):
        settings.pop(row.name, None)  # `_leftovers` reports this
    if is_unsynced(server):
        settings = without_hold(settings)
        message = f"{seat} has restarted as a replica, and is still held: it is excluded from failover"
        hint = f"the hold ends when it has synced; if it persists: shardwright deploy {ENVIRONMENT}"
        yield Finding("setting-differs", Severity.WARNING, str(seat), message, hint)
    if is_held(server):
        settings = without_hold(settings)
        if COPY_ON_REQUEST.pair in server.settings.items():
            message = (
                f"{seat} has started without data, so it is held, with temporary settings for its first sync: "
                "the run that added it has not released it"
            )
        else:
            message = (
                f"{seat} has started without data, so it is held: no replica can sync from it, and it can't be elected"
            )
        hint = f"shardwright deploy {ENVIRONMENT}  assigns its role and releases it; do not change its settings by hand"
        yield Finding("setting-differs", Severity.ERROR, str(seat), message, hint)
    for name, declared in differing_settings(settings, server.settings, server.product, server.version).items():
        value, found = declared, server.settings.get(name)
        if name == MAXCLIENTS and found is not None and found.isdigit() and value.isdigit() and int(found) < int(value):
            continue  # `client_limits` reports this, with its cause
        if found is None and any(name in dict(module.settings) for module in absent):
            continue  # `module_findings` reports this
        subject = str(seat)
        if is_secret_setting(name):
            value, found = MASK, found and MASK
        if found is None:
            message = f"{subject} does not report the setting {name}, wanted {value}"
            hint = "if this version does not have it, remove it and deploy: the server would not start with it"
            yield Finding("setting-unknown", Severity.WARNING, subject, message, hint)
        elif name == FENCE.name and found.isdigit() and int(found) >= FENCED:
            message = f"{subject} runs with {name} {found}: the cut-over of an import has fenced it"
            yield Finding("setting-differs", Severity.ERROR, subject, message, FENCE_HINT)
        elif server.aof_enabled and (former := FORMER_DEFAULTS.get((name, found, value))):
            message = f"{subject} {former.effect}: it runs with {name} {found}, wanted {value}"
            yield Finding("setting-differs", Severity.WARNING, subject, message, "run the deploy: it sets it live")
        elif seat in wanted.left_out:
            message = f"{subject} runs with {name} {found}, wanted {value}; its host is left out of this run"
            hint = "run the deploy for all hosts: a setting is only changed together with its configuration file"
            yield Finding("setting-left-out", Severity.WARNING, subject, message, hint)
        elif name in wanted.resize.waiting:
            message = f"{subject} runs with {name} {found}, wanted {value}; that needs the new memory limit in all pods"
            yield Finding("restart-needed", Severity.WARNING, subject, message, "run a deploy that may restart servers")
        elif is_live(name, server.product, server.version):
            message = f"{subject} runs with {name} {found}, wanted {value}"
            yield Finding("setting-differs", Severity.ERROR, subject, message, "run the deploy again: it sets it live")
        else:
            message = f"{subject} runs with {name} {found}, wanted {value}; it changes only at a restart"
            hint = "run a deploy: it restarts servers if that is safe. By hand: restart a primary only after a failover"
            yield Finding("restart-needed", Severity.WARNING, subject, message, hint)


def _parsed(text: str) -> Version | None:
    try:
        return Version.parse(text)
    except SpecError:
        return None


def module_findings(wanted: Wanted, servers: Mapping[Seat, ObservedServer]) -> Iterator[Finding]:
    """An error for each server that lacks a module which `cluster.yml` lists or another server has."""
    lists = {seat: server.modules for seat, server in servers.items() if server.modules is not None}
    findings = [*_differences(wanted, lists), *_module_versions(wanted, lists)]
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
            yield Finding("module-missing", Severity.ERROR, str(seat), about(seat, reasons), _RESTART)
        elif lacking:
            message = f"{seat} lacks {lacking}, which other servers have: it would fail to replicate their keys"
            yield Finding("module-missing", Severity.ERROR, str(seat), message, _RESTART)
        elif reasons:
            yield Finding("module-differs", Severity.WARNING, str(seat), about(seat, reasons), _RESTART)


def _module_versions(wanted: Wanted, lists: Mapping[Seat, tuple[ModuleState, ...]]) -> Iterator[Finding]:
    examples: dict[str, dict[int, Seat]] = defaultdict(dict)
    for seat, loaded in lists.items():
        for module in loaded:
            examples[module.name].setdefault(module.version, seat)
    for name, seats in sorted(examples.items()):
        if len(seats) > 1:
            found = ", ".join(f"{version} on {seat}" for version, seat in sorted(seats.items()))
            hint = "an older version may not read the keys of a newer one: give all hosts the same file, and deploy"
            yield Finding("modules-mixed", Severity.ERROR, wanted.name, f"{name} has several versions: {found}", hint)
