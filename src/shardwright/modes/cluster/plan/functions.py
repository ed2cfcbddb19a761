"""Copies functions to new primaries before they get slots, so that clients find the same functions everywhere.

Only libraries that are the same on all slot owners are copied. If they differ, no rule can tell which one is right, and
an existing library is never overwritten. `verify` reports the difference.
"""

from __future__ import annotations

from shardwright.model.plan import AddSlots, CopyFunctions, Phase, Until
from shardwright.model.slot_steps import MigrateSlots
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.state import ClusterState


def functions_phase(state: ClusterState, move: Phase | None) -> Phase | None:
    """Copy missing libraries to the nodes that get their first slots in `move`, from others or from a lost shard."""
    owners = {seat: node.view for seat, node in sorted(state.nodes.items()) if node.role is Role.PRIMARY and node.slots}
    if move is None or not owners:
        return None
    source = next(iter(owners))
    common = set(owners[source].functions.items()).intersection(*(view.functions.items() for view in owners.values()))
    targets = {step.target for step in move.steps if isinstance(step, MigrateSlots)}
    targets |= {step.node for step in move.steps if isinstance(step, AddSlots)}
    steps = []
    for target in sorted(targets - owners.keys()):
        missing = tuple(sorted(name for name, _ in common if name not in state.nodes[target].view.functions))
        if missing:
            steps.append(CopyFunctions(target, source, missing))
    return Phase("copy functions", tuple(steps), Until.LOADED, 30.0) if steps else None
