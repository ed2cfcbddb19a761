"""What the judge asks the servers of a site. It uses no code of the product."""

from __future__ import annotations

import random
from contextlib import suppress

from tests.faults.checker import Unsettled
from tests.faults.history import slot_of
from tests.faults.power.servers import NAME, Servers
from tests.faults.wire import Connection, Refusal
from tests.faults.writers import LIBRARY, TAGS

BALLAST = [f"{{w{tag}}}ballast" for tag in range(TAGS)]
BALLAST_BYTES = 500_000
"""Of each key. So no shard fits into the `maxmemory` of the edit that would evict."""
OWN_SETTINGS = ("port", "bind", "dir", "pidfile", "logfile", "replicaof", "slaveof", "availability-zone", "tls-")
OWN_SETTINGS += ("cluster-port", "cluster-announce-", "replica-announce-", "slave-announce-")
OWN_SETTINGS += ("requirepass", "masterauth", "primaryauth", "masteruser", "primaryuser", "databases")
"""Prefixes of the settings that differ between servers, or follow the passwords, TLS and the version."""
SENTINEL_SETTINGS = ("down-after-milliseconds", "failover-timeout", "quorum", "parallel-syncs")


def as_mapping(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


class Members(Servers):
    def __init__(self, site):
        super().__init__([], [])
        self.site, self.last_named = site, None

    @property
    def sharded(self):
        return self.site.mode == "cluster"

    def entry(self):
        if self.sharded:
            return random.choice(self.places)
        with suppress(Unsettled):
            self.last_named = self._named_primary()
        return self.last_named or self.places[0]

    def running(self):
        return set(self._ask([*self.places, *self.sentinels], "PING"))

    def rivals(self):
        """The primaries with data, if there are several for one shard. In a cluster, `primaries` counts their slots."""
        if self.sharded:
            return []
        roles = self._ask(self.places, "ROLE")
        sizes = self._ask([place for place, role in roles.items() if role[0] == "master"], "DBSIZE")
        primaries = [place for place, size in sizes.items() if size]
        return primaries if len(primaries) > 1 else []

    def is_spare(self, place):
        if not self.sharded:
            return False
        with Connection(place, self.password) as server:
            rows = [line.split() for line in server.call("CLUSTER", "NODES").splitlines()]
        return any("myself,master" in row[2] and len(row) == 8 for row in rows)

    def run_id(self, place):
        with suppress(OSError, Refusal), Connection(place, self.password) as server:
            return server.info("server")["run_id"]
        return None

    def on_ballast(self, verb, *arguments):
        """Send a command for each key of the ballast. Returns the replies."""
        replies = []
        for primary, slots in self.primaries().items():
            with Connection(primary, self.password) as server:
                replies += server.pipeline([(verb, key, *arguments) for key in BALLAST if slot_of(key) in slots])
        return replies

    def fill(self):
        self.on_ballast("SETRANGE", BALLAST_BYTES - 1, "x")
        for primary in self.primaries():
            with Connection(primary, self.password) as server:
                server.call("FUNCTION", "LOAD", "REPLACE", LIBRARY)

    def save(self):
        for place in self.places:
            with Connection(place, self.password) as server:
                server.call("SAVE")

    def require_whole(self, shards, replicas):
        """Each shard has its replicas, none of them is paused, and no slot is open."""
        primaries = self.primaries()
        if len(primaries) != shards:
            raise Unsettled(f"there are {len(primaries)} primaries, not {shards}")
        for primary, slots in primaries.items():
            key = next(key for key in BALLAST if slot_of(key) in slots) + "-probe"
            with Connection(primary, self.password, 5) as server:
                server.pipeline([("SET", key, 1), ("DEL", key)])
                if (count := server.call("WAIT", replicas, 1000)) < replicas:
                    raise Unsettled(f"{count} of {replicas} replicas follow {primary}")
                if self.sharded and "[" in server.call("CLUSTER", "NODES"):
                    raise Unsettled(f"{primary} has open slots")

    def settings(self, place):
        """All settings that servers share, with their users, the rights of `default`, and our lasting keys."""
        with Connection(place, self.password) as server:
            if place in self.sentinels:
                watch = as_mapping(server.call("SENTINEL", "MASTER", NAME))
                return {name: watch[name] for name in SENTINEL_SETTINGS}
            settings = as_mapping(server.call("CONFIG", "GET", "*"))
            settings["users"] = {name for name in server.call("ACL", "USERS") if ":member:" not in name}
            rights = as_mapping(server.call("ACL", "GETUSER", "default"))
            settings["rights"] = [rights[name] for name in ("commands", "keys", "channels", "selectors")]
            keys = server.call("KEYS", "*shardwright*")
            lives = server.pipeline([("PTTL", key) for key in keys])
            settings["keys"] = [key for key, life in zip(keys, lives, strict=True) if life == -1]
        return {name: value for name, value in settings.items() if not name.startswith(OWN_SETTINGS)}

    def accepts(self, place, password):
        try:
            Connection(place, password).close()
        except Refusal:
            return False
        return True

    def _named_primary(self):
        if self.site.mode == "standalone":
            return self.places[0]
        return self.site.place(*super()._named_primary())
