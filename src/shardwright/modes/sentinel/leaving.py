"""Takes the servers and Sentinels of hosts with `leaving: true` out of the deployment. Pure.

They keep running, and no data is deleted. Once they are detached, the state omits them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from shardwright.model.plan import Phase, Until
from shardwright.model.sentinel_steps import Detach, StopMonitoring
from shardwright.modes.sentinel.forget_lost import LIMIT, forget_phase
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology


def leaving_phases(topology: Topology, state: State) -> Iterator[Phase]:
    """The phases after the primary has moved to a host that stays. Sentinels go first: they would undo a `Detach`."""
    sentinels = [StopMonitoring(seat) for seat in state.watches if seat.leaving]
    servers = tuple(Detach(seat) for seat in topology.spares if seat in state.servers)
    for step in sentinels:
        yield Phase("release a Sentinel", (step,), Until.DETACHED, LIMIT)
    if servers:
        yield Phase("release servers", servers, Until.DETACHED, LIMIT)
    if sentinels or servers:
        yield from map(forget_phase, topology.sentinels)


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
        departed=frozenset(at for seat, at in places.items() if seat in gone),
    )
