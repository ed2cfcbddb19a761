"""A stream with one deadline and one byte limit for a whole exchange, whatever the peer does.

The timeout of a socket applies to each single read. A peer that sends one byte a second never exceeds it, and can block
a run forever. A peer that never stops sending fills the memory. This module does not know the protocol that runs over
the stream.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import Any, Protocol

from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat

Connect = Callable[[Seat, Endpoint, float], socket.socket]
"""Opens a stream to a seat, at its endpoint, within the given seconds. Replaces a plain TCP connection."""
NUDGE_SECONDS = 0.001


class Stream(Protocol):
    """The methods that sockets and ssh channels share."""

    def settimeout(self, value: float | None, /) -> None:
        """Set the seconds for one read or write; 0: don't wait at all."""

    def recv(self, count: int, /) -> bytes:
        """Read at most `count` bytes; empty at the end of the stream."""

    def send(self, data: memoryview, /) -> int:
        """Send the beginning of `data`, and return how many bytes were sent."""


class TooMuch(Exception):
    """The peer sent more bytes than the exchange allows."""


class BoundedStream:
    """Wraps `stream` for redis-py. Call `begin` to start an exchange.

    Timeouts for single reads are ignored, except 0, which means: read only what has already arrived.
    """

    def __init__(self, stream: Stream, deadline: float, most: int) -> None:
        self._stream = stream
        self._waits = True
        self.begin(deadline, most)

    def begin(self, deadline: float, most: int) -> None:
        """Start an exchange: accept at most `most` bytes until `deadline` (of `time.monotonic`)."""
        self._deadline, self._most, self.taken = deadline, most, 0
        self._nudge, self._stall, self._advanced = b"", inf, 0.0

    def keep_awake(self, nudge: bytes, stall: float) -> None:
        """In this exchange, send `nudge` again and again while a read waits. Give up `stall` seconds after any progress."""
        self._nudge, self._stall, self._advanced = nudge, stall, time.monotonic()

    def settimeout(self, value: float | None) -> None:
        """Set whether reads wait. Only 0 means no."""
        self._waits = value != 0

    def recv(self, count: int) -> bytes:
        """See `Stream.recv`.

        Raises:
            TooMuch: the peer has sent more bytes than the exchange allows.
            TimeoutError: the deadline has passed.
        """
        if self._waits and self._nudge:
            data = self._recv_nudging(count)
        else:
            self._stream.settimeout(self._left() if self._waits else 0)
            data = self._stream.recv(count)
        self.taken += len(data)
        if self.taken > self._most:
            raise TooMuch(f"more than {self._most >> 20} MiB")
        return data

    def sendall(self, data: bytes) -> None:
        """Send all of `data`; raises `TimeoutError` if the deadline has passed."""
        left = memoryview(data)
        while left:
            self._stream.settimeout(self._left())
            left = left[self._stream.send(left) :]
            self._advanced = time.monotonic()

    def _recv_nudging(self, count: int) -> bytes:
        while True:
            self._stream.settimeout(self._left())
            self._stream.send(memoryview(self._nudge))
            self._stream.settimeout(NUDGE_SECONDS)
            with suppress(TimeoutError):
                data = self._stream.recv(count)
                self._advanced = time.monotonic()
                return data

    def _left(self) -> float:
        left = min(self._deadline, self._advanced + self._stall) - time.monotonic()
        if left <= 0:
            raise TimeoutError("the answer took too long")
        return left

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)
