"""Carries out the phases of `plan.rejoin` on the nodes that answer."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.members.phase_frame import timed_out
from shardwright.members.replication.control.disk_cause import LOOK_CLOSER
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Phase
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.observation.read_restart_needs import RestartNeeds
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner
from shardwright.modes.cluster.plan.rejoin import rejoin_phases, release_phase
from shardwright.modes.cluster.topology import Topology
from shardwright.waiting import Wait


def rejoin(topology: Topology, context: RunContext) -> None:
    """See `Mode.rejoin`."""
    state = read_state(topology, context.transport)
    topology = _only(topology, state.nodes)
    runner = PhaseRunner(topology, context, RestartNeeds())
    phases = rejoin_phases(topology, state)
    for phase in phases:
        runner.carry_out(phase, state, last=True)
    if phases:
        _await_copies(phases[-1], topology, context)
        state = read_state(topology, context.transport)
    if release := release_phase(topology, state):
        runner.carry_out(release, state, last=True)


def _only(topology: Topology, answering: Collection[Seat]) -> Topology:
    """Leaves out the silent nodes: each look would wait for them."""
    shards = (replace(shard, members=tuple(n for n in shard.members if n in answering)) for shard in topology.shards)
    spares = tuple(seat for seat in topology.spares if seat in answering)
    return replace(topology, shards=tuple(shard for shard in shards if shard.members), spares=spares)


def _await_copies(replicating: Phase, topology: Topology, context: RunContext) -> None:
    def copying() -> str:
        links = read_state(topology, context.transport).links
        return next((f"{step.node} has no whole copy yet" for step in replicating.steps if step.node not in links), "")

    wait = Wait(context.clock, replicating.limit, 0.2, longest_pause=1.0, progress=context.progress, phase="replicate")
    wait.work = ServerWork(context.transport, topology.nodes)
    if lack := wait.still_missing(copying):
        raise timed_out(replicating.name, replicating.limit, wait.with_work(lack), LOOK_CLOSER)
