"""Gives the servers of both fakes the `DataCommands`, and statistics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import filter as matching
from functools import partial, partialmethod

import pytest
from tests.kit.failures.effects import is_read
from tests.kit.fake_cluster import commands, replication
from tests.kit.fake_cluster.commands import COMMANDS, Spec
from tests.kit.fake_cluster.data_files import DataFile
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.session import Session
from tests.kit.fake_cluster.store import Store
from tests.kit.fake_runs.data.commands import LIBRARY, NAMES, DataCommands, Entries, Statistics, keys_in
from tests.kit.fake_sentinels.process import Connection, Words
from tests.kit.fake_sentinels.server import Server

from shardwright.model.wire import Command, ReplyError

_WITH_KEY = ("exists", "type", "substr", "pexpiretime", "restore")


class DataServer(Server):
    """A server without slots."""

    def load(self, text: str) -> None:
        self.statistics = Statistics()
        super().load(text)

    def execute(self, client: Connection, words: Words) -> object:
        self.statistics.count(*map(_raw, words[:2]))
        return super().execute(client, words)

    def answer(self, name: str, _client: Connection, *words: str) -> object:
        return DataCommands(entries_of(self), self.statistics, self._put).answer(*map(_raw, (name, *words)))

    def _put(self, name: bytes, value: bytes | None) -> object:
        others = {key: old for key, old in self.keys.items() if key != name.decode()}
        return self._write(others if value is None else others | {name.decode(): value.decode()})

    def do_pubsub(self, client: Connection, *words: str) -> object:
        return [] if words == ("SHARDNUMSUB",) else super().do_pubsub(client, *words)

    def do_config_get(self, client: Connection, *names: str) -> object:
        return super().do_config_get(client, *(matching(self.settings, names[0]) if "*" in names[0] else names))

    def info_commandstats(self) -> Mapping[str, object]:
        return self.statistics.info()

    def info_memory(self) -> Mapping[str, object]:
        return {**super().info_memory(), "number_of_libraries": len(self.keys) - len(keys_in(entries_of(self)))}

    def info_keyspace(self) -> Mapping[str, object]:
        keys = len(keys_in(entries_of(self)))
        return {"db0": f"keys={keys},expires=0,avg_ttl=0"} if keys else {}


for _name in NAMES:
    setattr(DataServer, f"do_{_name}", partialmethod(DataServer.answer, _name))


class LibraryStore(Store):
    """The memory of a cluster's server. Libraries belong to no slot, and FLUSHALL leaves them."""

    def __init__(self) -> None:
        super().__init__()
        self.libraries: dict[bytes, bytes] = {}
        self.statistics = Statistics()

    def load(self, values: Entries, ends: Mapping[bytes, float]) -> None:
        self.libraries = {}
        super().load(values, ends)

    def values(self) -> dict[bytes, bytes]:
        return super().values() | self.libraries

    def put(self, key: bytes, value: bytes, ends: float | None = None) -> None:
        if key.startswith(LIBRARY):
            self.libraries[key] = value
        else:
            super().put(key, value, ends)

    def drop(self, key: bytes) -> bool:
        return self.libraries.pop(key, None) is not None or super().drop(key)


def entries_of(server: FakeServer | Server) -> dict[bytes, bytes]:
    """What a server has in memory."""
    if isinstance(server, FakeServer):
        return server.store.values()
    return {_raw(key): _raw(value) for key, value in server.keys.items()}


def replace_files(server: FakeServer | Server, entries: Entries) -> None:
    """Give a stopped server other data files, or none."""
    server.aof = server.snapshot = None
    if isinstance(server, Server):
        server.saved_primary, entries = None, {key.decode(): value.decode() for key, value in entries.items()}
    if entries:
        setattr(server, "aof" if server.has_aof else "snapshot", DataFile(server.clock.now(), entries))


def extend_fakes(patch: pytest.MonkeyPatch) -> None:
    """Servers that are made from now on have these commands."""
    patch.setattr("tests.kit.fake_runs.sentinels.hosts.Server", DataServer)
    patch.setattr("tests.kit.fake_cluster.server.Store", LibraryStore)
    for module in ("fake_cluster.transport", "fake_runs.effects"):
        patch.setattr(f"tests.kit.{module}.is_effect", _is_effect)
    specs = {name: Spec(_answer, keys=COMMANDS["get"].keys if name in _WITH_KEY else None) for name in NAMES}
    specs |= {"pubsub": Spec(lambda *_: []), "eval": Spec(_call_each), "info": Spec(_info)}
    patch.setattr(commands, "COMMANDS", {name: _counted(spec) for name, spec in (COMMANDS | specs).items()})


def _is_effect(batch: Sequence[Command]) -> bool:
    return commands.is_effect(batch) and not all(map(is_read, batch))


def _counted(spec: Spec) -> Spec:
    def run(server: FakeServer, session: Session, words: list[bytes]) -> object:
        server.store.statistics.count(*words[:2])
        return spec.run(server, session, words)

    return replace(spec, run=run)


def _answer(server: FakeServer, _session: Session, words: list[bytes]) -> object:
    return DataCommands(entries_of(server), server.store.statistics, partial(_put, server)).answer(*words)


def _put(server: FakeServer, name: bytes, value: bytes | None) -> object:
    return commands._unwritable(server) or replication.write(server, (name, value, None))


def _info(server: FakeServer, session: Session, words: list[bytes]) -> object:
    fields = {"number_of_libraries": len(server.store.libraries)}
    if b"commandstats" in words:
        fields |= server.store.statistics.info()
    lines = "".join(f"{name}:{value}\r\n" for name, value in fields.items())
    return COMMANDS["info"].run(server, session, words) + lines.encode()


def _call_each(server: FakeServer, session: Session, words: list[bytes]) -> object:
    """The script that runs its arguments: commands, each after the number of its words."""
    replies, rest = [], words[3:]
    while rest:
        end = 1 + int(rest[0])
        replies.append(commands.execute(server, session, rest[1:end]))
        if isinstance(replies[-1], ReplyError):
            return replies[-1]
        rest = rest[end:]
    return replies


def _raw(word: str) -> bytes:
    return word.encode("latin-1")
