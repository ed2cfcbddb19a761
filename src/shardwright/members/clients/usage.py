"""`Usage`: how applications use one server, from its INFO and its list of clients. Pure.

A connection of shardwright, of the guard or of haproxy's checks has no name, and may have the application's user.
Its last command tells it apart.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from functools import cache

from shardwright.engines.acl_roles import allowed
from shardwright.server.command_calls import Calls, calls_in
from shardwright.server.replies import parse_clients

MOST_CLIENTS = 5_000
MOST_CHANNELS = 10_000
"""A server answers nobody else while it makes a list. Longer ones are not asked for."""
CLIENT_BYTES, CHANNEL_BYTES = 500, 200
"""What one entry is taken to add to a reply."""
OWN_CONNECTIONS = 2
"""Ours, and the link to the primary. Both are in `connected_clients`."""
CHECK_SECONDS = 5
"""A health check is over by then. An older connection that has only greeted or pinged waits in a pool."""

_MEMBER_FLAGS = frozenset("SMOEgoiI")
"""Replicas, the primary and monitors, the two ends of an atomic slot migration, and the links between modules."""
_MODULE_LINKS = ("_ft.", "timeseries.")
"""How the commands on those links begin. Before Redis 8, they have no flag."""
_MEMBER_NAMES = ("sentinel-", "redis_exporter")
_GREETINGS = frozenset({"NULL", "auth", "ping"})
_ADMINISTRATION = frozenset(
    {
        *("acl", "cluster", "config", "function", "latency", "memory", "module", "pubsub", "slowlog"),
        *("client|list", "dbsize", "eval_ro", "info", "psync", "replconf", "restore-asking", "role", "time"),
    }
)
"""The last commands of connections that look after the server. A name stands for its subcommands, too."""
_DISCOVERY = frozenset({"cluster|slots", "cluster|shards"})
"""Only libraries send these."""
_QUERIES = frozenset({"ft.search", "ft.aggregate", "ft.hybrid", "ts.mget", "ts.mrange", "ts.mrevrange"})


@dataclass(frozen=True, slots=True)
class Driver:
    """What a connection has said with CLIENT SETINFO. Both are empty before Redis 7.2, and with older libraries."""

    name: str = ""
    version: str = ""

    @property
    def is_sidekiq(self) -> bool:
        """Whether it is Sidekiq's, as in ``redis-client(sidekiq_v8.1.0)``."""
        return "sidekiq" in self.name.partition("(")[2]


SIDEKIQ = Driver("redis-client(sidekiq)")
"""Stands for the versions of Sidekiq that send no name."""


@dataclass(frozen=True, slots=True)
class Usage:
    """How applications use one server.

    Attributes:
        is_primary: whether it is a primary.
        script_calls: how often EVALSHA and EVALSHA_RO have run since its start.
        has_subscribers: whether a channel or pattern has a subscriber.
        shard_channels: how many sharded channels have a subscriber.
        channel_slots: the slot of each of those channels; None if they were not listed.
        drivers: how many connections each library has.
        readers: how many of these read from it, if it is a replica.
        unlisted: its connections, if they were not listed. Some may be no clients.
        readonly_calls: how often clients have sent READONLY since its start, if it is a replica. That also shows readers
            which connect for each call. shardwright sends a SELECT with each of its own, so those are taken off.
        query_calls: how often the queries of modules that ask all shards have run since its start.
        users: those of all its connections, also of monitoring; None if they were not listed.
    """

    is_primary: bool = True
    script_calls: int = 0
    has_subscribers: bool = False
    shard_channels: int = 0
    channel_slots: tuple[int, ...] | None = None
    drivers: Mapping[Driver, int] = field(default_factory=dict)
    readers: int = 0
    unlisted: int = 0
    readonly_calls: int = 0
    query_calls: int = 0
    users: frozenset[str] | None = None

    @classmethod
    def of(cls, info: Mapping[str, str]) -> Usage:
        """What the fields of INFO tell."""
        calls = calls_in(info)
        is_primary = info.get("role") != "slave"
        readonly, select = calls.get("readonly", Calls()), calls.get("select", Calls())
        return cls(
            is_primary=is_primary,
            readonly_calls=0 if is_primary else max(0, readonly.run - readonly.failed - select.run),
            script_calls=sum(calls[name].run for name in ("evalsha", "evalsha_ro") if name in calls),
            query_calls=sum(one.run for name, one in calls.items() if name.lower() in _QUERIES),
            has_subscribers=bool(_number(info, "pubsub_channels") or _number(info, "pubsub_patterns")),
            shard_channels=_number(info, "pubsubshard_channels"),
            unlisted=max(0, _number(info, "connected_clients") - OWN_CONNECTIONS),
        )

    @property
    def has_only_sidekiq(self) -> bool:
        """Whether it has clients, and all of them are Sidekiq's."""
        return bool(self.drivers) and not self.unlisted and all(driver.is_sidekiq for driver in self.drivers)

    def with_clients(self, client_list: str, with_sidekiq: Collection[int] = ()) -> Usage:
        """Add what a reply to CLIENT LIST tells. `with_sidekiq` are the databases in which Sidekiq has processes."""
        drivers: Counter[Driver] = Counter()
        readers = 0
        clients = _applications(client_list)
        workers = {_origin(one) for one in clients if _fetches_jobs(one) and _number(one, "db") in with_sidekiq}
        for client in clients:
            driver = Driver(client.get("lib-name", ""), client.get("lib-ver", ""))
            drivers[SIDEKIQ if not driver.name and _origin(client) in workers else driver] += 1
            if not self.is_primary and _reads(client):
                readers += 1
        users = frozenset(client.get("user", "") for client in parse_clients(client_list))
        return replace(self, drivers=dict(drivers), readers=readers, unlisted=0, users=users)


