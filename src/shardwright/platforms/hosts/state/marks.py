"""Whose data a directory holds, according to its marks. Pure.

The guard marks each directory with the names of its cluster and host, and its port. But staging and production may share
all three. So after a proof, all directories also get one random ID. It is only compared among the hosts of a run: no
other place has to keep it, and a deployment whose disks have all moved to other hosts is still the same.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.storage.mounted_exports import instances_on

Hosts = Sequence[tuple[Blueprint, HostState]]


def mark_of(blueprint: Blueprint, instance: Instance) -> str:
    """The text with which the guard marks the instance's data directory."""
    return f"shardwright {blueprint.cluster} {blueprint.host} {instance.endpoint.port}"


def marked_host(mark: str, cluster: str, port: int) -> str:
    """The host that a mark names; empty if it is for another cluster or port."""
    before, after = f"shardwright {cluster} ", f" {port}"
    return mark[len(before) : -len(after)] if mark.startswith(before) and mark.endswith(after) else ""


def former_name(blueprint: Blueprint, instance: Instance, state: HostState) -> str:
    """The name that the host had when it marked this directory; empty if it is the same, or may be another host's."""
    port = instance.endpoint.port
    marked = marked_host(state.data_of(instance.name).mark, blueprint.cluster, port)
    expected = marked_host(dict(state.expected_marks).get(port, ""), blueprint.cluster, port)
    if expected:
        # The guard's note lies on the host itself. If only that has the old name, a rename was interrupted.
        name = expected if marked in (expected, blueprint.host) else ""
    else:
        # A removal has deleted the note. Other hosts may reach the same storage, unless it is a local disk.
        is_mounted = any(instance in instances_on(mount, blueprint) for mount in blueprint.mounts)
        name = "" if is_mounted or state.saved_in(instance.data).exported else marked
    return "" if name == blueprint.host else name


def deployments(hosts: Hosts) -> dict[str, list[str]]:
    """The names of the servers that have data, by the ID in their directories. The commonest ID comes first."""
    servers: dict[str, list[str]] = {}
    for blueprint, state in hosts:
        for server in blueprint.servers:
            deployment = state.saved_in(server.data).deployment
            if deployment and state.data_of(server.name).held:
                servers.setdefault(deployment, []).append(server.name)
    return dict(sorted(servers.items(), key=lambda item: -len(item[1])))


def mixed_deployments(hosts: Hosts) -> Iterator[Hazard]:
    """A hazard for each further deployment that has data on these hosts."""
    groups = [*deployments(hosts).values()]
    for others in groups[1:]:
        text = (
            f"the data of {listed(others)} belongs to another deployment named {hosts[0][0].cluster} than that of "
            f"{listed(groups[0])}, and one of them would lose it; check the addresses of these hosts, and their mounts"
        )
        yield Hazard(HazardKind.OPENS_FOREIGN_DATA, others[0], text)


def doubtful_renames(hosts: Hosts) -> Iterator[Hazard]:
    """A hazard for each host with another name, if nothing shows that it has served together with the others."""
    renamed: dict[str, str] = {}
    histories: dict[str, set[str]] = {}
    for blueprint, state in hosts:
        for server in blueprint.servers:
            history = histories.setdefault(blueprint.host, set())
            if state.data_of(server.name).mark:
                history.add(state.saved_in(server.data).deployment)
            if name := former_name(blueprint, server, state):
                renamed[blueprint.host] = name
    for host, name in renamed.items():
        companions = [other for other, history in histories.items() if history & histories[host]]
        if 2 * len(companions) <= len(histories):
            text = (
                f"{host} has the data of a host {name}, and most other hosts have none of that deployment; check its "
                "address. If you have renamed it, deploy that before you add hosts"
            )
            yield Hazard(HazardKind.OPENS_FOREIGN_DATA, host, text)
