"""`FakeSupervisor`: the `ports.Supervisor` for a `FakeCluster`, with the files and binaries of a deploy.

A restart counts as one effect of the transport. So a test can kill the run before it, after it, or in the middle: when
the server has stopped but not started again.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState

from .cluster import FakeCluster
from .server import FakeServer
from .settings import defaults
from .transport import FakeTransport, Killed

DOWN = 0.5
"""Seconds between the end of a server and its next start."""


class FakeSupervisor:
    """Restarts servers with the current product, version and settings.

    Args:
        cluster: the servers.
        transport: the transport that counts the effects.
        product: the product of the installed binary.
        version: its version.
        settings: the settings in the configuration files, in addition to the defaults.
        middle: the number of the effect at which the run dies between stop and start; 0 for none.
    """

    def __init__(
        self,
        cluster: FakeCluster,
        transport: FakeTransport,
        *,
        product: str,
        version: str,
        settings: Mapping[str, str],
        middle: int = 0,
    ) -> None:
        self._cluster = cluster
        self._transport = transport
        self._engine = (product, version)
        self._settings = dict(settings)
        self._middle = middle
        self.restarted: list[Seat] = []

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`."""
        return {s.seat: self._start_of(s) for s in self._cluster.servers if s.running}

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.restart`."""
        servers = [server for server in self._cluster.servers if server.seat in nodes]
        stopped: list[tuple[FakeServer, str]] = []
        for server in servers:
            fault = self._transport.count()
            if fault in ("before", "request"):
                self._start(stopped)
                raise Killed(f"before the restart of {server.seat}")
            self._cluster.kill(server)
            if self._transport.effects == self._middle:
                raise Killed(f"in the middle of the restart of {server.seat}")
            stopped.append((server, fault))
        self._cluster.clock.sleep(DOWN)
        self._start(stopped)
        if any(fault for _, fault in stopped):
            raise Killed("after a restart")
        return {}

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.stop`."""
        for server in self._cluster.servers:
            if server.seat in nodes and server.running:
                self._cluster.kill(server)
        return {}

    def last_words(self, node: Seat) -> str:
        """See `ports.Supervisor.last_words`. Empty, because fake servers have no log."""
        return ""

    def retire_files(self, nodes) -> dict:
        """The files stay: only lives judge what a cache loads."""
        return {}

    def withdraw(self, nodes) -> None:
        """Nothing stands between these servers and their clients."""

    def free_space(self, node: Seat) -> int | None:
        """See `ports.Supervisor.free_space`. Unknown, because fake servers have no disk."""
        return None

    def start_dead(self) -> None:
        """Start all servers that don't run, with the current files. A deploy does the same."""
        self._start([(server, "") for server in self._cluster.servers if not server.running])

    def _start(self, servers: list[tuple[FakeServer, str]]) -> None:
        for server, _ in servers:
            server.product, server.version = self._engine
            server.number = tuple(int(part) for part in server.version.split(".")[:2])
            server.config_file = {**defaults(server.product), **self._settings}
            self._cluster.start(server)
            self.restarted.append(server.seat)

    def _start_of(self, server: FakeServer) -> StartState:
        wanted = {**defaults(self._engine[0]), **self._settings}
        return StartState(
            server.pid,
            replaced=(server.product, server.version) != self._engine,
            rewritten=server.config_file != wanted,
            lines=self._settings | ({"cluster-announce-ip": server.endpoint.host} if server.seat.shard else {}),
            named=frozenset(server.config_file) - defaults(server.product).keys(),
        )
