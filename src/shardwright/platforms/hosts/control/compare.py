"""`compare`: finds the drift of a host that was inspected. Changes nothing.

If a configuration file was edited, a second round trip reads its text, to report the lines that differ. That text
contains the password, so it is compared immediately and not kept.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable

from shardwright.model.drift import Truth
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.blueprint.model import Blueprint, File
from shardwright.platforms.hosts.changes import restarts
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state import drift_rows
from shardwright.ports import Shell
from shardwright.server.config_lines import ConfigFile
from shardwright.server.host_drift import HostDrift

READ_SECONDS = 30


def compare(inspection: HostInspection, shell: Shell) -> None:
    """Store in `inspection` how the host differs from its blueprint, and how its servers were started.

    Raises:
        ObservationError: the files could not be read.
    """
    blueprint, state = inspection.blueprint_and_state
    edited = drift_rows.edited_configs(blueprint, state)
    texts: dict[str, str] = {}
    if edited:
        texts = _texts(shell.read(inspection.spec, _reading(edited), seconds=READ_SECONDS).lines)
    rows = drift_rows.rows(blueprint, state)
    inspection.drift = HostDrift(rows, _config_files(blueprint, edited, texts), restarts.start_states(blueprint, state))


def merged_drift(visits: Iterable[HostInspection]) -> HostDrift:
    """The drift of all hosts in one value."""
    hosts = list(visits)
    found = [inspection.drift for inspection in hosts]
    has_firewall = any(host.blueprint is not None and host.blueprint.firewall is not None for host in hosts)
    return HostDrift(
        tuple(row for drift in found for row in drift.rows),
        {endpoint: file for drift in found for endpoint, file in drift.files.items()},
        {endpoint: start for drift in found for endpoint, start in drift.starts.items()},
        () if has_firewall else (Truth.FIREWALL,),
    )


def _reading(paths: Iterable[str]) -> str:
    """A script that prints the files, with a mark in front of each name and line."""
    words = " ".join(map(shlex.quote, paths))
    return f"for f in {words}; do printf 'file\\t%s\\n' \"$f\"; sed 's/^/line\\t/' -- \"$f\"; done\n"


def _texts(lines: Iterable[str]) -> dict[str, str]:
    found: dict[str, list[str]] = {}
    current: list[str] = []
    for line in lines:
        kind, _, rest = line.partition("\t")
        if kind == "file":
            current = found.setdefault(rest, [])
        elif kind == "line":
            current.append(rest)
    return {path: "\n".join(text) for path, text in found.items()}


def _config_files(blueprint: Blueprint, edited: dict[str, File], texts: dict[str, str]) -> dict[Seat, ConfigFile]:
    wanted = {f.path: f.content for f in blueprint.files} | {path: file.content for path, file in edited.items()}
    return {i.seat: ConfigFile.of(i.config, wanted[i.config], texts.get(i.config)) for i in blueprint.servers}
