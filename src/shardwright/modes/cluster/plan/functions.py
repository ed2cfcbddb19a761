"""Copies functions to new primaries before they get slots, so that clients find the same functions everywhere.

Only libraries that are the same on all slot owners are copied. If they differ, no rule can tell which one is right, and
an existing library is never overwritten. `verify` reports the difference.
"""

from __future__ import annotations

from shardwright.model.plan import AddSlots, CopyFunctions, Phase, Until
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.modes.cluster.observation import NodeView, Role
from shardwright.modes.cluster.state import ClusterState, NodeState


def functions_phase(state: ClusterState, move: Phase | None) -> Phase | None:
    """Copy missing libraries to the nodes that get their first slots in `move`, from others or from a lost shard."""
    owners = _owners(state)
    if move is None or not owners:
        return None
    source = next(iter(owners))
    common = _common_libraries(state)
    targets = {step.target for step in move.steps if isinstance(step, MigrateSlots)}
    targets |= {step.node for step in move.steps if isinstance(step, AddSlots)}
    steps = []
    for target in sorted(targets - owners.keys()):
        missing = tuple(sorted(name for name in common if name not in state.nodes[target].view.functions))
        if missing:
            steps.append(CopyFunctions(target, source, missing))
    return Phase("copy functions", tuple(steps), Until.LOADED, 30.0) if steps else None


def has_libraries_of(target: NodeState, source: NodeState, state: ClusterState) -> bool:
    """Whether `target` has all libraries of `source`, with the same code, after `functions_phase`."""
    if not source.view.functions:
        return True
    copied = {} if target.slots else _common_libraries(state)
    return source.view.functions.items() <= {**copied, **target.view.functions}.items()


def _owners(state: ClusterState) -> dict[Seat, NodeView]:
    return {seat: node.view for seat, node in sorted(state.nodes.items()) if node.role is Role.PRIMARY and node.slots}


def _common_libraries(state: ClusterState) -> dict[str, str]:
    """The hashes of the libraries that all slot owners have, by name."""
    libraries = [set(view.functions.items()) for view in _owners(state).values()]
    return dict(set.intersection(*libraries)) if libraries else {}
