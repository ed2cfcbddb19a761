"""What is known about the servers of a restore before they run: from `cluster.yml`, the bundle, and the hosts."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from shardwright.app.environment import Environment
from shardwright.app.restore.seeds import seeds_of
from shardwright.app.site import KeepsLook, Site
from shardwright.backups.restore_hazards import Room
from shardwright.backups.restore_target import RestoreTarget
from shardwright.engines import Version, VersionRange
from shardwright.engines.values import bytes_of
from shardwright.errors import ShardwrightError
from shardwright.model.placement import HostResources
from shardwright.model.seat import Seat
from shardwright.model.shard_state import ShardState
from shardwright.platforms.hosts.bundle.lookup import facts_for
from shardwright.spec.model import ClusterSpec, Product

Hosts = Mapping[str, HostResources]
"""See `KeepsLook.resources`."""
_VECTOR_SETS = Version(8, 0)
"""Since this version, Redis has a module built in."""


def known_hosts(site: Site) -> Hosts:
    """Return what the last look has found on the hosts; empty if it is not known yet where the servers will run."""
    return site.resources() if isinstance(site, KeepsLook) else {}


def planned_targets(environment: Environment, hosts: Hosts) -> list[RestoreTarget]:
    """Return one target for each host whose engine is known, and one for all other servers."""
    spec, servers = environment.spec, environment.servers
    product = "redis" if spec.engine.product is Product.REDIS else "valkey"
    engines: dict[str, Version | VersionRange] = {}
    for host in dict.fromkeys(seat.host for seat in servers.nodes):
        if host in hosts and hosts[host].version and not spec.engine.from_bundle:
            engines[f"the host {host}"] = Version.parse(hosts[host].version)
        elif spec.name not in engines:
            engines[spec.name] = _wanted_versions(spec)
    settings = {name.lower(): value for name, value in servers.settings}
    return [
        RestoreTarget(name, product, versions, spec.mode.sharded, settings, _modules(product, versions))
        for name, versions in engines.items()
    ]


def planned_shards(environment: Environment) -> list[ShardState]:
    """Return the shards that a deploy to new servers makes."""
    return seeds_of(environment).layouts({})[-1]


def planned_rooms(environment: Environment, hosts: Hosts) -> dict[Seat, Room]:
    """Return the memory of each server, as if it were empty."""
    own, seats = environment.spec.own_memory, environment.servers.nodes
    limits = {seat: bytes_of(environment.spec.on_host(seat.host).setting("maxmemory", "0")) or 0 for seat in seats}
    if own is not None:
        return {seat: Room(0, limits[seat], seat.name, own.limit or None) for seat in seats}
    free = {name: host.memory for name, host in hosts.items() if host.memory}
    return {seat: Room(0, limits[seat], seat.host, free.get(seat.host)) for seat in seats}


def _wanted_versions(spec: ClusterSpec) -> Version | VersionRange:
    if spec.engine.from_bundle:
        with suppress(ShardwrightError):  # the deploy reports it, if it needs the bundle
            return Version.parse(facts_for(spec.engine).version)
    return VersionRange.parse(spec.engine.version)


def _modules(product: str, versions: Version | VersionRange) -> frozenset[str]:
    if isinstance(versions, Version):
        recent = versions >= _VECTOR_SETS
    else:
        recent = versions.high is None or versions.high > _VECTOR_SETS
    return frozenset({"vectorset"} if product == "redis" and recent else ())
