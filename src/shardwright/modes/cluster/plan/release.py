"""Lets held servers feed replicas. See `members.replication.held_servers`.

That is safe in every plan, because none is made while a replica has the last copy of a missing primary. Primaries are
released before they get replicas. Replicas stay held until they have their copy, so that none of them counts as one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from shardwright.members.replication.held_servers import COPY_DELAY, as_if_released, is_held
from shardwright.model.plan import Configure, Phase, Replicate, Until, steps_of
from shardwright.model.seat import Seat
from shardwright.model.servers import settings_on
from shardwright.modes.cluster.plan.slot_owners import Assignment
from shardwright.modes.cluster.state import ClusterState, NodeState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.temporary_settings import COPY_AT_ONCE, COPY_ON_REQUEST


def release_phases(
    topology: Topology, state: ClusterState, assignment: Assignment, prepare: Phase | None
) -> tuple[Phase | None, Phase | None]:
    """The phases for primaries and for replicas. They leave out servers whose delay `prepare` sets anyway."""
    forming = {step.node for step in steps_of([prepare]) if isinstance(step, Configure) and step.setting == COPY_DELAY}
    held = [seat for seat in topology.nodes if is_held(state.nodes[seat].view) and seat not in forming]
    primaries = set(assignment.primaries.values())
    early = [step for seat in held if seat in primaries for step in release_steps(topology, state.nodes[seat])]
    late: list[Configure] = []
    for seat in held:
        if seat not in primaries:
            late += release_steps(topology, state.nodes[seat], joins=True)
    return _release("release new primaries", early), _release("release new replicas", late)


def release_steps(topology: Topology, node: NodeState, *, joins: bool = False) -> Iterator[Configure]:
    """Release one server. `joins`: an earlier phase makes it a replica, unless it is one."""
    if COPY_ON_REQUEST.pair in node.view.settings.items() or (joins and _may_feed_later(topology, node)):
        usual = dict(topology.settings).get(COPY_ON_REQUEST.name, COPY_ON_REQUEST.default)
        yield Configure(node.seat, COPY_ON_REQUEST.name, usual)
    yield COPY_AT_ONCE.step(node.seat)


def with_feeding(phase: Phase, topology: Topology, state: ClusterState, held: Collection[Seat]) -> Phase:
    """The phase, in which each `held` server that becomes a replica is also prepared for a takeover.

    The run may end before it has released that replica. A replica without a link feeds nobody anyway, and is not elected.
    """
    joining = [step.node for step in phase.steps if isinstance(step, Replicate) and step.node in held]
    steps = [COPY_ON_REQUEST.step(seat) for seat in joining if _may_feed_later(topology, state.nodes[seat])]
    return replace(phase, steps=(*phase.steps, *steps))


def without_stranded_holds(topology: Topology, state: ClusterState) -> ClusterState:
    """The state in which stranded replicas are `as_if_released`."""
    nodes = dict(state.nodes)
    for seat in state.stranded:
        view = nodes[seat].view
        settings = as_if_released(view.settings, settings_on(topology, seat.host))
        nodes[seat] = replace(nodes[seat], view=replace(view, settings=settings))
    return replace(state, nodes=nodes)


def _may_feed_later(topology: Topology, node: NodeState) -> bool:
    if node.primary_id is not None:
        return False  # its guard releases it, or an earlier phase has prepared it
    # With this factor, it could be elected without its copy. Then only the hold keeps it from emptying the others.
    if any(name.endswith("-validity-factor") and value == "0" for name, value in topology.settings):
        return False
    return node.view.settings.get(COPY_ON_REQUEST.name) == COPY_ON_REQUEST.default


def _release(name: str, steps: Sequence[Configure]) -> Phase | None:
    return Phase(name, tuple(steps), Until.CONFIGURED, 30.0) if steps else None
