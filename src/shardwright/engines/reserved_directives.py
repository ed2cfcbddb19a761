"""Directives that shardwright writes itself, and what to set in `cluster.yml` instead.

Knows no versions: a reserved name is rejected even if the server does not know it.
`appendonly`, `save` and related directives could be plain settings, but they must change in a fixed order: first on the
running server, then in the file. Only the code for the `persistence` section does that.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

_NEVER = "not offered"
_DERIVED = "derived from the hosts section"

OWNED: Mapping[str, str] = MappingProxyType(
    {
        "port": "hosts[].ports",
        "bind": "hosts[].address",
        "bind-source-addr": "hosts[].address",
        "protected-mode": "security",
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
        "logfile": "paths.log",
        "syslog-enabled": "paths.log",
        "syslog-ident": "paths.log",
        "syslog-facility": "paths.log",
        "pidfile": "paths.run",
        "unixsocket": "paths.run",
        "unixsocketperm": "paths.run",
        "unixsocketgroup": "paths.run",
        "daemonize": "service_manager",
        "supervised": "service_manager",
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
        "appendfilename": "persistence",
        "appenddirname": "persistence",
        "dbfilename": "persistence",
        "include": _NEVER,
        "loadmodule": "modules",
        "rename-command": _NEVER,
        "enable-protected-configs": _NEVER,
        "enable-debug-command": _NEVER,
        "enable-module-command": _NEVER,
    }
)
_PREFIXES: Mapping[str, str] = MappingProxyType(
    {"tls-": "tls", "cluster-announce-": "hosts[].address", "rdma-": _NEVER}
)
_WHY_NEVER: Mapping[str, str] = MappingProxyType(
    {
        "include": "the server silently ignores a missing file; write its settings here",
        "rename-command": "shardwright needs the original names of commands; to restrict clients, use the section "
        "users",
        "enable-protected-configs": "it lets any client move the data directory",
        "enable-debug-command": "it lets any client crash the server",
        "enable-module-command": "it lets any client run code",
    }
)


def owner(name: str) -> str | None:
    """The field of the spec that sets a directive; None if the directive is allowed under `settings`."""
    lower = name.lower()
    if lower in OWNED:
        return OWNED[lower]
    return next((field for prefix, field in _PREFIXES.items() if lower.startswith(prefix)), None)


def advice(name: str) -> str:
    """What to do instead of writing a reserved directive under `settings`."""
    field = owner(name)
    if field == _NEVER:
        return _WHY_NEVER.get(name.lower(), "shardwright does not offer it") + "; remove it"
    if field == _DERIVED:
        return "remove it: shardwright writes it for every node"
    return f"remove it from settings; set {field} instead"
