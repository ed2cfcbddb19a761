"""`drill`: causes a fault while clients write, repairs it, counts lost writes, and verifies the cluster again.

`ports.Fault` causes and repairs the fault, and `ports.Load` runs the writers; this module decides the order. The fault
is repaired even if the drill fails. The writers' keys have a reserved prefix and a TTL, are in one slot of each shard,
and are deleted at the end.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from shardwright.errors import ShardwrightError
from shardwright.members.drills.control.write_accounting import Client, Writer
from shardwright.members.drills.control.writers import PREFIX, STEP_TRIPS, break_and_repair, read_back
from shardwright.members.drills.findings import drill_findings, require_healthy
from shardwright.members.replication.clocks import refuse_drill_with_skew
from shardwright.members.replication.control.await_saved import await_saved, await_saved_for_proof
from shardwright.members.replication.older_replicas import refuse_stranding_drill
from shardwright.members.run_context import RunContext
from shardwright.model.drill import DrillKind, DrillOutcome, DrillTarget, ShardWrites
from shardwright.model.plan import Failover, Phase, Until
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.canary_keys import key_for_slots
from shardwright.modes.cluster.control.migration.time_series import refresh_time_series
from shardwright.modes.cluster.control.observation.observe import read_fitted_state, read_state
from shardwright.modes.cluster.control.phases.apply import PhaseSender
from shardwright.modes.cluster.control.phases.elections import Elections
from shardwright.modes.cluster.control.phases.wait import PhaseWait
from shardwright.modes.cluster.control.proof import RunResult, prove
from shardwright.modes.cluster.control.run import wait_until_whole
from shardwright.modes.cluster.drill import choose
from shardwright.modes.cluster.election_times import failover_limit, node_timeout
from shardwright.modes.cluster.shard_copies import leading_nodes, primary_of
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Shard, Topology
from shardwright.ports import Fault, Load


@dataclass(frozen=True, slots=True)
class Drill:
    """The fault to cause, and the tools for it.

    Attributes:
        kind: the kind of fault.
        name: the name of the target; if empty, the drill chooses one.
        fault: makes the object that causes and repairs the fault. Its second argument is the seconds after which the
            fault must repair itself.
        load: runs the writers.
        client: makes the client for one shard from its members, primary first.
        interval: seconds between two writes to one shard, for the report.
        run: part of all key names, so that two drills never use the same keys.
        round_trip: the `distance` of the servers.
    """

    kind: DrillKind
    name: str
    fault: Callable[[DrillTarget, float], Fault]
    load: Load
    client: Callable[[Sequence[Seat]], Client]
    interval: float
    run: str
    round_trip: float = 0.0


def drill(
    topology: Topology,
    context: RunContext,
    order: Drill,
    *,
    canary: bool = True,
    extra_findings: Iterable[Finding] = (),
) -> RunResult:
    """Verify the cluster, cause the fault, repair it, and verify again.

    Raises:
        PlanError: the cluster is not healthy (``drill-not-whole``), `choose` finds no target, or ``engine-older``.
            Nothing was broken.
        ApplyError: the fault could not be caused or repaired.
    """
    try:
        return _drill_and_verify(topology, context, order, canary, tuple(extra_findings))
    except ShardwrightError as error:
        error.done = context.record.words
        raise


def _drill_and_verify(
    topology: Topology, context: RunContext, order: Drill, canary: bool, hosts: Sequence[Finding]
) -> RunResult:
    fitted, state = read_fitted_state(topology, context.transport)
    if await_saved_for_proof(state.views, context):
        fitted, state = read_fitted_state(topology, context.transport)
    require_healthy(prove(fitted, state, context, canary=canary, extra_findings=hosts).findings)
    target = choose(order.kind, order.name, fitted, state)
    leading = leading_nodes(fitted, state)
    for shard in fitted.shards:
        views = {seat: state.nodes[seat].view for seat in shard.members}
        refuse_stranding_drill(target.nodes, leading[shard.name], views)
        refuse_drill_with_skew(target.nodes, leading[shard.name], views)
    outcome = _run(fitted, state, context, order, target)
    fitted, state = read_fitted_state(topology, context.transport)
    if await_saved_for_proof(state.views, context):
        fitted, state = read_fitted_state(topology, context.transport)
    if not outcome.lacking:  # Valkey 9 closes a link for a moment after a MEET, which the last wait may have sent
        state = wait_until_whole(fitted, state, context)
        refresh_time_series(state, context)
    report = prove(fitted, state, context, canary=canary, extra_findings=[*hosts, *drill_findings(outcome)])
    return RunResult(report, phases=context.record.phases)


def served_limit(topology: Topology) -> float:
    """Maximum seconds that a fault lasts if the shards do not accept writes again."""
    return 30.0 + 2 * node_timeout(topology)


def _run(
    topology: Topology, state: ClusterState, context: RunContext, order: Drill, target: DrillTarget
) -> DrillOutcome:
    writers = {shard.name: _writer(shard, state, order) for shard in topology.shards}
    limit = served_limit(topology)
    recovery = break_and_repair(
        target,
        order.fault(target, limit),
        writers,
        order.load,
        context,
        limit,
        lambda: _await_whole(topology, state, context),
        order.round_trip,
    )
    after = read_state(topology, context.transport)
    told, left = _read_back(topology, after, writers, context, recovery.struck)
    before, now = leading_nodes(topology, state), leading_nodes(topology, after)
    moved = [(shard, was, now[shard]) for shard, was in before.items() if now.get(shard, was) != was]
    if not recovery.lacking:
        _restore_primaries(topology, after, context, [(was, led) for _, was, led in moved])
    return DrillOutcome(
        target,
        told,
        node_timeout(topology),
        order.interval + STEP_TRIPS * order.round_trip,
        recovery.served_after,
        recovery.whole_after,
        recovery.lacking,
        tuple((shard, was.name, led.name) for shard, was, led in moved),
        left,
    )


def _writer(shard: Shard, state: ClusterState, order: Drill) -> Writer:
    primary = primary_of(shard, state)
    assert primary is not None, "a whole cluster has a primary in each shard"
    members = sorted(shard.members, key=lambda e: e != primary.seat)
    return Writer(order.client(members), f"{key_for_slots(primary.slots, PREFIX)}:{order.run}")


def _await_whole(topology: Topology, state: ClusterState, context: RunContext) -> str:
    """Wait until the cluster is whole, with all its copies. Returns what is still wrong."""
    phase = Phase("wait for all nodes", (), Until.WHOLE, 90.0 + 2 * node_timeout(topology))
    unmet = PhaseWait(topology, context).wait(phase, state, lambda: False).unmet
    return "; ".join(f"{seat} {lack}" for seat, lack in [*unmet.items()][:3])


def _restore_primaries(
    topology: Topology, state: ClusterState, context: RunContext, moved: Iterable[tuple[Seat, Seat]]
) -> None:
    """Fail over to the former primaries, one after the other. If that fails, the report says what is wrong."""
    for was, leads in moved:
        if was in state.nodes and await_saved({was: state.nodes[was].view}, context):
            continue
        phase = Phase("fail back", (Failover(was, leads),), Until.FAILED_OVER, failover_limit(topology))
        _fail_back(phase, topology, state, context)


def _fail_back(phase: Phase, topology: Topology, state: ClusterState, context: RunContext) -> None:
    context.require_lock()
    elections = Elections(phase, state, context.transport, context.clock, context.progress)
    sending = PhaseSender(phase, state, context)

    def again() -> bool:
        if elections.can_retry():
            sending.send()
        return False

    elections.wait_until_ready()
    sending.send()
    PhaseWait(topology, context).wait(phase, state, again)


def _read_back(
    topology: Topology, state: ClusterState, writers: Mapping[str, Writer], context: RunContext, struck: float
) -> tuple[tuple[ShardWrites, ...], int]:
    """Compare the acknowledged writes with the data.

    Returns the result of each shard, and the number of keys left behind.
    """
    told, left = [], 0
    for shard in topology.shards:
        primary = primary_of(shard, state)
        at = primary.seat if primary is not None else None
        found, kept = read_back(shard.name, writers[shard.name], at, context.transport, struck)
        told.append(found)
        left += kept
    return tuple(told), left
