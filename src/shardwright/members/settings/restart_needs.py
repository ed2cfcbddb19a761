"""Which running servers need a restart, and why. Pure.

The running process decides, not the files that this run wrote. A server needs a restart in two cases: its host says
that the binary was replaced, or the server runs with a setting that differs from its file and that only a restart
changes. A file that differs only in comments, in the password, or in settings that were since changed live needs no
restart.

If the server restarted after its host was checked, it already uses the current files and needs no other restart.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from shardwright.engines import VersionRange, blocked, identify_binary
from shardwright.engines.version import Version
from shardwright.errors import ObservationError, PlanError, SpecError, about, choices
from shardwright.members.replication.observed_server import ObservedProcess, ObservedServer
from shardwright.members.replication.zones import ZONE
from shardwright.members.security.tls_phases import SET_LIVE
from shardwright.members.settings.wanted import Wanted
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.servers import staying_servers
from shardwright.model.spec_change import Action, Explained, SpecChange, explained
from shardwright.model.start_state import StartState
from shardwright.server.modules import module_differences, removed_modules
from shardwright.server.running_settings import ServerFacts, table_of, with_default_of
from shardwright.server.setting_changes import setting_change
from shardwright.server.settings_diff import differing_settings, is_live
from shardwright.server.start_lines import NO_REASON

ANNOUNCED_IP = "cluster-announce-ip"
ANNOUNCED_HOSTNAME = "cluster-announce-hostname"
ANNOUNCED_PORTS = ("cluster-announce-client-port", "cluster-announce-client-tls-port")
"""A step of its own sets all of these live in a cluster."""
BUS, USUAL_OFFSET = "cluster-port", 10_000


def has_wanted_version(topology: Wanted, view: ObservedProcess) -> bool:
    """Whether the server runs the wanted product and version."""
    try:
        version = Version.parse(view.version)
    except SpecError:
        return False
    return view.product == topology.product and VersionRange.parse(topology.versions).contains(version)


def is_same_process(start: StartState, view: ObservedProcess) -> bool:
    """Whether the server is still the process that its host reported. If not, it restarted since."""
    if start.run_id:
        return start.run_id == view.run_id
    return not start.pid or not view.pid or start.pid == view.pid


def settings_to_read(starts: Mapping[Seat, StartState]) -> dict[Seat, tuple[str, ...]]:
    """The settings to read from each server with `CONFIG GET` before calling `reasons_by_host`."""
    return {e: tuple(sorted(start.lines)) for e, start in starts.items() if start.rewritten and start.lines}


def reasons_by_host(
    topology: Wanted, view: ObservedServer, start: StartState, told: Mapping[str, str]
) -> tuple[str, ...]:
    """Why this server needs a restart, according to its host and to the server itself.

    Args:
        topology: what `cluster.yml` asks for. Its settings are changed live where the server allows that.
        view: what the server reports.
        start: how its process was started.
        told: the values that the server has for the settings in `settings_to_read`.
    """
    if not is_same_process(start, view):
        return ()
    reasons = [*reasons_by_binary(topology, view, start)]
    if start.replaced and not has_wanted_version(topology, view):
        return tuple(_with_declared(reason, topology, view) for reason in reasons)
    reasons += [start.reason] if start.reason else []
    if start.rewritten:
        reasons += _modules(topology, view)
        set_live = {
            ANNOUNCED_IP,
            ANNOUNCED_HOSTNAME,
            *ANNOUNCED_PORTS,
            *SET_LIVE,
            ZONE,
            *(name for name, _ in (*topology.settings, *topology.live, *topology.defaults)),
            *(name for host in topology.by_host for name, _ in host.defaults),
        }
        # The step that gives a server its first password turns this on. With a password, it has no effect.
        if start.lines.get("protected-mode") == "yes":
            set_live.add("protected-mode")
        reasons += _lines(view, _without_usual_bus(view, start.lines, told), told, set_live - start.set_by_restart)
    return tuple(reasons)


def _without_usual_bus(view: ObservedServer, lines: Mapping[str, str], told: Mapping[str, str]) -> Mapping[str, str]:
    """`lines` without the bus port, if that is the port that the server uses by default."""
    usual = told.get(BUS) == "0" and lines.get(BUS) == str(view.port + USUAL_OFFSET)
    return {name: value for name, value in lines.items() if name != BUS} if usual else lines


def reasons_by_binary(topology: Wanted, view: ObservedProcess, start: StartState) -> tuple[str, ...]:
    """Whether the process must be replaced because of its binary, or because of what runs it; and why."""
    if start.old_runner and is_same_process(start, view):
        return (f"it runs under {start.old_runner}",)
    if not start.replaced or not is_same_process(start, view):
        return ()
    if not has_wanted_version(topology, view):
        return (_engine(topology, view),)
    change = SpecChange(Action.CHANGE, "engine", f"{view.product} {view.version}", _coming(start) or "a new build")
    return (explained("its binary was replaced", change),)


def _coming(start: StartState) -> str:
    try:
        product, version = identify_binary(start.coming)
    except ObservationError, SpecError:
        return ""
    return f"{product} {version}"


def reasons_by_view(topology: Wanted, view: ObservedServer) -> tuple[str, ...]:
    """Why this server needs a restart, according to the server alone. For servers whose hosts were not checked."""
    if not has_wanted_version(topology, view):
        return (_with_declared(_engine(topology, view), topology, view),)
    return *_modules(topology, view), *_declared_lines(topology, view)


def _declared_lines(topology: Wanted, view: ObservedServer) -> Iterator[Explained]:
    wanted = {**dict(topology.settings), **dict(topology.live)}
    known = {name: value for name, value in wanted.items() if name.lower() in view.settings}
    return _lines(view, known, view.settings, wanted)


def _with_declared(reason: str, topology: Wanted, view: ObservedServer) -> str:
    """Another engine is reason enough, but the same restart also brings the settings that only a start reads."""
    if not isinstance(reason, Explained):
        return reason
    settings = [change for line in _declared_lines(topology, view) for change in line.changes]
    return explained(reason, *reason.changes, *settings)


def _modules(topology: Wanted, view: ObservedServer) -> Iterator[str]:
    for text in module_differences(topology.modules, view.modules):
        yield explained(text, SpecChange(Action.CHANGE, "modules", note=text))


def needs_rewrite(topology: Wanted, view: ObservedServer) -> bool:
    """Whether the append-only file may have commands of a module that a restart removes."""
    return view.aof_enabled and bool(removed_modules(topology.modules, view.modules))


def dropped_settings(
    topology: Wanted, views: Mapping[Seat, ObservedServer], starts: Mapping[Seat, StartState]
) -> dict[str, str]:
    """Settings that no configuration file has any more, with the engine's defaults. They should have these again.

    Only looks at servers of the wanted product and version. Others are restarted and get the defaults that way,
    except for settings that their files keep until all have more memory.
    """
    found: dict[str, str] = {}
    for seat, start in starts.items():
        view = views.get(seat)
        table = table_of(view) if view is not None else None
        if view is None or table is None:
            continue
        gets_other_engine = start.replaced or not has_wanted_version(topology, view)
        named = start.named & start.oversized if gets_other_engine else start.named
        known = (*start.lines, *SET_LIVE, BUS, ZONE, *dict((*topology.settings, *topology.live, *topology.defaults)))
        declared = {table.canonical(n) for n in known}
        for name in {table.canonical(name) for name in named} - declared - NO_REASON:
            directive = table.get(name)
            if directive is not None and (default := with_default_of(view, directive).default) is not None:
                found[name] = default
    return dict(sorted(found.items()))


def refuse_upgrade_path(views: Mapping[Seat, ObservedServer], starts: Mapping[Seat, StartState]) -> None:
    """Reject an installed binary that can't replace the version that a server runs. Its exact version is known.

    Raises:
        PlanError: ``upgrade-path`` or ``downgrades``.
    """
    for seat, start in starts.items():
        view = views.get(seat)
        if view is None or not start.replaced or not is_same_process(start, view):
            continue
        try:
            product, version = identify_binary(start.coming)
            reason = blocked(view.product, Version.parse(view.version), product, version)
        except ObservationError, SpecError:
            continue
        if reason is not None:
            raise PlanError(
                reason.code,
                f"{seat} runs {view.product} {view.version}, but its program file is now {product} {version}: "
                f"{reason.reason}",
                hint=choices("install the running version again", reason.way),
            )


def require_upgrade_path(topology: Wanted, seat: Seat, view: ObservedProcess) -> None:
    """Reject a wanted version that can't replace the version that a server runs.

    Raises:
        PlanError: ``downgrades``, ``upgrade-path``.
    """
    try:
        running = Version.parse(view.version)
    except SpecError:
        return
    reason = blocked(view.product, running, topology.product, VersionRange.parse(topology.versions))
    if reason is not None:
        raise PlanError(
            reason.code,
            f"{seat} runs {view.product} {view.version}, wanted {topology.product} {topology.versions}: {reason.reason}",
            hint=reason.way,
        )


def outdated_findings(
    topology: Wanted, views: Mapping[Seat, ObservedServer], outdated: Mapping[Seat, tuple[str, ...]]
) -> list[Finding]:
    """Servers that need a restart for a reason that only their hosts know. `verify` finds the other reasons itself."""
    hint = "run a deploy: it restarts servers if that is safe. By hand: restart a primary only after a failover"
    return [
        Finding("restart-needed", Severity.WARNING, seat.name, about(seat.name, "; ".join(outdated[seat])), hint)
        for seat in staying_servers(topology)
        if seat in outdated and not reasons_by_view(topology, views[seat])
    ]


def _engine(topology: Wanted, view: ObservedProcess) -> str:
    wanted = topology.product if topology.versions == "any" else f"{topology.product} {topology.versions}"
    running = f"{view.product} {view.version}"
    return explained(f"it runs {running}, wanted {wanted}", SpecChange(Action.CHANGE, "engine", running, wanted))


def _lines(
    view: ServerFacts, lines: Mapping[str, str], told: Mapping[str, str], set_live: Collection[str]
) -> Iterator[Explained]:
    """Reasons of settings that need a restart. Skips settings that `CONFIG GET` does not know."""
    asked = {name: value for name, value in lines.items() if name in told}
    for name in sorted(differing_settings(asked, told, view.product, view.version)):
        live = is_live(name, view.product, view.version)
        if not (live and name in set_live):
            text = f"its file has another {name}" if live else f"{name} is read only at the start"
            yield explained(text, setting_change(name, told[name], asked[name], view))
