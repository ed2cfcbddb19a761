"""For each field of `cluster.yml` on hosts: how a test sets it, changes it, and goes back to the file without it.

`tests/simulation/test_way_back.py` checks that no field of the schema is missing here, and runs what needs no real
server. `tests/integration/deploy/test_way_back.py` runs the rest. The section `kubernetes` has its own table, in
`tests/integration/kubernetes/test_way_back.py`.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

Fields = Mapping[str, Any]
"""Values by their path in the file, such as ``hosts.0.zone``. None takes a field out."""


@dataclass(frozen=True)
class Way:
    """Files that are deployed one after the other over a good one.

    Attributes:
        steps: for each file, how it differs from the good one.
        good: how the good file differs from that of its table.
        refused: the code with which a deploy refuses each step; empty if it carries them out.
        final: the code with which a deploy then refuses the good file, if there is no way back.
        says: the code with which a deploy of the good file tells that something is left to do.
        stays: a pattern for what stays: on purpose, or without effect until the next restart.
    """

    steps: tuple[Fields, ...]
    good: Fields = field(default_factory=dict)
    refused: str = ""
    final: str = ""
    says: str = ""
    stays: str = ""


def way(*steps: Fields, **more: Any) -> Way:
    """A way with these steps."""
    return Way(steps, **more)


def values(path: str, *given: object, **more: Any) -> Way:
    """A way that gives one field these values."""
    return Way(tuple({path: value} for value in given), **more)


def document(base: Fields, *changes: Fields) -> dict[str, Any]:
    """The content of a `cluster.yml`: `base` with the changes."""
    whole = copy.deepcopy(dict(base))
    for path, value in (item for change in changes for item in change.items()):
        *parents, last = path.split(".")
        at: Any = whole
        for name in parents:
            at = at[int(name)] if name.isdigit() else at.setdefault(name, {})
        at.pop(last, None)
        if value is not None:
            at[last] = copy.deepcopy(value)
    return whole


def text(base: Fields, *changes: Fields, first_port: int = 7000) -> str:
    """That content as text. Its ports count from `first_port`."""
    whole = document(base, *changes)
    whole["port"] = whole.get("port", 0) + first_port
    if "port" in whole.get("sentinel", {}):
        whole["sentinel"]["port"] += first_port
    for host in whole["hosts"]:
        host.update({"ports": [first_port + port for port in host["ports"]]} if "ports" in host else {})
    return json.dumps(whole, indent=1)


def env(name: str) -> dict[str, str]:
    """The password `name` from a variable. The tests provide each of `PASSWORDS` in both forms."""
    return {"env": f"PASSWORD_{name}"}


def file(name: str) -> dict[str, str]:
    """The password `name` from a file."""
    return {"file": f"{name}.password"}


def command(name: str) -> dict[str, list[str]]:
    """The password `name` from a program."""
    return {"command": ["printenv", f"PASSWORD_{name}"]}


PASSWORDS = {
    name: f"password-{name.removesuffix('2')}-that-is-long-enough-for-all"
    for name in ("A2", *"ABCDE", *(f"SHOP_{letter}" for letter in "ABCDE"))
} | {f"HASH_{digit}": digit * 64 for digit in "12"}
"""``A2`` is another source of the password ``A``. ``HASH_1`` and ``HASH_2`` are hashes of unknown passwords."""

# --- in memory ---------------------------------------------------------------------------------------------------------

TEN_HOSTS = {
    "name": "back",
    "engine": {"product": "valkey"},
    "security": {"open": True},
    "hosts": [
        {"name": f"h{n}", "address": f"10.0.0.{n}", "zone": "abc"[n % 3], "rack": f"r{n % 5}"} for n in range(1, 11)
    ],
}
OF_SERVERS = {
    "settings": values("settings", {"maxmemory-policy": "allkeys-lru"}, {"maxmemory": "1gb"}),
    "aliases": values("settings", {"min-slaves-to-write": 1}, {"min-replicas-max-lag": 5}),
    "settings of forming": values("settings", {"cluster-node-timeout": 5000}, {"repl-diskless-sync-delay": 0}),
    "settings of the start": values("settings", {"databases": 32}, {"databases": 20}),
    "fsync": values("persistence.fsync", "always", "no"),
    "save": values("persistence.save", ["60 1"], []),
    "shards": values("shards", 4, 5),
    "replicas": values("replicas", 2, 0),
    "leaving": values("hosts.0.leaving", True),
    "zones": way(*({"spread": "zone", "hosts.0.zone": zone, "hosts.1.zone": zone} for zone in "ac")),
    "primary zone": values("primary_zone", "a", "b"),
    "racks": way({"spread": "rack", "hosts.0.rack": "r2"}, {"spread": "none", "hosts.0.rack": "r3", "replicas": 2}),
}
"""Fields that decide what the servers do, and which of them serve."""

_SSH = (
    {"user": "ann", "port": 2222, "key": "a", "known_hosts": "a", "strict_host_key": False, "jump": "a.example"},
    {"user": "bob", "port": 2200, "key": "b", "known_hosts": "b", "sudo": False, "jump": "b.example"},
)
_LOGINS = tuple({"config": name, "sudo_password": source(name)} for source in (env, file, command) for name in "BC")
_BACKUPS = (
    {"to": "/a", "schedule": "hourly", "at": "01:00", "keep": 3, "drill": "daily"}
    | {"options": ["--server", "/a"], "drill_options": ["--server", "/a"]},
    {"to": "/b", "schedule": "weekly", "at": "02:00", "keep": 4, "drill": "hourly"}
    | {"options": ["--server", "/b"], "drill_options": ["--server", "/b"]},
)
OF_THIS_MACHINE = {
    "ssh": values("ssh", *_SSH, good={"service_manager": "systemd"}),
    "ssh of a host": values("hosts.0.ssh", *_SSH, good={"service_manager": "systemd"}),
    "sudo": values("ssh", *_LOGINS, good={"service_manager": "systemd"}),
    "sudo of a host": values("hosts.0.ssh", *_LOGINS, good={"service_manager": "systemd"}),
    "connect": values("hosts.0.connect", "a.example", "b.example"),
    "transport": values("transport", "ssh", "direct"),
    "backup": values("backup", *_BACKUPS),
    "restore": values("restore.from", "/a", "/b", good={"security": {"password": env("A")}}),
    "canary": values("canary", False),
    "waves": values("max_unavailable", 2, "34%"),
}
"""Fields that say what the control machine does. They must leave no trace on hosts."""

_SECRETS = ({"secret": "a/password"}, {"secret": "b/password"})
_CLOSED = {"security": {"password": env("A")}}
_METRICS = {"users.metrics": {"role": "exporter", "password": env("E")}}
_SHOP = {"users.shop": {"role": "app", "password": env("SHOP_A")}}
OF_PODS = {
    "platform": values("platform", "kubernetes", "pods"),
    **{name: values(f"security.{name}", *_SECRETS, good=_CLOSED) for name in ("password", "previous", "retired")},
    **{
        f"{name} of a user": values(f"users.shop.{name}", *_SECRETS, good=_CLOSED | _SHOP)
        for name in ("password", "previous", "retired")
    },
    "hashes of a user": values("users.shop.hashes", *_SECRETS, good=_CLOSED | _SHOP),
    "password of sudo": values("ssh.sudo_password", *_SECRETS),
    "password of sudo on a host": values("hosts.0.ssh.sudo_password", *_SECRETS),
    "password of the CA": values("tls.ca_password", *_SECRETS, good=_CLOSED),
    "certificate": values("tls.secret", "a", "b", good=_CLOSED),
    "image of exporters": values("exporter.image", "example/a:1", "example/b:1"),
    "image of proxies": values("haproxy.image", "example/a:1", "example/b:1", good={"mode": "sentinel", "replicas": 9}),
}
"""Values that only pods can have. A file for hosts that has them is rejected before any host is contacted."""

# --- on real servers -------------------------------------------------------------------------------------------------

HERE = {
    "name": "back",
    "engine": {"product": "bundled"},
    "spread": "none",
    "hosts": [{"name": "here", "address": "127.0.0.1", "connect": "@local", "instances": 6}],
    "ssh": {"sudo": False},
    "service_manager": "direct",
    "user": "",
    "paths": {"base": "./base"},
    "settings": {"repl-diskless-sync-delay": 0, "repl-ping-replica-period": 1},
    "security": {"password": env("A")},
}
_TLS = {"port_offset": 10, "plain": True}
_THEIR_DATA = r"/(data|run)/back-\d+/\d+\b"
"""Servers that a file no longer names are stopped by hand, as the warning says. Their data stays."""
_WITH_TLS = {"tls": _TLS}
_OWN = [{"ca": f"{n}/ca.crt", "cert": f"{n}/{{host}}.crt", "key": f"{n}/{{host}}.key"} for n in ("one", "two", "three")]


def _passwords(**names: tuple[Callable[[str], object], str]) -> Fields:
    """The same fields for the cluster and for the user ``shop``, who has passwords of its own."""
    return {
        f"{at}.{key}": source(f"{prefix}{name}")
        for at, prefix in (("security", ""), ("users.shop", "SHOP_"))
        for key, (source, name) in names.items()
    }


_ROTATION = way(
    _passwords(password=(env, "B"), previous=(env, "A"), retired=(env, "D")),
    _passwords(password=(file, "B"), previous=(file, "A"), retired=(file, "D")),
    _passwords(password=(file, "C"), previous=(file, "B"), retired=(file, "E")),
    _passwords(password=(command, "C"), previous=(command, "B"), retired=(command, "E")),
    _passwords(password=(command, "B"), previous=(command, "C"), retired=(command, "D")),
    _passwords(password=(env, "C"), previous=(env, "B"), retired=(env, "E")),
    _passwords(previous=(env, "C"), retired=(env, "B")),
    good=_SHOP,
)
OF_A_CLUSTER = {
    "name": values("name", "one", "two", refused="port-of-another-cluster"),
    "mode": way({"mode": "sentinel", "replicas": 5}, refused="layout-changed"),
    "port": values("port", 1, 10, refused="ports-moved"),
    "ports": way(
        *({"hosts.0.instances": None, "hosts.0.ports": [0, 1, 2, 3, 4, last]} for last in (6, 7)), refused="ports-moved"
    ),
    "bus_offset": values("bus_offset", 10, 20_000, refused="bus-port-changed"),
    "name of a host": values("hosts.0.name", "one", "two"),
    "address": values("hosts.0.address", "127.0.0.2", "127.0.0.3", refused="address-changed"),
    "announce": values("hosts.0.announce", "127.0.0.2", "127.0.0.3", refused="address-changed"),
    "base": values("paths.base", "./one", "./two", refused="data-path-changed"),
    "data": values("paths.data", "./base/one", "./base/two", refused="data-path-changed"),
    "config": values("paths.config", "./base/one", "./base/two", refused="layout-changed"),
    "run": values("paths.run", "./base/one", "./base/two", refused="layout-changed"),
    "password alone": values("security.password", env("B"), env("C"), refused="password-refused"),
    "open": values("security", {"open": True}, refused="password-refused"),
    "TLS alone": values("tls", {}, {"port_offset": 10}, refused="tls-changed"),
    "firewall without systemd": values(  # tests/integration/network/test_firewall_lab.py goes this way on real hosts
        "firewall",
        *({name: [f"192.0.2.{n}"] for name in ("clients", "metrics", "members")} for n in (1, 2)),
        refused="firewall-needs-systemd",
    ),
    "instances": values("hosts.0.instances", 7, 8, says="servers-unnamed", stays=_THEIR_DATA),
    "programs and logs": way(
        *({"paths.prefix": f"./base/old-{n}", "paths.log": f"./base/old-logs-{n}"} for n in (1, 2)), stays="/base/old-"
    ),
    "hostname": values("hosts.0.hostname", "one.example", "two.example"),
    "settings": way({"settings.maxmemory": "1gb", "settings.tcp-backlog": 100}, {"settings.maxmemory": "2gb"}),
    "persistence": values("persistence", {"aof": False}, {"fsync": "always", "save": []}),
    "storage": way(
        *({"storage": [{"use": "backup", "path": f"HERE/base/old-{n}"}]} for n in (1, 2)),
        {"storage": [{"use": "data", "path": "HERE/base/data"}]},
        stays="/base/old-",
    ),
    "users": values(
        "users.shop",
        {"role": "app", "password": env("B"), "keys": ["a:*"], "channels": ["a"], "rules": ["-del"]},
        {"role": "readonly", "password": env("B"), "keys": ["b:*"], "channels": ["b"], "rules": ["-set"]},
    ),
    "adopted users": values(
        "users.shop",
        *(
            {"role": "app", "acl": acl, "hashes": source(name)}
            for source in (env, file, command)
            for name, acl in (("HASH_1", "~a:* +@read (~b +set)"), ("HASH_2", "~b:* +get"))
        ),
    ),
    "passwords": _ROTATION,
    "exporter": values(
        "exporter",
        {"listen": "host", "port_offset": 10, "program": "HERE/one/exporter"},
        {"listen": "loopback", "port_offset": 20_000, "program": "HERE/two/exporter"},
        good=_METRICS,
    ),
    "TLS beside": values("tls", _TLS, stays=r" tls-(auth-clients|ca-cert-file|cert-file|key-file) "),
    "port of TLS": values("tls.port_offset", 11, 12, good=_WITH_TLS, refused="tls-changed"),
    "clients of TLS": way(
        {"tls.auth_clients": "yes", "tls.certificate_users": True}, {"tls.auth_clients": "no"}, good=_WITH_TLS
    ),
    "peer_name": values(
        "tls.peer_name", "one.example", "two.example", good=_WITH_TLS, refused="tls-unsupported", stays="/server.pem$"
    ),
    "key of the CA": way(
        *({"tls.ca_key": f"/media/{place}/ca.key"} for place in ("one", "two")),
        *({"tls.ca_password": source(name)} for source in (env, file, command) for name in "BC"),
        good=_WITH_TLS,
        refused="tls-ca-key",
    ),
    "own certificates": way(*({"tls": _TLS | own} for own in _OWN[1:]), good={"tls": _TLS | _OWN[0]}),
    "modules": values(
        "modules",
        *(
            [
                {"name": name, "path": f"HERE/{name}/module.so", "local": f"{name}/module.so", "arguments": [str(n)]}
                | {"settings": {f"{name}.step": n}, "types": [f"{name}------"]}
            ]
            for n, name in ((1, "one"), (2, "two"))
        ),
        stays=r"/directives\b",
    ),
    "bundle": way(*({"engine.bundle": f"{n}/bundle.tar.gz"} for n in ("one", "two"))),
}
"""On six servers of this machine. ``HERE`` stands for the directory of the file."""

WITH_SENTINELS = document(HERE, {"mode": "sentinel", "hosts.0.instances": 3})
OF_SENTINELS = {
    "times": values(
        "sentinel",
        {"quorum": 3, "down_after": 20, "failover_timeout": 30, "parallel_syncs": 2},
        {"quorum": 2, "down_after": 30, "failover_timeout": 40, "parallel_syncs": 3},
    ),
    "count": values(
        "sentinel.count", 5, 7, good={"hosts.0.instances": 7, "replicas": 6}, says="servers-unnamed", stays=_THEIR_DATA
    ),
    "port of Sentinels": values("sentinel.port", 5, 10_000, refused="sentinel-port-changed"),
    "open": values("sentinel.open", True, good=_CLOSED),
    "primary_name": values("sentinel.primary_name", "one", "two", refused="primary-renamed"),
    "haproxy": values(
        "haproxy",
        {
            "listen": "loopback",
            "port_offset": 10,
            "program": "HERE/one/haproxy",
            "timeout": 60,
            "reads": True,
            "read_port_offset": 15,
        },
        {
            "listen": "host",
            "port_offset": 10_000,
            "program": "HERE/two/haproxy",
            "timeout": 0,
            "reads": False,
            "read_port_offset": 11_000,
        },
        good=_METRICS,
    ),
}
"""On three servers of this machine, with Sentinels."""

_EXPORTS = [
    {"use": "data", "path": "/var/lib/shardwright", "server": f"nfs{n}.example", "export": f"/{n}/{{host}}"}
    | {"version": f"4.{n}", "options": [f"timeo={n}00"]}
    for n in (1, 2)
]
_MOUNTS = [
    {"source": f"memory{n}", "target": f"/mnt/{n}", "fstype": kind, "options": [f"mode=070{n}"]}
    for n, kind in ((1, "tmpfs"), (2, "ramfs"))
]
_REPOSITORIES = [
    {"name": name, "url": f"file:///{name}", "key": f"file:///{name}.asc", "fingerprint": digit * 40}
    | {"suite": name, "component": name}
    for name, digit in (("redis", "A"), ("valkey", "B"))
]
THREE_HOSTS = {
    "name": "back",
    "engine": {"product": "redis"},
    "hosts": [{"name": f"h{n}", "address": f"10.0.0.{n}", "instances": 2} for n in (1, 2, 3)],
    "security": {"password": env("A")},
}
OF_HOSTS = {
    "user": values("user", "one", "two", refused="user-changed"),
    "user_id": values("user_id", 701, 702, refused="user-id-conflict"),
    "service_manager": values("service_manager", "direct", "openrc", refused="layout-changed"),
    "trusted network": values("security.trusted_network", True),
    "version": values("engine.version", "7.0", ">=7,<9"),
    "version that apt lacks": values("engine.version", "8.8", refused="engine-not-offered"),
    "suite": values("engine.suite", "bookworm", "stable"),
    "program": values(
        "engine.program", "/usr/bin/redis-server", "/bin/redis-server", stays="/invocation:"
    ),  # it restarts
    "repository that is not there": way(
        *({"engine": {"product": one["name"], "version": "8.0", "repository": one}} for one in _REPOSITORIES),
        refused="repository-unreadable",
    ),
    "exports": way(*({"storage": [one]} for one in _EXPORTS), refused="mount-hides-data"),
    "mounts": way(*({"mounts": [one]} for one in _MOUNTS), stays="/mnt/[12]"),
    "product": values("engine.product", "valkey", "bundled", final="upgrade-path"),  # last: the hosts stay like this
}
"""On real hosts, as root, with packages and systemd."""

TABLES: tuple[tuple[Fields, Mapping[str, Way]], ...] = (
    *((TEN_HOSTS, ways) for ways in (OF_SERVERS, OF_THIS_MACHINE, OF_PODS)),
    (HERE, OF_A_CLUSTER),
    (WITH_SENTINELS, OF_SENTINELS),
    (THREE_HOSTS, OF_HOSTS),
)
"""Each table with its good file."""
