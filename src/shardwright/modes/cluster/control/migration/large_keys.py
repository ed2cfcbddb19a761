"""The size from which a key is too large for MIGRATE, which blocks both nodes until the key has arrived."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from shardwright.engines.known_modules import SEARCH
from shardwright.engines.product import Capability
from shardwright.members.replication.control.distance import far_servers
from shardwright.members.replication.control.large_keys import (
    LargeKey,
    SizeLimit,
    keys_of_at_least,
    large_key_findings,
)
from shardwright.members.run_context import RunContext
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Plan
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots, leaving_slots
from shardwright.model.slots import slot_of
from shardwright.model.wording import size
from shardwright.modes.cluster.control.migration.migrate_errors import MIGRATE_MS, PATIENT_SHARE
from shardwright.modes.cluster.election_times import node_timeout
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.rates import BY_KEY, ELEMENTS_BY_KEY
from shardwright.modes.cluster.server_features import can_import_slots, moves_atomically, supports
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.modules import loaded_module

_LEAST_ELEMENT = 32
"""Bytes of memory that an element of a large hash or set takes at least."""


def large_keys(topology: Topology, state: ClusterState, context: RunContext) -> Iterator[Finding]:
    """See `large_key_findings`."""
    primaries = {seat: node.view for seat, node in state.nodes.items() if node.role is Role.PRIMARY and node.slots}
    limit = _move_limit(topology)
    importing = can_import_slots(state.views.values())
    limits = {seat: limit for seat, view in primaries.items() if not importing and not moves_atomically(view, topology)}
    loads = {seat: view.load for seat, view in primaries.items()}
    return large_key_findings(topology.name, loads, limits, context.transport, context.progress, deep=context.deep)


def large_key_hazards(plan: Plan, topology: Topology, state: ClusterState, context: RunContext) -> Iterator[Hazard]:
    """A hazard for each source whose move by key may outlast MIGRATE's limit. It names no key: names may be private."""
    moves = [step for step in plan.steps if isinstance(step, MigrateSlots)]
    # With search indexes, an atomic move goes on key by key.
    searching = {move.node for move in moves if loaded_module(state.nodes[move.node].view.modules, SEARCH)}
    leaving = leaving_slots(move for move in moves if not move.atomic or move.node in searching)
    limit = _move_limit(topology).bytes / BY_KEY.bytes
    harm = f"above {limit:.1f} s it can cause failovers, and leave the key on both"
    failures = _search([seat for seat in leaving if seat not in context.large_keys], limit, state, context)
    for seat, slots in leaving.items():
        if seat in failures:
            text = (
                f"{seat} gives away slots, but could not be searched for huge keys ({failures[seat]}). The move of one "
                f"blocks two nodes; {harm}"
            )
            way_out = "run again when the server answers SCAN and MEMORY USAGE"
            yield Hazard(HazardKind.PAUSES_WRITES, f"keys of {seat}", text, way_out=way_out)
            continue
        key = max((key for key in context.large_keys[seat] if slot_of(key.name) in slots), key=_seconds, default=None)
        if key is None or _seconds(key) < limit:
            continue
        slot = slot_of(key.name)
        text = (
            f"{seat} gives away slot {slot}, which has a {key.kind} of about {size(key.memory)}. Its move may block "
            f"two nodes for {_seconds(key):.1f} s; {harm}"
        )
        where = f"{seat} -n {key.database}" if key.database else seat.name
        way_out = f"split or delete it first; to see its name:  shardwright cli {ENVIRONMENT} {where} --memkeys"
        yield Hazard(HazardKind.PAUSES_WRITES, f"slot {slot}", text, way_out=way_out)


def _search(sources: Sequence[Seat], seconds: float, state: ClusterState, context: RunContext) -> dict[Seat, str]:
    """Note the keys that may take so long in `context.large_keys`. Returns the sources where that failed, and why."""
    slowest_byte = 1 / BY_KEY.bytes + 1 / (ELEMENTS_BY_KEY * _LEAST_ELEMENT)
    least_bytes = int(seconds / slowest_byte)
    loads = {seat: state.nodes[seat].view.load for seat in sources}
    filled = [seat for seat in sources if loads[seat].memory >= least_bytes]
    far = {}
    for seat in far_servers(filled, context.transport, context.clock):
        node = state.nodes[seat]
        far[seat] = node.slots if supports(node.view, Capability.TABLE_PER_SLOT) else None
    failures = {}
    for seat, result in keys_of_at_least(least_bytes, loads, far, context.transport, context.progress).items():
        if isinstance(result, str):
            failures[seat] = result
        else:
            context.large_keys[seat] = result
    return failures


def _seconds(key: LargeKey) -> float:
    return key.memory / BY_KEY.bytes + key.elements / ELEMENTS_BY_KEY


def _move_limit(topology: Topology) -> SizeLimit:
    """A key must move within the first try, and before the other nodes take its source for failed."""
    first_try, silence = MIGRATE_MS / 1000, PATIENT_SHARE * node_timeout(topology)
    seconds = min(first_try, silence)
    harm = f"a move of its slot may block two nodes for {seconds:g} s or more, and fail"
    return SizeLimit(int(seconds * BY_KEY.bytes), harm, "raise cluster-node-timeout" if silence < first_try else "")
