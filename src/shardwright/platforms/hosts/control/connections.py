"""`Connections`: the little that a front end provides to reach hosts. The shell and the lock are built on it."""

from __future__ import annotations

import socket
from collections.abc import Iterable
from typing import NamedTuple, Protocol

from shardwright.model.endpoint import Endpoint
from shardwright.platforms.hosts.bootstrap import Root
from shardwright.spec.model import HostSpec

__all__ = ["Connections", "Finished", "Root", "Stream"]


class Finished(NamedTuple):
    """The exit code and the output of a command."""

    code: int
    stdout: str
    stderr: str


class Stream(Protocol):
    """Stdin and stdout of a running command: a socket, or an ssh channel."""

    def settimeout(self, value: float | None, /) -> None:
        """Set the limit for one read or write, in seconds."""

    def recv(self, count: int, /) -> bytes:
        """Read at most `count` bytes; empty at the end of the output."""

    def sendall(self, data: bytes, /) -> None:
        """Write all of `data`."""

    def shutdown(self, how: int, /) -> None:
        """End the input of the command. `how` is `socket.SHUT_WR`."""

    def close(self) -> None:
        """Close both directions."""


class Connections(Protocol):
    """Logins to hosts. Several threads may use them at once, also for the same host."""

    def root(self, host: HostSpec) -> Root:
        """How scripts become root on the host. Return the same object each time: it remembers a rejected password."""
        ...

    def run(self, host: HostSpec, stdin: Iterable[bytes], seconds: float) -> Finished:
        """Run `bootstrap.COMMAND`. `seconds` is the limit for each part of `stdin`, and for the rest after the last.

        The exit code is not 0 if the command ended before it took all of `stdin`. A `Sequence` is the parts of a
        text; any other iterable is a stream, which may be binary and larger than the memory.

        Raises:
            ObservationError: the login failed; see `login_errors`.
            TimeoutError: the limit has passed.
            OSError: the connection broke.
        """
        ...

    def stream(self, host: HostSpec, seconds: float) -> Stream:
        """Start `bootstrap.COMMAND`. `seconds` is the limit for the start, and for each read and write.

        The output may include stderr. The errors are those of `run`.
        """
        ...

    def reset(self, host: HostSpec) -> None:
        """Forget failed logins to the host, and what was prepared there: it is rebooting, or has rebooted."""
        ...

    def forward(self, host: HostSpec, endpoint: Endpoint, seconds: float) -> socket.socket:
        """Open a TCP connection from the host to `endpoint`.

        Raises:
            OSError: the host or the server can't be reached; `ConnectionRefusedError` if nothing listens there.
        """
        ...
