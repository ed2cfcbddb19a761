"""Refuses a `cluster.yml` that the saved data does not fit, whether servers run or not. Pure.

Each refusal is about the whole deployment, so it is made once, from the data directories of all hosts.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from shardwright.errors import PlanError
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.state.marks import Hosts, marked_host
from shardwright.platforms.hosts.state.model import SavedData
from shardwright.platforms.hosts.state.refused_changes import rebuild_hint
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.spec.model import ClusterSpec


def saved_data(hosts: Hosts, *, former_paths: bool) -> dict[Instance, SavedData]:
    """The data of each server. With `former_paths`, also if it has not been moved to its directory yet."""
    by_server = {}
    for blueprint, state in hosts:
        for server in blueprint.servers:
            if state.data_of(server.name).held:
                by_server[server] = state.saved_in(server.data)
                continue
            for directory, saved in state.saved_data if former_paths else ():
                if directory != server.data and marked_host(saved.mark, blueprint.cluster, server.endpoint.port):
                    by_server[server] = saved
    return by_server


def other_mode(spec: ClusterSpec, data: dict[Instance, SavedData]) -> PlanError | None:
    """The error for a change to or from a cluster. Each copy would claim all slots, or one shard replace the others."""
    if spec.mode.sharded:
        names = [server.name for server, saved in data.items() if saved.single and not saved.sharded]
    else:
        names = [server.name for server, saved in data.items() if saved.sharded and not saved.single]
    if not names:
        return None
    was = "sentinel or standalone" if spec.mode.sharded else "cluster"
    text = f"the data of {listed(names)} was written with mode: {was}, and cluster.yml now wants {spec.mode}"
    return PlanError("layout-changed", text, hint=f"put mode in cluster.yml back. {rebuild_hint(spec.name)}")


def other_bus_ports(spec: ClusterSpec, data: dict[Instance, SavedData]) -> Iterator[PlanError]:
    """An error if all nodes would start on new bus ports. One alone would still find the others."""
    offsets = {saved.bus_port - server.endpoint.port for server, saved in data.items()}
    all_known = all(saved.bus_port and server.endpoint.bus_port for server, saved in data.items())
    if all_known and len(offsets) == 1 and spec.bus_offset not in offsets:
        yield PlanError(
            "bus-port-changed",
            f"the nodes of {spec.name} know each other with bus_offset: {min(offsets)}, and cluster.yml now wants "
            f"{spec.bus_offset}: they would not find each other",
            hint=f"put bus_offset in cluster.yml back. {rebuild_hint(spec.name)}",
        )


def other_addresses(spec: ClusterSpec, hosts: Hosts) -> Iterator[PlanError]:
    """An error if all is stopped, and the Sentinels remember only addresses that `cluster.yml` does not have.

    They could promote none of our servers. And if the disks are copies, they would join the Sentinels of the original.
    """
    replicas = {address for _, state in hosts for address in state.watched_hosts}
    primaries = {place.rpartition(":")[0].strip("[]") for _, state in hosts for _, place in state.saved_primaries}
    ours = {address for host in spec.hosts for address in (host.address, host.announced)}
    if not replicas or ours & (replicas | primaries) or len(hosts) < len(spec.hosts):
        return
    commands = []
    for blueprint, state in hosts:
        if any(is_running(instance, state, blueprint.manager) for instance in blueprint.instances):
            return
        # The replicas remember their primary, too. If they forgot it, nothing would show that it has all their writes.
        files = [f"{instance.data}/started.conf" for instance in blueprint.instances]
        commands.append(f"on {blueprint.host}:  sed -i 's/ OLD / NEW /' {shlex.join(files)}")
    yield PlanError(
        "sentinels-stale",
        f"the Sentinels remember servers at {listed(sorted(replicas | primaries))}, and cluster.yml has none of these",
        hint="put the addresses back; or run this for each OLD address and its NEW one, and deploy again; "
        + "  and ".join(commands),
    )


def other_primary_name(spec: ClusterSpec, hosts: Hosts) -> Iterator[PlanError]:
    """An error if the Sentinels have saved another name for the primary. If some run, only those count."""
    if spec.sentinel is None:
        return
    saved: dict[bool, set[str]] = {}
    for blueprint, state in hosts:
        for sentinel in {*blueprint.instances} - {*blueprint.servers}:
            names = saved.setdefault(is_running(sentinel, state, blueprint.manager), set())
            names.update(name for instance, name in state.primary_names if instance == sentinel.name)
    wanted = spec.sentinel.primary_name
    if others := saved.get(True, saved.get(False, set())) - {wanted}:
        old = min(others)
        start = "" if True in saved else "deploy with that name first; then "
        yield PlanError(
            "primary-renamed",
            f"the Sentinels watch a primary {old}, and cluster.yml calls it {wanted}",
            hint=f"write  primary_name: {old}; or, {start}on each Sentinel: SENTINEL REMOVE {old}; then run again",
        )
