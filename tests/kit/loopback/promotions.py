"""What a deploy does for shards without a primary, for tests that have servers but no hosts."""

from __future__ import annotations

import time

from shardwright.members.replication.recovery import recover
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.observation.survey import survey
from shardwright.modes.cluster.control.outages.promotion import promote


def promote_newest(topology, transport, clock) -> dict[str, bool]:
    """Promote each replica that the rule names. Returns their names, and whether each would need a consent."""
    context = RunContext(transport, clock)
    recoveries = [recover(shard) for shard in survey(topology, context, lambda _: {}, time.time())]
    due = [recovery for recovery in recoveries if recovery.successor]
    for recovery in due:
        promote(topology, context, recovery.successor.seat, deposes=recovery.shard.primary.running)
    return {recovery.successor.name: bool(recovery.hazards) for recovery in due}
