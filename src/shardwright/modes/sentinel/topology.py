"""`place`: turns `cluster.yml` and the available seats into a `Topology`.

It decides which servers and Sentinels there are, not their roles. After a failover, the new primary is as good as the
old one.

A standalone server is the smallest topology: one server, and no Sentinel.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType

from shardwright.errors import Problem, SpecError
from shardwright.members.replication.vanished_hosts import inventory_addresses
from shardwright.members.settings.server_configuration import persistence_settings
from shardwright.model.process import beside
from shardwright.model.resize import NO_RESIZE, Resize
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module
from shardwright.model.servers import HostSettings, Settings
from shardwright.model.spec_change import AT_ONCE, Action, SpecChange
from shardwright.server.file_defaults import file_defaults, sized_by_host
from shardwright.spec.model import SENTINEL_OFFSET, ClusterSpec, Product, SentinelSpec

SENTINEL = "sentinel"
"""The name of the Sentinel process on its seat."""
PROXY = "haproxy"
"""The name of the proxy process on its seat."""
READ_PROXY = "haproxy-reads"
"""The same for the proxy that leads to replicas."""
PRIORITY = "replica-priority"
"""The setting that decides which replica Sentinels promote: the one with the lowest value."""
ANNOUNCED_IP, ANNOUNCED_PORT = "replica-announce-ip", "replica-announce-port"
"""The settings with the address that a replica tells its primary. Sentinels learn it from there."""
AS_REDIS = "extended-redis-compatibility"
"""The one setting of servers that Sentinels get, too. They have no `CONFIG SET`, so they read it only at their start."""
OWN_DEFAULTS: Mapping[str, str] = MappingProxyType(
    {
        "min-replicas-to-write": "1",
        "min-replicas-max-lag": "5",
        "repl-diskless-sync-delay": "0",
        PRIORITY: "100",
    }
)
"""Defaults for all servers:

- `min-replicas-*`: a primary that is cut off stops accepting writes after 5 s. The Sentinels replace it, and later
  writes would be lost. A primary that comes back has no replicas, so it rejects writes, too.
