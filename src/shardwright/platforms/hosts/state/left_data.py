"""Refuses to start empty servers beside the data that the deployment has under other ports or paths. Pure.

This is for a deployment that was stopped or removed; `refused_changes` is for one that runs. While any server runs, a new
one gets its data from the others, and an old directory is only what a shrink has left behind.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence

from shardwright.errors import PlanError
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.data_directories import instances_with_data
from shardwright.platforms.hosts.state.host_questions import parent
from shardwright.platforms.hosts.state.marks import marked_host
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.refused_changes import rebuild_hint
from shardwright.platforms.hosts.state.running_instances import is_running

_OR_EMPTY = "To start empty and leave that data where it is: --data allow=starts-empty"


def left_data(blueprint: Blueprint, state: HostState, other_hosts: Collection[str] = ()) -> dict[str, int]:
    """The directories with data of this host's servers that `cluster.yml` no longer names, each with its port.

    On a local disk, the mark may have an earlier name of the host.
    """
    in_use = {instance.data for instance in blueprint.instances}
    ports = {}
    for directory, mark in state.marked_data:
        port = mark.rpartition(" ")[2]
        host = marked_host(mark, blueprint.cluster, int(port)) if port.isdecimal() else ""
        if not host or directory in in_use:
            continue
        if host == blueprint.host or not (host in other_hosts or state.saved_in(directory).exported):
            ports[directory] = int(port)
    return ports


def empty_start(hosts: Sequence[tuple[Blueprint, HostState]]) -> PlanError | None:
    """The error if no server runs on these hosts, and one would start empty beside data of the deployment."""
    for blueprint, state in hosts:
        if any(is_running(server, state, blueprint.manager) for server in blueprint.servers):
            return None
    names = {blueprint.host for blueprint, _ in hosts}
    for blueprint, state in hosts:
        if error := _on_host(blueprint, state, names):
            return error
    return None


def _on_host(blueprint: Blueprint, state: HostState, names: Collection[str]) -> PlanError | None:
    full = instances_with_data(blueprint, state)
    empty = {server.endpoint.port: server for server in blueprint.servers if server not in full}
    named = {instance.endpoint.port for instance in blueprint.instances}
    directories = left_data(blueprint, state, names)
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
            hint=f"put the ports back. {rebuild_hint(blueprint.cluster)}. {_OR_EMPTY}",
        )
    return None
