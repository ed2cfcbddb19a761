"""`throw_away_servers`: empty cluster servers on this machine, for a restore that is only a test.

They keep nothing on disk, and end with this process, even if that is killed.
"""

from __future__ import annotations

import socket
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from shardwright.backups.control.local_server import LocalServer, local_server
from shardwright.backups.control.snapshot_server import START_SECONDS
from shardwright.errors import ApplyError
from shardwright.model.secret import Secret
from shardwright.model.server_modules import Module
from shardwright.ports import Clock
from shardwright.waiting import Wait

ADDRESS = "127.0.0.1"
FIRST, LAST = 24_000, 26_000
"""Ports to choose from: above those of usual cluster buses, and below those of Sentinels and of outgoing connections."""


@contextmanager
def reserved_ports(count: int) -> Iterator[tuple[int, ...]]:
    """Provide `count` consecutive free client ports. The next `count` ports are also free, for the cluster bus.

    Until its servers listen, another drill would find the same ports free. So this one holds the port before them.

    Raises:
        ApplyError: ``local-engine-failed``: there are none.
    """
    for held in range(FIRST, LAST, 2 * count + 1):
        ports = range(held + 1, held + 1 + 2 * count)
        with socket.socket() as reservation:
            try:
                reservation.bind((ADDRESS, held))
            except OSError:
                continue
            if all(map(_is_free, ports)):
                yield tuple(ports[:count])
                return
    text = f"no {2 * count} free ports between {FIRST:,} and {LAST:,}"
    raise ApplyError("local-engine-failed", text, hint="see which programs use them: ss -ltnp")


def _is_free(port: int) -> bool:
    with socket.socket() as tried:
        tried.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            tried.bind((ADDRESS, port))
        except OSError:
            return False
    return True


@contextmanager
def throw_away_servers(
    program: Path, ports: tuple[int, ...], password: Secret, directory: Path, clock: Clock, modules: Sequence[Module]
) -> Iterator[None]:
    """Run a server on each port of `reserved_ports` inside a ``with`` block.

    Args:
        program: the server's binary.
        ports: the client ports.
        password: of all servers.
        directory: for their files; only its owner can enter it.
        clock: to wait until they answer.
        modules: the modules to load, with their paths on this machine.

    Raises:
        ApplyError: ``local-engine-failed``: a server does not start.
    """
    servers = {}
    with ExitStack() as running:
        for port in ports:
            own = directory / str(port)
            own.mkdir()
            settings = {
                "bind": ADDRESS,
                "port": str(port),
                "cluster-enabled": "yes",
                "cluster-port": str(port + len(ports)),
                "dir": str(own),
                "save": "",
                "appendonly": "no",
                "requirepass": password.reveal(),
                "masterauth": password.reveal(),
            }
            servers[port] = running.enter_context(local_server(program, own, settings, modules))
        for port, server in servers.items():
            _await_start(port, server, clock)
        yield


def _await_start(port: int, server: LocalServer, clock: Clock) -> None:
    for _ in Wait(clock, START_SECONDS, pause=0.05):
        if server.ended:
            break
        with suppress(OSError):
            socket.create_connection((ADDRESS, port), timeout=1).close()
            return
    what = "has ended" if server.ended else f"did not start within {START_SECONDS:.0f} s"
    text = f"a throw-away server on port {port} {what}; it says: {server.last_words() or 'nothing'}"
    hint = "fix what the server reports, or name another one: --data server=FILE"
    raise ApplyError("local-engine-failed", text, hint=hint)
