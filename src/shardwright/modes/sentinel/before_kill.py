"""Plans how a primary hands over that can't write to its disk, and is about to be killed. Pure."""

from __future__ import annotations

from collections.abc import Collection

from shardwright.members.replication.hand_over import Candidate, hand_over_before_kill, stranded, successor
from shardwright.members.replication.older_replicas import engine_ranks
from shardwright.model.plan import Hazard, Plan
from shardwright.model.seat import Seat
from shardwright.modes.sentinel.state import State, unsettled
from shardwright.modes.sentinel.switchover import switchover_phases
from shardwright.modes.sentinel.topology import Topology


def plan_before_kill(topology: Topology, state: State, failing: Collection[Seat]) -> Plan:
    """See `Maintenance.plan_before_kill`."""
    primary, killed = state.primary, [seat for seat in topology.nodes if seat in failing]
    if topology.standalone:
        return Plan((), tuple(map(stranded, killed)))
    if primary is None or unsettled(state):
        why = unsettled(state) or "the Sentinels name no primary that answers"
        return Plan((), tuple(stranded(seat, why) for seat in killed))
    if primary not in failing:
        return Plan()
    if silent := [seat for seat in topology.sentinels if seat not in state.sentinels]:
        return Plan((), (stranded(primary, f"{silent[0]} does not answer"),))
    primary_view = state.servers[primary]
    candidates = [
        Candidate.of(seat, view, primary_view, state.differing.get(seat))
        for seat, view in state.servers.items()
        if view.primary == primary_view.at and seat not in failing
    ]
    best = successor(candidates, engine_ranks(primary, topology.nodes, state.servers))
    outcome = hand_over_before_kill(primary, best)
    if isinstance(outcome, Hazard):
        return Plan((), (outcome,))
    return Plan(switchover_phases(topology, state, primary, outcome.node))
