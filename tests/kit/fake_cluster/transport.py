"""`FakeTransport`: a `ports.Transport` to fake servers that counts effects and can cause a fault at any of them.

An effect is one pipeline to one node that changes something there. The nodes of one call are served in a random order,
like in a real network. So if the run dies at an effect, any of the others may be done or not.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT
from shardwright.model.wire import Answer, Command, Reply, ReplyError, Silence
from shardwright.ports import Addresses, Unreachable

from .commands import execute, is_effect, words
from .replies import Later
from .session import Session
from .users import is_open

if TYPE_CHECKING:
    from .cluster import FakeCluster
    from .server import FakeServer

LATENCY = 0.001
"""Duration of a round trip in seconds."""
POLL = 0.005
COUNT = ("CLUSTER", "COUNTKEYSINSLOT")
_COUNT_ALL = [("MULTI",), ("DBSIZE",), ("EXEC",)]
"""Each proof sends these around thousands of counts."""
_LOGIN_REFUSED = ("NOAUTH", "WRONGPASS", "ERR AUTH <password> called without any password")


class Killed(BaseException):
    """The process that ran the deploy was killed here. Not an `Exception`, so that no code handles it as a failure."""


@dataclass
class _Fate:
    """The faults by effect number, and the number of effects so far."""

    faults: dict[int, str] = field(default_factory=dict)
    effects: int = 0


class FakeTransport:
    """A client for the servers of a `FakeCluster`. `addresses` knows where they are."""

    def __init__(
        self, cluster: FakeCluster, login: Login | None, addresses: Addresses, fate: _Fate | None = None
    ) -> None:
        self._cluster = cluster
        self._login = login
        self._addresses = addresses
        self._sessions: dict[Seat, tuple[int, Session]] = {}
        self._fate = fate or _Fate()

    @property
    def effects(self) -> int:
        """The number of effects that were started."""
        return self._fate.effects

    def logging_in_with(self, login: Login | None) -> FakeTransport:
        """Another transport with this login and new connections. Both share the count of effects and the faults."""
        return FakeTransport(self._cluster, login, self._addresses, self._fate)

    def fail_before(self, number: int) -> None:
        """Raise `Killed` instead of effect `number`. The first one has the number 1."""
        self._fate.faults[number] = "before"

    def fail_after(self, number: int) -> None:
        """Raise `Killed` after effect `number`."""
        self._fate.faults[number] = "after"

    def fail_within(self, number: int) -> None:
        """Raise `Killed` after only the first half of effect `number` has arrived."""
        self._fate.faults[number] = "within"

    def lose_reply(self, number: int) -> None:
        """Break the connection after effect `number`, so that its reply is lost."""
        self._fate.faults[number] = "reply"

    def lose_request(self, number: int) -> None:
        """Break the connection before effect `number` arrives at its node."""
        self._fate.faults[number] = "request"

    def count(self) -> str:
        """Count one more effect, which may also be something else than a command. Returns its fault."""
        self._fate.effects += 1
        return self._fate.faults.get(self.effects, "")

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Transport`. The hosts in the endpoints are IP addresses."""
        return self._addresses.endpoint(seat)

    def close(self) -> None:
        """See `ports.Transport.close`."""
        self._sessions.clear()

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        """See `ports.Transport.ask`."""
        clock = self._cluster.clock
        deadline = clock.now() + timeout
        wanted = {seat: batch for seat, batch in requests.items() if batch}
        clock.sleep(LATENCY / 2)
        effects = {seat for seat, batch in wanted.items() if is_effect(batch)}
        order = list(wanted)
        if effects:
            self._cluster.random.shuffle(order)
        calls = {e: self._begin(e, wanted[e], timeout, effect=e in effects) for e in order}
        open_calls = [call for call in calls.values() if isinstance(call, _Call) and call.waits]
        while open_calls and clock.now() < deadline:
            clock.sleep(min(POLL, deadline - clock.now()))
            open_calls = [call for call in open_calls if call.go_on()]
        if any(isinstance(call, Silence) and call.reason == "timed-out" for call in calls.values()):
            clock.run_until(deadline)
        clock.sleep(LATENCY / 2)
        return {seat: self._answer(seat, calls[seat], timeout) for seat in wanted}

    def _begin(self, seat: Seat, batch: Sequence[Command], timeout: float, *, effect: bool) -> _Call | Silence:
        fault = self.count() if effect else ""
        if fault == "before":
            raise Killed(f"before effect {self.effects} at {seat}")
        if fault == "request":
            return self._silence(seat, "closed", "Connection closed by server.")
        call = self._call(seat, batch[: len(batch) // 2] if fault == "within" else batch, timeout)
        if isinstance(call, _Call):
            call.go_on()
        if fault in ("within", "after"):
            raise Killed(f"{fault} effect {self.effects} at {seat}")
        return self._silence(seat, "closed", "Connection closed by server.") if fault == "reply" else call

    def _call(self, seat: Seat, batch: Sequence[Command], timeout: float) -> _Call | Silence:
        try:
            server = self._cluster.at(self.endpoint(seat))
        except ObservationError as error:
            return Silence(seat, "unresolved", error.message)
        if server is not None and not self._cluster.reaches_clients(server):
            return self._silence(seat, "timed-out", f"no answer within {timeout:g} s")
        if server is None or not server.running:
            self._sessions.pop(seat, None)
            return self._silence(seat, "refused", "nothing listens on that port")
        boot, session = self._sessions.get(seat, (0, Session()))
        is_closed = session.logged_in and session.kills_seen != server.kills.get(session.user, 0)
        if boot != server.boot or is_closed:
            session = self._connect(seat, server)
            if isinstance(session, Silence):
                return session
            if (login := self._login) is not None:
                reply = execute(server, session, [*words(("AUTH", login.user or "default", login.password))])
                if isinstance(reply, ReplyError):
                    return self._unauthorised(seat)
            self._sessions[seat] = (server.boot, session)
        if not server.frozen and (session.logged_in or is_open(server.users)):
            if _only_counts(batch):
                return _Call(server, session, [], _counts(server, batch))
            if [*batch[:2], batch[-1]] == _COUNT_ALL and _only_counts(batch[2:-1]):
                counts = [len(server.store), *_counts(server, batch[2:-1])]
                return _Call(server, session, [], [b"OK", *[b"QUEUED"] * len(counts), counts])
        return _Call(server, session, [[*words(command)] for command in batch])

    def _connect(self, seat: Seat, server: FakeServer) -> Session | Silence:
        return Session()

    def _answer(self, seat: Seat, call: _Call | Silence, timeout: float) -> Answer:
        if isinstance(call, Silence):
            return call
        for reply in call.replies:
            if isinstance(reply, ReplyError) and reply.message.startswith(_LOGIN_REFUSED):
                return self._unauthorised(seat)
            if isinstance(reply, ReplyError) and reply.message.startswith("LOADING"):
                return self._silence(seat, "loading", "the server is loading its data")
        if call.broken:
            return self._silence(seat, "closed", "Connection closed by server.")
        return self._silence(seat, "timed-out", f"no answer within {timeout:g} s") if call.waits else call.replies

    def _unauthorised(self, seat: Seat) -> Silence:
        return self._silence(seat, "unauthorised", "the server refuses the password that cluster.yml names")

    def _silence(self, seat: Seat, reason: str, detail: str) -> Silence:
        at = self.endpoint(seat)
        return Silence(seat, reason, detail, at.host, at.port)


def _only_counts(batch: Sequence[Command]) -> bool:
    """Whether the pipeline only counts the keys of valid slots."""
    return all(
        command[:2] == COUNT and len(command) == 3 and isinstance(command[2], int) and 0 <= command[2] < SLOT_COUNT
        for command in batch
    )


def _counts(server: FakeServer, batch: Sequence[Command]) -> list[Reply]:
    """All replies to COUNTKEYSINSLOT at once. For a half-formed cluster, a deploy asks for thousands of slots."""
    held: dict[object, Reply] = {slot: len(server.store.in_slot(slot)) for slot in server.store.slots()}
    return [held.get(command[2], 0) for command in batch]


class _Call:
    """One pipeline to one server. It can be continued if the server delays a reply."""

    def __init__(
        self, server: FakeServer, session: Session, pipeline: list[list[bytes]], replies: list[Reply] | None = None
    ) -> None:
        self._server, self._boot, self._session = server, server.boot, session
        self._left = pipeline
        self._queued = False
        self.replies = replies or []
        self.broken = False

    @property
    def waits(self) -> bool:
        """Whether replies are still missing."""
        return bool(self._left) and not self.broken

    def go_on(self) -> bool:
        """Run as many commands as possible. Returns whether replies are still missing."""
        server = self._server
        if not server.running or server.boot != self._boot:
            self.broken = bool(self._left)
        elif server.frozen:
            if not self._queued:
                self._queued = True
                server.inbox.append(self._resume)
        else:
            self._queued = False
            while self._left:
                reply = execute(server, self._session, self._left[0])
                if isinstance(reply, Later):
                    break
                self._left.pop(0)
                self.replies.append(reply)
        return self.waits

    def _resume(self) -> None:
        self.go_on()


class FakeProber:
    """The `ports.BusProber` for the network of a `FakeCluster`."""

    def __init__(self, cluster: FakeCluster) -> None:
        self._cluster = cluster

    def probe(self, sources: Iterable[Seat], targets: Iterable[Seat]) -> tuple[Unreachable, ...]:
        """See `ports.BusProber.probe`."""
        found = []
        ends = list(targets)
        for source in sources:
            for target in ends:
                reason = self._reason(source, target) if source != target else ""
                if reason:
                    at = self._cluster.endpoint(target)
                    found.append(Unreachable(source, target, at.host, at.bus_port, reason))
        return tuple(found)

    def _reason(self, source: Seat, target: Seat) -> str:
        one, other = self._cluster[source], self._cluster[target]
        if not other.running:
            return "Connection refused"
        if self._cluster.is_cut(one, other) or self._cluster.is_cut(other, one):
            return "Connection timed out"
        return ""
