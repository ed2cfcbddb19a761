"""Puts a command far away from its hosts and servers, which stay close to each other and to the test's clients.

It needs neither root nor netem: a relay holds back the bytes of each TCP connection of the command, also those of ssh.
It emulates no slow start and no loss, and a closed port refuses at once.
"""

from __future__ import annotations

import errno
import os
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from queue import Queue

ROUND_TRIP = 0.08
SESSION_TRIPS = 3
"""ssh opens a channel, starts the command, and sends its input."""
PIECE, PIECES = 1 << 16, 256
"""At most so many reads of so many bytes are under way."""
HOOKS = Path(__file__).with_name("far_away")


@contextmanager
def far_away(round_trip: float = ROUND_TRIP) -> Iterator[dict[str, str]]:
    """Environment variables with which a Python program is `round_trip` seconds away from all that it connects to."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        _begin(_accept, listener, round_trip)
        try:
            yield {
                "PYTHONPATH": str(HOOKS),
                "PATH": f"{HOOKS}:{os.environ['PATH']}",
                "SHARDWRIGHT_TEST_RELAY": str(listener.getsockname()[1]),
                "SHARDWRIGHT_TEST_SESSION": f"{SESSION_TRIPS * round_trip:.3f}",
            }
        finally:
            listener.shutdown(socket.SHUT_RDWR)


@contextmanager
def far_streams(round_trip: float = ROUND_TRIP) -> Iterator[Callable[..., socket.socket]]:
    """The same for a transport in this process: its `connect`."""
    with far_away(round_trip) as variables:

        def connect(_seat, at, timeout: float) -> socket.socket:
            stream = socket.create_connection(("127.0.0.1", int(variables["SHARDWRIGHT_TEST_RELAY"])), timeout)
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            stream.sendall(f"{at.host} {at.port}\n".encode())
            if code := stream.recv(1)[0]:
                stream.close()
                raise OSError(code, os.strerror(code))
            return stream

        yield connect


def _begin(work, *arguments) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def _accept(listener: socket.socket, round_trip: float) -> None:
    with suppress(OSError):
        while True:
            _begin(_relay, listener.accept()[0], round_trip)


def _relay(near: socket.socket, round_trip: float) -> None:
    """The command names its target in one line. The answer is one byte: the error number of the connection, or 0."""
    with near, socket.socket() as far, suppress(OSError, ValueError):
        host, port = near.recv(300).decode().split()
        far.settimeout(10)
        code = far.connect_ex((host, int(port)))
        near.sendall(bytes([errno.ETIMEDOUT if code == errno.EAGAIN else code]))
        if code:
            return
        far.settimeout(None)
        time.sleep(round_trip)  # the handshake
        replies = _begin(_carry, far, near, round_trip / 2)
        _carry(near, far, round_trip / 2)
        replies.join()


def _carry(source: socket.socket, sink: socket.socket, delay: float) -> None:
    pieces: Queue[tuple[float, bytes]] = Queue(PIECES)
    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    delivery = _begin(_deliver, pieces, source, sink)
    with suppress(OSError):
        while piece := source.recv(PIECE):
            pieces.put((time.monotonic() + delay, piece))
    pieces.put((time.monotonic() + delay, b""))
    delivery.join()


def _deliver(pieces: Queue[tuple[float, bytes]], source: socket.socket, sink: socket.socket) -> None:
    while True:
        arrival, piece = pieces.get()
        time.sleep(max(0.0, arrival - time.monotonic()))
        if not piece:
            break
        try:
            sink.sendall(piece)
        except OSError:
            with suppress(OSError):
                source.shutdown(socket.SHUT_RDWR)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
