"""Reserves ports for test servers, so that no two test processes on this machine use the same ones.

Client ports are in 10000-10999 and 12100-12759. Bus ports are 10,000 higher, and those of Sentinels 20,000. All of them
are below the range that the system uses for outgoing connections. A reservation is an abstract Unix socket. Like a port,
it holds for all users and checkouts in one network namespace, and ends with its process.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from tests.kit.waiting import wait_for

SIZE = 10
"""Number of ports in a block."""
_STARTS = (*range(10_000, 11_000, SIZE), *range(12_100, 12_760, SIZE))
FOUR_DIGITS = range(7700, 9900, SIZE)
"""Other blocks, for tests that compare the widths of columns with the manual."""


@contextmanager
def block(count: int = SIZE, starts: Sequence[int] = _STARTS) -> Iterator[range]:
    """Reserve `count` client ports until the context ends. Their bus and Sentinel ports are free, too.

    Raises:
        RuntimeError: no block is free.
    """
    offset = os.getpid() * 7 % len(starts)
    for first in (*starts[offset:], *starts[:offset]):
        ports = range(first, first + count)
        with ExitStack() as reservations:
            is_ours = all(start in starts and _reserve(start, reservations) for start in ports[::SIZE])
            if is_ours and all(_free(port + more) for port in ports for more in (0, 10_000, 20_000)):
                yield ports
                return
    raise RuntimeError("no free block of ports")


@contextmanager
def fixed_ports(ports: Iterable[int]) -> Iterator[None]:
    """For a test that can't choose its ports: waits until no other test has reserved one of them.

    They must lie outside of the blocks. Each is reserved by itself, so tests on neighbouring ports don't wait.
    """
    with ExitStack() as reservations:
        for port in sorted(set(ports)):
            wait_for(partial(_reserve, port, reservations), f"no other test has the port {port}", 500)
        yield


def _reserve(start: int, reservations: ExitStack) -> bool:
    reservation = socket.socket(socket.AF_UNIX)
    try:
        reservation.bind(f"\0shardwright-test-ports-{start}")
    except OSError as error:
        reservation.close()
        if error.errno != errno.EADDRINUSE:
            raise
        return False
    reservations.enter_context(reservation)
    return True


def _free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
