"""`CommandStream`: sends many commands whose replies are single lines, and reads these later. For bulk loads."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterable, Sequence

from shardwright.adapters.bounded_stream import BoundedStream, TooMuch

SECONDS = 90.0
"""Time limit for one batch, plus the time that its bytes take at `SLOWEST` bytes a second."""
SLOWEST = 1e6
CHUNK = 1 << 16
MOST_BYTES = 16 << 20


class CommandStream:
    """A stream that `connect` opens when it is needed. Methods raise `OSError` if it breaks, or times out."""

    def __init__(self, connect: Callable[[], socket.socket]) -> None:
        self._connect = connect
        self._stream: BoundedStream | None = None
        self._due = 0

    def close(self) -> None:
        """Close the stream. The next `send` opens a new one."""
        if self._stream is not None:
            self._stream.close()
        self._stream, self._due = None, 0

    def send(self, commands: Sequence[bytes]) -> None:
        """Send commands, each encoded in the Redis protocol. Does not wait for their replies."""
        self._write(b"".join(commands))
        self._due += len(commands)

    def send_pieces(self, pieces: Iterable[bytes]) -> None:
        """Like `send`, for one command that is too large to hold."""
        for piece in pieces:
            self._write(piece)
        self._due += 1

    def _write(self, data: bytes) -> None:
        self._stream = self._stream or BoundedStream(self._connect(), 0, 0)
        self._stream.begin(time.monotonic() + SECONDS + len(data) / SLOWEST, MOST_BYTES)
        self._stream.sendall(data)

    def replies(self) -> list[bytes]:
        """Wait for all replies that are due, and return their lines, such as ``+OK``."""
        if self._stream is None:
            return []
        self._stream.begin(time.monotonic() + SECONDS, MOST_BYTES)
        chunks = []
        while self._due > 0:
            try:
                chunks.append(self._stream.recv(CHUNK))
            except TooMuch as error:
                raise ConnectionError(f"its answer is too long: {error}") from error
            if not chunks[-1]:
                raise ConnectionError("it closed the connection")
            self._due -= chunks[-1].count(b"\n")
        return b"".join(chunks).splitlines()
