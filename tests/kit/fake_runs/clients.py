"""`Clients`: an application that reads and overwrites its keys on a `FakeCluster`, and remembers what it was told."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from redis.crc import key_slot
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.commands import execute
from tests.kit.fake_cluster.replies import OK, Later
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.session import Session
from tests.kit.fake_cluster.tls import Identity

from shardwright.model.endpoint import Endpoint
from shardwright.model.wire import ReplyError


class Clients:
    """Three keys in each of these slots: one is written once, and two again and again.

    The writer of one has a time-out, and gives up a write that a server holds back. The other waits for the reply.

    Attributes:
        values: the last acknowledged value of each key.
        misread: the keys for which a read has returned anything else.
        errors: why keys were not served in the last round.
        resting: whether rounds are left out.
        identity: what they use for TLS.
    """

    def __init__(self, cluster: FakeCluster, slots: Iterable[int], passwords: Iterable[str]) -> None:
        self._cluster, self._passwords = cluster, [password.encode() for password in passwords]
        self._keys = [b"{%d}%s" % (_tags()[slot], kind) for slot in slots for kind in (b"once", b"hasty", b"patient")]
        self._owners: dict[bytes, FakeServer] = {}
        self._waiting: dict[bytes, bytes] = {}
        self._number = 0
        self.values: dict[bytes, bytes] = {}
        self.misread: set[bytes] = set()
        self.errors: dict[bytes, str] = {}
        self.resting = False
        self.identity: Identity | None = None

    def work(self) -> None:
        """One round: read each key, then write it."""
        if self.resting:
            return
        self.errors = {}
        for key in self._keys:
            if key not in self._waiting:
                value = self._call(b"GET", key)
                if key in self.errors:
                    continue
                if value != self.values.get(key):
                    self.misread.add(key)
            if key not in self.values or not key.endswith(b"once"):
                self._write(key)

    def lost(self) -> list[bytes]:
        """The keys that lack their last acknowledged value now."""
        return [key for key, value in self.values.items() if self._call(b"GET", key) != value]

    def _write(self, key: bytes) -> None:
        value = self._waiting.pop(key, b"%d" % self._number)
        self._number += 1
        reply = self._call(b"SET", key, value)
        if reply == OK:
            self.values[key] = value
        elif isinstance(reply, Later):
            self.errors[key] = "writes are paused"
            if key.endswith(b"patient"):
                self._waiting[key] = value

    def _connects(self, server: FakeServer) -> bool:
        port = server.tls_port if self.identity else server.endpoint.port
        return server.running and server.admits(port, self.identity)

    def _call(self, *words: bytes) -> object:
        """Ask the server that had the key last, as an open connection does. After an error, ask any that is ok."""
        key, asking = words[1], False
        server = self._owners.pop(key, None)
        if server is None or not server.running:
            server = next((other for other in self._cluster.servers if other.running and other.ok), None)
        for _ in range(5):
            if server is None or not self._connects(server):
                reply = ReplyError("no server answers")
                break
            session = Session()
            for password in self._passwords if server.passwords else ():
                execute(server, session, [b"AUTH", password])
            session.asking = asking
            reply = execute(server, session, list(words))
            if not isinstance(reply, ReplyError):
                self._owners[key] = server
                return reply
            if not reply.message.startswith(("MOVED ", "ASK ")):
                break
            host, _, port = reply.message.split()[2].partition(":")
            server, asking = self._cluster.at(Endpoint(host, int(port), 0)), reply.message.startswith("ASK")
        self.errors[key] = reply.message
        return reply


@cache
def _tags() -> dict[int, int]:
    """A hash tag for each slot."""
    return {key_slot(b"%d" % number): number for number in range(110_000)}
