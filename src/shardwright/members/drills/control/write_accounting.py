"""Counts the results of writes, so that a drill can check that every acknowledged one is there.

A write is acknowledged (it must be there at the end), refused (it must not be there), or indeterminate (it may be
there: the connection broke, or no answer came). The clients never retry a write, because that would hide failures.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Protocol

from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.wire import Command, Reply, ReplyError, Silence
from shardwright.ports import Clock, Transport
from shardwright.server.error_replies import RefusalReason, owner_of, reason_of


class Refused(Exception):
    """The server rejected the write, or the client could not send it. The write did not happen."""


class Indeterminate(Exception):
    """The write was sent, but no answer came."""


class Client(Protocol):
    """Writes and reads single keys in a cluster, following redirections."""

    def set(self, key: str, value: str) -> None:
        """Write a key. Returns when the write is acknowledged.

        Raises:
            Refused: the write did not happen.
            Indeterminate: the write may have happened.
        """
        ...

    def get(self, key: str) -> str | None:
        """Read a key from the primary.

        Raises:
            Refused: no value could be read.
        """
        ...


@dataclass
class Account:
    """The results of a writer: its values by key. Whoever reads the keys back fills in `lost`.

    A gap is the time in seconds between two acknowledged writes, or two answered reads, measured from start to start.
    """

    acknowledged: dict[str, str] = field(default_factory=dict)
    refused: dict[str, str] = field(default_factory=dict)
    indeterminate: dict[str, str] = field(default_factory=dict)
    times: dict[str, float] = field(default_factory=dict)
    lost: tuple[str, ...] = ()
    longest_gap: float = 0.0
    longest_read_gap: float = 0.0

    def window(self, since: float) -> tuple[float, float] | None:
        """When the first and the last lost write were acknowledged, in seconds after `since`.

        None if no write is lost.
        """
        moments = [self.times[key] - since for key in self.lost]
        return (min(moments), max(moments)) if moments else None


class Writer:
    """Writes unique keys `<name>:<number>`, one at a time, and records the results."""

    def __init__(self, client: Client, name: str = "w") -> None:
        self._client = client
        self._name = name
        self._number = 0
        self._last_read: float | None = None
        self.last: float | None = None
        """When the newest acknowledged write was sent."""
        self.account = Account()

    def write(self, now: float) -> None:
        """Write one key. `now` is the current time, to measure the gaps."""
        self._number += 1
        key, value = f"{self._name}:{self._number}", str(self._number)
        account = self.account
        try:
            self._client.set(key, value)
        except Refused:
            account.refused[key] = value
            return
        except Indeterminate:
            account.indeterminate[key] = value
            return
        account.acknowledged[key] = value
        account.times[key] = now
        if self.last is not None:
            account.longest_gap = max(account.longest_gap, now - self.last)
        self.last = now

    def read(self, now: float) -> None:
        """Read the newest key, only to measure the gaps."""
        try:
            self._client.get(f"{self._name}:{self._number}")
        except Refused:
            return
        if self._last_read is not None:
            self.account.longest_read_gap = max(self.account.longest_read_gap, now - self._last_read)
        self._last_read = now


class MemberClient:
    """A client for one shard. It knows the members and sends each call to one of them, without a retry.

    It skips a member that did not answer for `FORGIVE` seconds, even if another member names it as the primary. So it
    finds a new primary quickly, instead of waiting for the timeout of a dead one.

    Args:
        transport: a transport for this client only, because clients that run at the same time can't share a connection.
        members: the servers of the shard, the primary first.
        clock: tells the time, to know how long to skip a member.
        ttl: TTL of the written keys in seconds.
        timeout: time limit of one call in seconds.
    """

    FORGIVE = 1.0

    def __init__(
        self, transport: Transport, members: Sequence[Seat], clock: Clock, *, ttl: int, timeout: float
    ) -> None:
        self._transport = transport
        self._members = list(members)
        self._clock = clock
        self._ttl = ttl
        self._timeout = timeout
        self._silent: dict[Seat, float] = {}
        self._at = self._members[0]

    def set(self, key: str, value: str) -> None:
        """See `Client.set`."""
        self._call(("SET", key, value, "EX", self._ttl))

    def get(self, key: str) -> str | None:
        """See `Client.get`."""
        try:
            reply = self._call(("GET", key))
        except Indeterminate as error:
            raise Refused(str(error)) from error
        return reply.decode() if isinstance(reply, bytes) else None

    def _call(self, command: Command) -> Reply:
        asked = self._at
        answer = self._transport.ask({asked: [command]}, timeout=self._timeout)[asked]
        if isinstance(answer, Silence):
            self._silent[asked] = self._clock.now()
            self._at = self._next(asked)
            raise (Refused if answer.reason == "refused" else Indeterminate)(answer.detail)
        reply = answer[0]
        if not isinstance(reply, ReplyError):
            return reply
        self._at = self._next_after(reply.message, asked)
        raise Refused(reply.message)

    def _next_after(self, message: str, asked: Seat) -> Seat:
        """The member to ask next: the one that a redirection names, if it is known and not skipped.

        Otherwise the next one in order.
        """
        if reason_of(message) is RefusalReason.MOVED:
            host, port = owner_of(message)
            named = {seat: at.host for seat, at in self._places() if port in (at.port, at.tls_port)}
            only = next(iter(named)) if len(named) == 1 else None
            told = next((seat for seat, there in named.items() if there == host), only)
            if told is not None and not self._is_skipped(told):
                return told
        return self._next(asked)

    def _places(self) -> Iterator[tuple[Seat, Endpoint]]:
        """The current addresses of the members that have one."""
        for seat in self._members:
            with suppress(ObservationError):
                yield seat, self._transport.endpoint(seat)

    def _next(self, asked: Seat) -> Seat:
        place = self._members.index(asked) + 1
        others = [*self._members[place:], *self._members[:place]]
        return next((e for e in others if not self._is_skipped(e)), others[0])

    def _is_skipped(self, seat: Seat) -> bool:
        return self._clock.now() - self._silent.get(seat, -self.FORGIVE) < self.FORGIVE
