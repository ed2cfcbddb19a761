"""Directives that shardwright writes itself or does not offer, and what to set in `cluster.yml` instead.

Knows no versions: a reserved name is rejected even if the server does not know it.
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
        "bind": "hosts[].address",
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
        "unixsocket": _NEVER,
        "unixsocketperm": _NEVER,
        "unixsocketgroup": _NEVER,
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
        "rename-command": _NEVER,
        "enable-protected-configs": _NEVER,
        "enable-debug-command": _NEVER,
        "enable-module-command": _NEVER,
    }
)
PER_SERVER = frozenset({"logfile"})
"""Allowed under `settings`, but each server has its own value. So only its file has it, and no topology."""
_PREFIXES = ("tls-", "cluster-announce-", "rdma-")
"""Directives that start like this are not offered, unless they are in `OWNED`."""
_SOCKET = "servers listen only on TCP ports: shardwright has no field for a Unix socket"
_FILE_NAME = "the data must have the usual file names; paths.data sets only their directory"
_OWN_PORTS = "servers announce the ports that they listen on; on Kubernetes, see kubernetes.expose"
_WHY_NEVER: Mapping[str, str] = MappingProxyType(
    {
        **dict.fromkeys(("unixsocket", "unixsocketperm", "unixsocketgroup"), _SOCKET),
        **dict.fromkeys(("appendfilename", "appenddirname", "dbfilename"), _FILE_NAME),
        **dict.fromkeys(
            ("cluster-announce-port", "cluster-announce-bus-port", "cluster-announce-tls-port"), _OWN_PORTS
        ),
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
    return _NEVER if lower.startswith(_PREFIXES) else None


def advice(name: str) -> str:
    """What to do instead of writing a reserved directive under `settings`."""
    field = owner(name)
    if field == _NEVER:
        return _WHY_NEVER.get(name.lower(), "shardwright does not offer it") + "; remove it"
    if field == _DERIVED:
        return "remove it: shardwright writes it for every node"
    return f"remove it from settings; set {field} instead"
