"""The transport over TCP. It uses threads to contact all servers at once, and sends each server one pipeline per round.

`Unordered` commands are spread over several connections. If the server delays one, only its own connection waits.

It uses threads instead of asyncio, because they become greenlets inside pyinfra. So the same code also runs over
pyinfra's ssh channels. It uses redis-py's low-level connections, because redis-py's clients retry, reconnect and follow
redirects. A step that the server may have run must not be sent again unnoticed.

A peer may answer anything. So each server has one deadline and one byte limit for its whole pipeline.
"""

from __future__ import annotations

import ipaddress
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from typing import Any

from redis._parsers import Encoder, _RESP2Parser
from redis.backoff import NoBackoff
from redis.connection import Connection, PythonRespSerializer
from redis.exceptions import (
    AuthenticationError,
    BusyLoadingError,
    ConnectionError,
    InvalidResponse,
    RedisError,
    ResponseError,
    TimeoutError,
)
from redis.retry import Retry

from shardwright.adapters.bounded_stream import BoundedStream, Connect, TooMuch
from shardwright.adapters.logged_in_socket import packed
from shardwright.adapters.tls_stream import CertificateRequired, Dropped, TlsRefused
from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence
from shardwright.ports import Addresses, Answer, Command, Reply, ReplyError, Unordered, WithBreaks
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.replies import printable

WORKERS = 64
"""Connections that one transport uses at the same time."""
MOST_BYTES = 64 << 20
"""Default limit in bytes for one server's answer to one pipeline: ten times what a slot move lists at a time."""
MOST_LANES = 16
"""Maximum number of connections to one server."""
LEAST_COMMANDS = 8
"""Minimum number of commands per connection, if there are several."""
MOST_WORDS = 500
"""How many characters of a server's error are kept."""
_PACKER: Any = PythonRespSerializer(6000, Encoder("utf-8", "strict", False).encode)
"""What redis-py uses without hiredis, with its defaults. It only encodes the login: `packed` is much faster."""


class _Bounded(Connection):
    """A redis-py connection with a deadline and a byte limit for each exchange.

    It uses TCP, or the stream that `open_stream` opens. It never uses hiredis, which redis-py prefers if it is
    installed: that parser reads past `BoundedStream`, and so past the limits, TLS and tunnels.
    """

    def __init__(
        self, open_stream: Callable[[], socket.socket] | None, deadline: float, most_bytes: int, **options: Any
    ) -> None:
        super().__init__(parser_class=_RESP2Parser, command_packer=_PACKER, **options)
        self._most_bytes = most_bytes
        self._open_stream = open_stream
        self._deadline = deadline
        self.stream: BoundedStream | None = None

    def begin(self, deadline: float) -> None:
        """Start an exchange."""
        if self.stream is not None:
            self.stream.begin(deadline, self._most_bytes)

    def _connect(self) -> BoundedStream:
        opened: socket.socket = self._open_stream() if self._open_stream else super()._connect()
        self.stream = BoundedStream(opened, self._deadline, self._most_bytes)
        return self.stream


