"""Connections to an API server: each with its TLS settings, its proxy and a deadline. `Connections` keeps track of them.

The timeout of a socket applies to each single read, so a peer that sends a byte now and then would never exceed it.
"""

from __future__ import annotations

import http.client
import io
import socket
import threading
import time
from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any
from urllib.parse import unquote, urlsplit
from weakref import WeakSet

from shardwright.platforms.kubernetes.control.client.credentials import Login

MANAGER = "shardwright"
_CLOSED = "this client is closed"


class ApiConnection(http.client.HTTPConnection):
    """One connection. Set its time limit with `limit`. It connects with the first request, or when you call `connect`."""

    def __init__(self, login: Login) -> None:
        server = urlsplit(login.server)
        self.login, self._secure = login, server.scheme != "http"
        host, port = server.hostname or "", server.port or (443 if self._secure else 80)
        self._name = login.tls_name or host
        self._deadline = self._silence = 0.0
        self._socket: socket.socket | None = None
        """`sock`, which `http.client` forgets while it still reads the last response from it."""
        self._interrupted = False
        if login.proxy is None:
            super().__init__(host, port)
            return
        proxy = urlsplit(login.proxy.reveal())
        super().__init__(proxy.hostname or "", proxy.port or 80)
        who = f"{unquote(proxy.username or '')}:{unquote(proxy.password or '')}"
        headers = {"Proxy-Authorization": f"Basic {b64encode(who.encode()).decode()}"} if proxy.username else {}
        self.set_tunnel(host, port, headers)

    def limit(self, seconds: float, silence: float) -> None:
        """Allow `seconds` from now for all that follows, and at most `silence` seconds for one read or write."""
        self._deadline, self._silence = time.monotonic() + seconds, silence

    def seconds_left(self) -> float:
        """The time limit for the next read or write.

        Raises:
            OSError: the deadline has passed, or `interrupt` was called.
        """
        if self._interrupted:
            raise ConnectionAbortedError(_CLOSED)
        left = self._deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError("timed out")
        return min(left, self._silence)

    def connect(self) -> None:
        """Connect, through the proxy if there is one, and start TLS.

        Raises:
            OSError: the server or the proxy can't be reached, or its certificate is not trusted.
        """
        self.timeout = self.seconds_left()
        super().connect()
        if self._secure:
            self.sock.settimeout(self.seconds_left())
            self.sock = self.login.tls.wrap_socket(self.sock, server_hostname=self._name)
        self._socket = self.sock

    def ask(self, method: str, target: str, body: bytes = b"", kind: str = "json") -> http.client.HTTPResponse:
        """Send a request with our credentials. `target` is a whole path with its query.

        Raises:
            OSError: the connection failed.
            http.client.HTTPException: the peer does not speak HTTP.
        """
        if self.sock is None:
            self.connect()
        self.sock.settimeout(self.seconds_left())
        usual: Mapping[str, str] = {
            "Content-Type": f"application/{kind}",
            "Content-Length": str(len(body)),
            "Accept": "application/json",
            "User-Agent": MANAGER,
        }
        self.putrequest(method, target)
        for name, value in (*usual.items(), *self.login.headers):
            self.putheader(name, value.encode())
        self.endheaders(body or None)
        return self.getresponse()

    def response_class(self, sock: socket.socket, *args: Any, **options: Any) -> http.client.HTTPResponse:  # type: ignore[override]
        """Make a response that keeps our deadline. `http.client` calls this."""
        response = http.client.HTTPResponse(sock, *args, **options)
        response.fp = io.BufferedReader(_LimitedReader(self, sock, response.fp.detach()))
        return response

    def interrupt(self) -> None:
        """End what another thread reads or writes. Closing a socket would not wake that thread."""
        self._interrupted = True
        if (stream := self._socket) is not None:
            # On a duplicate, because `shutdown` of a TLS socket first turns off the encryption.
            with suppress(OSError), socket.fromfd(stream.fileno(), stream.family, stream.type) as duplicate:
                duplicate.shutdown(socket.SHUT_RDWR)


class _LimitedReader(io.RawIOBase):
    """Reads `raw`, the file of the socket `stream`, within the time that `connection` has left."""

    def __init__(self, connection: ApiConnection, stream: socket.socket, raw: io.RawIOBase) -> None:
        self._connection, self._stream, self._raw = connection, stream, raw

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        self._stream.settimeout(self._connection.seconds_left())
        return self._raw.readinto(buffer)

    def close(self) -> None:
        self._raw.close()
        super().close()


class Connections:
    """All connections of one client. Each has one user at a time; `close` ends them all."""

    def __init__(self) -> None:
        self.closed = False
        self._lock = threading.Lock()
        self._idle: list[ApiConnection] = []
        self._busy: WeakSet[ApiConnection] = WeakSet()

    def open(self, login: Login) -> ApiConnection:
        """A new connection. Give it to `discard` in the end.

        Raises:
            OSError: `close` was called.
        """
        connection = ApiConnection(login)
        with self._lock:
            if self.closed:
                raise ConnectionAbortedError(_CLOSED)
            self._busy.add(connection)
        return connection

    def discard(self, connection: ApiConnection) -> None:
        """Close a connection that `open` gave."""
        with self._lock:
            self._busy.discard(connection)
        connection.close()

    @contextmanager
    def borrowed(self, login: Login) -> Iterator[ApiConnection]:
        """A connection for one request. It is used again later, unless the request fails."""
        connection = self._take_idle(login) or self.open(login)
        try:
            yield connection
        except BaseException:
            self.discard(connection)
            self._close_idle()  # they are probably broken, too
            raise
        with self._lock:
            self._busy.discard(connection)
            self._idle.append(connection)
        if self.closed:
            self._close_idle()

    def close(self) -> None:
        """Close idle connections, and interrupt the others. Their users then fail, and discard them."""
        with self._lock:
            self.closed = True
            for connection in self._busy:
                connection.interrupt()
        self._close_idle()

    def _take_idle(self, login: Login) -> ApiConnection | None:
        with self._lock:
            while self._idle:
                connection = self._idle.pop()
                if connection.login is login and not self.closed:
                    self._busy.add(connection)
                    return connection
                connection.close()
        return None

    def _close_idle(self) -> None:
        with self._lock:
            while self._idle:
                self._idle.pop().close()
