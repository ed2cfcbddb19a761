"""Receives a snapshot over a connection to a server, as a replica does. Reads no files on the server's host.

The server makes the snapshot for this connection only. Because of ``rdb-only``, it does not buffer later changes, so a
slow copy costs it no memory.
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Sequence

from shardwright.adapters.logged_in_socket import packed
from shardwright.model.wire import Command

CHUNK = 1 << 18
MARK = 40
"""Length of the mark that ends a snapshot, if the server does not know the snapshot's size at the start."""
SILENCE_SECONDS = 60.0
"""Timeout of one read. While a server makes a snapshot, it sends an empty line or data every second."""
LONGEST_LINE = 1000


class SnapshotRefused(Exception):
    """The server sends no snapshot; the text says why."""


def receive_snapshot(stream: socket.socket, commands: Sequence[Command], take: Callable[[bytes], object]) -> None:
    """Make a server send a snapshot, and pass it on piece by piece.

    Args:
        stream: connected to the server, and logged in.
        commands: see `server.commands.send_snapshot`.
        take: called with each piece, in order. While the server prepares the snapshot, it gets an empty one each second.

    Raises:
        SnapshotRefused: the server refuses, or the stream ended too early.
        OSError: the connection is broken, or silent for a minute.
    """
    stream.settimeout(SILENCE_SECONDS)
    rest = b""
    line = b""
    for command in commands:
        stream.sendall(packed(command))
        line, rest = _line(stream, rest, take)
    kind, _, word = line.partition(b":")
    if kind == b"$EOF" and len(word) == MARK:
        _until_mark(stream, rest, word, take)
    elif line[:1] == b"$" and line[1:].isdigit():
        _counted(stream, rest, int(line[1:]), take)
    else:
        raise SnapshotRefused(f"no snapshot, but {line[:LONGEST_LINE]!r}")


def _line(stream: socket.socket, data: bytes, take: Callable[[bytes], object]) -> tuple[bytes, bytes]:
    """Return the next line that is not empty, and the data after it."""
    data = data.lstrip(b"\r\n")
    while b"\r\n" not in data:
        if len(data) > LONGEST_LINE:
            raise SnapshotRefused("an answer without end")
        data = (data + _received(stream)).lstrip(b"\r\n")
        take(b"")
    line, _, rest = data.partition(b"\r\n")
    if line.startswith(b"-"):
        raise SnapshotRefused(line[1:].decode("utf-8", "replace"))
    return line, rest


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
