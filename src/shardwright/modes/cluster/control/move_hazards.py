"""`with_move_hazards`: the harm of a plan's slot moves that depends on the data. Only the servers know it."""

from __future__ import annotations

from dataclasses import replace

from shardwright.model.plan import Plan
from shardwright.modes.cluster.control.large_keys import large_key_hazards
from shardwright.modes.cluster.control.search_indexes import index_hazards
from shardwright.modes.cluster.control.time_series import rule_hazards
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.run_context import RunContext


def with_move_hazards(plan: Plan, topology: Topology, state: ClusterState, context: RunContext) -> Plan:
    """The plan, with a hazard for the indexes and rules of modules that its moves would lose, and for huge keys.

    Raises:
        PlanError: ``index-not-movable``.
        ObservationError: ``command-unanswered``.
    """
    hazards = (
        *index_hazards(plan, state, context.transport),
        *rule_hazards(plan, state, context.transport),
        *large_key_hazards(plan, topology, state, context),
    )
    return replace(plan, hazards=(*plan.hazards, *hazards))