- `repl-diskless-sync-delay`: copies begin at once, because after a failover replicas come back one by one.
- `replica-priority`: equal for all servers. Only a planned failover changes it for a moment.
"""
FEW_REPLICAS: Mapping[str, str] = MappingProxyType({"min-replicas-to-write": "0"})
"""Replaces a default if there is at most one replica. After a failover, the new primary has none, and must still write."""
_ALIASES = {"min-slaves-to-write": "min-replicas-to-write", "min-slaves-max-lag": "min-replicas-max-lag"}


@dataclass(frozen=True, slots=True)
class Topology:
    """What `cluster.yml` asks for.

    Attributes:
        name: the name of the deployment.
        primary_name: the name that the Sentinels use for the primary.
        nodes: the primary and its replicas, in no particular role.
        sentinels: the seats of the Sentinels.
        options: the options that each Sentinel has for the primary, as in `SENTINEL SET`; times in milliseconds.
        settings: the settings of every server.
        product: ``redis`` or ``valkey``.
        versions: the version range, as text.
        spares: the servers of hosts that are leaving.
        modules: the modules of every server.
        left_out: servers whose files this run does not write. They keep their current settings.
        down: servers, Sentinels and proxies that this run goes on without. They are in no other field.
        down_sentinels: how many of them are Sentinels. They still count in votes.
        asked_primary: the server that the user wants as the primary after this run; None to keep the current one.
        inventory_addresses: the addresses of all servers, if an inventory gave the hosts; otherwise None.
        marked_sentinels: whether the inventory says which hosts get a Sentinel.
        proxies: the proxies that listen at the address of their server, so that a run can connect to them.
        read_proxies: the proxies for reads that a run can connect to.
        proxied: whether there are proxies at all.
        serverless: the seats that have only a Sentinel, including those that leave.
        defaults: see `file_defaults`.
        by_host: see `Servers`.
        resize: see `Wanted`.
        bundled: whether the engine is the one that comes with shardwright.
        max_unavailable: how many hosts or pods a rolling restart may take down together.
        sentinel_offset: the port of a Sentinel minus the client port of its seat.
        in_pods: whether a Sentinel beside a server shares its pod, and so restarts only with it.
    """

    name: str
    primary_name: str
    nodes: tuple[Seat, ...]
    sentinels: tuple[Seat, ...]
    options: tuple[tuple[str, str], ...]
    settings: Settings
    product: str
    versions: str
    live: Settings = ()
    spares: tuple[Seat, ...] = ()
    left_out: frozenset[Seat] = frozenset()
    asked_primary: Seat | None = None
    inventory_addresses: frozenset[tuple[str, int]] | None = None
    marked_sentinels: bool = False
    proxies: tuple[Seat, ...] = ()
    read_proxies: tuple[Seat, ...] = ()
    proxied: bool = False
    modules: tuple[Module, ...] = ()
    serverless: tuple[Seat, ...] = ()
    bundled: bool = False
    defaults: tuple[tuple[str, str], ...] = ()
    down: frozenset[Seat] = frozenset()
    by_host: tuple[HostSettings, ...] = ()
    resize: Resize = NO_RESIZE
    down_sentinels: int = 0
    max_unavailable: int = 1
    sentinel_offset: int = SENTINEL_OFFSET
    in_pods: bool = False

    @property
    def sharded(self) -> bool:
        """See `Wanted`."""
        return False

    @property
    def standalone(self) -> bool:
        """Whether there is a single server, and no Sentinel."""
        return not self.options

    @property
    def as_redis(self) -> bool:
        """Whether Valkey is to call itself Redis."""
        return any((name.lower(), value.lower()) == (AS_REDIS, "yes") for name, value in self.settings)

    def leaving_out(self, hosts: Collection[str]) -> Topology:
        """A copy of this topology for a run that writes no files on these hosts."""
        return replace(self, left_out=frozenset(seat for seat in self.nodes if seat.host in hosts))

    def without(self, silent: Collection[Seat]) -> Topology:
        """A copy for looks that should not wait for these servers and Sentinels."""
        nodes = tuple(seat for seat in self.nodes if seat not in silent)
        sentinels = tuple(seat for seat in self.sentinels if seat not in silent)
        return replace(self, nodes=nodes, sentinels=sentinels)

    @property
    def all_servers(self) -> tuple[Seat, ...]:
        """The servers that stay, and those that leave."""
        return (*self.nodes, *self.spares)

    @property
    def all_sentinels(self) -> tuple[Seat, ...]:
        """The Sentinels that stay, and one on each seat that leaves: any of these may have had one."""
        leaving = (*self.spares, *(seat for seat in self.serverless if seat.leaving))
        return (*self.sentinels, *(beside(seat, SENTINEL) for seat in leaving))

    @property
    def voters(self) -> int:
        """The number of Sentinels, including those that are down."""
        return len(self.sentinels) + self.down_sentinels

    @property
    def votes_needed(self) -> int:
        """How many Sentinels a failover needs: the quorum, and a majority."""
        return max(int(self.quorum), self.voters // 2 + 1)

    @property
    def quorum(self) -> str:
        """How many Sentinels must agree that the primary is down."""
        return dict(self.options)["quorum"]


def place(spec: ClusterSpec, seats: Sequence[Seat]) -> Topology:
    """The topology for `spec` on `seats`. Each Sentinel runs as far from the others as possible.

    Raises:
        SpecError: ``not-enough-instances``. Only happens if `spec` was not made by `load`.
    """
    wanted = spec.sentinel
    staying = [seat for seat in seats if not seat.leaving]
    serverless = tuple(seat for seat in seats if seat.serverless)
    leaving = tuple(seat for seat in seats if seat.leaving and not seat.serverless)
    seats = [seat for seat in staying if not seat.serverless]
    if len(seats) < spec.nodes_wanted:
        raise SpecError(
            [Problem("not-enough-instances", "hosts", str(len(seats)), str(spec.nodes_wanted), "add ports")]
        )
    given = {_ALIASES.get(name, name): value for name, value in spec.common_settings} | spec.module_settings
    product = Product.VALKEY if spec.engine.product is Product.BUNDLED else spec.engine.product
    marked = {host.name for host in spec.hosts if host.sentinel and not host.leaving}
    defaults = {**OWN_DEFAULTS, **(FEW_REPLICAS if spec.replicas < 2 else {})}
    return Topology(
        name=spec.name,
        primary_name=wanted.primary_name if wanted else spec.name,
        nodes=tuple(seats),
        spares=leaving,
        sentinels=tuple(beside(seat, SENTINEL) for seat in _apart(staying, wanted.count if wanted else 0, marked)),
        options=_options(wanted) if wanted else (),
        settings=tuple(sorted({**defaults, **given, **persistence_settings(spec)}.items())),
        product=product.value,
        versions=spec.engine.version,
        bundled=spec.runs_bundled_engine,
        defaults=file_defaults(spec),
        by_host=sized_by_host(spec),
        modules=spec.modules,
        inventory_addresses=inventory_addresses(spec),
        marked_sentinels=bool(marked),
        proxies=_reachable_proxies(spec, seats),
        read_proxies=_reachable_read_proxies(spec, seats),
        proxied=spec.haproxy is not None,
        serverless=serverless,
        max_unavailable=spec.most_unavailable,
        sentinel_offset=spec.sentinel_offset,
        in_pods=spec.kubernetes is not None,
    )


def option_change(name: str, old: str, new: str) -> SpecChange:
    """The change of one of the `options`, as the spec has it: times are in seconds."""
    field = name.removesuffix("-milliseconds").replace("-", "_")
    if field in ("down_after", "failover_timeout"):
        old, new = (f"{int(value) / 1000:g}" if value.isdecimal() else value for value in (old, new))
    return SpecChange(Action.CHANGE, f"sentinel.{field}", old, new, note=AT_ONCE)


def _options(wanted: SentinelSpec) -> tuple[tuple[str, str], ...]:
    return (
        ("quorum", str(wanted.quorum)),
        ("down-after-milliseconds", str(wanted.down_after * 1000)),
        ("failover-timeout", str(wanted.failover_timeout * 1000)),
        ("parallel-syncs", str(wanted.parallel_syncs)),
    )


def _reachable_proxies(spec: ClusterSpec, seats: Sequence[Seat]) -> tuple[Seat, ...]:
    """The proxies on hosts that listen at the host's address. Pods have a readiness probe for theirs."""
    if spec.haproxy is None or spec.kubernetes is not None:
        return ()
    return tuple(beside(seat, PROXY) for seat in _with_reachable_proxy(spec, seats))


