"""Starts the stopped spares that a shard needs.

A host can't tell such a server from one that stays a spare: both have neither peers nor slots in their files. So the
changes of a host start neither, and the running members are asked.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.placement import PlaceForecast
from shardwright.model.seat import Seat
from shardwright.modes.cluster.mode import ClusterMode
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.changes.power import start_changes
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.running_instances import has_left, is_running


def needed_spares(hosts: RunHosts, *, waits: bool = False) -> Sequence[Seat]:
    """The stopped spares that the run will put into shards. With `waits`, members that start get time to answer."""
    stopped = []
    for host in hosts.included:
        if host.seen is not None and not host.spec.leaving:
            blueprint, state = host.seen
            stopped += [server.seat for server in blueprint.servers if has_left(server, state)]
    session = hosts.session
    # While members are down, no shard gets a new member.
    if not stopped or session.down or not isinstance(mode := session.mode, ClusterMode):
        return ()
    with session.context() as context:
        return mode.needed_spares(context, stopped, waits=waits)


def start_needed_spares(hosts: RunHosts) -> None:
    """Start the `needed_spares`, once the hosts have their files and all other servers are started."""
    started: set[Seat] = set()
    # With these running, the members may be placed differently, and need another one.
    while needed := set(needed_spares(hosts, waits=True)) - started:
        hosts.change(Stage.SERVICES.value, partial(_starts, needed))
        started |= needed
    hosts.on_each(partial(_look_after_starts, hosts, started))


def _look_after_starts(hosts: RunHosts, started: Collection[Seat], host: HostInspection) -> tuple[()]:
    """The run can stop a spare for good only if it has seen it running."""
    if host.seen is None:
        return ()
    blueprint, state = host.seen
    for server in blueprint.servers:
        is_due = server.seat in started or not has_left(server, state)
        if server.may_be_spare and is_due and not is_running(server, state, blueprint.manager):
            hosts.access.look(host)
            break
    return ()


def announced(hosts: RunHosts, places: Sequence[PlaceForecast]) -> list[PlaceForecast]:
    """The forecast of each host, with the starts of `start_needed_spares`."""
    needed = needed_spares(hosts)
    forecasts = []
    for host, place in zip(hosts.included, places, strict=True):
        lines = [change.text for change in _starts(needed, host)]
        stages = place.stages | {DeployStage.START} if lines else place.stages
        forecasts.append(replace(place, changes=(*place.changes, *lines), stages=stages))
    return forecasts


def _starts(seats: Collection[Seat], host: HostInspection) -> Sequence[Change]:
    """The changes that start those of these servers that are on the host."""
    if host.seen is None:
        return ()
    blueprint, _ = host.seen
    return tuple(start_changes(blueprint, [server for server in blueprint.servers if server.seat in seats]))
