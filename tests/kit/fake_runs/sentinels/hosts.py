"""`SentinelHosts`: `Hosts` with Sentinels and their servers, or with a single server."""

from __future__ import annotations

from tests.kit.fake_runs.hosts import Hosts
from tests.kit.fake_runs.sentinels.guard import Guard
from tests.kit.fake_sentinels.process import Network, Process
from tests.kit.fake_sentinels.sentinel import Sentinel
from tests.kit.fake_sentinels.server import Server

from shardwright.app.environment import Environment
from shardwright.model.disk import Disk
from shardwright.server.appendonly import saves_nothing


class SentinelHosts(Hosts):
    """`voters` has the Sentinels that the guard of each host knows."""

    def __init__(self, *environments: Environment) -> None:
        self.network = Network()
        super().__init__(self.network.clock, {}, self.network.files)
        self.voters: dict[str, list[Sentinel]] = {}
        for environment in environments:
            self.add(environment)

    def add(self, environment: Environment) -> None:
        """Make room for those servers and Sentinels of a spec that the hosts lack."""
        topology = environment.mode.topology
        for seat in (*topology.all_servers, *topology.all_sentinels):
            at = environment.addresses.endpoint(seat)
            kind = Server if seat in topology.all_servers else Sentinel
            if seat not in self.processes:
                self.processes[seat] = kind(self.network, seat, (at.host, at.port))
        self.servers = [one for one in self.processes.values() if isinstance(one, Server)]
        self.sentinels = [one for one in self.processes.values() if isinstance(one, Sentinel)]
        self.count_boots()

    def launch(self, process: Process) -> bool:
        seat = process.seat
        text, program = self.files[seat], self.programs[seat.host]
        if isinstance(process, Sentinel):
            process.start(text, *program)
            return True
        # Without persistence, even an orderly end loses the keys.
        has_crashed = seat in self.crashed or (seat in self.started_with and saves_nothing(text))
        return Guard(process, text, self.voters[seat.host], has_crashed=has_crashed).try_start(program)

    def end(self, process: Process, *, in_order: bool, host_lost: bool = False) -> None:
        if in_order:
            process.stop()
        else:
            process.kill()

    def saved_role(self, server: Server) -> Disk:
        return Disk(replica=bool(server.saved_primary), follows=server.saved_primary)
