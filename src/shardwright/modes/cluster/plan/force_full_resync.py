"""Forces a full copy for primaries without keys that become replicas, if they would otherwise resync partially.

A primary can lose its last slots to two nodes at once: its successor and the target of a move. It then deletes the keys
of those slots, but does not replicate this deletion, so its replication history still matches its successor's. As a
replica of that node, it would resync partially: it would report that it is up to date, but have no keys. After the next
failover, the data would be lost.

So its history is changed first, by a write that touches no key and that the successor does not have.

It may also have become a replica of the target, which took its last slot. A replica accepts no write. So the plan waits
until it has copied the target, which replaces its history.
"""

from __future__ import annotations

from collections.abc import Iterable

from shardwright.model.plan import ForceFullResync, Phase, Replicate, Until, steps_of
from shardwright.modes.cluster.plan.form import copy_seconds
from shardwright.modes.cluster.replication_histories import awaits_other_history, would_resync_partially
from shardwright.modes.cluster.state import ClusterState


def force_full_resync_phase(state: ClusterState, following: Iterable[Phase | None]) -> Phase | None:
    """The phase before `following`, for new replicas that need a full copy but would resync partially."""
    replicates = [step for step in steps_of(following) if isinstance(step, Replicate)]
    if any(awaits_other_history(state.nodes[s.node], state) for s in replicates):
        return Phase("wait for a full copy", (), Until.COPIED, 60.0 + copy_seconds(state))
    steps = tuple(
        ForceFullResync(s.node, s.primary)
        for s in replicates
        if would_resync_partially(state.nodes[s.node], state.nodes[s.primary])
    )
    return Phase("force full copies", steps, Until.RESYNC_FORCED, 20.0) if steps else None
