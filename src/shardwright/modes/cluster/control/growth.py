"""`growth_plan`: the plan of a deploy that adds servers, made before these are installed. Read-only.

The plan is made as if the new servers ran already, each empty and alone. They count as using no memory, so this finds no
hazard that the real plan lacks. `needed_spares` says which stopped spares are among the new servers.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.members.replication.clocks import expected_load, with_clock_hazards
from shardwright.members.replication.control.copy_buffers import with_buffer_hazards
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Plan
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.modes.cluster.control.converge import await_views
from shardwright.modes.cluster.control.migration.move_hazards import with_move_hazards
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.observation.read_restart_needs import restart_needs
from shardwright.modes.cluster.control.observation.used_spares import with_used_spares
from shardwright.modes.cluster.election_times import node_timeout
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards, with_fitted_silences
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import Health, NodeView, Observation
from shardwright.modes.cluster.plan import plan
from shardwright.modes.cluster.plan.reset import view_after_reset
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.load import ServerLoad
from shardwright.waiting import Wait


def growth_plan(topology: Topology, context: RunContext, new: Collection[str]) -> Plan:
    """See `Mode.growth_plan`."""
    context = _logged_in([seat for seat in (*topology.nodes, *topology.spares) if seat.name not in new], context)
    state = _state_without_losses(topology, context, new)
    if state is None:
        return Plan()
    topology, needs = restart_needs(topology, state, context.supervisor, context.transport)

    example = next(iter(state.views.values()))
    views, silences = {**state.views, **state.resting}, {}
    for seat, silence in {**state.silences, **state.absent}.items():
        if seat.name in new:
            load = expected_load(seat, state.views, context.host_clocks)
            views[seat] = _new_view(seat, example, topology, load)
        else:
            silences[seat] = silence
    observation = Observation(views, silences)
    topology = keep_observed_shards(topology, merge_views(observation, topology.spares))
    state = merge_views(observation, topology.spares)
    topology = with_used_spares(topology, state, context.transport, context.allowed)

    growth = plan(topology, needs.add(topology, state) if context.restarts else state)
    growth = with_move_hazards(with_clock_hazards(growth, state.views), topology, state, context)
    return with_buffer_hazards(growth, state.views, state.data_of, topology.settings, context)


def needed_spares(topology: Topology, context: RunContext, stopped: Collection[Seat], *, waits: bool) -> list[Seat]:
    """Those of the `stopped` servers, which are empty and alone, that a shard needs.

    With `waits`, members that have just been started get time to answer.
    """
    context = _logged_in([seat for seat in topology.living if seat not in stopped], context)
    state = read_state(topology, context.transport)
    nodes = keep_observed_shards(topology, state).nodes
    if not any(seat in stopped for seat in nodes):
        return []
    if waits:
        state = await_views(topology, context, stopped=stopped)
        nodes = keep_observed_shards(topology, state).nodes
    # Without the views of all members, it is not known who has a shard. No plan can be made then anyway.
    if waits and any(seat not in stopped and seat not in state.views and seat not in state.resting for seat in nodes):
        return []
    return [seat for seat in nodes if seat in stopped]


def _logged_in(seats: Collection[Seat], context: RunContext) -> RunContext:
    """The context with logins that these servers accept. They may not have a new password yet."""
    rotation = context.rotation
    if rotation is None or not rotation.security.closed:
        return context
    logins = rotation.survey(seats)
    return replace(context, transport=rotation.transport_with_working_logins(logins), closing=logins.open)


def _state_without_losses(topology: Topology, context: RunContext, new: Collection[str]) -> ClusterState | None:
    """The state; None if a member is down.

    A member that `cluster.yml` no longer names may have died a moment ago. The others need time to notice that.
    """
    wait = Wait(context.clock, 2 * node_timeout(topology), 1.0, progress=context.progress, phase="answers")
    for _ in wait:
        state = with_fitted_silences(topology, read_state(topology, context.transport))
        if not state.nodes or any(seat.name not in new for seat in state.silences):
            return None
        vacant = {(silence.address, silence.port) for silence in (*state.silences.values(), *state.absent.values())}
        strangers = [stranger for stranger in state.strangers if not stranger.is_running_spare]
        for stranger in strangers:
            if stranger.dead or stranger.health is not Health.OK or (stranger.address, stranger.port) in vacant:
                return None
        if not strangers or topology.inventory_addresses is not None:  # see `vanished_hazards`
            break
        wait.tell(f"whether {strangers[0].address} is down: cluster.yml does not name it")
    return state


def _new_view(seat: Seat, example: NodeView, topology: Topology, load: ServerLoad) -> NodeView:
    """What a new server will report. It has the engine of `example`, and no process yet."""
    view = view_after_reset(replace(example, seat=seat, address=seat.name, libraries=0, functions={}))
    settings = {**example.settings, **settings_on(topology, seat.host)}
    return replace(view, settings=settings, memory_used=0, load=load, offset=0, run_id="", pid=0)
