"""`Transport`: the `ports.Transport` to the processes of a `Network`. Its effects count among those of a run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache

from tests.kit.failures.effects import is_read
from tests.kit.fake_cluster.commands import words
from tests.kit.fake_cluster.tls import Identity
from tests.kit.fake_cluster.transport import LATENCY
from tests.kit.fake_runs.effects import Effect, Effects, keywords
from tests.kit.fake_sentinels.process import Connection, Network, Words

from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.wire import Answer, Command, Reply, ReplyError, Silence
from shardwright.ports import Addresses


class Transport:
    def __init__(
        self,
        network: Network,
        addresses: Addresses,
        login: Login | None,
        effects: Effects,
        identity: Identity | None = None,
    ) -> None:
        self._identity = identity
        self._network, self.endpoint, self._effects = network, addresses.endpoint, effects
        self._login = (login.user, login.password.reveal()) if login else ()
        self._connections: dict[Seat, Connection] = {}

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        clock = self._network.clock
        clock.sleep(LATENCY)
        replies = {seat: self._send(seat, batch) for seat, batch in requests.items() if batch}

        def have_ended() -> bool:
            return not any(self._waits(seat) for seat in replies)

        if not all(self._effects.reaches(seat.host) for seat in replies):
            clock.sleep(timeout)
        else:
            clock.run_until(clock.now() + timeout, have_ended)
        return {seat: self._answer(seat, replies[seat], len(requests[seat])) for seat in replies}

    def _waits(self, seat: Seat) -> bool:
        connection = self._connections[seat]
        return connection.open and bool(connection.waiting)

    def _send(self, seat: Seat, batch: Sequence[Command]) -> list[object]:
        replies: list[object] = []
        connection = self._connections.get(seat)
        if connection is None or not connection.open:
            at = self.endpoint(seat)
            connection = self._connections[seat] = self._network.connect(
                (at.host, at.port), self._identity, *self._login
            )
        if not self._effects.reaches(seat.host) or not connection.open or connection.is_refused:
            return replies
        changes = [command for command in batch if not _is_read(command)]
        if not changes:
            for command in batch:
                connection.send(_words(command), replies.append)
            return replies
        with self._effects.counting(Effect(seat.host, keywords(changes[0]), seat)) as is_refused:
            for command in batch:
                connection.send(("RENAMED",) if is_refused and command in changes else _words(command), replies.append)
        return replies

    def _answer(self, seat: Seat, replies: list[object], count: int) -> Answer:
        connection = self._connections[seat]
        errors = [reply.message for reply in replies if isinstance(reply, ReplyError)]
        if not self._effects.reaches(seat.host) or self._waits(seat):
            reason = "timed-out"
        elif connection.open and (connection.is_refused or any(error.startswith("NOAUTH") for error in errors)):
            reason = "unauthorised"
        elif len(replies) < count:
            reason = "closed" if connection.waiting else "refused"
        else:
            return _encoded(replies)
        connection.close()
        at = self.endpoint(seat)
        return Silence(seat, reason, reason, at.host, at.port)


_is_read = lru_cache(maxsize=4096)(is_read)


@lru_cache(maxsize=4096)
def _words(command: Command) -> Words:
    return tuple(word.decode("latin-1") for word in words(command))


def _encoded(reply: object) -> Reply:
    if isinstance(reply, list):
        return [item.encode("latin-1") if isinstance(item, str) else _encoded(item) for item in reply]
    return reply
