"""A planned failover: who becomes the next primary, and the phases for that. Pure.

Sentinels choose the replica with the lowest priority, and read priorities every 10 seconds. So the next primary first
gets a low priority, and its normal one back at the end.
"""

from __future__ import annotations

import math
from collections.abc import Collection

from shardwright.members.replication.clocks import with_clock_hazards
from shardwright.members.replication.hand_over import Candidate, successor
from shardwright.members.replication.older_replicas import engine_ranks
from shardwright.members.replication.recopy import possible_successors
from shardwright.model.plan import Aim, Configure, Failover, Phase, Plan, Until
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import EndFailover, Monitor
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import PRIORITY, Topology
from shardwright.server.temporary_settings import PREFERRED_REPLICA

PREFERRED = PREFERRED_REPLICA.value
"""The priority that the next primary gets for the failover."""
PREFER_LIMIT = 45.0
"""Time limit in seconds until Sentinels know a new priority. They read priorities every 10 s."""
SETTLE_LIMIT = 30.0


def leading_sentinel(topology: Topology) -> Seat:
    """The Sentinel that gets the failover command.

    It is the last one, because clients ask it last. In SENTINEL MASTERS, the leader of a failover lists the old
    primary a second longer than the others.
    """
    return topology.sentinels[-1]


def next_primary(
    topology: Topology, state: State, primary: Seat, restarted: Collection[Seat] = (), among: Collection[Seat] = ()
) -> Seat:
    """The server that replaces `primary`, after the `restarted` servers are back. `among` limits the choice.

    The one that the user chose comes first, then one that has the low priority from an earlier phase or run.
    """
    replicas = {seat: state.servers[seat] for seat in among or topology.nodes if seat != primary}
    if topology.asked_primary in replicas:
        return topology.asked_primary
    possible = possible_successors(replicas, state.differing)
    preferred = [seat for seat in possible if replicas[seat].settings.get(PRIORITY) == PREFERRED]
    candidates = []
    for seat in preferred or possible:
        judge = Candidate.after_restart if seat in restarted else Candidate.of
        candidates.append(judge(seat, replicas[seat], state.servers[primary]))
    best = successor(candidates, engine_ranks(primary, topology.nodes, state.servers, state.upgraded))
    assert best is not None, "Sentinels watch at least one replica"
    return best.seat


def is_preferred(seat: Seat, topology: Topology, state: State) -> bool:
    """Whether the Sentinel that gets the failover command knows this server as the one with the lowest priority."""
    watch = state.sentinels[leading_sentinel(topology)].watch
    if watch is None or state.servers[seat].at not in watch.replicas:
        return False
    at = state.servers[seat].at
    rivals = [known.priority for other, known in watch.replicas.items() if other != at and known.priority]
    return not watch.replicas[at].lost and 0 < watch.replicas[at].priority < min(rivals, default=math.inf)


def switchover_phases(topology: Topology, state: State, primary: Seat, heir: Seat) -> tuple[Phase, ...]:
    """Make `heir` the primary, then restore its priority."""
    usual = dict(topology.settings)[PRIORITY]
    prefer = PREFERRED_REPLICA.step(heir)
    ready = state.servers[heir].settings.get(PRIORITY) == PREFERRED and is_preferred(heir, topology, state)
    return (
        *(() if ready else (Phase("prefer the next primary", (prefer,), Until.CONFIGURED, PREFER_LIMIT),)),
        Phase("fail over", (Failover(heir, primary),), Until.FAILED_OVER, _limit(topology)),
        Phase("settle", (Configure(heir, PRIORITY, usual),), Until.CONFIGURED, SETTLE_LIMIT, aim=Aim.SET_SETTINGS),
    )


def with_early_expiry(plan: Plan, state: State) -> Plan:
    """See `with_clock_hazards`. While Sentinels have lost the primary, that question waits until they watch it again."""
    is_repair = state.primary is None and any(isinstance(step, Monitor) for step in plan.steps)
    return plan if is_repair else with_clock_hazards(plan, state.servers)


def cleanup_phase(state: State, primary: Seat) -> Phase:
    """End what interrupted failovers have left. The servers that stay must follow `primary` before this phase."""
    steps = []
    for seat, view in state.servers.items():
        # Without its pause, a second primary would acknowledge the writes that wait.
        is_second_primary = seat.leaving and view.primary is None and seat != primary
        if view.banned and not is_second_primary:
            steps.append(EndFailover(seat, view.banned))
    return Phase("end the failover", tuple(steps), Until.DETACHED, SETTLE_LIMIT)


def _limit(topology: Topology) -> float:
    """Time limit in seconds for the failover, until all replicas follow the new primary."""
    return 60.0 + 2 * int(dict(topology.options)["failover-timeout"]) / 1000
