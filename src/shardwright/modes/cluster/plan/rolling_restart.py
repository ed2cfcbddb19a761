"""Restarts outdated servers one phase at a time, so that every slot is served and every shard keeps its copies.

`roll` decides the order. A cluster adds these rules:

- Only a shard without replicas restarts its primary directly, which needs consent by name.
- Hosts or pods that the run goes on without count towards `max_unavailable`.
- A server that no deploy has started is taken over instead, always alone.
- Servers that are empty and not in the cluster yet restart before all others. No client uses them, and without the
  restart they might not fit into the cluster, for example because of another bus port or an older version.
- A server that is to follow a newer primary gets its upgrade before that, alone. It could not copy that primary.

Each phase ends when its servers are back and have caught up.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from shardwright.members.replication.downtime import (
    LEAVE_RUNNING,
    hazards_without_successor,
    planned_settings,
    write_pause_hazard,
)
from shardwright.members.replication.hand_over import Candidate, successor
from shardwright.members.replication.held_servers import is_held
from shardwright.members.replication.older_replicas import engine_ranks
from shardwright.members.replication.recopy import possible_successors
from shardwright.members.replication.roll import START_LIMIT, RollingShard, may_have_damaged_aof, restart_limit, roll
from shardwright.members.replication.stranded_replicas import can_copy
from shardwright.members.replication.sync_memory import require_sync_memory
from shardwright.members.replication.takeover import may_have_foreign_commands
from shardwright.members.replication.waves import WaveLimits, wave_size
from shardwright.members.settings.restart_needs import needs_rewrite, require_upgrade_path
from shardwright.model.plan import Failover, Hazard, Phase, Replicate, Restart, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.wording import count
from shardwright.modes.cluster.election_times import failover_limit
from shardwright.modes.cluster.plan.slot_owners import Assignment
from shardwright.modes.cluster.resync_of import resync_of
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.server.limits import replicas_to_write
from shardwright.server.running_settings import table_of


@dataclass(frozen=True, slots=True)
class RollingRestart:
    """The phases, their hazards, and the primary of each shard after them."""

    phases: tuple[Phase, ...]
    hazards: tuple[Hazard, ...]
    leading: Mapping[str, Seat]


def rolling_restart(
    topology: Topology,
    state: ClusterState,
    assignment: Assignment,
    earlier: Collection[Seat] = (),
    settings: Sequence[Phase] = (),
) -> RollingRestart:
    """Plan the restart of the outdated nodes of `topology`. No phases if no node is outdated.

    Those in `earlier` restart in earlier phases, so they count only for the checks and hazards. `settings` are the
    phases that change settings before the restarts.

    Raises:
        PlanError: ``downgrades``, ``upgrade-path``, ``sync-lacks-memory``.
    """
    leading = {shard.name: assignment.primary_of(shard) for shard in topology.shards}
    outdated = [seat for seat in topology.nodes if state.outdated.get(seat) and not _goes_first(topology, seat, state)]
    if not outdated:
        return RollingRestart((), (), leading)
    for seat in outdated:
        require_upgrade_path(topology, seat, state.nodes[seat].view)
    shards = [_rolling_shard(shard, leading[shard.name], state, outdated) for shard in topology.shards]
    _require_memory(shards, state, outdated)
    unlinked = {seat for seat in topology.nodes if _lags(state.nodes[seat])}
    phases: list[Phase] = []
    waiting = [seat for seat in outdated if seat not in earlier]
    if not state.agreed or unlinked.difference(outdated, state.stranded):
        phases.append(Phase("wait for all nodes", (), Until.READY, _limit(state, topology.nodes)))
    for turn in roll(shards, waiting, unlinked=unlinked, limits=_limits(topology, state)):
        if isinstance(turn, Failover):
            phases.append(Phase("fail over", (turn,), Until.HANDED_OVER, failover_limit(topology)))
            leading = {name: turn.node if seat == turn.primary else seat for name, seat in leading.items()}
        else:
            steps = tuple(_restart_step(topology, seat, state) for seat in turn)
            phases.append(Phase(steps[0].verb, steps, Until.RESTARTED, _limit(state, turn)))
    singles = [shard.primary for shard in shards if shard.successor is None and shard.primary in outdated]
    hazards = [hazard for seat in singles for hazard in _hazards_without_replica(seat, state, settings)]
    hazards += write_pause_hazards(topology, state, outdated - state.stranded.keys())
    return RollingRestart(tuple(phases), tuple(hazards), leading)


def restart_idle_phase(topology: Topology, state: ClusterState) -> Phase | None:
    """Restart outdated servers that are not in the cluster yet.

    Raises:
        PlanError: ``downgrades``, ``upgrade-path``.
    """
    nodes = tuple(n for n in topology.nodes if n in state.outdated and _goes_first(topology, n, state))
    for node in nodes:
        require_upgrade_path(topology, node, state.nodes[node].view)
    steps = tuple(_restart_step(topology, n, state) for n in nodes)
    return Phase("restart", steps, Until.STARTED, START_LIMIT) if steps else None


def after_idle_upgrades(state: ClusterState, restarts: Phase | None) -> ClusterState:
    """The state that moves of slots are planned on. `restarts` is the `restart_idle_phase`, which comes before them.

    A spare that has missed an upgrade is expected back with the newest engine that runs. The next plan checks that.
    """
    nodes = dict(state.nodes)
    for seat in state.upgraded.intersection(step.node for step in steps_of([restarts])):
        view = nodes[seat].view
        for other in state.views.values():
            if not can_copy(view, other):
                view = replace(view, product=other.product, version=other.version)
        nodes[seat] = replace(nodes[seat], view=view)
    return replace(state, nodes=nodes)


def upgrade_first_phases(
    topology: Topology, state: ClusterState, replicating: Sequence[Phase | None]
) -> tuple[list[Phase], list[Phase]]:
    """Restart the servers that need their upgrade to copy the primary that `replicating` gives them.

    The cluster does not have its wanted shape yet, so each phase waits only for its own server.

    Returns:
        The phases before the shape changes, and those after slots have moved.

    Raises:
        PlanError: ``downgrades``, ``upgrade-path``.
    """
    early: list[Phase] = []
    late: list[Phase] = []
    upgraded = state.upgraded
    for step in steps_of(replicating):
        if not isinstance(step, Replicate) or step.node not in upgraded or _goes_first(topology, step.node, state):
            continue
        node = state.nodes[step.node]
        if can_copy(node.view, state.nodes[step.primary].view):
            continue
        require_upgrade_path(topology, node.seat, node.view)
        restart = _restart_step(topology, node.seat, state)
        phase = Phase(restart.verb, (restart,), Until.STARTED, _limit(state, (node.seat,)))
        if node.slots or _awaits_primary(node, state):
            late.append(phase)
        else:
            early.append(phase)
    return early, late


def restart_spares_phases(topology: Topology, state: ClusterState, spares: Collection[Seat]) -> Iterator[Phase]:
    """Restart those of the `spares` that are outdated, in waves. They come last: only data puts a change to the test."""
    outdated = []
    for seat in sorted(spares):
        if seat in state.nodes and state.outdated.get(seat) and seat not in state.unmanaged:
            require_upgrade_path(topology, seat, state.nodes[seat].view)
            outdated.append(seat)
    for wave in _limits(topology, state).waves(outdated):
        steps = tuple(_restart_step(topology, seat, state) for seat in wave)
        yield Phase("restart", steps, Until.RESTARTED, START_LIMIT + len(state.nodes))


def _limits(topology: Topology, state: ClusterState) -> WaveLimits:
    return WaveLimits(wave_size(topology.max_unavailable, topology.down), state.forks, alone=state.unmanaged)


def _restart_step(topology: Topology, node: Seat, state: ClusterState) -> Restart:
    view = state.nodes[node].view
    rewrite = may_have_damaged_aof(view) or needs_rewrite(topology, view)
    rewrite = rewrite or (view.aof_enabled and node in topology.resize.shrinking)
    takes_over = node in state.unmanaged
    rewrite = rewrite or (takes_over and may_have_foreign_commands(view))
    reasons = state.outdated[node]
    return Restart(node, "; ".join(reasons), after_rewrite=rewrite, takes_over=takes_over, reasons=reasons)


def _goes_first(topology: Topology, node: Seat, state: ClusterState) -> bool:
    """Whether the server is alone and empty. But it needs its old limit on memory to copy a shard that has yet to evict."""
    if node in topology.resize.shrinking:
        return False
    seen = state.nodes[node]
    return not (seen.knows or seen.view.peers or seen.slots or seen.view.keys or seen.primary_id)


def _lags(node: NodeState) -> bool:
    return node.primary_id is not None and (not node.view.primary_link_up or node.view.syncing)


def _awaits_primary(node: NodeState, state: ClusterState) -> bool:
    """Whether this replica can't sync yet. A held primary feeds it after its release, and the plan is made again then."""
    if not _lags(node) or node.seat in state.stranded:
        return False
    primary = state.followed.get(node.seat)
    return primary is None or is_held(state.nodes[primary].view)


