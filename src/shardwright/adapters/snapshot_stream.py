"""Receives a snapshot over a connection to a server, as a replica does. Reads no files on the server's host.

The server makes the snapshot for this connection only. Because of ``rdb-only``, it does not buffer later changes, so a
slow copy costs it no memory.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence

from shardwright.adapters.logged_in_socket import packed
from shardwright.model.wire import Command, ReplyError

CHUNK = 1 << 18
MARK = 40
"""Length of the mark that ends a snapshot, if the server does not know the snapshot's size at the start."""
SILENCE_SECONDS = 60.0
"""Timeout of one read. While a server makes a snapshot, it sends an empty line or data every second."""
LONGEST_LINE = 1000
MOST_WORDS = 100


class SnapshotRefused(Exception):
    """The server sends no snapshot; the text says why."""


class SnapshotStream:
    """One connection that ends with a snapshot. All its commands reach the same process of the server.

    Methods raise `OSError` if it is broken, or silent for a minute; and `SnapshotRefused` if it ends too early.

    Args:
        stream: connected to the server, and logged in.
        take: called with each piece of the snapshot, in order. While the server prepares it, it gets an empty one each
            second.

    Attributes:
        has_begun: whether the server has announced the snapshot. Then its fork has succeeded.
    """

    def __init__(self, stream: socket.socket, take: Callable[[bytes], object]) -> None:
        self._stream, self._take, self._unread = stream, take, b""
        self.has_begun = False
        stream.settimeout(SILENCE_SECONDS)

    def ask(self, command: Command) -> list[bytes] | ReplyError:
        """Send a command that is answered by one line, or by a list of words. Return that line, or these words."""
        self._stream.sendall(packed(command))
        line = self._line()
        if line.startswith(b"-"):
            return ReplyError(line[1:].decode("utf-8", "replace"))
        if line[:1] != b"*" or not line[1:].isdigit():
            return [line]
        lines = [self._line() for _ in range(2 * min(int(line[1:]), MOST_WORDS))]
        return lines[1::2]  # each word follows its length

    def receive(self, commands: Sequence[Command]) -> None:
        """Send commands in one write, and pass on the snapshot that is their only answer.

        Raises:
            SnapshotRefused: the server refuses.
        """
        self._stream.sendall(packed(*commands))
        line = self._line()
        kind, _, word = line.partition(b":")
        if line.startswith(b"-"):
            raise SnapshotRefused(line[1:].decode("utf-8", "replace"))
        self.has_begun = line.startswith(b"$")
        if kind == b"$EOF" and len(word) == MARK:
            _until_mark(self._stream, self._unread, word, self._take)
        elif line[:1] == b"$" and line[1:].isdigit():
            _counted(self._stream, self._unread, int(line[1:]), self._take)
        else:
            raise SnapshotRefused(f"no snapshot, but {line[:LONGEST_LINE]!r}")

    def _line(self) -> bytes:
        """Return the next line that is not empty."""
        data = self._unread.lstrip(b"\r\n")
        while b"\r\n" not in data:
            if len(data) > LONGEST_LINE:
                raise SnapshotRefused("an answer without end")
            data = (data + _received(self._stream)).lstrip(b"\r\n")
            self._take(b"")
        line, _, self._unread = data.partition(b"\r\n")
        return line


def _received(stream: socket.socket) -> bytes:
    data = stream.recv(CHUNK)
    if not data:
        raise SnapshotRefused("the server closed the connection before the end of the snapshot")
    return data


def _counted(stream: socket.socket, data: bytes, left: int, take: Callable[[bytes], object]) -> None:
    while True:
        take(data[:left])
        left -= len(data[:left])
        if not left:
            return
        data = _received(stream)


def _until_mark(stream: socket.socket, data: bytes, mark: bytes, take: Callable[[bytes], object]) -> None:
    """Pass on all data before the mark, which ends the stream."""
    while not data.endswith(mark):
        take(data[:-MARK])
        data = data[-MARK:] + _received(stream)
    take(data[:-MARK])
