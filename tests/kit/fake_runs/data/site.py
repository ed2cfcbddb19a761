"""What the verbs that carry data need of a session and its site: a lock, streams, and the files of a rebuild."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field, replace
from functools import partial
from io import BytesIO
from types import SimpleNamespace

from tests.kit.fake_cluster.lock import FakeLock
from tests.kit.fake_runs.data.commands import entries_in
from tests.kit.fake_runs.data.servers import replace_files
from tests.kit.fake_runs.sentinels.site import SentinelSession, SentinelSite
from tests.kit.fake_runs.site import RESTART_SECONDS, FakeSession, FakeSite

from shardwright.app.environment import Environment
from shardwright.model.seat import Seat
from shardwright.model.wire import ReplyError, Silence
from shardwright.platforms.hosts.changes.pending_files import user_changes
from shardwright.ports import Transport
from shardwright.server.users import UserLines

CLOSED = "\nrequirepass restoring-"


@dataclass
class Stream:
    """A socket to a fake server. What is sent at once is one pipeline of the transport."""

    transport: Transport
    seat: Seat
    unread: bytes = b""

    def settimeout(self, seconds: float) -> None:
        """The limit is in virtual time."""

    def send(self, data: bytes) -> int:
        sent, batch = BytesIO(data), []
        while header := sent.readline():
            words = [sent.read(int(sent.readline()[1:]) + 2)[:-2] for _ in range(int(header[1:]))]
            batch.append((words[0].decode(), *words[1:]))
        answer = self.transport.ask({self.seat: batch}, timeout=60)[self.seat]
        if isinstance(answer, Silence):
            raise TimeoutError(answer.detail)
        self.unread += b"".join(map(_encoded, answer))
        return len(data)

    sendall = send

    def recv(self, most: int) -> bytes:
        data, self.unread = self.unread[:most], self.unread[most:]
        return data

    def close(self) -> None:
        self.transport.close()


def _encoded(reply: object) -> bytes:
    match reply:
        case ReplyError():
            return f"-{reply.message}\r\n".encode()
        case int():
            return b":%d\r\n" % reply
        case list():
            return b"*%d\r\n" % len(reply) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in reply)
        case b"OK" | b"PONG":
            return b"+%b\r\n" % reply
    return b"$%d\r\n%b" % (len(reply), reply)  # a snapshot


@dataclass
class SeedDisks:
    """What a rebuild keeps beside the data. `marked` has the snapshot that a server was sent, if any."""

    marked: dict[Seat, bytes] = field(default_factory=dict)
    records: dict[Seat, str] = field(default_factory=dict)


class FakeSeedFiles:
    """`SeedFiles`, after `scripts/seed.sh`."""

    def __init__(self, site: RebuildSite) -> None:
        self.site, self.hosts, self.disks = site, site.hosts, site.hosts.seed_disks

    def look(self) -> frozenset[Seat]:
        self.site.look()
        return frozenset(self.disks.marked)

    def discard_unloaded(self) -> bool:
        return False  # each snapshot loads

    def keep_loaded(self, seats: Collection[Seat]) -> dict[Seat, str]:
        return {}

    def mark(self, seats: Collection[Seat], record: str) -> None:
        self.site.on_hosts_of(seats, "mark", partial(self._mark, record))

    def unmark(self, seats: Collection[Seat]) -> None:
        self.site.on_hosts_of(seats, "unmark", lambda seat: self.disks.marked.pop(seat, None))

    def send(self, seat: Seat, parts: Iterable[bytes]) -> None:
        self._incoming = b"".join(parts)
        self.site.on_hosts_of([seat], "send a snapshot", id)

    def accept(self, seat: Seat, *_checks: object) -> None:
        self.site.on_hosts_of([seat], "accept the snapshot", lambda _: self.disks.marked.update({seat: self._incoming}))

    def restart(self, seats: Collection[Seat], *, seeded: bool) -> None:
        self.site.on_hosts_of(seats, "seed" if seeded else "empty", partial(self._restart, seeded))

    def _mark(self, record: str, seat: Seat) -> None:
        assert CLOSED in self.hosts.files[seat], "the script would refuse"
        self.disks.marked[seat] = b""
        self.disks.records[seat] = record

    def _restart(self, seeded: bool, seat: Seat) -> None:
        server, snapshot = self.hosts.processes[seat], self.disks.marked[seat]
        self.hosts.stop(server)
        replace_files(server, entries_in(snapshot) if seeded else {})
        self.hosts.clock.sleep(RESTART_SECONDS)
        self.hosts.start(server)


class RebuildSite(FakeSite):
    """Hosts that a rebuild can fill."""

    def use(self, environment: Environment) -> None:
        environment, inspections = _RENDERED.setdefault(environment.spec, environment), self.included
        self.__init__(self.hosts, environment, self.effects)
        self.included = inspections
        self.session.use(environment, self.session.platform)

    def seed_files(self) -> FakeSeedFiles:
        return FakeSeedFiles(self)

    def restore_records(self) -> list[str]:
        self.look()
        return [record for record in self.hosts.seed_disks.records.values() if record]

    def write_restore_record(self, record: str) -> None:
        records = self.hosts.seed_disks.records
        self.on_hosts_of(
            self.environment.servers.nodes, "note the restore", lambda seat: records.update({seat: record})
        )

    def accept_logins(self, lines: UserLines) -> None:
        if any(user_changes(*host.blueprint_and_state, lines) for host in self.included):
            super().accept_logins(lines)

    def on_hosts_of(self, seats: Collection[Seat], name: str, action: Callable[[Seat], object]) -> None:
        """One batch for each of their hosts."""
        for host in self.blueprints:
            if there := sorted(seat for seat in seats if seat.host == host):
                self.effects.batch(host, name, partial(list, map(action, there)))


_RENDERED: dict[object, Environment] = {}
"""To render the files of a spec takes longer than a run."""


class DataSession(FakeSession):
    site_type = RebuildSite

    def __init__(self, *given: object) -> None:
        super().__init__(*given)
        # Only a run with a lock undoes temporary settings. That of a killed run has ended with it.
        self.platform = replace(self.platform, lock=FakeLock(SimpleNamespace(locked_by=""), "run"))

    def open_stream(self, seat: Seat) -> Stream:
        return Stream(self.transport(), seat)


class SentinelRebuildSite(RebuildSite, SentinelSite):
    """With Sentinels, or a single server."""


class SentinelDataSession(DataSession, SentinelSession):
    site_type = SentinelRebuildSite
