"""Compares the losses that the running servers and Sentinels survive with those that the wanted ones would. Pure."""

from collections.abc import Collection
from dataclasses import replace

from shardwright.members.replication.failure_levels import spread_levels
from shardwright.members.replication.held_servers import is_held
from shardwright.members.replication.zones import as_deployed
from shardwright.model.placement import SurvivalChange, survived_levels
from shardwright.model.process import seat_name
from shardwright.modes.sentinel.domain_losses import domain_losses
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology


def survival_change(topology: Topology, state: State, new: Collection[str]) -> SurvivalChange:
    """See `Mode.survival_change`. `new` are the names of the processes that have yet to start."""
    after = tuple(domain_losses(topology))
    if not state.watches:
        return SurvivalChange(after)
    running = _running(topology, state)
    zones = {seat: seat.zone for seat in (*topology.nodes, *topology.sentinels)}
    moves = any(seat.zone != zones.get(seat) for seat in (*running.nodes, *running.sentinels))
    grows = any(seat not in state.watches and seat not in state.silences for seat in topology.sentinels)
    is_edit = moves or grows or bool(new) or running.quorum != topology.quorum
    if _is_whole(topology, state, new):
        before = survived_levels(domain_losses(running))
        return SurvivalChange(after, before, is_edit, is_whole=True, knows_domains=True)
    # What a higher quorum costs is known without the missing members.
    if int(running.quorum) < int(topology.quorum) and not moves:
        before = survived_levels(domain_losses(replace(topology, options=running.options)))
        return SurvivalChange(after, before, knows_domains=True)
    return SurvivalChange(after, spread_levels(topology) if is_edit else frozenset(), is_edit)


def _running(topology: Topology, state: State) -> Topology:
    """The servers that have the data, and the Sentinels that watch them, with their own zones, quorum and settings."""
    nodes = [as_deployed(seat, view.settings) for seat, view in state.servers.items() if not is_held(view)]
    zones = {seat.name: seat.zone for seat in nodes}
    sentinels = [replace(seat, zone=zones.get(seat_name(seat), seat.zone)) for seat in state.watches]
    # Once one Sentinel has a higher quorum, an earlier run has begun with that edit.
    quorum = max(int(watch.options.get("quorum", topology.quorum)) for watch in state.watches.values())
    settings = state.servers[state.primary].settings if state.primary is not None else {}
    return replace(
        topology,
        nodes=tuple(nodes),
        sentinels=tuple(sentinels),
        serverless=tuple(replace(seat, leaving=False) for seat in sentinels),
        options=(("quorum", str(quorum)),),
        settings=tuple(settings.items()),
    )


def _is_whole(topology: Topology, state: State, new: Collection[str]) -> bool:
    """Whether all but the `new` processes answer, and no Sentinel knows of a member that is gone or has left."""
    answering = {*state.servers, *state.sentinels}
    if any(seat not in answering and seat.name not in new for seat in (*topology.nodes, *topology.sentinels)):
        return False
    servers = {view.at for view in state.servers.values()}
    sentinels = {state.sentinels[seat].at for seat in state.watches}
    return all(servers >= {*watch.replicas} and sentinels >= {*watch.sentinels} for watch in state.watches.values())
