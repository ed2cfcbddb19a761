"""`place`: decides which seat belongs to which shard, and which one should be its primary.

Pure and deterministic; does not look at running servers. It first chooses the members of each shard, then the
primaries. Members come first because changing them moves data. Another primary costs nothing, and a failover is not
drift.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import MappingProxyType

from shardwright.engines.acl_roles import Role, may_stream_slots
from shardwright.errors import Problem, SpecError
from shardwright.members.replication.vanished_hosts import inventory_addresses
from shardwright.members.settings.server_configuration import persistence_settings
from shardwright.model.seat import Seat
from shardwright.model.slots import SLOT_COUNT
from shardwright.modes.cluster.platform_shards import fixed_members
from shardwright.modes.cluster.preferred_primaries import choose_primaries
from shardwright.modes.cluster.shard_members import choose_members
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.server.accounts import User
from shardwright.server.file_defaults import file_defaults, sized_by_host
from shardwright.spec.model import ClusterSpec, Product

LIVE_DEFAULTS: Mapping[str, str] = MappingProxyType(
    {
        "cluster-node-timeout": "15000",
        "cluster-replica-no-failover": "no",
        "repl-diskless-sync-delay": "5",
    }
)
OWN_DEFAULTS: Mapping[str, str] = MappingProxyType({"cluster-allow-replica-migration": "no"})
"""Settings for which shardwright has other defaults than the servers.

Replicas that move by themselves would undo the placement.
"""
_ALIASES = {"cluster-slave-no-failover": "cluster-replica-no-failover"}

Settings = tuple[tuple[str, str], ...]


def place(spec: ClusterSpec, seats: Sequence[Seat]) -> Topology:
    """Make the topology of `spec` on `seats`: members, preferred primary and quota of every shard.

    Members of a shard are in different zones if there is room for that in all shards, otherwise in different racks,
    otherwise on different hosts. They never share a domain that `spec.spread` keeps apart, unless a spec that did not
    pass `load` leaves no room for that. Seats that are not needed become spares: the last ones of the fullest hosts
    first, and all seats that are leaving.

    Args:
        spec: the spec of the cluster. Its hosts do not decide the placement.
        seats: the available seats. If the platform has fixed their shards, these are kept.

    Raises:
        SpecError: ``not-enough-instances``: a fixed shard lacks seats, or the spec did not pass `load`.
    """
    staying = [seat for seat in seats if not seat.leaving]
    size = 1 + spec.replicas
    if any(seat.shard for seat in staying):
        fixed = fixed_members(staying, spec.shards, size)
        names, led = [*fixed], choose_primaries([*fixed.values()])
    else:
        if len(staying) < spec.nodes_wanted:
            found, wanted = str(len(staying)), str(spec.nodes_wanted)
            raise SpecError([Problem("not-enough-instances", "hosts", found, wanted, "add hosts")])
        names, led = (
            [f"shard-{n + 1}" for n in range(spec.shards)],
            choose_primaries(choose_members(staying, spec.shards, size)),
        )
    base, extra = divmod(SLOT_COUNT, spec.shards)
    shards = tuple(
        Shard(name, tuple(team), base + (n < extra)) for n, (name, team) in enumerate(zip(names, led, strict=True))
    )
    live, settings = _settings(spec)
    product = Product.VALKEY if spec.engine.product is Product.BUNDLED else spec.engine.product
    placed = {seat for shard in shards for seat in shard.members}
    spares = tuple(seat for seat in seats if seat not in placed)
    return Topology(
        spec.name,
        shards,
        live,
        settings,
        product.value,
        spec.engine.version,
        spec.spread.value,
        spares,
        inventory_addresses=inventory_addresses(spec),
        modules=spec.modules,
        bundled=spec.runs_bundled_engine,
        defaults=file_defaults(spec),
        by_host=sized_by_host(spec),
        forms_quickly=_guard_may_configure(spec),
        may_stream_slots=may_stream_slots(spec.security.member_user(Role.REPLICATION).rules),
        max_unavailable=spec.most_unavailable,
    )


def _guard_may_configure(spec: ClusterSpec) -> bool:
    user = spec.security.member_user(Role.REPLICATION)
    return "+@all" in user.rules and User(user.name, user.enabled, open=False, rules=" ".join(user.rules)).administers


def _settings(spec: ClusterSpec) -> tuple[Settings, Settings]:
    """The settings that change temporarily while a cluster forms, and all others."""
    given = {_ALIASES.get(name, name): value for name, value in spec.common_settings} | spec.module_settings
    live = tuple((name, given.pop(name, default)) for name, default in LIVE_DEFAULTS.items())
    # Certificates of pods have the names of their Services, not the addresses. Outer addresses are hostnames, too.
    by_name = spec.kubernetes and (spec.tls or spec.kubernetes.expose)
    named = {"cluster-preferred-endpoint-type": "hostname"} if by_name else {}
    return live, tuple(sorted({**OWN_DEFAULTS, **named, **given, **persistence_settings(spec)}.items()))