def worker_databases(client_list: str) -> list[int]:
    """The databases in which a client without a name waits for jobs, as Sidekiq does."""
    return sorted({_number(client, "db") for client in _applications(client_list) if _fetches_jobs(client)})


def _applications(client_list: str) -> list[dict[str, str]]:
    return [client for client in parse_clients(client_list) if _is_application(client)]


def _fetches_jobs(client: Mapping[str, str]) -> bool:
    return client.get("cmd") == "brpop" and not client.get("lib-name")


def _origin(client: Mapping[str, str]) -> tuple[str, str, str]:
    """What all connections of one process share: its address without the port, its user and its database."""
    return client.get("addr", "").rpartition(":")[0], client.get("user", ""), client.get("db", "")


def may_list_clients(info: Mapping[str, str]) -> bool:
    """Whether CLIENT LIST does no harm to the server with this INFO."""
    clients = _number(info, "connected_clients")
    return clients <= MOST_CLIENTS and _fits(info, clients * CLIENT_BYTES)


def may_list_channels(info: Mapping[str, str]) -> bool:
    """Whether the server with this INFO has sharded channels, and PUBSUB SHARDCHANNELS does no harm to it."""
    channels = _number(info, "pubsubshard_channels")
    return 0 < channels <= MOST_CHANNELS and _fits(info, channels * CHANNEL_BYTES)


def _fits(info: Mapping[str, str], reply_bytes: int) -> bool:
    """A reply counts towards `maxmemory`. It may take the place of a hundredth of a full cache."""
    limit = _number(info, "maxmemory")
    return not limit or reply_bytes <= max(limit - _number(info, "used_memory"), limit / 100)


def _is_application(client: Mapping[str, str]) -> bool:
    if _MEMBER_FLAGS.intersection(client.get("flags", "")) or client.get("name", "").startswith(_MEMBER_NAMES):
        return False
    command = client.get("cmd", "NULL")
    if command.lower().startswith(_MODULE_LINKS):
        return False
    if client.get("lib-name") or command in _DISCOVERY:
        return True
    if command in _GREETINGS:
        return _number(client, "age") > CHECK_SECONDS
    return command not in _ADMINISTRATION and command.partition("|")[0] not in _ADMINISTRATION


def _reads(client: Mapping[str, str]) -> bool:
    """Libraries also connect to replicas only to learn the topology, or to subscribe."""
    has_sent_readonly = "r" in client.get("flags", "")
    command = client.get("cmd", "")
    is_of_module = "." in command
    return has_sent_readonly or is_of_module or command in _reading_commands()


@cache
def _reading_commands() -> frozenset[str]:
    return allowed(("+@read", "+evalsha", "+evalsha_ro", "+fcall_ro", "+exec"))


def _number(fields: Mapping[str, str], name: str) -> int:
    value = fields.get(name, "")
    return int(value) if value.isdecimal() else 0
