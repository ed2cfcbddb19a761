"""`LoggedInSocket`: a local socket that leads to a server and is already logged in. For ``valkey-cli -s``.

So valkey-cli needs no password. All users of this machine can read its arguments. Its environment (``REDISCLI_AUTH``)
would keep the password as long as it runs, and pass it on to child processes. Only this process knows the password, and
the socket is in a directory that only its owner can enter.

This also works if servers are reached through ssh or port forwarding. Redirects are followed to the server that has the
key.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from types import TracebackType

from shardwright.adapters.socket_directory import socket_directory
from shardwright.errors import ObservationError
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.model.wire import Command
from shardwright.model.wording import printable

CHUNK = 1 << 16
LONGEST_NAME = 60
"""Maximum length of the socket's name, so that its path fits below /tmp."""


def packed(*commands: Command) -> bytes:
    """Encode commands in the Redis protocol."""
    pieces = []
    for command in commands:
        pieces.append(b"*%d\r\n" % len(command))
        for word in command:
            plain = word.reveal() if isinstance(word, Secret) else word
            raw = plain if isinstance(plain, bytes) else str(plain).encode()
            pieces += (b"$%d\r\n" % len(raw), raw, b"\r\n")
    return b"".join(pieces)


def logged_in(seat: Seat, open_stream: Callable[[Seat], socket.socket], login: Login | None) -> socket.socket:
    """Open a stream to a server and log in.

    Raises:
        ObservationError: ``login-refused``.
        OSError: the server can't be reached.
    """
    stream = open_stream(seat)
    if login is not None:
        stream.sendall(packed(("AUTH", login.user, login.password)))
        said = stream.recv(CHUNK)
        if not said.startswith(b"+"):
            stream.close()
            text = printable(said.decode("utf-8", "replace").strip())
            hint = "write the servers' password into cluster.yml, or deploy to change it"
            message = f"{seat} refuses the password of the user {login.user}: {text}"
            raise ObservationError("login-refused", message, hint=hint)
    return stream


class LoggedInSocket:
    """A logged-in socket that exists inside a ``with`` block.

    Args:
        seat: the server's seat.
        open_stream: connects to a seat.
        login: user and password to log in with; None: don't log in.
        seats: the servers that redirects may lead to, by address as redirects name it (``10.0.0.3:6379``,
            ``::1:6379``).
    """

    def __init__(
        self,
        seat: Seat,
        open_stream: Callable[[Seat], socket.socket],
        login: Login | None,
        seats: Mapping[str, Seat],
    ) -> None:
        self._seat, self._open_stream, self._login, self._seats = seat, open_stream, login, seats
        self._directory = socket_directory(seat.name[:LONGEST_NAME])
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.path = self._directory.path / seat.name[:LONGEST_NAME]

    def __enter__(self) -> LoggedInSocket:
        """Log in once, so that a wrong password is an error here. Then listen.

        Raises:
            ObservationError: ``login-refused``.
            OSError: the server can't be reached.
        """
        self._enter(self._seat).close()
        self._listener.bind(str(self.path))
        self._listener.listen()
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        """Remove the socket."""
        self._listener.close()
        self._directory.cleanup()

    def _enter(self, seat: Seat) -> socket.socket:
        """Open a stream without a timeout to a server, and log in."""
        stream = logged_in(seat, self._open_stream, self._login)
        stream.settimeout(None)
        return stream

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._converse, args=(client,), daemon=True).start()

    def _converse(self, client: socket.socket) -> None:
        """Serve one client. If the login fails, close only this client's connection; the next client may try again."""
        try:
            conversation = _Conversation(client, self._enter, self._seat, self._seats)
        except OSError, ObservationError:
            _end(client)
        else:
            conversation.run()


class _Conversation:
    """Connects one client to a server; after a redirect, to another server."""

    def __init__(
        self,
        client: socket.socket,
        enter: Callable[[Seat], socket.socket],
        seat: Seat,
        seats: Mapping[str, Seat],
    ) -> None:
        self._client, self._enter, self._seats = client, enter, seats
        self._server = enter(seat)
        self._request = b""
        self._answered = True

    def run(self) -> None:
        """Forward what the client sends, until it disconnects."""
        threading.Thread(target=self._answers, daemon=True).start()
        with suppress(OSError):
            while said := self._client.recv(CHUNK):
                self._request = said if self._answered else self._request + said
                self._answered = False
                self._server.sendall(said)
        _end(self._server)

    def _answers(self) -> None:
        with suppress(OSError, ObservationError):
            while said := self._server.recv(CHUNK):
                first, self._answered = not self._answered, True
                if not (first and self._redirected(said)):
                    self._client.sendall(said)
        _end(self._client)

    def _redirected(self, said: bytes) -> bool:
        """If the answer is a redirect to a known server, send the request there and return True."""
        words = said.decode("latin-1").split()
        if len(words) != 3 or words[0] not in ("-MOVED", "-ASK"):
            return False
        seat = self._seats.get(words[2])
        if seat is None:
            return False
        before, self._server = self._server, self._enter(seat)
        before.close()
        self._answered = False
        if words[0] == "-ASK":
            self._server.sendall(b"*1\r\n$6\r\nASKING\r\n")
            self._server.recv(CHUNK)
        self._server.sendall(self._request)
        return True


def _end(stream: socket.socket) -> None:
    """Close a stream, even if another thread is waiting on it."""
    with suppress(OSError):
        stream.shutdown(socket.SHUT_RDWR)
    stream.close()
