"""`ReplicationLink`: carries the replication from a primary of the source to its relay, through this process.

So TLS and the login happen here, and no password is written to a file. The link also keeps the relay from passing for a
real replica: it confirms no write, so it satisfies nobody's WAIT, and it gives no port that a Sentinel could use.
"""

from __future__ import annotations

import secrets
import socket
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from io import BufferedReader

from shardwright.adapters.logged_in_socket import packed
from shardwright.model.login import Login
from shardwright.model.secret import Secret
from shardwright.server.commands import START_REPLICATION
from shardwright.server.error_replies import is_unavailable
from shardwright.server.replies import printable

CHUNK = 1 << 18
SILENCE_SECONDS = 90.0
"""A primary sends something every 10 s by default, and every second while it makes a snapshot."""
LONGEST = 1000
"""Bytes in a line or word of the handshake."""
NO_PORT = b"-1"
"""Sentinels ignore a replica with this port. They would remember one with port 0 for ever."""


def read_command(reader: BufferedReader, longest: int) -> tuple[list[bytes], int]:
    """Read one command in the Redis protocol. Return its words, and the bytes that it took.

    Raises:
        ConnectionError: the stream has ended, or has something else, or a word of more than `longest` bytes.
    """
    line = reader.readline(LONGEST)
    words, size = [], len(line)
    try:
        if line[:1] != b"*":
            raise ValueError(line)
        for _ in range(int(line[1:])):
            line = reader.readline(LONGEST)
            length = int(line[1:])
            if not 0 <= length <= longest:
                raise ValueError(line)
            words.append(reader.read(length))
            if reader.read(2) != b"\r\n":
                raise ValueError(line)
            size += len(line) + length + 2
    except ValueError as error:
        raise ConnectionError("the connection has ended") from error
    return words, size


class ReplicationLink:
    """Listens on loopback for one relay, which must know `token`. The relay may connect again, and continue.

    Args:
        connect: opens a stream to the primary.
        login: for the primary.

    Attributes:
        port: where it listens.
        token: the relay's password here.
        start: replication ID and offset of the snapshot; None until the primary has named them.
        received: bytes from the primary.
        refusal: the primary's words, if it does not allow replication.
        fault: why the relay can't continue; empty while it can.
        trouble: why the last connection has ended.
    """

    def __init__(self, connect: Callable[[], socket.socket], login: Login | None) -> None:
        self._connect, self._login = connect, login
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._streams: set[socket.socket] = set()
        self.port: int = self._listener.getsockname()[1]
        self.token = Secret(secrets.token_hex(24))
        self.start: tuple[str, int] | None = None
        self.received = 0
        self.refusal = self.fault = self.trouble = ""
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        """Stop listening, and disconnect."""
        self.fault = self.fault or "the link was closed"
        for stream in (self._listener, *self._streams.copy()):
            _shut(stream)
        self._listener.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=(self._listener.accept()[0],), daemon=True).start()

    def _serve(self, relay: socket.socket) -> None:
        relay.settimeout(SILENCE_SECONDS)
        with relay, relay.makefile("rb") as commands:
            try:
                if not self._admits(relay, commands) or self.fault or self.refusal:
                    return
                with closing(self._connect()) as primary:
                    self._streams |= {relay, primary}
                    try:
                        self._carry(relay, commands, primary)
                    finally:
                        self._streams -= {relay, primary}
            except OSError as error:
                self.trouble = str(error)
            finally:
                _shut(relay)

    def _admits(self, relay: socket.socket, commands: BufferedReader) -> bool:
        """A replica sends PING, and then its password."""
        read_command(commands, LONGEST)
        relay.sendall(b"+PONG\r\n")
        words, _ = read_command(commands, LONGEST)
        if len(words) != 2 or not secrets.compare_digest(words[1], self.token.reveal().encode()):
            return False
        relay.sendall(b"+OK\r\n")
        return True

    def _carry(self, relay: socket.socket, commands: BufferedReader, primary: socket.socket) -> None:
        primary.settimeout(SILENCE_SECONDS)
        if self._login is not None:
            primary.sendall(packed(("AUTH", self._login.user, self._login.password)))
            if not (line := _line(primary)).startswith(b"+"):
                raise ConnectionError(_text(line))
        words: list[bytes] = []
        while words[:1] != [START_REPLICATION.encode()]:
            words = _disguised(read_command(commands, LONGEST)[0])
            primary.sendall(packed(tuple(words)))
            line = _line(primary)
            self._judge(words, line)
            relay.sendall(line)
        relay.settimeout(None)
        threading.Thread(target=_acknowledge, args=(commands, primary), daemon=True).start()
        while data := primary.recv(CHUNK):
            self.received += len(data)
            relay.sendall(data)
        raise ConnectionError("the primary has closed the connection")

    def _judge(self, words: list[bytes], line: bytes) -> None:
        """Raise unless the relay may see this reply. A second snapshot would replace its data unnoticed."""
        if line.startswith(b"-") and words[0] == START_REPLICATION.encode():
            if is_unavailable(_text(line)):
                self.refusal = _text(line)
            raise ConnectionError(_text(line))
        if line.startswith(b"+FULLRESYNC "):
            if self.start is not None:
                self.fault = f"replication broke off ({self.trouble}), and the primary can't continue it"
                raise ConnectionError(self.fault)
            fields = _text(line).split()
            if len(fields) != 3 or not fields[2].isdecimal():
                raise ConnectionError(f"the primary answers {_text(line)}")
            self.start = fields[1], int(fields[2])


def _disguised(words: list[bytes]) -> list[bytes]:
    """A command of the handshake, without the relay's port, and without its offer to use a second connection."""
    if words[:2] == [b"REPLCONF", b"listening-port"]:
        return [*words[:2], NO_PORT]
    if words[:2] == [b"REPLCONF", b"capa"]:
        return [b"REPLCONF", *(word for name in words[2::2] if b"channel" not in name for word in (b"capa", name))]
    return words


def _acknowledge(commands: BufferedReader, primary: socket.socket) -> None:
    """Tell the primary that the relay lives, whenever the relay does, but never how far it has come."""
    with suppress(OSError, ValueError):
        while data := commands.read1(CHUNK):
            primary.sendall(packed(("REPLCONF", "ACK", 0)) if b"ACK" in data else b"\n")
    _shut(primary)


def _line(primary: socket.socket) -> bytes:
    """Read one reply, and no byte more. Empty lines are signs of life."""
    line = b""
    while not line.endswith(b"\n"):
        byte = primary.recv(1)
        if not byte or len(line) > LONGEST:
            raise ConnectionError("the primary has closed the connection")
        line = (line + byte).lstrip(b"\r\n")
    return line


def _text(line: bytes) -> str:
    return printable(line[1:].decode("utf-8", "replace").strip())


def _shut(stream: socket.socket) -> None:
    """End a stream, even if another thread waits on it."""
    with suppress(OSError):
        stream.shutdown(socket.SHUT_RDWR)
