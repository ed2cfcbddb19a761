"""Refuses to start empty servers beside the data that the deployment has under other ports or paths. Pure.

This is for a deployment that was stopped or removed; `refused_changes` is for one that runs. While any server runs, a new
one gets its data from the others, and an old directory is only what a shrink has left behind.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from shardwright.errors import PlanError
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.data_directories import instances_with_data
from shardwright.platforms.hosts.state.host_questions import parent
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.refused_changes import other_ports_hint
from shardwright.platforms.hosts.state.running_instances import is_running

_OR_EMPTY = "To start empty and leave that data where it is: --data allow=starts-empty"


def left_data(blueprint: Blueprint, state: HostState) -> dict[str, int]:
    """The directories with data of this host's servers that `cluster.yml` no longer names, each with its port."""
    in_use = {instance.data for instance in blueprint.instances}
    ports = {}
    for directory, mark in state.marked_data:
        owner, _, port = mark.rpartition(" ")
        if (
            owner == f"shardwright {blueprint.cluster} {blueprint.host}"
            and port.isdecimal()
            and directory not in in_use
        ):
            ports[directory] = int(port)
    return ports


def empty_start(hosts: Sequence[tuple[Blueprint, HostState]]) -> PlanError | None:
    """The error if no server runs on these hosts, and one would start empty beside data of the deployment."""
    for blueprint, state in hosts:
        if any(is_running(server, state, blueprint.manager) for server in blueprint.servers):
            return None
    for blueprint, state in hosts:
        if error := _on_host(blueprint, state):
            return error
    return None


def _on_host(blueprint: Blueprint, state: HostState) -> PlanError | None:
    full = instances_with_data(blueprint, state)
    empty = {server.endpoint.port: server for server in blueprint.servers if server not in full}
    named = {instance.endpoint.port for instance in blueprint.instances}
    directories = left_data(blueprint, state)
    has_data = f"{blueprint.host}: {blueprint.cluster} has its data in"

    if moved := [directory for directory, port in directories.items() if port in empty]:
        old, new = parent(moved[0]), parent(blueprint.servers[0].data)
        mount = "mount the new storage, then " if blueprint.mounts else ""
        return PlanError(
            "data-path-changed",
            f"{has_data} {old}, and cluster.yml now wants {new}, where its servers would start empty",
            hint=f"put paths in cluster.yml back. To move the data, {mount}run on each host:  mkdir -p {shlex.quote(new)} "
            f"&& mv {shlex.quote(old)}/* {shlex.quote(new)}/  and deploy again. {_OR_EMPTY}",
        )

    # A server that a deploy has set up is not new. If its directory is empty, it has lost its disk.
    new_servers = [server.name for port, server in empty.items() if port not in state.adopted]
    unnamed = [directory for directory, port in directories.items() if port not in named]
    if new_servers and unnamed:
        return PlanError(
            "ports-moved",
            f"{has_data} {listed(unnamed)}, and cluster.yml now wants {listed(new_servers)}, which would start empty",
            hint=f"put the ports back, and deploy. {other_ports_hint(blueprint.cluster)}. {_OR_EMPTY}",
        )
    return None