def _reachable_read_proxies(spec: ClusterSpec, seats: Sequence[Seat]) -> tuple[Seat, ...]:
    """Those in pods count, too: no probe can tell whether they lead to the right servers."""
    if spec.haproxy is None or not spec.haproxy.read_port_offset:
        return ()
    reachable = seats if spec.kubernetes is not None else _with_reachable_proxy(spec, seats)
    return tuple(beside(seat, READ_PROXY) for seat in reachable)


def _with_reachable_proxy(spec: ClusterSpec, seats: Sequence[Seat]) -> list[Seat]:
    assert spec.haproxy is not None
    hosts = {host.name for host in spec.hosts if spec.haproxy.address(host.address) == host.address}
    return [seat for seat in seats if seat.host in hosts]


def _apart(seats: Sequence[Seat], count: int, marked: Collection[str]) -> tuple[Seat, ...]:
    """Choose `count` seats.

    Seats without a server come first, then one on each `marked` host. Each further one goes to the zone, then rack, then
    host that has the fewest so far. Keeps their order.
    """
    chosen = [seat for seat in seats if seat.serverless]
    for _ in range(count - len(chosen)):
        left = [seat for seat in seats if seat not in chosen]
        waiting = {*marked} - {seat.host for seat in chosen}
        left = [seat for seat in left if seat.host in waiting] or left
        chosen.append(min(left, key=lambda seat: _neighbours(seat, chosen)))
    return tuple(seat for seat in seats if seat in chosen)


def _neighbours(seat: Seat, others: Sequence[Seat]) -> tuple[int, int, int]:
    paths = [(other.zone, other.rack, other.host) for other in others]
    here = (seat.zone, seat.rack, seat.host)
    return sum(p[:1] == here[:1] for p in paths), sum(p[:2] == here[:2] for p in paths), paths.count(here)
