"""`SentinelClients`: an application that asks Sentinels for the primary, and keeps its connections until they fail."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from tests.kit.fake_cluster.tls import Identity
from tests.kit.fake_runs.sentinels.hosts import SentinelHosts
from tests.kit.fake_sentinels.process import Address, Connection

from shardwright.model.wire import ReplyError


class SentinelClients:
    """Like `Clients`. Each key has a connection of its own, and another one only reads what the hasty writer writes.

    While a former primary is fenced, it may answer with an old value. That counts as no service, and not as a loss.
    """

    def __init__(self, hosts: SentinelHosts, passwords: Iterable[str], address: Address | None) -> None:
        """`address` is that of a single server. They use it while no Sentinel names a primary."""
        self._address = address
        self._hosts, self._passwords, self._writes = hosts, tuple(passwords), 0
        self._connections = dict.fromkeys(("once", "hasty", "patient", "reader"), Connection(None))
        self.values: dict[str, str] = {}
        self.misread: set[str] = set()
        self.errors: dict[str, str] = {}
        self.resting = False
        self.identity: Identity | None = None

    def work(self) -> None:
        if self.resting:
            return
        self.errors = {}
        for name, connection in self._connections.items():
            if not connection.open:
                self._connections[name] = self._connect_to_primary()
            if error := self._use(name, self._connections[name]):
                self.errors[name] = error

    def _use(self, name: str, connection: Connection) -> str:
        if connection.open and connection.waiting:
            return "writes are paused"
        key = "hasty" if name == "reader" else name
        value = connection.call("GET", key)
        if isinstance(value, ReplyError):
            connection.close()
            return value.message
        is_old = key in self.values and value != self.values[key]
        if name == "reader" or (name == "once" and key in self.values):
            return "a value is old" if is_old else ""
        self._writes += 1
        connection.send(("SET", key, str(self._writes)), partial(self._on_reply, key, str(self._writes), is_old))
        if connection.waiting and name != "patient":
            connection.close()
        return "writes are paused" if connection.waiting else ""

    def _on_reply(self, key: str, value: str, was_old: bool, reply: object) -> None:
        if reply != "OK":
            self.errors[key] = reply.message
            self._connections[key].close()
            return
        self.values[key] = value
        if was_old:
            self.misread.add(key)

    def lost(self) -> list[str]:
        with self._connect_to_primary() as connection:
            return [key for key, value in self.values.items() if connection.call("GET", key) != value]

    def _connect_to_primary(self) -> Connection:
        for sentinel in self._hosts.sentinels:
            with self._connect(sentinel.at) as connection:
                named = connection.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "cache")
            if isinstance(named, list):
                connection = self._connect((named[0], int(named[1])))
                if connection.call("ROLE") == ["master"]:
                    return connection
                connection.close()
        return self._connect(self._address) if self._address else Connection(None)

    def _connect(self, at: Address) -> Connection:
        connection = self._hosts.network.connect(at, self.identity)
        for password in self._passwords:
            connection.call("AUTH", password)
        return connection
