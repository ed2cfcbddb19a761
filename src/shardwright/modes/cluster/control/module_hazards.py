"""`with_module_hazards`: what the slot moves of a plan cost the modules. Only the servers know it, not the planner."""

from __future__ import annotations

from dataclasses import replace

from shardwright.model.plan import Plan
from shardwright.modes.cluster.control.search_indexes import index_hazards
from shardwright.modes.cluster.control.time_series import rule_hazards
from shardwright.modes.cluster.state import ClusterState
from shardwright.ports import Transport


def with_module_hazards(plan: Plan, state: ClusterState, transport: Transport) -> Plan:
    """The plan, with a hazard for the search indexes and the rules of time series that its moves would lose.

    Raises:
        PlanError: ``index-not-movable``.
        ObservationError: ``command-unanswered``.
    """
    hazards = (*index_hazards(plan, state, transport), *rule_hazards(plan, state, transport))
    return replace(plan, hazards=(*plan.hazards, *hazards))
