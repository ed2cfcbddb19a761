"""Plans how primaries hand over that can't write to their disks, and are about to be killed. Pure.

Such a server exits as soon as it has to save `nodes.conf`, even for a vote. So only the other primaries count for the
majority, and all failovers are in one phase.
"""

from __future__ import annotations

from collections.abc import Collection

from shardwright.members.replication.hand_over import Candidate, hand_over_before_kill, stranded, successor
from shardwright.members.replication.older_replicas import engine_ranks
from shardwright.model.plan import Failover, Hazard, Phase, Plan, Until
from shardwright.model.seat import Seat
from shardwright.modes.cluster.shard_copies import leading_nodes, live_copies
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology

LIMIT = 120.0
"""Seconds for the failovers. A Redis replica repeats a lost election only after four node timeouts."""


def plan_before_kill(topology: Topology, state: ClusterState, failing: Collection[Seat]) -> Plan:
    """See `Maintenance.plan_before_kill`. Of equally good replicas, the one with the most writes takes over."""
    views, primaries = state.views, leading_nodes(topology, state)
    votes = sum(seat not in failing and not views[seat].failing for seat in primaries.values())
    shards = len(topology.shards)
    steps: list[Failover] = []
    hazards: list[Hazard] = []
    for shard, in_sync in zip(topology.shards, live_copies(topology, state), strict=True):
        primary = primaries.get(shard.name)
        if primary is None:
            why = f"no primary of {shard.name} answers"
            hazards += [stranded(seat, why) for seat in shard.members if seat in failing]
            continue
        if primary not in failing:
            continue
        candidates = [
            Candidate.of(seat, views[seat], views[primary], state.differing.get(seat))
            for seat in in_sync
            if seat not in failing
        ]
        by_engine = engine_ranks(primary, shard.members, views)
        ranks = {seat: (*by_engine(seat), -views[seat].offset) for seat in in_sync}
        outcome = hand_over_before_kill(primary, successor(candidates, ranks.__getitem__))
        if isinstance(outcome, Hazard):
            hazards.append(outcome)
        elif votes <= shards // 2:
            hazards.append(stranded(primary, f"only {votes} of {shards} primaries can vote for its replica"))
        else:
            steps.append(outcome)
    phases = (Phase("hand over", tuple(steps), Until.HANDED_OVER, LIMIT),) if steps else ()
    return Plan(phases, tuple(hazards))
