"""The topology of a cluster: the members of each shard, and its quota of slots.

The topology does not set the primaries. After a failover, the new primary stays. `members[0]` is only the *preferred*
primary, which is used for new clusters.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from shardwright.model.resize import NO_RESIZE, Resize
from shardwright.model.seat import Seat
from shardwright.model.server_modules import Module
from shardwright.model.servers import HostSettings


@dataclass(frozen=True, slots=True)
class Shard:
    """The members that share the same slots.

    `quota` is a number of slots, not a range. `members[0]` is the preferred primary.
    """

    name: str
    members: tuple[Seat, ...]
    quota: int

    @property
    def primary(self) -> Seat:
        """The preferred primary."""
        return self.members[0]


@dataclass(frozen=True, slots=True)
class Topology:
    """The wanted cluster.

    Attributes:
        name: its name.
        shards: its shards.
        live: settings that change temporarily while the cluster forms, with their final values as `CONFIG GET` returns
            them.
        settings: all other settings, from `cluster.yml` or shardwright's own defaults.
        product: the engine.
        versions: the range of versions, as text.
        spread: the failure domain that no two members of a shard may share: ``none``, ``host``, ``rack`` or ``zone``.
        spares: servers that `cluster.yml` names but no shard needs. They may be silent or alone. Members of the cluster
            are drained. Then they redirect clients, or are stopped and forgotten: see `modes.cluster.spares`.
        used_spares: spares that should stop, but keep redirecting their clients, because the run lacks the consent.
        even_primaries: spread the primaries evenly over failure domains in this run. Later runs do not keep it up.
        asked_primaries: the servers that the user wants as the primaries of their shards after this run.
        moves_replicas: let replicas change their shards in this run, so that each shard is in two zones.
        left_out: seats whose configuration files this run does not write. They keep their settings.
        down: seats that this run goes on without. Nobody asks them, and a fitted topology has them nowhere else.
        forms_quickly: whether elections may be off while a new cluster forms. If the run ends then, the guard turns them
            on. So each server needs a guard, and the login of replicas needs that right.
        may_stream_slots: whether the login of replicas has the rights for Valkey's atomic migrations, which use it.
        modules: the modules of every server.
        defaults: see `file_defaults`.
        by_host: see `Servers`.
        resize: see `Wanted`.
        bundled: whether the engine is the one that comes with shardwright.
        max_unavailable: how many hosts or pods a rolling restart may take down together.
        inventory_addresses: the addresses of all servers, if an inventory gave the hosts; otherwise None.
    """

    name: str
    shards: tuple[Shard, ...]
    live: tuple[tuple[str, str], ...] = (
        ("cluster-node-timeout", "15000"),
        ("cluster-replica-no-failover", "no"),
        ("repl-diskless-sync-delay", "5"),
    )
    settings: tuple[tuple[str, str], ...] = ()
    product: str = "valkey"
    versions: str = "any"
    spread: str = "host"
    spares: tuple[Seat, ...] = ()
    even_primaries: bool = False
    left_out: frozenset[Seat] = frozenset()
    inventory_addresses: frozenset[tuple[str, int]] | None = None
    modules: tuple[Module, ...] = ()
    bundled: bool = False
    defaults: tuple[tuple[str, str], ...] = ()
    moves_replicas: bool = False
    down: frozenset[Seat] = frozenset()
    by_host: tuple[HostSettings, ...] = ()
    resize: Resize = NO_RESIZE
    forms_quickly: bool = True
    max_unavailable: int = 1
    used_spares: frozenset[Seat] = frozenset()
    asked_primaries: frozenset[Seat] = frozenset()
    may_stream_slots: bool = True

    def leaving_out(self, hosts: Collection[str]) -> Topology:
        """The topology for a run that writes no files on these hosts."""
        return replace(self, left_out=frozenset(s for s in (*self.nodes, *self.spares) if s.host in hosts))

    @property
    def sharded(self) -> bool:
        """See `Wanted`."""
        return True

    @property
    def nodes(self) -> tuple[Seat, ...]:
        """All members of shards, shard by shard. In each shard, the preferred primary comes first."""
        return tuple(self.iter_nodes())

    @property
    def living(self) -> tuple[Seat, ...]:
        """All nodes and spares, except those that are `down`."""
        return tuple(seat for seat in (*self.nodes, *self.spares) if seat not in self.down)

    def iter_nodes(self) -> Iterator[Seat]:
        """Iterate over `nodes`."""
        for shard in self.shards:
            yield from shard.members

    def shard_of(self, seat: Seat) -> Shard:
        """The shard of this seat.

        Raises:
            KeyError: the seat is in no shard.
        """
        for shard in self.shards:
            if seat in shard.members:
                return shard
        raise KeyError(str(seat))
