"""`FakeCluster`: in-memory servers that behave like Redis and Valkey, in virtual time, with faults on demand.

Delays, lost messages, gossip and elections depend only on the seed. The network between servers and the one between
clients and servers can fail separately. `tests/contract` runs the same tests with this class and with real servers.
tests/kit/README.md describes what is simulated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from random import Random
from typing import Literal

from shardwright.errors import ObservationError
from shardwright.model.endpoint import Endpoint
from shardwright.model.login import Login
from shardwright.model.seat import Seat
from shardwright.model.secret import Secret
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import Addresses

from . import bus, gossip, instant, replication
from .clock import VirtualClock
from .server import FakeServer
from .tls import Files
from .transport import FakeProber, FakeTransport
from .wire import Address, Link, Message, Peer

NEXT = 1
"""Distance between the ports of a server and those of the second process on its seat."""


class FakeCluster:
    """Servers that were just started and don't know each other.

    If a seat has a shard, it stands for a Kubernetes pod. Its server gets a new address with every start. A second,
    unrelated server runs on the same seat, to check that nothing connects to it by mistake.

    Args:
        seats: the seats of the servers, or just their number. Each gets its own address.
        seed: the random seed.
        product: ``valkey`` or ``redis``.
        version: the version of the servers. It decides on commands, messages and formats.
        settings: settings for all servers, in addition to the defaults.
        delay: shortest and longest delay of a message, in seconds.
        loss: share of bus messages that are lost.
        gossip: ``messages`` simulates the cluster bus. With ``instant``, all servers know all news at once, for
            clusters with hundreds of servers.
    """

    def __init__(
        self,
        seats: Iterable[Seat] | int = 6,
        *,
        seed: int = 0,
        product: str = "valkey",
        version: str = "9.1.2",
        settings: Mapping[str, str] | None = None,
        delay: tuple[float, float] = (0.0002, 0.002),
        loss: float = 0.0,
        gossip: Literal["messages", "instant"] = "messages",
    ) -> None:
        self.clock = VirtualClock()
        self.random = Random(seed)
        self.instant = gossip == "instant"
        self.loss = loss
        self._delay = delay
        self._flavour = (product, version, dict(settings or {}))
        self._cuts: set[tuple[FakeServer, FakeServer]] = set()
        self._client_cuts: set[FakeServer] = set()
        self._at: dict[tuple[str, int], FakeServer] = {}
        self.servers: list[FakeServer] = []
        self._on: dict[Seat, FakeServer] = {}
        self.neighbours: dict[Seat, FakeServer] = {}
        self.files: Files = {}
        self.locked_by = ""
        self.tells_time = False  # in INFO; where `time.time` is the real time, that would be a wrong clock
        self._places = 0
        self._instantly = instant.Instant(self)
        if isinstance(seats, int):
            seats = [Seat(f"host-{n}:6379", f"host-{n}") for n in range(1, seats + 1)]
        for seat in seats:
            self.add(seat)

    @classmethod
    def of(cls, topology: Topology, **options: object) -> FakeCluster:
        """New servers for all nodes of a topology. `options` are those of the class."""
        return cls(topology.nodes, product=topology.product, **options)  # type: ignore[arg-type]

    def __getitem__(self, which: int | Seat) -> FakeServer:
        if isinstance(which, int):
            return self.servers[which]
        return self._on[which]

    @property
    def seats(self) -> list[Seat]:
        """The seats of all servers."""
        return [server.seat for server in self.servers]

    @property
    def endpoints(self) -> list[Endpoint]:
        """The addresses of all servers, running or not."""
        return [server.endpoint for server in self.servers]

    def endpoint(self, seat: Seat) -> Endpoint:
        """See `ports.Addresses.endpoint`."""
        if seat not in self._on:
            raise ObservationError("address-unknown", f"{seat} has no address: there is no server of that name")
        return self._on[seat].endpoint

    def add(self, seat: Seat) -> FakeServer:
        """Add a server and start it, at the next free address."""
        server = FakeServer(self, seat, self._next_address(), *self._flavour)
        self.servers.append(server)
        self._on[seat] = server
        if seat.shard:
            self.neighbours[seat] = FakeServer(self, seat, server.endpoint, *self._flavour)
        self._listen(server)
        server.start()
        return server

    def _next_address(self) -> Endpoint:
        number, self._places = self._places, self._places + 1
        return Endpoint(f"10.0.{number // 250}.{number % 250 + 1}", 6379, 16379)

    def transport(self, password: Secret | None = None, addresses: Addresses | None = None) -> FakeTransport:
        """A `ports.Transport` to all servers. Tests can inject faults into it."""
        return FakeTransport(self, Login(password) if password else None, addresses or self)

    def prober(self) -> FakeProber:
        """The `ports.BusProber` for this network."""
        return FakeProber(self)

    # Starting and stopping servers.

    def kill(self, server: FakeServer, *, host_lost: bool = False) -> None:
        """Kill a process, or lose its whole host.

        With the host, other servers are not told, and messages on their way are lost.
        """
        replication.end(server, host_lost=host_lost)
        server.stop()
        server.host_lost = host_lost
        if not host_lost and not self.instant:
            for other in self.servers:
                for peer in list(other.peers.values()):
                    if peer.link is not None and server in (peer.link.target, peer.link.source):
                        bus.close(peer.link)
        self._instantly.gone(server)

    def start(self, server: FakeServer) -> None:
        """Start a process that has ended."""
        if server.seat.shard:
            self._relocate(server, self._next_address())
        server.start()
        self._instantly.back(server)

    def restart(self, server: FakeServer) -> None:
        """Kill a process and start it again."""
        self.kill(server)
        self.start(server)

    def wipe(self, server: FakeServer) -> None:
        """Replace the machine with an empty one: kill the process, delete its data, and start it with a new ID."""
        former = server.id
        self.kill(server)
        server.forget_everything()
        self.start(server)
        self._instantly.renamed(server, former)

    def move(self, server: FakeServer, endpoint: Endpoint) -> None:
        """Restart a server with another address."""
        self.kill(server)
        self._relocate(server, endpoint)
        self.start(server)

    def readdress(self, server: FakeServer) -> None:
        """Change the address of a running server without telling it.

        This happens when a Kubernetes Service is recreated.
        """
        announced = server.settings["cluster-announce-ip"] = server.endpoint.host
        self._relocate(server, self._next_address())
        server.myself.at = (announced, *server.at[1:])
        for other in self.servers:
            if (peer := other.peers.get(server.id)) is not None:
                bus.close(peer.link)

    def _relocate(self, server: FakeServer, endpoint: Endpoint) -> None:
        gone = (server, self.neighbours.get(server.seat))
        self._at = {at: other for at, other in self._at.items() if other not in gone}
        server.endpoint = endpoint
        server.myself.at = ("", endpoint.port, endpoint.bus_port)
        self._listen(server)

    def clone(self, server: FakeServer, seat: Seat) -> FakeServer:
        """Start a second server with a copy of the first one's data directory: same ID, epochs, peers and slots."""
        twin = self.add(seat)
        self.kill(twin)
        twin.myself = _copy(server.myself)
        twin.myself.at = twin.at
        twin.peers = {peer.id: _copy(peer) for peer in server.peers.values()}
        twin.current_epoch, twin.vote_epoch = server.current_epoch, server.vote_epoch
        twin.dataset = server.store.values()
        self.start(twin)
        return twin

    def freeze(self, server: FakeServer) -> None:
        """Freeze a process like SIGSTOP: it keeps its connections but does nothing."""
        server.frozen = True

    def thaw(self, server: FakeServer) -> None:
        """Continue a frozen process. It then handles everything that arrived meanwhile."""
        server.frozen = False
        waiting, server.inbox = server.inbox, []
        for action in waiting:
            action()

    # The network.

    def cut(self, one: FakeServer, other: FakeServer, *, one_way: bool = False) -> None:
        """Cut the network from `one` to `other`, and unless `one_way`, also back."""
        self._cuts |= {(one, other)} if one_way else {(one, other), (other, one)}

    def isolate(self, *inside: FakeServer, clients: bool = False) -> None:
        """Cut these servers off from all others. With `clients`, also from the clients."""
        for server in inside:
            for other in self.servers:
                if other not in inside:
                    self.cut(server, other)
        self._client_cuts |= set(inside) if clients else set()

    def heal(self) -> None:
        """Repair the network completely."""
        self._cuts.clear()
        self._client_cuts.clear()

    def is_cut(self, source: FakeServer, target: FakeServer) -> bool:
        """Whether the network is cut from one server to the other."""
        return bool(source.host_lost or target.host_lost or (self._cuts and (source, target) in self._cuts))

    def reaches_clients(self, server: FakeServer) -> bool:
        """Whether clients can reach the server."""
        return not (server in self._client_cuts or server.host_lost)

    def listening(self, at: Address, *, client: bool = False) -> FakeServer | None:
        """The server that listens at an address, on its client port or its bus port."""
        server = self._at.get((at[0], at[1] if client else at[2]))
        return server if server is not None and server.running else None

    def at(self, endpoint: Endpoint) -> FakeServer | None:
        """The server with this endpoint, running or not."""
        return self._at.get((endpoint.host, endpoint.port))

    def swallows(self, server: FakeServer, at: Address) -> bool:
        """Whether a connection to an address without a listener hangs, instead of being refused."""
        other = self._at.get((at[0], at[2]))
        return other is not None and self.is_cut(server, other)

    def listen_for_tls(self, server: FakeServer) -> None:
        """A server has a new port for TLS, or announces another one of its two."""
        self._at[server.endpoint.host, server.tls_port] = server
        server.myself.at = (server.myself.at[0], *server.at[1:])

    def _listen(self, server: FakeServer) -> None:
        host, port, bus_port = server.at
        self._at[host, port] = self._at[host, bus_port] = server
        if (neighbour := self.neighbours.get(server.seat)) is not None:
            neighbour.endpoint = Endpoint(host, port + NEXT, bus_port + NEXT)
            self._at[host, port + NEXT] = self._at[host, bus_port + NEXT] = neighbour
            neighbour.start()

    # For the servers.

    def new_id(self) -> str:
        """A node ID with forty hexadecimal digits."""
        return f"{self.random.getrandbits(160):040x}"

    def delay(self) -> float:
        """The delay of the next message in seconds."""
        return self.random.uniform(*self._delay)

    def later(self, link: Link, outbound: bool, action: Callable[[], None]) -> None:
        """Run `action` when a message over this link arrives. Messages arrive in the order in which they were sent."""
        when = max(self.clock.now() + self.delay(), link.woken[outbound])
        link.woken[outbound] = when
        receiver = link.target if outbound else link.source
        self.clock.after(when - self.clock.now(), partial(_arrive, link, receiver, action))

    def carry(
        self, sender: FakeServer, receiver: FakeServer, link: Link, outbound: bool, action: Callable[[], None]
    ) -> None:
        """Deliver or lose one message of the cluster bus."""
        if self.is_cut(sender, receiver) or (self.loss and self.random.random() < self.loss):
            return
        self.later(link, outbound, action)

    def linked(self, peer: Peer) -> bool:
        """Whether there is a link to a peer."""
        return peer.link is not None

    def meet(self, server: FakeServer, host: str, port: int, bus_port: int) -> None:
        """CLUSTER MEET at `server`."""
        if self.instant:
            self._instantly.meet(server, (host, port, bus_port))
        else:
            gossip.meet(server, host, port, bus_port)

    def post(self, server: FakeServer, peer: Peer, what: Message) -> None:
        """Send a message without a link, when gossip is instant."""
        self._instantly.post(server, peer, what)

    def changed(self, server: FakeServer) -> None:
        """The state of a server has changed. With instant gossip, all others learn that now."""
        self._instantly.changed(server)

    def left(self, server: FakeServer, former: str) -> None:
        """A server has forgotten all others. Its ID was `former`."""
        self._instantly.gone(server)
        if former != server.id:
            self._instantly.renamed(server, former)


def _arrive(link: Link, receiver: FakeServer | None, action: Callable[[], None]) -> None:
    target_boot = link.target.boot if link.target else 0
    if not link.open or link.boots != (link.source.boot, target_boot) or receiver is None:
        return
    if receiver.frozen:
        receiver.inbox.append(action)
    elif receiver.running:
        action()


def _copy(peer: Peer) -> Peer:
    twin = Peer(peer.id, peer.at, peer.made)
    for name in ("replica", "primary_id", "epoch", "slots", "no_address", "fail", "fail_time"):
        setattr(twin, name, getattr(peer, name))
    return twin
