"""`hand_over`: a replica takes over from a primary that can't write to its disk, and is about to be killed.

Such a primary can't follow the new one for long. So the phases do not wait until the deployment is complete again.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.model.plan import Plan
from shardwright.model.seat import Seat
from shardwright.modes.replication.consent import require_consent
from shardwright.modes.replication.control.compare_replicas import differing_replicas
from shardwright.modes.replication.stranded_primary import stranded
from shardwright.modes.run_context import RunContext
from shardwright.modes.sentinel.control.carry_out import PhaseRunner
from shardwright.modes.sentinel.control.converge import await_failover_end
from shardwright.modes.sentinel.state import State, unsettled
from shardwright.modes.sentinel.switchover import switchover_phases
from shardwright.modes.sentinel.topology import Topology
from shardwright.modes.settings.control.read_restart_needs import RestartNeeds


def hand_over(topology: Topology, context: RunContext, leaving: Collection[Seat], *, dry: bool) -> Plan:
    """See `Mode.hand_over`. The Sentinels may do it first: a primary that refuses writes also refuses PING."""
    state = await_failover_end(topology, context)
    links = {replica: primary for replica, primary in state.links.items() if primary in leaving}
    made = _plan(topology, replace(state, differing=differing_replicas(links, context)), leaving)
    if not dry:
        require_consent(made, context.allowed)
        runner = PhaseRunner(topology, context, RestartNeeds(), whole=False)
        for phase in made.phases:
            runner.carry_out(phase, state)
    return made


def _plan(topology: Topology, state: State, leaving: Collection[Seat]) -> Plan:
    primary = state.primary
    if topology.standalone:
        return Plan((), tuple(stranded(seat) for seat in topology.nodes if seat in leaving), "")
    if primary is None or unsettled(state):
        why = unsettled(state) or "the Sentinels name no primary that answers"
        return Plan((), tuple(stranded(seat, why) for seat in topology.nodes if seat in leaving), "")
    if primary not in leaving:
        return Plan((), (), "")
    if silent := [seat for seat in topology.sentinels if seat not in state.sentinels]:
        return Plan((), (stranded(primary, f"{silent[0]} does not answer"),), "")
    for seat, server in state.servers.items():
        follows = server.primary == state.servers[primary].at and server.primary_link_up
        if follows and seat not in leaving and not server.failing and seat not in state.differing:
            return Plan(switchover_phases(topology, state, primary, seat), (), "")
    return Plan((), (stranded(primary, *[*state.differing.values()][:1]),), "")
