"""Directives that never go from `settings` to a server: what harm each would do, and what to write instead.

`spec.checks.reserved_settings` accepts the harmless cases.
Knows no versions: a name is reserved even if the server does not know it.
`appendonly`, `save` and related directives could be plain settings, but they must change in a fixed order: first on the
running server, then in the file. Only the code for the `persistence` section does that.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

_NEVER = "not offered"
_DERIVED = "written for every node"

OWNED: Mapping[str, str] = MappingProxyType(
    {
        "port": "hosts[].ports",
        "bind-source-addr": _NEVER,
        "protected-mode": _DERIVED,
        "cluster-enabled": _DERIVED,
        "cluster-config-file": _DERIVED,
        "cluster-bus-port-protected-mode": "tls",
        "cluster-port": "bus_offset",
        "cluster-announce-hostname": "hosts[].hostname",
        "cluster-announce-ip": "hosts[].announce",
        "replicaof": "replicas",
        "slaveof": "replicas",
        "replica-announce-ip": "hosts[].announce",
        "replica-announce-port": "hosts[].ports",
        "slave-announce-ip": "hosts[].announce",
        "slave-announce-port": "hosts[].ports",
        "availability-zone": "hosts[].zone",
        "dir": "paths.data",
        "pidfile": _DERIVED,
        "daemonize": _DERIVED,
        "supervised": _DERIVED,
        "requirepass": "security.password",
        "masterauth": "security.password",
        "primaryauth": "security.password",
        "masteruser": "users",
        "primaryuser": "users",
        "user": "users",
        "aclfile": "users",
        "appendonly": "persistence.aof",
        "appendfsync": "persistence.fsync",
        "save": "persistence.save",
        "appendfilename": _NEVER,
        "appenddirname": _NEVER,
        "dbfilename": _NEVER,
        "tls-port": "tls.port_offset",
        "tls-cluster": "tls",
        "tls-replication": "tls",
        "tls-ca-cert-file": "tls.ca",
        "tls-cert-file": "tls.cert",
        "tls-key-file": "tls.key",
        "tls-auth-clients": "tls.auth_clients",
        "tls-auth-clients-user": "tls.certificate_users",
        "tls-expected-peer-name": "tls.peer_name",
        "include": _NEVER,
        "loadmodule": "modules",
        "rename-command": "users",
        "enable-protected-configs": _NEVER,
        "enable-debug-command": _NEVER,
        "enable-module-command": _NEVER,
    }
)
PERSISTENCE = ("appendonly", "appendfsync", "save")
"""The directives that the section `persistence` sets."""
PER_SERVER = frozenset({"bind", "unixsocket", "unixsocketperm", "unixsocketgroup", "logfile"})
"""Allowed under `settings`, but each server has its own value. So only its file has it, and no topology."""
_PREFIXES = ("tls-", "cluster-announce-", "rdma-")
"""Directives that start like this are not offered, unless they are in `OWNED` or start with one of `_FREE`."""
_FREE = ("tls-protocols", "tls-ciphers", "tls-prefer-server-ciphers", "tls-session-", "tls-dh-params-file")

WRITTEN: Mapping[str, str] = MappingProxyType(
    {
        "dbfilename": "dump.rdb",
        "appendfilename": "appendonly.aof",
        "appenddirname": "appendonlydir",
        "cluster-config-file": "nodes.conf",
        "daemonize": "no",
        "enable-protected-configs": "no",
        "enable-debug-command": "no",
        "enable-module-command": "no",
    }
)
"""The values that all servers have."""

IGNORED: Mapping[str, str] = MappingProxyType(
    {
        "daemonize": "the service manager runs the server in the background, and would lose one that forks",
        "supervised": "it is set to fit the service manager of each host",
        "pidfile": "each server has its own in paths.run, where deploys look for it",
        "cluster-config-file": "each server has its own nodes.conf in its data directory",
        "cluster-announce-human-nodename": "all servers would have the same name in each other's logs",
    }
)
"""Directives that no client or data depends on, and why they are ignored."""

_NAMES_BY_HARM = {
    "deploys, peers and the firewall would use another port than the server": "port tls-port cluster-port",
    "all hosts would connect from one address, and those that lack it could not replicate": "bind-source-addr",
    "with security.open, it would refuse every client and replica on another host": "protected-mode",
    "it contradicts the field mode, so the servers would refuse the commands that set them up": "cluster-enabled",
    "all servers would announce the same address, so clients and peers would reach the wrong one": (
        "cluster-announce-ip cluster-announce-hostname cluster-announce-client-ipv4 cluster-announce-client-ipv6 "
        "replica-announce-ip slave-announce-ip"
    ),
    "clients and peers would miss the servers, which must announce the ports that they listen on": (
        "cluster-announce-port cluster-announce-bus-port cluster-announce-tls-port cluster-announce-client-port "
        "cluster-announce-client-tls-port replica-announce-port slave-announce-port"
    ),
    "each server, also the primary, would replace its keys with those of that address": "replicaof slaveof",
    "all servers would claim one zone, so clients would read from distant ones": "availability-zone",
    "each server has its own directory: in another one, the checks at a start would miss its data": "dir",
    "the checks at a start look for the usual file names, and would take a server with data for empty": (
        "dbfilename appendfilename appenddirname"
    ),
    "everyone who reads this file would have the password, and deploys could not log in": "requirepass",
    "replicas would keep this login when passwords change, and stop replicating": (
        "masterauth primaryauth masteruser primaryuser"
    ),
    "it could lock out deploys and replicas, whose users are in the server's configuration": "user aclfile",
    "it contradicts the section persistence, and the wrong choice could lose data": "appendonly appendfsync save",
    "servers that change it one by one would be cut off from each other": (
        "tls-cluster tls-replication cluster-bus-port-protected-mode"
    ),
    "no deploy would install or renew that file, and a server does not start without it": (
        "tls-ca-cert-file tls-ca-cert-dir tls-cert-file tls-key-file tls-client-cert-file tls-client-key-file"
    ),
    "everyone who reads this file would have the key's password": "tls-key-file-pass tls-client-key-file-pass",
    "servers would demand other certificates than Sentinels, proxies and clients are set up for": (
        "tls-auth-clients tls-auth-clients-user tls-expected-peer-name"
    ),
    "all servers could load a new certificate before a deploy has tried it on one": "tls-auto-reload-interval",
    "RDMA would open a way to the data that neither TLS nor the firewall covers": (
        "rdma-port rdma-bind rdma-rx-size rdma-completion-vector"
    ),
    "its lines would escape all checks, and the server silently ignores a pattern without files": "include",
    "backups and restores could not read the module's keys": "loadmodule",
    "a server can't load an append-only file, or follow a primary, that uses the other name": "rename-command",
    "it lets clients move the data directory, and write files as the server's user": "enable-protected-configs",
    "it lets clients crash the server, or change keys without its replicas": "enable-debug-command",
    "it lets clients run code, and write keys that the server can't load after a restart": "enable-module-command",
}
HARMS: Mapping[str, str] = MappingProxyType(
    {name: harm for harm, names in _NAMES_BY_HARM.items() for name in names.split()}
)
"""What each reserved directive would do under `settings`. A test requires an entry here or in `IGNORED`."""
_UNKNOWN_HARM = "it is unknown, and may change how servers reach each other"


def owner(name: str) -> str | None:
    """The field of the spec that sets a directive; None if the directive is allowed under `settings`."""
    lower = name.lower()
    if lower in OWNED:
        return OWNED[lower]
    return _NEVER if lower.startswith(_PREFIXES) and not lower.startswith(_FREE) else None


def advice(name: str) -> str:
    """The harm of a reserved directive under `settings`, and what to do instead."""
    field = owner(name)
    harm = HARMS.get(name.lower()) or IGNORED.get(name.lower(), _UNKNOWN_HARM)
    if field in (_NEVER, _DERIVED):
        return f"{harm}; remove it"
    return f"{harm}; remove it from settings, and set {field} instead"
