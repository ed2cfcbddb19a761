"""`ServersSupervisor`: the `ports.Supervisor` for real servers on loopback.

It stops them with SIGTERM and starts them again.

Its arguments replace what a deploy would have changed on the hosts: the binary or the configuration.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.kit.loopback.servers import Server

from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState


class ServersSupervisor:
    """Restarts `servers` with a new binary or new settings.

    Args:
        servers: all servers.
        binary: the program for the next start; None to keep the current one.
        settings: settings to add to the configuration files.
        before: called right before each restart, with its servers.
    """

    def __init__(
        self,
        servers: Sequence[Server],
        *,
        binary: Path | None = None,
        settings: Mapping[str, str] | None = None,
        before: Callable[[Sequence[Server]], None] | None = None,
    ) -> None:
        self._servers = {server.seat: server for server in servers}
        self._binary = binary
        self._settings = dict(settings or {})
        self._before = before

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`."""
        return {e: self._start_of(server) for e, server in self._servers.items() if server.process is not None}

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.restart`."""
        chosen = [self._servers[node] for node in nodes]
        if self._before is not None:
            self._before(chosen)
        with ThreadPoolExecutor(len(chosen)) as pool:
            failed = dict(zip(nodes, pool.map(self._anew, chosen), strict=True))
        return {seat: why for seat, why in failed.items() if why}

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.stop`."""
        for node in nodes:
            self._servers[node].stop()
        return {}

    def last_words(self, node: Seat) -> str:
        """See `ports.Supervisor.last_words`."""
        log = self._servers[node].directory / "server.log"
        return log.read_text(errors="replace").strip().rpartition("\n")[2]

    def retire_files(self, nodes) -> dict:
        """The files stay: only lives judge what a cache loads."""
        return {}

    def withdraw(self, nodes) -> None:
        """Nothing stands between these servers and their clients."""

    def free_space(self, node: Seat) -> int | None:
        """See `ports.Supervisor.free_space`."""
        return shutil.disk_usage(self._servers[node].directory).free

    def _anew(self, server: Server) -> str:
        server.stop()
        server.binary = self._binary or server.binary
        server.settings = {**server.settings, **self._settings}
        try:
            server.start()
        except TimeoutError as error:
            return str(error)
        return ""

    def _start_of(self, server: Server) -> StartState:
        assert server.process is not None
        return StartState(
            pid=server.process.pid,
            replaced=self._binary not in (None, server.binary),
            rewritten=any(server.settings.get(name) != value for name, value in self._settings.items()),
            lines=self._settings,
        )
