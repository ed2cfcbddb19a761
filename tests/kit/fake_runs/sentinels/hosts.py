"""`SentinelHosts`: `Hosts` with Sentinels and their servers, or with a single server."""

from __future__ import annotations

from functools import partial

from tests.kit.fake_runs.hosts import Hosts
from tests.kit.fake_runs.sentinels.guard import Guard
from tests.kit.fake_sentinels.process import Network, Process
from tests.kit.fake_sentinels.sentinel import Sentinel
from tests.kit.fake_sentinels.server import Server

from shardwright.app.environment import Environment
from shardwright.model.seat import Seat


class SentinelHosts(Hosts):
    """`voters` has the Sentinels that the guard of each host knows. `waiting` has the servers that it keeps down."""

    def __init__(self, *environments: Environment) -> None:
        self.network = Network()
        processes: dict[Seat, Process] = {}
        for environment in environments:
            topology = environment.mode.topology
            for seat in (*topology.all_servers, *topology.all_sentinels):
                at = environment.addresses.endpoint(seat)
                kind = Server if seat in topology.all_servers else Sentinel
                if seat not in processes:
                    processes[seat] = kind(self.network, seat, (at.host, at.port))
        super().__init__(self.network.clock, processes)
        self.servers = [one for one in processes.values() if isinstance(one, Server)]
        self.sentinels = [one for one in processes.values() if isinstance(one, Sentinel)]
        self.voters: dict[str, list[Sentinel]] = {}
        self.waiting: set[Seat] = set()
        self.crashed: set[Seat] = set()

    def kill(self, process: Process, *, host_lost: bool = False) -> None:
        self.waiting.discard(process.seat)
        if process.running:
            self.crashed.add(process.seat)
            process.kill()

    def stop(self, process: Process) -> None:
        self.waiting.discard(process.seat)
        if process.running:
            process.stop()

    def start(self, process: Process) -> None:
        if not process.running and process.seat not in self.waiting and self.can_start(process.seat):
            self.waiting.add(process.seat)
            self._try_start(process)

    def _try_start(self, process: Process) -> None:
        seat = process.seat
        if seat not in self.waiting:
            return
        text, program = self.files[seat], self.programs[seat.host]
        if isinstance(process, Sentinel):
            process.start(text, *program)
        elif not Guard(process, text, self.voters[seat.host], has_crashed=seat in self.crashed).try_start(program):
            self.clock.after(1.0, partial(self._try_start, process))
            return
        self.waiting.remove(seat)
        self.crashed.discard(seat)
        self.note_start(seat)