class RespTransport:
    """`ports.Transport` over TCP, or over the streams that `connect` opens.

    Args:
        addresses: knows where each seat is; asked again for each new connection.
        login: sent with AUTH; never logged. Should have a user name: an open server (without a password) rejects AUTH
            with a password alone, but accepts any password with a user name.
        connect: opens streams instead of TCP connections.
        most_bytes: limit for one server's answer to one pipeline.
        silences: of the seats that are known to be down. They are not contacted.
    """

    def __init__(
        self,
        addresses: Addresses,
        login: Login | None = None,
        *,
        connect: Connect | None = None,
        most_bytes: int = MOST_BYTES,
        silences: Mapping[Seat, Silence] | None = None,
    ) -> None:
        self._silences = silences or {}
        self._most_bytes = most_bytes
        self._places = addresses
        self._login = login
        self._connect = connect
        self._connections: dict[tuple[Seat, int], _Bounded] = {}
        self._addresses: dict[str, str] = {}
        self._closed = False
        self._pool = ThreadPoolExecutor(max_workers=WORKERS, thread_name_prefix="resp")

    def ask(self, requests: Mapping[Seat, Sequence[Command]], *, timeout: float) -> dict[Seat, Answer]:
        """See `ports.Transport.ask`."""
        wanted = {seat: _parts(batch) for seat, batch in requests.items() if batch}
        futures = {
            seat: [self._pool.submit(self._ask_one, (seat, lane), part, timeout) for lane, part in enumerate(parts)]
            for seat, parts in wanted.items()
        }
        return {seat: _joined([future.result() for future in these]) for seat, these in futures.items()}

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Transport`. Each host name is resolved only once."""
        named = self._places.endpoint(seat)
        if named.by_name:
            return named
        if named.host not in self._addresses:
            self._addresses[named.host] = resolve(named.host)
        return replace(named, host=self._addresses[named.host])

    def reconnect(self) -> None:
        """Close all connections. The next commands open new ones."""
        for lane in self._connections.copy():  # after a signal, workers still add and drop connections
            self._drop(lane)

    def close(self) -> None:
        """See `ports.Transport.close`. Workers that are still connecting send nothing: the run's lock ends next."""
        self._closed = True
        self._pool.shutdown(wait=False, cancel_futures=True)
        self.reconnect()

    def _ask_one(self, lane: tuple[Seat, int], batch: Sequence[Command], timeout: float) -> Answer:
        seat, at = lane[0], None
        replies: list[Reply] = []
        try:
            at = self.endpoint(seat)
            if known := self._silences.get(seat):
                return _quiet(seat, at, known.reason, known.detail)
            connection = self._connection(lane, at, timeout, time.monotonic() + timeout)
            if isinstance(batch, WithBreaks) and connection.stream is not None:
                connection.stream.keep_awake(b"\n", batch.STALL)  # a server reads an empty line, and does not reply
                timeout = min(timeout, batch.STALL)  # for the message
            connection.send_packed_command([packed(*batch)], check_health=False)
            for _ in batch:
                replies.append(_read(connection))
            return replies
        except TooMuch as error:
            self._drop(lane)
            return _quiet(seat, at, "unreadable", f"its answer is too long: {error} to {len(batch)} commands")
        except (
            RedisError,
            OSError,
            EOFError,
            ObservationError,
            ValueError,
            IndexError,
            RecursionError,
            MemoryError,
        ) as error:
            self._drop(lane)
            last = replies[-1] if replies else None  # a server says why before it closes the connection
            return _silence(seat, at, ResponseError(last.message) if isinstance(last, ReplyError) else error, timeout)

    def _connection(self, lane: tuple[Seat, int], at: Endpoint, timeout: float, deadline: float) -> _Bounded:
        found = self._connections.get(lane)
        if found is not None:
            found.begin(deadline)
            if (found.host, found.port) != (at.host, at.port) or _stale(found):
                self._drop(lane)
                found = None
        if found is None:
            found = self._make(lane[0], at, timeout, deadline)
            found.connect()
            self._connections[lane] = found
        if self._closed:
            raise ConnectionError("the run has ended")
        return found

    def _make(self, seat: Seat, at: Endpoint, timeout: float, deadline: float) -> _Bounded:
        options: dict[str, Any] = {
            "host": at.host,
            "port": at.port,
            "username": self._login.user or None if self._login else None,
            "password": self._login.password.reveal() if self._login else None,
            "socket_timeout": timeout,
            "socket_connect_timeout": timeout,
            "retry": Retry(NoBackoff(), 0),
            "protocol": 2,
            "decode_responses": False,
            "driver_info": None,
        }
        connect = self._connect
        opened = (lambda: connect(seat, at, timeout)) if connect else None
        return _Bounded(opened, deadline, self._most_bytes, **options)

    def _drop(self, lane: tuple[Seat, int]) -> None:
        found = self._connections.pop(lane, None)
        if found is not None:
            found.disconnect()


def _parts(batch: Sequence[Command]) -> list[Sequence[Command]]:
    """Split `Unordered` commands into one part per connection: each gets every n-th command. Don't split others."""
    lanes = min(MOST_LANES, len(batch) // LEAST_COMMANDS) if isinstance(batch, Unordered) else 1
    return [batch[lane::lanes] for lane in range(lanes)] if lanes > 1 else [batch]


def _joined(answers: Sequence[Answer]) -> Answer:
    """Put the replies to `_parts` back into the order of the commands. If one part got a `Silence`, return that."""
    replies: list[Sequence[Reply]] = []
    for answer in answers:
        if isinstance(answer, Silence):
            return answer
        replies.append(answer)
    count = sum(map(len, replies))
    return tuple(replies[n % len(replies)][n // len(replies)] for n in range(count)) if len(replies) > 1 else replies[0]


def resolve(host: str) -> str:
    """Return the IP address of a host name. Also accepts an IP address.

    Raises:
        ObservationError: ``name-unresolved``: the name has no address, or several.
    """
    try:
        return str(ipaddress.ip_address(host))
    except ValueError:
        pass
    try:
        found = sorted({str(info[4][0]) for info in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)})
    except OSError as error:
        raise ObservationError(
            "name-unresolved", f"{host} has no address: {error}", hint="write its IP as `address` in cluster.yml"
        ) from error
    fours = [address for address in found if ":" not in address] or found
    if len(fours) != 1:
        raise ObservationError(
            "name-unresolved",
            f"{host} has {len(found)} addresses ({', '.join(found)}); a node needs exactly one",
            hint="write the right one as `address` in cluster.yml",
        )
    return fours[0]


def _stale(connection: Connection) -> bool:
    """Return whether the server closed the connection, or sent data that no command asked for."""
    try:
        return bool(connection.can_read(timeout=0))
    except RedisError, OSError, TooMuch:
        return True


def _read(connection: Connection) -> Reply:
    try:
        reply: Reply = connection.read_response(disable_decoding=True)
        return reply
    except ConnectionError, TimeoutError:
        raise
    except ResponseError as error:
        text = _server_text(error)
        if reason_of(text) is RefusalReason.PROTECTED:
            raise
        return ReplyError(printable(text, MOST_WORDS))


def _server_text(error: Exception) -> str:
    """Return the server's own error text: redis-py removes the prefixes that it knows, and no others."""
    status = getattr(error, "status_code", "") or ""
    return f"{status} {error}" if status in _RESP2Parser.EXCEPTION_CLASSES else str(error)


def _quiet(seat: Seat, at: Endpoint | None, reason: str, detail: str) -> Silence:
    return Silence(seat, reason, detail, at.host, at.port) if at is not None else Silence(seat, reason, detail)


def _silence(seat: Seat, at: Endpoint | None, error: Exception, timeout: float) -> Silence:
    quiet = partial(_quiet, seat, at)
    if isinstance(error, AuthenticationError):
        return quiet("unauthorised", "the server refuses the password that cluster.yml names")
    if isinstance(error, ObservationError):
        return quiet("unresolved", error.message)
    if isinstance(error, BusyLoadingError):
        return quiet("loading", "the server is loading its data")
    if refused := next((e for e in (error, error.__context__) if isinstance(e, TlsRefused)), None):
        return replace(quiet("tls-refused", str(refused)), wants_certificate=isinstance(refused, CertificateRequired))
    if dropped := next((e for e in (error, error.__context__) if isinstance(e, Dropped)), None):
        return replace(quiet("closed", str(dropped)), dropped=True)
    text = printable(_server_text(error))
    reason = reason_of(text)
    if reason is RefusalReason.PROTECTED:
        return quiet("protected", "it has no password, so protected mode accepts only clients on its own machine")
    if reason is RefusalReason.CLIENTS_FULL:
        return quiet("clients-full", f"it is at maxclients, and accepts no more clients: {text}")
    if isinstance(error, (ValueError, IndexError, RecursionError, MemoryError, InvalidResponse)):
        return quiet("unreadable", f"no Redis or Valkey server answers there: {text}")
    if isinstance(error, (TimeoutError, socket.timeout)) or "timed out" in text.lower():
        return quiet("timed-out", f"no complete answer within {timeout:g} s")
    if "refused" in text.lower():
        return quiet("refused", "nothing listens on that port")
    if isinstance(error, ResponseError):
        return quiet("unreadable", text)
    return quiet("unreachable" if "No route" in text or "unreachable" in text else "closed", text)
