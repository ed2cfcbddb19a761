"""`SnapshotServer`: a temporary local server with the data of one snapshot.

The server listens on a socket in a directory that only its owner can enter, and writes nothing.
"""

from __future__ import annotations

import re
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from types import MappingProxyType, TracebackType

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.adapters.socket_directory import open_socket, socket_directory
from shardwright.backups.control.local_server import LocalServer, local_server
from shardwright.engines.listpack_fault import loading_hint
from shardwright.errors import ApplyError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module
from shardwright.model.wire import Silence
from shardwright.ports import Clock, Transport
from shardwright.server.replies import parse_info
from shardwright.waiting import Wait

SEAT = Seat("throw-away server", "this machine")
OTHER_SERVER = "Name the server program of the release that wrote it: --data server=FILE"
"""The way out if the engine on this machine misreads a snapshot."""
SLOWEST = 5e6
"""Minimum speed to check or load a snapshot, in bytes per second. Timeouts depend on it."""
START_SECONDS = 30.0
PAUSE = 0.02
MOST_BYTES = 1 << 30
"""Limit for one answer: a server accepts values of up to 512 MiB."""
_CGROUP_LIMITS = {"": ("sys/fs/cgroup", "memory.max"), "memory": ("sys/fs/cgroup/memory", "memory.limit_in_bytes")}
"""By the controller in /proc/self/cgroup, for version 2 and 1: the top of all groups, and the file with a limit."""
Settings = Mapping[str, str]
_NONE: Settings = MappingProxyType({})
NO_MODULE = "local-module-missing"
_MODULE_FAULT = re.compile(r"module data I can't load|Can't load module|Module .* failed|Module Configuration detected")


class UnloadableSnapshot(ApplyError):
    """``snapshot-refused``. Its `reason` has the words of the engine."""


class SnapshotServer:
    """A server with the data of `file`, which runs inside a ``with`` block. `program` is its binary.

    `settings` are added to its configuration.
    """

    def __init__(self, program: Path, file: Path, modules: Sequence[Module] = (), settings: Settings = _NONE) -> None:
        self._program, self._file, self._modules, self._settings = program, file, modules, settings
        self._directory = socket_directory("socket")
        self._path = self._directory.path / "socket"
        self._running = ExitStack()
        self._server: LocalServer

    def __enter__(self) -> SnapshotServer:
        """Start the server. It may still be loading its data; see `await_loaded`."""
        settings = {
            "port": "0",
            "unixsocket": str(self._path),
            "unixsocketperm": "600",
            "dir": str(self._file.parent.resolve()),
            "dbfilename": self._file.name,
            "databases": "10000",
            "replicaof": "127.0.0.1 0",  # no real primary: a replica keeps expired keys, so SCAN lists each key once
            "save": "",
            "appendonly": "no",
            **self._settings,
        }
        directory = self._directory.path
        self._server = self._running.enter_context(local_server(self._program, directory, settings, self._modules))
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        """Stop the server."""
        self._running.close()
        self._directory.cleanup()

    def endpoint(self, _: Seat) -> Endpoint:
        """See `ports.Addresses`. The server has no address, only a socket, which `connect` opens."""
        return Endpoint("127.0.0.1", 0, 0)

    def connect(self, _: Seat, __: Endpoint, timeout: float) -> socket.socket:
        """Open a stream to the server."""
        return open_socket(self._path, timeout)

    def await_loaded(self, transport: Transport, clock: Clock) -> None:
        """Wait until the server has loaded all data.

        Raises:
            ApplyError: ``snapshot-refused``: the server stopped, or was not ready in time; `NO_MODULE`.
        """
        for _ in Wait(clock, START_SECONDS + reading_limit(self._file), PAUSE):
            if self._server.ended:
                break
            answer = transport.ask({SEAT: (("INFO", "persistence"),)}, timeout=START_SECONDS)[SEAT]
            if not isinstance(answer, Silence) and parse_info(answer[0]).get("loading") == "0":
                return
        if any(map(_MODULE_FAULT.search, output := self._server.output())):
            raise module_fault(f"{self._file} can't be read", output)
        raise refused(self._file, self._server.last_words() or "the server did not load it in time")


class SnapshotReader(RespTransport):
    """The transport to `SEAT`, which is `server`."""

    def __init__(self, server: SnapshotServer) -> None:
        super().__init__(server, connect=server.connect, most_bytes=MOST_BYTES)
        self._server = server

    def open_stream(self, timeout: float) -> socket.socket:
        """Open another connection, for a reply that is too large to hold."""
        return self._server.connect(SEAT, self.endpoint(SEAT), timeout)


@contextmanager
def loaded_snapshot(
    program: Path, file: Path, modules: Sequence[Module] = (), settings: Settings = _NONE
) -> Iterator[SnapshotReader]:
    """Provide the connection to `SEAT`, a throw-away server with the data of a snapshot. See `await_loaded`."""
    with SnapshotServer(program, file, modules, settings) as snapshot:
        reader = SnapshotReader(snapshot)
        try:
            snapshot.await_loaded(reader, RealClock())
            yield reader
        finally:
            reader.close()


def available_memory(root: Path = Path("/")) -> int:
    """Return the bytes that a throw-away server may use: what this machine has available, within our cgroups' limits."""
    limits = [int(kib) * 1024 for kib in _found(r"MemAvailable: +(\d+)", root / "proc/meminfo")]
    for controller, (top, name) in _CGROUP_LIMITS.items():
        own = Path(*_found(rf"(?m)^\d+:{controller}:/(.*)", root / "proc/self/cgroup"))
        for group in (own, *own.parents):
            limits += map(int, _found(r"\d+", root / top / group / name))
    return min(limits, default=sys.maxsize)


def _found(pattern: str, file: Path) -> list[str]:
    with suppress(OSError):
        return re.findall(pattern, file.read_text("utf-8", "replace"))
    return []


def reading_limit(file: Path) -> float:
    """Return the seconds that it may take to check or load a snapshot."""
    return START_SECONDS + file.stat().st_size / SLOWEST


def module_fault(what: str, log: Sequence[str]) -> ApplyError:
    """Return the error for a server that lacks a module, or can't load one. `log` has the lines of its log."""
    said = " / ".join(line.partition(" # ")[2] or line for line in log if _MODULE_FAULT.search(line))
    hint = (
        "copy the module to this machine, and name it in its entry under modules:  local: FILE  "
        "For backup check: --module FILE"
    )
    return ApplyError(NO_MODULE, f"{what} on this machine without a working module; the engine says: {said}", hint=hint)


def refused(file: Path, said: str) -> UnloadableSnapshot:
    """Return the error for a snapshot that the engine can't read."""
    text = f"{file}: the engine on this machine can't read this snapshot; it says: {said}"
    hint = (
        "for Redis 7.4 or newer, or a Valkey newer than the bundled one, name its server here: --data server=FILE  "
        "See  shardwright explain snapshot-refused"
    )
    return UnloadableSnapshot("snapshot-refused", text, hint=loading_hint(said, hint, OTHER_SERVER), reason=said)
