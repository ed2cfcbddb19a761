"""`expected_state`: the state of a cluster once its new servers run, before these are installed. Read-only.

The ordinary planner makes the estimate from it. Each new server is empty and alone. It counts as using no memory, so the
estimate has no hazard that the real plan lacks. `needed_spares` says which stopped spares are among the new servers.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.engines import Version
from shardwright.members.replication.clocks import expected_load
from shardwright.members.run_context import RunContext
from shardwright.model.new_processes import NewProcesses
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.model.wire import Silence
from shardwright.modes.cluster.control.converge import await_views
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.domain_losses import has_votes
from shardwright.modes.cluster.election_times import node_timeout
from shardwright.modes.cluster.keep_observed_shards import keep_observed_shards, with_fitted_silences
from shardwright.modes.cluster.merge_views import merge_views
from shardwright.modes.cluster.observation import Health, NodeView, Observation
from shardwright.modes.cluster.plan import still_settling
from shardwright.modes.cluster.plan.reset import view_after_reset
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.modules import removed_modules
from shardwright.waiting import Wait

ELECTION_SECONDS = 10.0
"""Seconds that a replica gets to take over, once the others have noticed that its primary is down."""


def expected_state(topology: Topology, context: RunContext, new: NewProcesses) -> tuple[Topology, ClusterState]:
    """Like `read_fitted_state`, but as if the `new` servers ran already.

    They stay silent if the result would be a guess: another member is down, or a shard waits for an election. A member
    that `cluster.yml` no longer names may have died a moment ago, so the others get time to replace it.
    """
    notice_seconds = 2 * node_timeout(topology)
    limit = notice_seconds + ELECTION_SECONDS
    wait = Wait(context.clock, limit, 1.0, progress=context.progress, phase="answers")
    for _ in wait:
        state = with_fitted_silences(topology, read_state(topology, context.transport))
        if topology.down or not state.nodes or any(seat.name not in new.names for seat in state.silences):
            break
        observation = _with_new_servers(topology, state, new)
        expected = merge_views(observation, topology.spares)
        if unsettled := still_settling(expected):
            if not has_votes(state):  # then no wait would end it
                break
            wait.tell(unsettled)
        elif (unnamed := _unnamed_member(topology, expected)) and wait.waited < notice_seconds:
            wait.tell(f"whether {unnamed} is down: cluster.yml does not name it")
        else:
            fitted = keep_observed_shards(topology, expected)
            return fitted, merge_views(observation, fitted.spares)
    return topology, state


def glance_at_growth(topology: Topology, context: RunContext, new: NewProcesses) -> ClusterState:
    """Like `expected_state`, but it looks once, and also guesses while members are down."""
    state = read_state(topology, _logged_in(topology.living, context).transport)
    if state.nodes and new.names:
        state = merge_views(_with_new_servers(topology, state, new), topology.spares)
    return with_fitted_silences(topology, state)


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
    return replace(context, transport=rotation.transport_with_working_logins(rotation.survey(seats)))


def _unnamed_member(topology: Topology, state: ClusterState) -> str:
    """The address of a member that seems to run, and that `cluster.yml` does not name; empty if there is none."""
    if topology.inventory_addresses is not None:  # see `vanished_hazards`
        return ""
    for stranger in state.strangers:
        if stranger.health is Health.OK and not (stranger.dead or stranger.is_running_spare):
            return stranger.address
    return ""


def _with_new_servers(topology: Topology, state: ClusterState, new: NewProcesses) -> Observation:
    """What all nodes will report once the new servers answer."""
    silences = {**state.silences, **state.absent}
    coming = [silences.pop(seat) for seat in [*silences] if seat.name in new.names]
    taken = {(silence.address, silence.port) for silence in coming}
    views = {seat: _without_addresses(view, taken) for seat, view in {**state.views, **state.resting}.items()}
    for silence in coming:
        views[silence.seat] = _new_view(silence, topology, state, new)
    return Observation(views, silences)


def _without_addresses(view: NodeView, taken: Collection[tuple[str, int]]) -> NodeView:
    """A node drops the address of a peer when another server answers there, as on a reinstalled host."""
    peers = [replace(peer, address="") if (peer.address, peer.port) in taken else peer for peer in view.peers]
    return replace(view, peers=tuple(peers))


def _new_view(silence: Silence, topology: Topology, state: ClusterState, new: NewProcesses) -> NodeView:
    """What a new server will report. It has the newest engine that runs, and no process yet."""
    seat = silence.seat
    example = max(state.views.values(), key=lambda view: (Version.parse(view.version), bool(view.myself.slots)))
    removed = removed_modules(topology.modules, example.modules)
    return replace(
        view_after_reset(replace(example, seat=seat)),
        address=silence.address or seat.name,
        port=silence.port,
        settings={**example.settings, **settings_on(topology, seat.host)},
        modules=example.modules and tuple(module for module in example.modules if module not in removed),
        load=expected_load(seat, state.views, new.host_clocks),
        memory_used=0,
        offset=0,
        run_id="",
        pid=0,
        failing=(),
        libraries=0,
        functions={},
        is_expected=True,
    )
