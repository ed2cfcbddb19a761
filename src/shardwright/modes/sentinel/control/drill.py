"""`drill`: break the primary's server, host or zone under a writer, repair it, move the primary back, and verify.

The server is repaired even if the drill fails.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import closing
from dataclasses import replace

from shardwright.errors import ShardwrightError
from shardwright.members.drills.control.write_accounting import MemberClient, Writer
from shardwright.members.drills.control.writers import (
    PREFIX,
    STEP_TRIPS,
    TTL,
    break_and_repair,
    call_seconds,
    read_back,
)
from shardwright.members.drills.findings import drill_findings, require_healthy
from shardwright.members.replication.clocks import refuse_drill_with_skew
from shardwright.members.replication.control.await_saved import await_saved_for_proof
from shardwright.members.replication.control.distance import distance
from shardwright.members.replication.older_replicas import refuse_stranding_drill
from shardwright.members.run_context import RunContext
from shardwright.model.drill import DrillOutcome, DrillTarget
from shardwright.model.report import Finding, Report
from shardwright.modes.mode import DrillOrder
from shardwright.modes.sentinel.control.converge import await_whole, converge
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.drill import choose
from shardwright.modes.sentinel.state import State
from shardwright.modes.sentinel.topology import Topology

Prove = Callable[[State, Iterable[Finding]], Report]
"""Makes the report on a state. Takes findings from elsewhere as its second argument."""


def drill(topology: Topology, context: RunContext, order: DrillOrder, prove: Prove) -> Report:
    """Verify, break something, repair it, and verify again.

    Raises:
        PlanError: ``drill-not-whole``, ``engine-older``, or an error of `choose`. Raised before anything is broken.
        ApplyError: the fault could not be caused, or not be repaired.
    """
    state = observe(topology, context.transport)
    if await_saved_for_proof(state.servers, context):
        state = observe(topology, context.transport)
    require_healthy(prove(state, ()).findings)
    target = choose(order.kind, order.name, topology, state)
    refuse_stranding_drill(target.nodes, target.nodes[0], state.servers)
    refuse_drill_with_skew(target.nodes, target.nodes[0], state.servers)
    try:
        outcome = _run(topology, context, order, target)
        back = converge(replace(topology, asked_primary=target.nodes[0]), replace(context, supervisor=None))
    except ShardwrightError as error:
        error.done = context.record.words
        raise
    return prove(back.state, drill_findings(outcome))


def _run(topology: Topology, context: RunContext, order: DrillOrder, target: DrillTarget) -> DrillOutcome:
    name, primary = topology.primary_name, target.nodes[0]
    down_after, limit = _times(topology)
    members = sorted(topology.nodes, key=lambda seat: seat != primary)
    round_trip = distance(members, context.transport, context.clock)
    with closing(order.transport()) as transport:
        client = MemberClient(transport, members, context.clock, ttl=TTL, timeout=call_seconds(round_trip))
        writer = Writer(client, f"{PREFIX}{order.run}")
        recovery = break_and_repair(
            target,
            order.fault(target, limit),
            {name: writer},
            order.load,
            context,
            limit,
            lambda: await_whole("drill", limit, topology, context),
            round_trip,
        )
    leading = observe(topology, context.transport).primary
    told, left = read_back(name, writer, leading, context.transport, recovery.struck)
    return DrillOutcome(
        target,
        (told,),
        down_after,
        order.interval + STEP_TRIPS * round_trip,
        recovery.served_after,
        recovery.whole_after,
        recovery.lacking,
        ((name, primary.name, leading.name),) if leading not in (None, primary) else (),
        left,
    )


def _times(topology: Topology) -> tuple[float, float]:
    """How long Sentinels wait before they consider the primary down, and the longest time for a failover, in seconds.

    The second value allows for one failed election.
    """
    options = dict(topology.options)
    down_after, timeout = (int(options[name]) / 1000 for name in ("down-after-milliseconds", "failover-timeout"))
    return down_after, 30.0 + 2 * down_after + 3 * timeout
