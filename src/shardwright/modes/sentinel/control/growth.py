"""`growth_plan`: the plan of a deploy that adds servers, made before these are installed. Read-only.

The plan is made as if they ran already: each new server as an empty replica, each new Sentinel without a primary.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.members.replication.clocks import expected_load
from shardwright.members.replication.control.copy_buffers import with_buffer_hazards
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Plan
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.modes.sentinel.control import sentinel_passwords
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.control.read_restart_needs import restart_needs
from shardwright.modes.sentinel.plan import plan
from shardwright.modes.sentinel.state import SentinelView, ServerView, State
from shardwright.modes.sentinel.switchover import with_early_expiry
from shardwright.modes.sentinel.topology import Topology
from shardwright.waiting import Wait


def growth_plan(topology: Topology, context: RunContext, new: Collection[str]) -> Plan:
    """See `Mode.growth_plan`."""
    context = sentinel_passwords.forecast(topology, context).context
    state = _state_with_primary(topology, context)
    if state is None:
        return Plan()
    topology, state, needs = restart_needs(topology, state, context)
    if not state.servers:
        return Plan()
    if context.restarts:
        state = needs.add(topology, state)

    example = next(iter(state.servers.values()))
    servers, sentinels, silences = dict(state.servers), dict(state.sentinels), {}
    for seat, silence in state.silences.items():
        if seat.name not in new:
            silences[seat] = silence
        elif seat in topology.all_servers:
            load = expected_load(seat, state.servers, context.host_clocks)
            servers[seat] = replace(_new_view(seat, example, topology), load=load)
        else:
            sentinels[seat] = SentinelView(tilt=False, names=frozenset(), watch=None)
    state = replace(state, servers=servers, sentinels=sentinels, silences=silences)
    growth = with_early_expiry(plan(topology, state), state)
    return with_buffer_hazards(growth, servers, lambda _: topology.name, topology.settings, context)


def _state_with_primary(topology: Topology, context: RunContext) -> State | None:
    """The state; None if the primary is down.

    A primary that `cluster.yml` no longer names may have died a moment ago. The Sentinels need time to notice that.
    """
    down_after = int(dict(topology.options).get("down-after-milliseconds", "0")) / 1000
    wait = Wait(context.clock, 2 * down_after, 1.0, progress=context.progress, phase="answers")
    for _ in wait:
        state = observe(topology, context.transport)
        vacant = {(silence.address, silence.port) for silence in state.silences.values()}
        if any(watch.doubts or watch.primary in vacant for watch in state.watches.values()):
            return None
        followed = {view.primary for view in state.servers.values() if view.primary is not None}
        if followed <= {view.at for view in state.servers.values()}:
            break
        if topology.inventory_addresses is not None:  # see `vanished_hazards`
            break
        if not all(view.primary_link_up for view in state.servers.values()):
            return None
        wait.tell("whether the primary is down: cluster.yml does not name it")
    return state


def _new_view(seat: Seat, example: ServerView, topology: Topology) -> ServerView:
    """What a new server will report before its first copy. It has the engine and the primary of `example`."""
    return ServerView(
        at=(seat.name, example.port),
        primary=example.primary or example.at,
        loading=False,
        primary_link_up=False,
        offset=0,
        keys=0,
        memory=0,
        product=example.product,
        version=example.version,
        settings={**example.settings, **settings_on(topology, seat.host)},
    )
