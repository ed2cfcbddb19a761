"""Gives primaries in a resync loop the buffers of `cluster.yml`, before any phase waits for their replicas."""

from __future__ import annotations

from dataclasses import replace

from shardwright.members.settings.setting_trials import buffer_steps
from shardwright.model.plan import Configure, Phase, Until
from shardwright.modes.cluster.merge_views import with_views
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology


def buffers_phase(topology: Topology, state: ClusterState) -> tuple[Phase | None, ClusterState]:
    """The phase, if one is needed, and the state after it."""
    steps: list[Configure] = []
    for seat in topology.nodes:
        primary = state.nodes[seat]
        if primary.view.load.full_copies > 1:
            steps += buffer_steps(topology, seat, primary.view, state.replicas_of(primary))
    steps = [step for step in steps if (step.node, step.setting) not in state.refused]
    if not steps:
        return None, state
    views = state.views
    for step in steps:
        view = views[step.node]
        views[step.node] = replace(view, settings={**view.settings, step.setting: step.value})
    after = replace(with_views(state, views), differing=state.differing, unmanaged=state.unmanaged)
    return Phase("end the resync loop", tuple(steps), Until.CONFIGURED, 30.0), after
