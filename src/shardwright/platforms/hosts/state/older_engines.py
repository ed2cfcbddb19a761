"""Finds new hosts whose engine could not read the snapshots of the other hosts. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TypedDict

from shardwright.engines import Version
from shardwright.engines.advisories import advisable
from shardwright.engines.snapshot_formats import format_of, is_listed
from shardwright.errors import PlanError
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource
from shardwright.platforms.hosts.changes.host_resources import resources_of
from shardwright.platforms.hosts.state.data_directories import instances_with_data
from shardwright.platforms.hosts.state.model import HostState


class HostEngine(TypedDict):
    """The engine that the servers of a host will have, in the types of JSON. `version` is empty if it is no concern."""

    host: str
    product: str
    version: str
    new: bool


def host_engine(blueprint: Blueprint, state: HostState) -> HostEngine:
    """The engine of a host. A bundle is the same everywhere, and a Sentinel reads no snapshots."""
    concerned = blueprint.servers and not isinstance(blueprint.engine.source, BundleSource)
    version = resources_of(blueprint, state).version if concerned else ""
    new = not instances_with_data(blueprint, state)
    return HostEngine(host=blueprint.host, product=blueprint.engine.product, version=version, new=new)


def older_engines(hosts: Iterable[HostEngine]) -> PlanError | None:
    """The error if a new host could copy none of the hosts with data. If all are new, each must read all others."""
    known = [host for host in hosts if host["version"]]
    new, old = [host for host in known if host["new"]], [host for host in known if not host["new"]]
    if not new:
        return None
    other = min(old, key=_format) if old else max(new, key=_format)
    if not (older := [f"{host['host']} gets {host['version']}" for host in new if _format(host) < _format(other)]):
        return None
    series = advisable(other["product"], "{}.{}".format(*Version.parse(other["version"]).series))
    return PlanError(
        "engine-older",
        f"{other['host']} has {other['product']} {other['version']}, and {', '.join(older)}: "
        "a server can't copy the data of such a newer one",
        hint=f'give all hosts the same series, with security fixes: write  version: "{series}"  under engine. '
        "For a host that lacks it, the plan then says what would work",
    )


def _format(host: HostEngine) -> tuple[int, ...]:
    """Sorts hosts by the format that they write. Each series that is not listed may have one of its own."""
    version = Version.parse(host["version"])
    number = format_of(host["product"], version)
    return (number,) if is_listed(number) else (number, *version.series)
