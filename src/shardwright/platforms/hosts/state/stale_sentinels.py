"""Finds Sentinels whose saved state is older than the time that a server ran alone. Pure.

A removal keeps the state of Sentinels. If they start with it again, they make the standalone server a replica of the
primary that they remember, and it deletes its keys. No step of a deploy could come in between.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from typing import TypedDict

from shardwright.errors import PlanError
from shardwright.model.endpoint import host_port
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running


class SavedRoles(TypedDict):
    """What the data directories of one host say, in the types of JSON.

    Attributes:
        host: its name.
        alone: by the name of a server that last started as a standalone primary, its addresses.
        primaries: by the file of a stopped Sentinel, the address of the primary that it names.
        watching: whether a Sentinel runs there.
    """

    host: str
    alone: dict[str, list[str]]
    primaries: dict[str, str]
    watching: bool


def saved_roles(blueprint: Blueprint, state: HostState) -> SavedRoles:
    """The roles that the servers and Sentinels of a host would start with."""
    sentinels = [one for one in blueprint.instances if one not in blueprint.servers]
    named = dict(state.saved_primaries)
    alone = {
        one.name: [host_port(blueprint.announce or one.endpoint.host, port) for port in one.client_ports]
        for one in blueprint.servers
        if one.name in state.alone
    }
    return SavedRoles(
        host=blueprint.host,
        alone=alone,
        primaries={f"{one.data}/started.conf": named[one.name] for one in sentinels if one.name in named},
        watching=any(is_running(one, state, blueprint.manager) for one in sentinels),
    )


def stale_sentinels(hosts: Iterable[SavedRoles]) -> PlanError | None:
    """The error if no Sentinel runs, and some would start with another primary than the standalone server."""
    every = list(hosts)
    alone = {name: addresses for host in every for name, addresses in host["alone"].items()}
    if not alone or any(host["watching"] for host in every):
        return None
    ours = {address for addresses in alone.values() for address in addresses}
    others = {primary for host in every for primary in host["primaries"].values()} - ours
    if not others:
        return None
    commands = (f"on {host['host']}:  rm {shlex.join(host['primaries'])}" for host in every if host["primaries"])
    return PlanError(
        "sentinels-stale",
        f"{', '.join(alone)} ran as a standalone server, and the Sentinels of an earlier deploy still name "
        f"{', '.join(sorted(others))} as the primary: they would replace its data with the older data from there",
        hint=f"delete what the Sentinels remember, and deploy again; {'  and '.join(commands)}",
    )
