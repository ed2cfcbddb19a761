"""Takes the servers and Sentinels of hosts with `leaving: true` out of the deployment. Pure.

A server keeps running, and no data is deleted. A Sentinel is stopped, because some libraries ask only the first one that
answers. Once they are detached, the state omits them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from shardwright.members.settings.setting_trials import persistence_steps, setting_phases
from shardwright.model.plan import Configure, Phase, Shutdown, Until
from shardwright.model.sentinel_steps import Detach, StopMonitoring
from shardwright.model.servers import settings_on
from shardwright.modes.sentinel.forget_lost import LIMIT, forget_phase
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology


def leaving_phases(topology: Topology, state: State) -> Iterator[Phase]:
    """The phases after the primary has moved to a host that stays. Sentinels go first: they would undo a `Detach`."""
    sentinels = [seat for seat in state.watches if seat.leaving]
    servers = tuple(Detach(seat) for seat in topology.spares if seat in state.servers)
    for seat in sentinels:
        yield Phase("release a Sentinel", (StopMonitoring(seat),), Until.DETACHED, LIMIT)
    if stops := tuple(map(Shutdown, sorted({*sentinels, *state.released_sentinels} & state.supervised))):
        yield Phase("stop released Sentinels", stops, Until.DETACHED, LIMIT)
    if servers:
        yield Phase("release servers", servers, Until.DETACHED, LIMIT)
    if sentinels or stops or servers:
        yield from map(forget_phase, topology.sentinels)


def released_persistence_phases(topology: Topology, state: State) -> tuple[Phase, ...]:
    """Change the persistence of leaving servers. This comes last, because a bad disk may be the reason why they leave."""
    views = {**state.servers, **state.released_servers}
    steps: list[Configure] = []
    for seat in topology.spares:
        if seat in views and seat not in topology.left_out:
            steps += persistence_steps(seat, views[seat], settings_on(topology, seat.host))
    memory = {seat: view.memory for seat, view in views.items()}
    return setting_phases(steps, untried=(), primaries=(), memory=memory)


def without_departed(topology: Topology, state: State) -> State:
    """`state` without leaving Sentinels that watch nothing, and without leaving servers that are detached.

    A leaving server counts until the Sentinels name a primary that stays, even if it is silent: it may have the data.
    """
    gone = {seat for seat in topology.all_sentinels if seat.leaving and seat not in state.watches}
    if state.primary in topology.nodes:
        attached = {seat for seat, view in state.servers.items() if view.primary or view.writable}
        gone |= {*topology.spares} - attached
    places = {seat: view.at for seat, view in state.servers.items()} | {s: v.at for s, v in state.sentinels.items()}
    return replace(
        state,
        servers={seat: view for seat, view in state.servers.items() if seat not in gone},
        sentinels={seat: view for seat, view in state.sentinels.items() if seat not in gone},
        silences={seat: why for seat, why in state.silences.items() if seat not in gone},
        released_sentinels=frozenset(gone & state.sentinels.keys()),
        released_servers={seat: view for seat, view in state.servers.items() if seat in gone},
        departed=frozenset(at for seat, at in places.items() if seat in gone),
    )
