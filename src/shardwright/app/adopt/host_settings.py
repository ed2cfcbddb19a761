"""Keeps what other programs on a host depend on: the addresses, the Unix socket and the log of its servers.

cluster.yml has one value for all servers. None may become easier to reach than it was, so `bind` gets only addresses
on which every server serves clients.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address
from pathlib import Path

from shardwright.app.adopt.details import Details, ServerDetails
from shardwright.app.adopt.losses import left_out
from shardwright.errors import SpecError
from shardwright.model.auth_state import DEFAULT
from shardwright.model.loss import Loss
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed
from shardwright.server.replies import printable
from shardwright.spec.load import loads
from shardwright.spec.model import NO_LOG, PORT, STANDARD_OUTPUT, ClusterSpec
from shardwright.spec.model.listeners import Listener, covers

_OTHERS_WRITE = 0o002
_SMALLEST_SPEC = {
    "name": "adopted",
    "mode": "standalone",
    "engine": "valkey",
    "hosts": [{"name": "h1", "address": "192.0.2.1"}],
    "security": {"open": True},
}


def with_host_settings(
    spec: ClusterSpec, details: Details, owners: Collection[str], socket_modes: Collection[str] = ()
) -> tuple[ClusterSpec, list[Loss | Finding]]:
    """Return `spec` with these settings, and what it can't keep.

    `owners` are the servers' ``USER:GROUP``, and `socket_modes` the modes of their sockets, as far as they were seen.
    """
    settings = dict(spec.settings)
    listeners = _common_listeners(spec, details)
    if {str(one.ip) for one in listeners} - {server.own_address for server in details.values()}:
        settings["bind"] = " ".join(map(str, listeners))
    notes = [*_other_addresses(details, listeners)]

    for name in ("logfile", "unixsocket"):
        paths = {seat: server.config.get(name, "") for seat, server in details.items()}
        places = [f"{printable(path)} on {seat}" for seat, path in paths.items() if path not in STANDARD_OUTPUT]
        if not places:
            continue
        if path := _common_path(name, spec, details):
            settings[name] = path
        elif name == "logfile":
            notes.append(left_out(name, f"no one absolute path fits the logfile {listed(places)}"))
        else:
            remedy = "give all servers the same absolute path, apart from their ports"
            notes.append(Loss(name, f"unixsocket {listed(places)}", remedy))

    has_files = "unixsocket" in settings or "logfile" in settings
    user = _common_user(owners) if has_files else ""
    if "unixsocket" in settings:
        for name in ("unixsocketperm", "unixsocketgroup"):
            value, *others = sorted({server.config.get(name, "") for server in details.values()})
            if others:
                notes.append(Loss(name, f"several values of {name}", "give all servers one value"))
            elif value not in ("", "0"):
                settings[name] = value
        # Without the setting, the mode comes from the umask of the old service, and ours has another one.
        if all(server.config.get("unixsocketperm", "0") == "0" for server in details.values()):
            if len(socket_modes) == 1:
                (settings["unixsocketperm"],) = socket_modes
            else:
                notes.append(_unknown_mode(settings["unixsocket"], socket_modes))
        is_for_all = int(settings.get("unixsocketperm", "0"), 8) & _OTHERS_WRITE
        if not user and not is_for_all and "unixsocketgroup" not in settings:
            notes.append(_other_owner(settings["unixsocket"], owners))
    return replace(spec, settings=tuple(sorted(settings.items())), user=user or spec.user), notes


def without_host_settings(spec: ClusterSpec, details: Details) -> tuple[ClusterSpec, list[Loss]]:
    """For new pods, which have neither a socket nor syslog."""
    settings = tuple(row for row in spec.settings if not row[0].startswith("syslog-"))
    losses = []
    if seats := [seat for seat, server in details.items() if server.config.get("unixsocket")]:
        losses.append(Loss("unixsocket", f"unixsocket on {listed(seats)}", "not possible: clients use the Service"))
    return replace(spec, settings=settings), losses


def _listeners(server: ServerDetails) -> list[Listener]:
    """Where it serves clients. In protected mode, it listens on a wildcard, but rejects other machines."""
    is_protected = server.config["protected-mode"] == "yes" and server.users[DEFAULT].open
    listeners = []
    for word in server.config["bind"].split():
        with suppress(ValueError):  # a DNS name; if clients use it, their connections show its address
            one = Listener.parse(word)
            if not is_protected or one.ip.is_loopback:
                listeners.append(one)
            elif one.ip.is_unspecified:
                listeners.append(Listener.parse("127.0.0.1" if one.ip.version == 4 else "-::1"))
    return listeners


def _common_listeners(spec: ClusterSpec, details: Details) -> list[Listener]:
    of_servers = [_listeners(server) for server in details.values()]
    common = []
    for one in dict.fromkeys(one for listeners in of_servers for one in listeners):
        is_on_all_hosts = one.ip.is_loopback or one.ip.is_unspecified or len(spec.hosts) == 1
        is_on_all_servers = all(covers(listeners, str(one.ip)) for listeners in of_servers)
        if is_on_all_hosts and is_on_all_servers and _is_valid(settings={"bind": str(one)}):
            common.append(one)
    return common


def _other_addresses(details: Details, kept: Collection[Listener]) -> Iterator[Loss | Finding]:
    """Addresses that are not kept are a loss if clients use them, or if only they reach the network."""
    needed, unused = [], []
    for seat, server in details.items():
        own = Listener.parse(server.own_address or "localhost")
        addresses = {str(one.ip) for one in _listeners(server)} | server.used_addresses
        lost = sorted(address for address in addresses if not covers((own, *kept), address))
        loses_network = own.ip.is_loopback and any(not ip_address(address).is_loopback for address in lost)
        is_cluster = server.config["cluster-enabled"] == "yes"  # its clients use the address that it announces
        if server.used_addresses.intersection(lost) or (loses_network and not is_cluster):
            needed.append(f"{', '.join(lost)} of {seat}")
        elif lost:
            unused.append(f"{', '.join(lost)} of {seat}")
    if needed:
        remedy = "give all servers the same further addresses in bind, such as 127.0.0.1 or *"
        yield Loss("bind", f"addresses that clients may use, and that not all servers have: {listed(needed)}", remedy)
    if unused:
        yield left_out("bind", f"cluster.yml lacks addresses that not all servers have: {listed(unused)}")


def _common_path(name: str, spec: ClusterSpec, details: Details) -> str:
    """The value that gives each server the path that it has; empty if there is none."""
    port_setting = "port" if spec.tls is None or spec.tls.plain else "tls-port"
    paths, patterns = set(), set()
    for server in details.values():
        path = server.config[name]
        paths.add(path)
        patterns.add(re.sub(rf"(?<!\d){int(server.config[port_setting])}(?!\d)", PORT, path))
    value, *others = paths if len(paths) == 1 else patterns
    is_shared = PORT not in value and value != NO_LOG and any(len(host.ports) > 1 for host in spec.hosts)
    return "" if others or is_shared or not _is_valid(settings={name: value}) else value


def _common_user(owners: Collection[str]) -> str:
    """The account of all servers, if ours can run as it with the same group. Then their files keep their owner."""
    if len(owners) != 1:
        return ""
    user, _, group = next(iter(owners)).partition(":")
    return user if user == group and user != "root" and _is_valid(user=user) else ""


def _other_owner(path: str, owners: Collection[str]) -> Finding:
    former = printable(listed(sorted(owners))) if owners else "its present owner"
    message = f"after a takeover, {path} belongs to the user of cluster.yml instead of {former}"
    hint = "name the servers' account under user in cluster.yml, or add your application to the group of the new one"
    return Finding("adopt-left-out", Severity.WARNING, "unixsocket", message, hint)


def _unknown_mode(path: str, modes: Collection[str]) -> Finding:
    found = f"differs between the servers ({listed(sorted(modes))})" if modes else "can't be seen from here"
    message = f"the mode of {path} {found}; after a takeover, only its owner and root can connect"
    hint = "write the mode that your application needs as settings.unixsocketperm in cluster.yml"
    return Finding("adopt-left-out", Severity.WARNING, "unixsocketperm", message, hint)


def _is_valid(**fields: object) -> bool:
    """Whether cluster.yml accepts these fields. One odd path must not end the whole adoption."""
    try:
        loads(json.dumps(_SMALLEST_SPEC | fields), directory=Path(), env={})
    except SpecError:
        return False
    return True
