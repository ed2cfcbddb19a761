"""`with_move_hazards`: the harm of a plan's slot moves that depends on the data. Only the servers know it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from shardwright.engines.known_modules import OLD_INDEX, OLD_SEARCH, SEARCH, SEARCH_ASKS_ALL_SHARDS
from shardwright.errors import PlanError
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.module_data import find_key, require_indexes_of
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard, Plan, Step
from shardwright.model.seat import Seat
from shardwright.model.server_modules import SearchIndexes
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.wording import key_text
from shardwright.modes.cluster.control.migration.large_keys import large_key_hazards
from shardwright.modes.cluster.control.migration.time_series import rule_hazards
from shardwright.modes.cluster.observation import NodeView
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.ports import Transport
from shardwright.server.modules import lacked_indexes, loaded_module


def with_move_hazards(plan: Plan, topology: Topology, state: ClusterState, context: RunContext) -> Plan:
    """The plan, with a hazard for the indexes and rules of modules that its moves would lose, and for huge keys.

    Raises:
        PlanError: ``index-not-movable``.
        ObservationError: ``command-unanswered``.
    """
    hazards = (
        *index_hazards(plan.steps, state, context.transport),
        *rule_hazards(plan, state, context.transport),
        *large_key_hazards(plan, topology, state, context),
    )
    return replace(plan, hazards=(*plan.hazards, *hazards))


def index_hazards(steps: Iterable[Step], state: ClusterState, transport: Transport) -> Iterator[Hazard]:
    """A hazard for each server that gets slots without the search indexes of their source.

    A move by key does not take along the indexes that a server keeps beside its keys. An atomic import does.
    RediSearch 1 keeps each index in keys of many slots, which it reads on one server.

    Raises:
        PlanError: ``index-not-movable``.
        ObservationError: ``command-unanswered``.
    """
    moves = [step for step in steps if isinstance(step, MigrateSlots)]
    giving = {move.node for move in moves}
    sources = {seat: view for seat, view in state.views.items() if seat in giving}
    if key := find_key(_having(OLD_SEARCH, sources), {OLD_INDEX}, transport, only=True):
        text = (
            f"no slot is moved: {key.seat} has the index {key_text(key.name)} of RediSearch 1, which a move would tear"
        )
        hint = "drop the index (FT.DROP), deploy, and build it again; or keep the shards as they are"
        raise PlanError("index-not-movable", text, hint=hint)
    if not _having(SEARCH, sources):
        return
    # A server that is still to be installed has no process, and no index.
    indexes = {seat: SearchIndexes() for move in moves for seat in (move.node, move.target)}
    indexes |= require_indexes_of([seat for seat in indexes if not state.nodes[seat].view.is_expected], transport)
    # Atomic moves come first. One brings the indexes, but only to a target that has none: see `ArrivingIndexes`.
    for move in moves:
        if move.imported and not indexes[move.target].count:
            indexes[move.target] = indexes[move.node]
    texts: dict[Seat, str] = {}
    for move in moves:
        lacked = lacked_indexes(indexes[move.target], indexes[move.node])
        if lacked and move.target not in texts:
            texts[move.target] = (
                f"{move.target} lacks {lacked} of {move.node}. The slots move key by key, which brings no index along: "
                f"{_harm(sources[move.node])}, until you create it again"
            )
    for target, text in texts.items():
        yield Hazard(HazardKind.LOSES_INDEXES, str(target), text)


def _harm(source: NodeView) -> str:
    """What queries do while a shard lacks their index."""
    module = loaded_module(source.modules, SEARCH)
    if source.product == "redis" and module is not None and module.version >= SEARCH_ASKS_ALL_SHARDS:
        return "each query of such an index fails, on all shards"
    return "queries of such an index fail there, and miss the moved keys elsewhere"


def _having(name: str, views: dict[Seat, NodeView]) -> dict[Seat, NodeView]:
    return {seat: view for seat, view in views.items() if loaded_module(view.modules, name)}
