"""The edits that a life draws. Each takes the spec and a `Random`, and returns its changes; none if it does not fit."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from tests.faults.lives.spec import name_in, sources

LIVE_SETTINGS = {
    "maxmemory": ("64mb", "128mb"),
    "maxmemory-policy": ("allkeys-lru", "noeviction"),
    "maxmemory-samples": (7, 10),
    "repl-timeout": (90, 120),
    "latency-monitor-threshold": (64, 256),
}
PERSISTENCE = (
    {},
    {"persistence.fsync": "always"},
    {"persistence.aof": True, "persistence.save": ["900 1"]},
    {"persistence.aof": False},
    {"persistence.aof": False, "persistence.save": []},
    {"persistence.aof": False, "persistence.save": []},
)
USERS = {
    "shop": "app",
    "report": "readonly",
    "admin": "operator",
    "copier": "replication",
    "watcher": "sentinel",
    "metrics": "exporter",
}
RIGHTS = {"keys": ["shop:*"], "channels": ["shop:*"], "rules": ["-function"], "acl": "~shop:* +@read +@connection"}
UPGRADES = {("redis", "7.0"): (("redis", "8.8"), ("valkey", "8.1")), ("valkey", "8.1"): (("valkey", "9.1"),)}
TLS_OFFSET = 100
MEMORY = ("512Mi", "1Gi")


def _another(spec, random, path, values):
    """One of these values, or no field, but not what the spec has."""
    return {path: random.choice([value for value in (None, *values) if value != spec.get(path)])}


def _one_field(spec, random, choices):
    path = random.choice([*choices])
    return _another(spec, random, path, choices[path])


def _new_password(random):
    return random.choice(sources(f"P{random.randrange(10_000)}"))


def live_setting(spec, random):
    return _one_field(spec, random, {f"settings.{name}": values for name, values in LIVE_SETTINGS.items()})


def start_setting(spec, random):
    return _another(spec, random, "settings.tcp-backlog", (300, 400))


def persistence(spec, random):
    return {"persistence": None} | random.choice([one for one in PERSISTENCE if one != spec.section("persistence")])


def _next_password(spec, random, owner):
    """The next step of a change of this password."""
    password, previous, retired = (f"{owner}.{name}" for name in ("password", "previous", "retired"))
    if spec.get(previous):
        return {previous: None, retired: spec.get(previous)}
    if spec.get(retired):
        return {retired: None}
    chance = random.random()
    if chance < 0.15:
        return {
            password: random.choice([one for one in sources(name_in(spec.get(password))) if one != spec.get(password)])
        }
    has_leaked = chance < 0.35
    return {password: _new_password(random), retired if has_leaked else previous: spec.get(password)}


def password(spec, random):
    if not spec.password():
        return {"security.open": None, "security.password": _new_password(random)}
    if random.random() < 0.1 and not spec.users and not spec.get("sentinel.open"):
        return {"security": None, "security.open": True}
    return _next_password(spec, random, "security")


def user(spec, random):
    if not spec.password():
        return {}
    name = random.choice([name for name, role in USERS.items() if role != "sentinel" or spec.mode == "sentinel"])
    path = f"users.{name}"
    if name not in spec.users:
        return {f"{path}.role": USERS[name], f"{path}.password": _new_password(random)}
    if spec.users[name] == "none":
        return {path: None}
    chance = random.random()
    if chance < 0.15:
        return {path: None}
    if chance < 0.3:
        return {path: None, f"{path}.role": "none"}
    if chance < 0.6 and name == "shop":
        right = random.choice([*RIGHTS])
        return {f"{path}.{other}": None for other in RIGHTS if other != right} | {f"{path}.{right}": RIGHTS[right]}
    return _next_password(spec, random, path)


def disabled_commands(spec, random):
    return _another(spec, random, "settings.rename-command", (['FLUSHALL ""', 'KEYS ""'], ['CONFIG ""']))


def tls(spec, random):
    if not spec.has_tls:
        is_beside = spec.sharded and random.random() < 0.5
        return {"tls.port_offset": TLS_OFFSET, "tls.plain": True} if is_beside else {"tls": True}
    if random.random() < 0.3:
        return {"tls": None}
    choices = {"tls.auth_clients": ("yes", "no")}
    if spec.get("tls.port_offset"):
        choices["tls.plain"] = (True,)
    return {"tls": True} | _one_field(spec, random, choices)


def exporter(spec, random):
    if not spec.section("exporter"):
        return {"exporter": True}
    if random.random() < 0.4:
        return {"exporter": None}
    return _one_field(spec, random, {"exporter.listen": ("host",), "exporter.port_offset": (2800,)})


def haproxy(spec, random):
    if spec.mode != "sentinel":
        return {}
    if not spec.section("haproxy"):
        return {"haproxy": True}
    if random.random() < 0.3:
        return {"haproxy": None}
    choices = {"reads": (True,), "timeout": (3600,), "port_offset": (12_000,), "read_port_offset": (13_000,)}
    return _one_field(spec, random, {f"haproxy.{name}": values for name, values in choices.items()})


def size(spec, random):
    if spec.mode == "standalone":
        return {"mode": "sentinel"}
    if spec.mode == "sentinel":
        return {"replicas": 3} if spec.servers == 3 else {}
    if spec.get("leaving"):
        return {}
    if random.random() < 0.5:
        return {"shards": 4 if spec.shards == 3 else 3}
    return {"replicas": random.choice([count for count in (0, 1, 1, 2) if count != spec.replicas])}


def spare(spec, random):
    return {"servers": spec.servers + 1} if spec.sharded and spec.servers < spec.members + 2 else {}


def leaving_host(spec, random):
    if spec.mode == "sentinel" and spec.servers > 3:
        return {"replicas": 2 if spec.replicas == 3 else 3}
    if not spec.sharded or spec.get("zones"):
        return {}
    if spec.get("leaving"):
        return {"leaving": None}
    return {"leaving": True, "servers": max(spec.servers, spec.members + 2, 8)}


def zones(spec, random):
    if spec.mode == "standalone" or spec.get("leaving"):
        return {}
    if not spec.get("zones"):
        return {"zones": True}
    return _another(spec, random, "primary_zone", "ab") if spec.mode == "sentinel" else {"zones": None}


def sentinel_option(spec, random):
    if spec.mode != "sentinel":
        return {}
    choices = {"quorum": (3,), "down_after": (6,), "failover_timeout": (12,), "parallel_syncs": (2,)}
    if spec.password():
        choices["open"] = (True,)
    return _one_field(spec, random, {f"sentinel.{name}": values for name, values in choices.items()})


def run_option(spec, random):
    choices = {"canary": (False,)}
    if spec.mode != "standalone":
        choices["max_unavailable"] = (2, "34%")
    if spec.sharded:
        choices["security.trusted_network"] = (True,)
    return _one_field(spec, random, choices)


def upgrade(spec, random):
    if spec.engine not in UPGRADES:
        return {}
    product, series = random.choice(UPGRADES[spec.engine])
    return {"engine.product": product, "engine.version": series}


def pod_option(spec, random):
    choices = {"labels.team": ("shop", "cart"), "annotations.note": ("one", "two"), "resources.limits.memory": MEMORY}
    return _one_field(spec, random, {f"kubernetes.{name}": values for name, values in choices.items()})


def pods_with_sentinels(spec, random):
    return {"replicas": 4 if spec.replicas == 2 else 2} if spec.mode == "sentinel" else {}


def refused_in_pods(spec, random):
    """One or two edits. Each alone is refused."""
    first = random.choice(({"port": 7500}, {"tls": None if spec.has_tls else True}, MISTAKES[0][0]))
    return [first, {"replicas": 1}] if spec.mode == "sentinel" and random.random() < 0.6 else [first]


class Edit(NamedTuple):
    """`needs` is a trait of the site."""

    draw: Callable
    needs: str = ""


EDITS = (
    *map(Edit, (live_setting, start_setting, persistence, password, user, disabled_commands, tls)),
    *map(Edit, (size, spare, sentinel_option, run_option)),
    Edit(upgrade, "engines"),
    Edit(exporter, "sidecars"),
    Edit(haproxy, "sidecars"),
    Edit(leaving_host, "hosts"),
    Edit(zones, "hosts"),
    Edit(pod_option, "pods"),
    Edit(pods_with_sentinels, "pods"),
)
MISTAKES = (
    ({"settings.maxmemory-policy": "all-keys"}, ""),
    ({"settings.min-replicas-to-write": 5}, ""),
    ({"settings.maxmemory": "100kb", "settings.maxmemory-policy": "noeviction"}, "real"),
    ({"port": 7500}, "real"),
)
"""Edits that a deploy must refuse, each with the trait that it needs."""
