"""Warns of the settings that somebody has made with CONFIG SET, and that a plan would end. Pure.

It uses the codes of `drift`, which finds the same differences when no run is planned.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from shardwright.engines import Directive, Table, owner, same_value
from shardwright.engines.reserved_directives import PER_SERVER, PERSISTENCE
from shardwright.engines.values import bytes_of
from shardwright.members.replaced.live_servers import Effects, LiveServer, is_exception
from shardwright.members.settings.leftovers import temporary_names
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.report import Finding, Severity
from shardwright.model.seat import Seat
from shardwright.model.servers import Servers, defaults_on, settings_on
from shardwright.model.wording import listed
from shardwright.server.commands import DETACH_SETTINGS
from shardwright.server.replica_buffers import OUTPUT_LIMITS
from shardwright.server.running_settings import table_of


@dataclass(frozen=True, slots=True)
class _Setting:
    """A live value. `declared` is what a deploy writes for it; None if that leaves it to the engine."""

    name: str
    value: str
    declared: str | None


def replaced_settings(topology: Servers, servers: Mapping[Seat, LiveServer], effects: Effects) -> list[Finding]:
    """One warning for each value and what becomes of it, with the line for `cluster.yml` that keeps it."""
    places: dict[tuple[_Setting, str], list[Seat]] = {}
    for seat in sorted(servers):
        for setting in _set_by_hand(topology, seat, servers):
            if fate := _fate(setting, seat, servers, effects):
                places.setdefault((setting, fate), []).append(seat)
    return [_finding(setting, fate, seats) for (setting, fate), seats in places.items()]


def _set_by_hand(topology: Servers, seat: Seat, servers: Mapping[Seat, LiveServer]) -> Iterator[_Setting]:
    server = servers[seat]
    table = table_of(server)
    if table is None:
        return
    settings = _spelt(settings_on(topology, seat.host), table)
    declared = _spelt(defaults_on(topology, seat.host), table) | settings
    # If the run leaves its host out, the files of the others stand in for its own.
    owners = [server] if server.file is not None else servers.values()
    files = [_spelt(one.file.settings, table) for one in owners if one.file is not None]
    ignored = temporary_names(server.settings)
    if "maxmemory" in dict(topology.settings) and "maxmemory" not in settings:
        ignored.add("maxmemory")  # it is a share, and the host's memory is unknown
    if seat.leaving and server.settings.get("replica-priority") == "0":
        ignored.update(DETACH_SETTINGS)  # a run has set them, to release this server
    for name, value in sorted(server.settings.items()):
        directive = table.get(name)
        if directive is None or directive.name != name or name in ignored or not _is_open_to_users(directive, server):
            continue
        wanted = declared.get(name)
        if _holds(directive, wanted, value) or _is_below_limit(directive, wanted, value):
            continue
        # One of our defaults that a server has not got yet: see `due_defaults`.
        if name not in settings and _holds(directive, None, value):
            continue
        if any(_holds(directive, file.get(name), value) for file in files):
            continue  # an earlier cluster.yml has asked for it
        # Under a file that is up to date, only CONFIG SET explains the value. Otherwise, an earlier `apply` may do so.
        is_up_to_date = server.file is not None and files[0].get(name) == wanted
        peers = [_holds(directive, wanted, peer.settings.get(name, "")) for peer in servers.values()]
        if wanted is None or is_up_to_date or is_exception(peers):
            yield _Setting(name, value, wanted)


def _spelt(settings: Mapping[str, str], table: Table) -> dict[str, str]:
    return {table.canonical(name): value for name, value in settings.items()}


def _is_open_to_users(directive: Directive, server: LiveServer) -> bool:
    """Whether CONFIG SET can change it to some effect, and `cluster.yml` can give all servers one value."""
    name = directive.name
    if name in PERSISTENCE:
        return True
    if not directive.live or directive.alias or directive.default is None or name in PER_SERVER:
        return False
    if name.startswith("cluster-") and server.settings.get("cluster-enabled") == "no":
        return False
    return owner(name) is None


def _holds(directive: Directive, line: str | None, value: str) -> bool:
    """Whether a server that starts with this line, or with none, has this value."""
    default = directive.default or ""
    if line is None:
        line = default
    elif directive.name == OUTPUT_LIMITS:
        line = f"{default} {line}"  # a line may name only some classes of clients
    return same_value(directive, line, value)


def _is_below_limit(directive: Directive, wanted: str | None, value: str) -> bool:
    """A server lowers `maxclients` to fit its open files. And files get a higher `maxmemory` before their servers do."""
    if directive.name not in ("maxclients", "maxmemory"):
        return False
    return 0 < (bytes_of(value) or 0) < (bytes_of(wanted or directive.default or "") or 0)


def _fate(setting: _Setting, seat: Seat, servers: Mapping[Seat, LiveServer], effects: Effects) -> str:
    """What the plan does to the setting of this server, in words; empty if nothing."""
    if (seat, setting.name) in effects.settings:
        return "this run overwrites it"
    if seat in effects.restarted:
        return "a restart drops it"
    heirs = effects.heirs_of(seat, servers)
    if any(heir is None or heir.settings.get(setting.name) != setting.value for heir in heirs):
        return "new primaries and replicas do not get it"
    return ""


def _finding(setting: _Setting, fate: str, seats: list[Seat]) -> Finding:
    code, in_spec = "drift-setting-undeclared", "is not in cluster.yml"
    if setting.declared is not None:
        code, in_spec = "drift-setting", f"cluster.yml means {json.dumps(setting.declared)}"
    message = f"{setting.name} is {json.dumps(setting.value)} on {listed(seats)}, but {in_spec}: {fate}"
    return Finding(code, Severity.WARNING, setting.name, message, keeping_hint(setting.name, setting.value))


def keeping_hint(name: str, value: str) -> str:
    """The hint with the line for `cluster.yml` that keeps this value of a setting."""
    section, line = _keeping_line(name, value)
    return f"to keep it, write  {line}  under {section} in cluster.yml, and run  shardwright deploy {ENVIRONMENT}"


def _keeping_line(name: str, value: str) -> tuple[str, str]:
    """The section of `cluster.yml`, and the line. JSON is YAML, too, and it escapes what could control a terminal."""
    if name == "appendonly":
        return "persistence", f"aof: {json.dumps(value == 'yes')}"
    if name == "appendfsync":
        return "persistence", f"fsync: {json.dumps(value)}"
    if name == "save":
        words = value.split()
        points = [" ".join(point) for point in zip(words[::2], words[1::2], strict=False)]
        return "persistence", f"save: {json.dumps(points)}"
    return "settings", f"{name}: {json.dumps(value)}"
