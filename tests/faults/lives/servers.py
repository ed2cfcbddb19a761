"""`Servers`: reads a deployment over the wire, as an operator with the passwords would. It knows nothing of the product."""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from tests.faults.checker import READS, Unsettled, Value, ordered
from tests.faults.history import kind_of
from tests.faults.wire import Refusal
from tests.faults.writers import FAR

UNREACHED = (OSError, Refusal)
SENTINEL_OPTIONS = ("quorum", "down-after-milliseconds", "failover-timeout", "parallel-syncs")


class Shard(NamedTuple):
    primary: object
    replicas: list
    slots: set


class Process(NamedTuple):
    """A server or Sentinel that answers. `users` has the rules of each."""

    run_id: str
    settings: dict
    users: dict


def pairs(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


class Servers:
    """`specs` are all that the servers may run with: the one that was proved last, and those that were tried since."""

    def __init__(self, site, spec):
        self.site, self.specs = site, [spec]

    @property
    def places(self):
        return [*dict.fromkeys(place for spec in self.specs for place in self.site.servers(spec))]

    @property
    def sentinels(self):
        return [*dict.fromkeys(place for spec in self.specs for place in self.site.sentinels(spec))]

    def log_in(self, place, spec, login, trial=()):
        """A connection to the port that clients of this spec use."""
        connection = self.site.connect(place.host, place.port + spec.get("tls.port_offset", 0), tls=spec.has_tls)
        try:
            connection.call(*(("AUTH", *login) if login[1] else ("PING",)))
            if trial:
                connection.call(*trial)
        except BaseException:
            connection.close()
            raise
        return connection

    def open(self, place, *, as_client=False):
        """A connection with the newest of the specs that works."""
        # A login may work, and yet lack rights that another spec has taken from its user.
        trial = ("ACL", "LIST") if place in self.sentinels else ("CONFIG", "GET", "port")
        for spec in reversed([*self.specs]):
            try:
                if as_client:
                    return self.log_in(place, spec, spec.client_login)
                return self.log_in(place, spec, spec.operator_login, trial)
            except UNREACHED as error:
                last_error = error
        raise last_error

    def processes(self):
        """The `Process` at each place that answers."""
        found = {}
        for place in (*self.places, *self.sentinels):
            with suppress(*UNREACHED), self.open(place) as server:
                if place in self.sentinels:
                    watch = pairs(server.call("SENTINEL", "MASTER", self.specs[0].primary_name))
                    settings = {name: watch[name] for name in SENTINEL_OPTIONS}
                else:
                    settings = pairs(server.call("CONFIG", "GET", "*"))
                users = {line.split()[1]: line.split()[2:] for line in server.call("ACL", "LIST")}
                found[place] = Process(server.info("server")["run_id"], settings, users)
        return found

    def shards(self):
        """The shards, as far as their servers answer, in the order of the spec."""
        replication, slots = {}, {}
        for place in self.places:
            with suppress(*UNREACHED), self.open(place) as server:
                if self.specs[0].sharded:
                    slots[place] = _own_slots(server.call("CLUSTER", "NODES"))
                replication[place] = server.info("replication")
        shards = []
        first = 1 if self.specs[0].get("leaving") else 0
        staying = self.places[first : first + self.specs[0].members]
        for place, info in replication.items():
            if info["role"] != "master":
                continue
            replicas = [other for other, link in replication.items() if _follows(link, info)]
            if self.specs[0].sharded and slots[place]:
                shards.append(Shard(place, replicas, slots[place]))
            elif not self.specs[0].sharded and (replicas or place in staying):
                shards.append(Shard(place, replicas, set(range(16384))))
        return shards

    def named_primary(self, sentinel, *, as_client=False):
        """The address that a Sentinel gives to clients."""
        with self.open(sentinel, as_client=as_client) as connection:
            named = connection.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.specs[0].primary_name)
        if not named:
            raise Refusal(f"{sentinel.name} names no primary")
        return named[0], int(named[1])

    def at(self, host, port):
        """The server at an address from a redirection, which may have its port for TLS."""
        offsets = {0, *(spec.get("tls.port_offset", 0) for spec in self.specs)}
        for place in self.places:
            if place.host == self.site.known_as(host) and port - place.port in offsets:
                return place
        raise ConnectionRefusedError(f"no server is at {host}:{port}")

    def data(self, place):
        """The application's values on a server by database and key, and the names of its function libraries."""
        values = {}
        with self.open(place) as server:
            if self.specs[0].sharded:
                server.call("READONLY")
            for database in (int(name[2:]) for name in server.info("keyspace") if name.startswith("db")):
                server.call("SELECT", database)
                keys = [key for key in _keys(server) if kind_of(key)]
                contents = server.pipeline([(READS[kind_of(key)][0], key, *READS[kind_of(key)][1:]) for key in keys])
                ends = (
                    server.pipeline([("PEXPIRETIME", key) for key in keys])
                    if self.site.has("real")
                    else [-1] * len(keys)
                )
                for key, content, end in zip(keys, contents, ends, strict=True):
                    # A key that moves by MIGRATE takes its remaining time along, and not its end.
                    is_lasting = isinstance(end, int) and abs(end - FAR) < 60_000
                    if end != -1 and not is_lasting:
                        raise Unsettled(f"{key} on {place.name} expires at {end}")
                    values[database, key] = Value(ordered(kind_of(key), content), is_lasting)
            libraries = server.call("FUNCTION", "LIST") if self.site.has("real") else ()
        return values, sorted(library[1] for library in libraries)


def _keys(server):
    cursor, keys = "0", set()
    while True:
        cursor, page = server.call("SCAN", cursor, "COUNT", 1000)
        keys.update(page)
        if cursor == "0":
            return sorted(keys)


def _follows(replica, primary):
    return replica.get("master_link_status") == "up" and replica["master_replid"] == primary["master_replid"]


def _own_slots(nodes):
    (line,) = (line for line in nodes.splitlines() if "myself" in line)
    slots = set()
    for word in line.split()[8:]:
        if not word.startswith("["):
            first, _, last = word.partition("-")
            slots.update(range(int(first), int(last or first) + 1))
    return slots
