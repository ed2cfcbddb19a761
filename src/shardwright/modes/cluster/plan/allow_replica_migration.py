"""Sets `cluster-allow-replica-migration yes` on primaries that are giving slots away.

So they follow the new primary after a failover.

Deploys set `cluster-allow-replica-migration no`, so that servers do not move replicas by themselves. With `no`, a Redis
primary follows its successor after a failover only if that claims exactly the slots that the old primary owned. During
a move, the target may take some of these slots at the same moment. Then the old primary stays a primary and
deletes the keys of the slots that it lost, or crashes (Redis 8.0). With `yes`, it follows the node that takes its last
slot. So sources run with `yes` during a move.

Sources that give away all slots keep `no`: the node that takes their last slot is not a successor, and they would copy all
its data. Newer Valkey versions always follow within the shard. Servers that only stay to redirect clients get `no`, too:
somebody else made them, and the default of the engines is `yes`.

If `cluster.yml` says `yes`, as it does for adopted clusters, all other servers get `no` during a move. A target may have no
replica until its source is empty. The replica of another shard would move to it by itself, and could not be sent back.

A source that has followed the target gets `no` back at once. With `yes`, it would move to its successor after five seconds,
and resync without the keys that it has deleted (see `force_full_resync`).
"""

from __future__ import annotations

from collections.abc import Collection

from shardwright.engines.product import Capability
from shardwright.model.plan import Phase, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import FinishSlot, MigrateSlots
from shardwright.model.slots import SlotSet
from shardwright.modes.cluster.replication_histories import awaits_other_history
from shardwright.modes.cluster.server_features import supports
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.temporary_settings import REPLICA_MIGRATION

SETTING = REPLICA_MIGRATION.name


def allow_replica_migration_phase(
    topology: Topology, state: ClusterState, moving: Collection[Phase | None]
) -> Phase | None:
    """The phase before `moving`.

    It changes the setting on nodes that give away some of their slots, but not all, and on those that must not move by
    themselves.
    """
    given: dict[Seat, SlotSet] = {}
    for step in steps_of(moving):
        if isinstance(step, FinishSlot):
            given[step.node] = given.get(step.node, SlotSet()) | SlotSet.of(step.slot)
        elif isinstance(step, MigrateSlots):
            given[step.node] = given.get(step.node, SlotSet()) | step.slots
    sources = [seat for seat, slots in sorted(given.items()) if _would_stay_primary(state.nodes[seat], slots)]
    migrates = dict(topology.settings).get(SETTING) == "yes"
    others = (n for n in state.nodes.values() if n.seat.redirects or (migrates and n.seat not in sources))
    pinned = {n.seat for n in others if any(moving)}
    steps = tuple(
        REPLICA_MIGRATION.step(seat, "no")
        for seat, node in state.nodes.items()
        if (seat in pinned or awaits_other_history(node, state)) and node.view.settings.get(SETTING) == "yes"
    )
    steps += tuple(
        REPLICA_MIGRATION.step(source, "yes")
        for source in sources
        if state.nodes[source].view.settings.get(SETTING) == "no"
    )
    return Phase("allow replica migration", steps, Until.CONFIGURED, 30.0) if steps else None


def _would_stay_primary(source: NodeState, given: SlotSet) -> bool:
    """Whether a source that keeps some slots would not follow its successor with `no`."""
    return bool(source.slots - given) and not supports(source.view, Capability.FOLLOWS_IN_SHARD)
