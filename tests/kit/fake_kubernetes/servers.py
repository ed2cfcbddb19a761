"""The fake servers and Sentinels of the pods, with the models of the guard from `fake_runs`."""

from __future__ import annotations

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.replication import close_all
from tests.kit.fake_cluster.transport import FakeTransport
from tests.kit.fake_kubernetes.api import NAMESPACE, address_of
from tests.kit.fake_runs.effects import CountedTransport, Effects, identity_of
from tests.kit.fake_runs.hosts import FakeHosts, Hosts
from tests.kit.fake_runs.sentinels.hosts import SentinelHosts
from tests.kit.fake_sentinels.process import Network
from tests.kit.fake_sentinels.sentinel import Sentinel
from tests.kit.fake_sentinels.server import Server
from tests.kit.fake_sentinels.transport import Transport

from shardwright.app.environment import Environment
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat

PORT, SENTINEL_PORT = 6379, 26379
SENTINEL_POD = "cache-sentinel-0"


class ClusterServers(FakeHosts):
    """Each pod counts as a host."""

    def __init__(self) -> None:
        self.cluster = FakeCluster(0)
        self.cluster.tells_time = True  # a deploy dates the last answer of a lost member by it
        Hosts.__init__(self, self.cluster.clock, {}, self.cluster.files)

    def processes_of(self, pod: str) -> dict:
        """The processes by the name of their container. They outlast the pod, as their files on its volume do."""
        seat = Seat(pod, pod)
        if seat not in self.processes:
            server = self.processes[seat] = self.cluster.add(seat)
            self.cluster.move(server, self.endpoint(seat))
            self.cluster.kill(server)
        return {"server": self.processes[seat]}

    def wipe(self, process) -> None:
        close_all(process)
        process.forget_everything()
        self.crashed.discard(process.seat)

    def endpoint(self, seat: Seat) -> Endpoint:
        return Endpoint(address_of(seat.name), PORT, PORT + 10_000)

    def own_line(self, pod: str) -> str:
        return f"cluster-announce-ip {address_of(pod)}\n"

    def transport(self, environment: Environment, login: Login | None, effects: Effects) -> FakeTransport:
        return CountedTransport(self.cluster, environment, login, effects)


class SentinelServers(SentinelHosts):
    """Those of the other two modes. They are known by the names of their Services."""

    def __init__(self) -> None:
        self.network = Network()
        Hosts.__init__(self, self.network.clock, {}, self.network.files)
        self.voters = {}

    def processes_of(self, pod: str) -> dict:
        server, sentinel = Seat(pod, pod), Seat(f"{pod}/sentinel", pod)
        if pod == SENTINEL_POD:
            if sentinel not in self.processes:
                self.processes[sentinel] = Sentinel(self.network, sentinel, (_name_of(pod), SENTINEL_PORT))
            return {"sentinel": self.processes[sentinel]}
        if server not in self.processes:
            self.processes[server] = Server(self.network, server, (_name_of(pod), PORT))
            self.processes[sentinel] = Sentinel(self.network, sentinel, (_name_of(pod), SENTINEL_PORT))
            self.network.processes[address_of(pod), PORT] = self.processes[server]
        return {"sentinel": self.processes[sentinel], "server": self.processes[server]}

    def launch(self, process) -> bool:
        sentinels = [one for one in self.processes.values() if isinstance(one, Sentinel)]
        self.voters[process.seat.host] = [one for one in sentinels if one.seat in self.files]
        return super().launch(process)

    def wipe(self, process) -> None:
        process.forget_everything()
        self.crashed.discard(process.seat)

    def endpoint(self, seat: Seat) -> Endpoint:
        return Endpoint(_name_of(seat.name), PORT, 0)

    def own_line(self, pod: str) -> str:
        return f"replica-announce-ip {_name_of(pod)}\n"

    def transport(self, environment: Environment, login: Login | None, effects: Effects) -> Transport:
        return Transport(self.network, environment.addresses, login, effects, identity_of(environment))


def _name_of(pod: str) -> str:
    return f"{pod}.{NAMESPACE}.svc"
