"""`FakeServer`: the state of one in-memory server process, and its start, crash and periodic work.

It knows neither the commands nor the details of the bus. `commands`, `gossip`, `failover` and `replication` work on it.
ID, peers and epochs always survive a crash, because real servers save them before they answer. Keys survive only with
persistence.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING

from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat

from . import failover, gossip, replication, tls
from .data_files import DataFiles
from .settings import defaults
from .store import Store
from .users import only_default
from .wire import Address, Link, Message, Peer

if TYPE_CHECKING:
    from .cluster import FakeCluster
    from .migration import SlotMigration
    from .slot_imports import Task

ALL = (1 << 16_384) - 1
WRITABLE_DELAY = 2.0
"""Seconds after its start until a primary reports the cluster as ok."""
CRON = 0.1


class FakeServer(DataFiles):
    """One server.

    `FakeCluster` creates it. Tests may read its fields, but change it only with methods of the cluster.
    """

    def __init__(
        self,
        cluster: FakeCluster,
        seat: Seat,
        endpoint: Endpoint,
        product: str,
        version: str,
        settings: Mapping[str, str],
    ) -> None:
        self.cluster = cluster
        self.clock = cluster.clock
        self.random = cluster.random
        self.seat = seat
        self.endpoint = endpoint
        self.product = product
        self.version = version
        self.number = tuple(int(part) for part in version.split(".")[:2])
        self.config_file = {**defaults(product), **settings}
        self.boot = 0
        self.running = False
        self.frozen = self.host_lost = False
        self.inbox: list[Callable[[], None]] = []
        self.forget_everything()

    @property
    def at(self) -> Address:
        """Its IP address, client port and bus port. If the bus is encrypted, the client port is that for TLS."""
        port = self.tls_port if self.settings.get("tls-cluster") == "yes" else self.endpoint.port
        return (self.endpoint.host, port, self.endpoint.bus_port)

    @property
    def tls_port(self) -> int:
        return int(self.settings.get("tls-port", 0))

    def identity_for(self, links: str) -> tls.Identity | None:
        """None unless the setting with this name encrypts its links."""
        return self.identity if self.settings.get(links) == "yes" else None

    def admits(self, port: int, client: tls.Identity | None) -> bool:
        """Whether a client can connect to this port."""
        if port == self.tls_port:
            return tls.shake_hands(client, self.identity, mutual=self.settings["tls-auth-clients"] != "no")
        return client is None and port == int(self.settings.get("port", port))

    @property
    def passwords(self) -> dict[str, None]:
        """The hashes of those of the user `default`."""
        return self.users["default"].hashes

    @property
    def keys(self) -> dict[bytes, bytes]:
        return self.store.values()

    @property
    def is_paused(self) -> bool:
        """Whether a manual failover or CLIENT PAUSE holds writes back."""
        return bool(self.election.pause_until) or self.clock.now() < self.paused_until

    @property
    def announced(self) -> Address:
        """The address that it announces to its peers."""
        return (self.settings["cluster-announce-ip"] or self.endpoint.host, *self.at[1:])

    @property
    def id(self) -> str:
        """Its node ID."""
        return self.myself.id

    @property
    def owned(self) -> int:
        """The slots that it believes to own, as a bit mask."""
        return 0 if self.myself.replica else self.myself.slots

    @property
    def timeout(self) -> float:
        """The node timeout in seconds."""
        return int(self.settings["cluster-node-timeout"]) / 1000

    @property
    def remeets(self) -> bool:
        """Whether it sends MEET again to peers that have no link to it (Valkey since 8.1)."""
        return self.product == "valkey" and self.number >= (8, 1)

    @property
    def forgets_votes(self) -> bool:
        """Whether a manual failover, or following another primary, clears the votes of its last election.

        True for Valkey, tested since 8.1.
        """
        return self.product == "valkey" and self.number >= (8, 1)

    @property
    def votes_again(self) -> bool:
        """Whether it can vote in every epoch, not just once in two node timeouts (Valkey, tested since 8.1)."""
        return self.product == "valkey" and self.number >= (8, 1)

    @property
    def forgives(self) -> bool:
        """Whether it tells others about a FORGET, and accepts a second one (Redis since 7.2, Valkey)."""
        return self.product == "valkey" or self.number >= (7, 2)

    @property
    def confirms(self) -> bool:
        """Whether it changes a slot only after its replicas have confirmed the change (Valkey since 8.0)."""
        return self.product == "valkey" and self.number >= (8, 0)

    @property
    def valkey_9(self) -> bool:
        """Whether it behaves like Valkey 9.0 or newer."""
        return self.product == "valkey" and self.number >= (9, 0)

    @property
    def imports_slots(self) -> bool:
        """Whether it has CLUSTER MIGRATION (Redis since 8.4)."""
        return self.product == "redis" and self.number >= (8, 4)

    @property
    def assigned(self) -> int:
        """The slots that have an owner in its view, as a bit mask."""
        mask = self.myself.slots
        for peer in self.peers.values():
            mask |= peer.slots
        return mask

    def forget_everything(self) -> None:
        """Reset the server to an empty data directory: a new ID, no peers, no slots."""
        self.new_identity()
        self.has_nodes_conf = False  # the next start writes it
        self.snapshot = self.aof = None
        self.dataset: dict[bytes, bytes] = {}
        self._expiries: dict[bytes, float] = {}
        self._new_process()

    def new_identity(self) -> None:
        """Take a new ID and forget the cluster."""
        self.myself = Peer(self.cluster.new_id(), ("", self.endpoint.port, self.endpoint.bus_port), self.clock.now())
        self.shard_id: str = self.cluster.new_id()
        self.peers: dict[str, Peer] = {}
        self.current_epoch = self.vote_epoch = 0
        self.migrating: dict[int, str] = {}
        self.importing: dict[int, str] = {}
        self.banned: dict[str, float] = {}

    def _new_process(self) -> None:
        self.settings = dict(self.config_file)
        if self.settings["cluster-announce-ip"]:
            self.myself.at = self.announced
        self.users = only_default(self.settings["requirepass"])
        self.identity = tls.loaded(self.cluster.files, self.seat.host, self.settings)
        self.run_id = self.cluster.new_id()
        self.pid = 1000 + self.boot
        self.started = self.clock.now()
        self.ok = self.state_due = False
        self.first_update: float | None = None
        self.minority_at = -1e9
        self.ticks = 0
        self.errors: Counter[str] = Counter()
        self.store = Store()
        self.store.load(self.dataset, self._expiries)
        self.copying = replication.Copying(self)
        self.election = failover.Election()
        self.requests = 0
        self.migrations: list[SlotMigration] = []
        self.tasks: list[Task] = []
        self.arriving = 0
        self.rewriting_until = self.paused_until = 0.0
        self.kills: dict[str, int] = {}
        self.open_sessions: list[str] = []  # the user of each connection that a test pretends to hold

    def start(self) -> None:
        """Start the process. It listens immediately."""
        self.boot += 1
        self.running, self.frozen, self.host_lost = True, False, False
        self.has_nodes_conf = True
        self._new_process()
        self.append()
        if self.tls_port:
            self.cluster.listen_for_tls(self)
        now = self.clock.now()
        for peer in list(self.peers.values()):
            if peer.handshake:
                del self.peers[peer.id]
                continue
            peer.link = peer.inbound = None
            peer.ping_sent, peer.pong_received, peer.heard, peer.inbound_freed = 0.0, now, now, now
            peer.reports = None
        self._claim_what_it_holds()
        boot = self.boot
        if not self.cluster.instant:
            self.clock.after(self.random.random() * CRON, partial(self.clock.every, CRON, partial(self._regular, boot)))
        if self.myself.replica:
            self.clock.after(0.01, lambda: replication.connect(self))

    def _claim_what_it_holds(self) -> None:
        """On a primary, take slots without an owner if it has keys in them.

        Keys in slots of others are silently deleted, unless it imports them.
        """
        if self.myself.replica:
            return
        for slot in self.store.slots():
            if self.myself.slots >> slot & 1 or slot in self.importing:
                continue
            if self.owner_of(slot) is None:
                self.myself.slots |= 1 << slot
            else:
                self.store.drop_slot(slot)

    def stop(self) -> None:
        """End the process. The next one starts with `dataset`, unless its host chooses a data file."""
        if self.running:
            self.append()
        self.dataset = self.store.values() if self.has_aof else {}
        self._expiries = self.store.ends()
        self.running = False
        self.frozen = False
        self.inbox.clear()

    def _regular(self, boot: int) -> bool:
        if self.boot != boot or not self.running:
            return False
        if not self.frozen:
            self.cron()
        return True

    def cron(self) -> None:
        """The periodic work, ten times a second."""
        self.ticks += 1
        gossip.cron(self)
        if self.ticks % 10 == 0:
            replication.cron(self)
            self.store.expire(self.clock.now())
        if self.myself.replica:
            failover.cron(self)
        elif self.election.pause_until and self.clock.now() > self.election.pause_until:
            self.election.end_manual()
        if not self.ok:
            self.decide_state()

    def owner_of(self, slot: int) -> Peer | None:
        """The owner of a slot, in the view of this server."""
        bit = 1 << slot
        if self.myself.slots & bit:
            return self.myself
        return next((peer for peer in self.peers.values() if peer.slots & bit), None)

    def receive(self, link: Link, what: Message, *, outbound: bool) -> None:
        """Handle a message from the bus."""
        gossip.receive(self, link, what, outbound=outbound)

    def caught_up(self) -> None:
        """More changes of the primary have arrived. A manual failover may wait for them."""
        if self.election.manual_until:
            failover.cron(self)

    def drop_election(self) -> None:
        """End a manual failover. Newer Valkey also forgets the votes of earlier elections."""
        if self.forgets_votes:
            self.election = failover.Election()
        else:
            self.election.end_manual()

    @property
    def everyone(self) -> list[Peer]:
        """The server itself and its peers."""
        return [self.myself, *self.peers.values()]

    def voters(self) -> list[Peer]:
        """All primaries with slots."""
        return [peer for peer in self.everyone if peer.slots and not peer.replica]

    def update_state(self) -> None:
        """Check again whether the cluster is ok. With instant gossip, this waits for the next tick."""
        self.state_due = True
        if not self.cluster.instant:
            self.decide_state()

    def decide_state(self) -> None:
        """Decide whether the cluster is ok, by the same rules as real servers."""
        self.state_due = False
        now = self.clock.now()
        if self.first_update is None:
            self.first_update = now
        primary = not self.myself.replica
        if primary and not self.ok and now - self.first_update < WRITABLE_DELAY:
            return
        covered, reachable, voters = 0, 0, 0
        for peer in self.everyone:
            if peer.slots and not peer.replica:
                voters += 1
                covered |= 0 if peer.fail else peer.slots
                reachable += not (peer.fail or peer.pfail)
        fine = covered == ALL or self.settings["cluster-require-full-coverage"] == "no"
        if reachable < voters // 2 + 1:
            fine = False
            self.minority_at = now
        if fine == self.ok:
            return
        if fine and primary and now - self.minority_at < min(max(self.timeout, 0.5), 5.0):
            return
        self.ok = fine