def _rolling_shard(shard: Shard, primary: Seat, state: ClusterState, outdated: Collection[Seat]) -> RollingShard:
    """Outdated replicas restart before the failover, so most of their present flaws do not count."""
    views = {seat: state.nodes[seat].view for seat in shard.members}
    candidates = []
    for seat in possible_successors([seat for seat in shard.members if seat != primary], state.differing):
        judge = Candidate.after_restart if seat in outdated else Candidate.of
        candidates.append(judge(seat, views[seat], views[primary]))
    best = successor(candidates, engine_ranks(primary, shard.members, views, state.upgraded))
    return RollingShard(shard.members, primary, best.seat if best is not None else None)


def _hazards_without_replica(primary: Seat, state: ClusterState, settings: Sequence[Phase]) -> Iterator[Hazard]:
    view = state.nodes[primary].view
    slots = len(state.nodes[primary].slots)
    key_loss = f"{primary} keeps nothing on disk and has no replica: its {view.keys:,} keys are lost by a restart"
    return hazards_without_successor(
        primary.name,
        view,
        outage=f"{primary} must be restarted and has no replica: its {slots:,} slots ({view.keys:,} keys) are not "
        "served until it has loaded its data",
        key_loss="" if primary in state.unmanaged else key_loss,
        storage_loss=state.storage_losses.get(primary, ""),
        way_out=LEAVE_RUNNING,
        new_settings=planned_settings(primary, settings),
    )


