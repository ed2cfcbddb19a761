"""`FakeSource`: the servers that an import reads, their application, and the relay that follows them."""

from __future__ import annotations

from contextlib import nullcontext
from types import SimpleNamespace

from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_runs.data.commands import Entries
from tests.kit.fake_runs.data.machine import LoadedSnapshot
from tests.kit.fake_runs.data.servers import DataServer, entries_of
from tests.kit.fake_runs.edits import VALKEY_9
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_sentinels.process import Network
from tests.kit.fake_sentinels.transport import Transport

from shardwright.backups.control.snapshot_server import SEAT
from shardwright.imports.control.source import Source
from shardwright.imports.control.source_shards import SourceShard, source_changed
from shardwright.model.seat import Seat

HOSTS, PORT = ("192.0.2.101", "192.0.2.102"), 6379
URL = f"redis://{HOSTS[0]}:{PORT}"


class FakeSource:
    """A primary and its replica.

    Attributes:
        values: what the application was told of its keys; None for one that it has deleted.
        is_fenced: whether its last write was refused.
    """

    def __init__(self, clock: VirtualClock, entries: Entries) -> None:
        self.network = Network(seed=1)
        self.network.clock = clock
        self.servers = [DataServer(self.network, Seat(f"{host}:{PORT}", host), (host, PORT)) for host in HOSTS]
        self.primary, replica = self.servers
        replica.saved_primary = self.primary.at
        for server in self.servers:
            server.start("repl-diskless-sync-delay 0\n", *VALKEY_9.values())
        self.primary.keys = {key.decode(): value.decode() for key, value in entries.items()}
        clock.sleep(1.0)
        self.values: dict[bytes, bytes | None] = {}
        self.is_fenced, self._number = False, 0

    def work(self) -> None:
        """Change one key, and make or delete another."""
        number, self._number = self._number, self._number + 1
        with self.network.connect(self.primary.at, None) as client:
            self.is_fenced = client.call("SET", "{a}counter", str(number)) != "OK"
            if not self.is_fenced:
                client.call(*(("SET", "{a}odd", "yes") if number % 2 else ("DEL", "{a}odd")))
                self.values = {b"{a}counter": b"%d" % number, b"{a}odd": b"yes" if number % 2 else None}

    def stand_ins(self, effects: Effects) -> dict[str, object]:
        """The parts of the product by which one run reaches it."""
        return {
            "imports.control.source_access.RespTransport": lambda access, login, **_: Transport(
                self.network, access, login, effects, None
            ),
            "app.imports.live.Relay": lambda _access, shard, **_: FakeRelay(self.primary, shard, effects),
            "imports.control.live_copy.ChangedKeys": lambda relay: relay,
            "app.imports.live.request_cut_over": lambda *_: False,
            "app.imports.live.taking_requests": lambda *_: nullcontext(LateRequest()),
        }


class LateRequest:
    """Another command asks for the cut-over, after two rounds of following."""

    looks = 0

    @property
    def asked(self) -> bool:
        self.looks += 1
        return self.looks > 2


class FakeRelay:
    """A `Relay` with its `ChangedKeys`. It catches up whenever the run checks its link."""

    link = SimpleNamespace(received=0, trouble="")
    functions_changed = has_new_rules = False
    last_write = b""

    def __init__(self, primary: DataServer, shard: SourceShard, effects: Effects) -> None:
        self.relay, self.shard, self._primary, self._effects = self, shard, primary, effects
        self.history, self.offset = primary.replication.history, primary.replication.offset
        self._copy, self._changed = LoadedSnapshot(entries_of(primary)), set()
        self.source = Source(str(shard.primary), self._copy, SEAT, changing=True)

    def require_link(self) -> None:
        if not self._effects.reaches(self._primary.seat.host):
            raise source_changed("the source sends nothing")
        entries, offset = entries_of(self._primary), self._primary.replication.offset
        self._changed |= {(0, key) for key, _ in entries.items() ^ self._copy.entries.items()}
        self._copy.entries = entries
        self._copy.replication = f"master_replid:{self.history}\r\nmaster_repl_offset:{offset}\r\n"

    loading = require_link

    def read(self, until: int, _most: int) -> set[tuple[int, bytes]]:
        names, self._changed, self.offset = self._changed, set(), until
        if names:
            self.last_write = b"set"
        return names

    def close(self) -> None:
        """It has no process."""
