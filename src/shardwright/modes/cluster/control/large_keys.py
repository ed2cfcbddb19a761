"""The size from which a key is too large for MIGRATE, which blocks both nodes until the key has arrived."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Hazard, Plan
from shardwright.model.progress import Progress
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.model.slot_steps import MigrateSlots
from shardwright.model.slots import SlotSet, slot_of
from shardwright.model.wire import Command, Silence
from shardwright.model.wording import size
from shardwright.modes.cluster.control.migrate_errors import MIGRATE_MS, PATIENT_SHARE
from shardwright.modes.cluster.election_times import node_timeout
from shardwright.modes.cluster.observation import Role
from shardwright.modes.cluster.rates import BY_KEY
from shardwright.modes.cluster.server_features import can_import_slots, moves_atomically
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.replication.control.large_keys import (
    TIMEOUT,
    LargeKey,
    SizeLimit,
    keys_of_at_least,
    large_key_findings,
)
from shardwright.modes.run_context import RunContext
from shardwright.ports import Transport
from shardwright.server.databases import in_database, without_select

ELEMENTS_PER_SECOND = 500_000
"""A cautious guess for types that the target builds, and the source frees, element by element."""
_LENGTH = {"hash": "HLEN", "set": "SCARD", "zset": "ZCARD"}
_LEAST_ELEMENT = 32
"""Bytes of memory that such an element takes at least."""


def large_keys(topology: Topology, state: ClusterState, context: RunContext) -> Iterator[Finding]:
    """See `large_key_findings`."""
    primaries = {seat: node.view for seat, node in state.nodes.items() if node.role is Role.PRIMARY and node.slots}
    limit = _move_limit(topology)
    importing = can_import_slots(state.views.values())
    limits = {seat: limit for seat, view in primaries.items() if not importing and not moves_atomically(view)}
    loads = {seat: view.load for seat, view in primaries.items()}
    return large_key_findings(topology.name, loads, limits, context.transport, context.progress, deep=context.deep)


def large_key_hazards(
    plan: Plan, topology: Topology, state: ClusterState, transport: Transport, progress: Progress
) -> Iterator[Hazard]:
    """A hazard for each source whose move by key would outlast MIGRATE's limit. It names no key: names may be private."""
    leaving: dict[Seat, SlotSet] = {}
    for step in plan.steps:
        if isinstance(step, MigrateSlots) and not step.atomic:
            leaving[step.node] = leaving.get(step.node, SlotSet()) | step.slots
    limit = _move_limit(topology).bytes / BY_KEY.bytes
    slowest_byte = 1 / BY_KEY.bytes + 1 / (ELEMENTS_PER_SECOND * _LEAST_ELEMENT)
    loads = {seat: state.nodes[seat].view.load for seat in leaving}
    for key in keys_of_at_least(int(limit / slowest_byte), loads, transport, progress):
        slot = slot_of(key.name)
        if slot not in leaving.get(key.seat, ()):
            continue
        seconds = key.memory / BY_KEY.bytes + _elements(key, transport) / ELEMENTS_PER_SECOND
        if seconds < limit:
            continue
        del leaving[key.seat]
        text = (
            f"{key.seat} gives away slot {slot}, which has a {key.kind} of about {size(key.memory)}. Its move may block "
            f"two nodes for {seconds:.1f} s; above {limit:.1f} s it can cause failovers, and leave the key on both"
        )
        where = f"{key.seat} -n {key.database}" if key.database else key.seat.name
        way_out = f"split or delete it first; to see its name:  shardwright cli {ENVIRONMENT} {where} --memkeys"
        yield Hazard(HazardKind.PAUSES_WRITES, f"slot {slot}", text, way_out=way_out)


def _elements(key: LargeKey, transport: Transport) -> int:
    if key.kind not in _LENGTH:
        return 0
    commands: list[Command] = [(_LENGTH[key.kind], key.name)]
    request = in_database(key.database, commands) if key.database else commands
    answer = transport.ask({key.seat: request}, timeout=TIMEOUT)[key.seat]
    if key.database:
        answer = without_select(answer)
    if isinstance(answer, Silence) or not isinstance(answer[0], int):
        return key.memory // _LEAST_ELEMENT
    return answer[0]


def _move_limit(topology: Topology) -> SizeLimit:
    """A key must move within the first try, and before the other nodes take its source for failed."""
    first_try, silence = MIGRATE_MS / 1000, PATIENT_SHARE * node_timeout(topology)
    seconds = min(first_try, silence)
    harm = f"a move of its slot may block two nodes for {seconds:g} s or more, and fail"
    return SizeLimit(int(seconds * BY_KEY.bytes), harm, "raise cluster-node-timeout" if silence < first_try else "")
