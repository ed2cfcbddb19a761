"""Which engine and how much memory the servers of a host will have after a deploy. Pure."""

from __future__ import annotations

from shardwright.engines.product import identify_binary
from shardwright.model.placement import HostResources
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.changes.plan import engine_fits
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.offers import coming_version
from shardwright.platforms.hosts.state.running_instances import is_running


def resources_of(blueprint: Blueprint, state: HostState) -> HostResources:
    """Return the resources of a host. If servers run there, their share is unknown, so all its memory counts."""
    if engine_fits(blueprint, state):
        version = str(identify_binary(state.engine)[1])
    else:
        version = str(coming_version(state) or "")
    running = any(is_running(instance, state, blueprint.manager) for instance in blueprint.servers)
    return HostResources(version, 1024 * (state.memory_kib if running else state.available_kib))