def _limit(state: ClusterState, nodes: tuple[Seat, ...]) -> float:
    """Seconds for the nodes to stop, load their data and catch up."""
    return restart_limit(max(state.nodes[seat].view.memory_used for seat in nodes)) + len(state.nodes)


def _require_memory(shards: Sequence[RollingShard], state: ClusterState, outdated: Collection[Seat]) -> None:
    """Refuse if a primary's host lacks the memory to send a full copy, which a restarted replica may need."""
    for shard in shards:
        view = state.nodes[shard.primary].view
        if view.keys and len(shard.members) > 1 and any(seat in outdated for seat in shard.members):
            require_sync_memory(shard.primary, view.memory_used, state.memory.get(shard.primary, 0))


def write_pause_hazards(topology: Topology, state: ClusterState, restarted: Collection[Seat]) -> Iterator[Hazard]:
    """One hazard for all shards that have only as many replicas as `min-replicas-to-write` needs."""
    paused = {s.name: s for s in topology.shards if _wanted(topology, state, s.primary) == len(s.members) - 1 > 0}
    restarts = [node for shard in paused.values() for node in shard.members if node in restarted]
    if restarts:
        names = [name for name, shard in paused.items() if {*shard.members} & {*restarts}]
        who = f"{count(len(names), 'shard')} with as many replicas as min-replicas-to-write asks for: each"
        yield write_pause_hazard(", ".join(names), who, [resync_of(node, state) for node in restarts])


def _wanted(topology: Topology, state: ClusterState, node: Seat) -> int:
    """The server's `min-replicas-to-write` at the time of the restart. Changed settings are applied before."""
    view = state.nodes[node].view
    known = table_of(view)
    changed = {known.canonical(name): value for name, value in topology.settings} if known is not None else {}
    return replicas_to_write({**view.settings, **changed})
