"""`hand_over`: replicas take over from servers that can't write to their disks, and are about to be killed.

Such a server exits as soon as it has to save `nodes.conf`, even for a vote. So only the other primaries count for the
majority, and the wait ends when the new primaries have their slots, not when the cluster is whole.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from shardwright.errors import ApplyError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Failover, Hazard, Phase, Plan, Until
from shardwright.model.progress import Moment, ProgressEvent
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.apply import PhaseSender
from shardwright.modes.cluster.control.elections import Elections
from shardwright.modes.cluster.control.observe import read_state
from shardwright.modes.cluster.control.run import look_logged_in
from shardwright.modes.cluster.shard_copies import leading_nodes, live_copies
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.modes.replication.consent import require_consent
from shardwright.modes.replication.control.compare_replicas import differing_replicas
from shardwright.modes.replication.stranded_primary import stranded
from shardwright.modes.run_context import RunContext

LIMIT = 120.0
"""Seconds for the failovers. A Redis replica repeats a lost election only after four node timeouts."""


def hand_over(topology: Topology, context: RunContext, leaving: Collection[Seat], *, dry: bool) -> Plan:
    """See `Mode.hand_over`."""
    topology, state = look_logged_in(topology, context)
    links = {replica: primary for replica, primary in state.links.items() if primary in leaving}
    made = _plan(topology, replace(state, differing=differing_replicas(links, context)), leaving)
    if not dry:
        require_consent(made, context.allowed)
        for phase in made.phases:
            _carry_out(phase, topology, state, context)
    return made


def _plan(topology: Topology, state: ClusterState, leaving: Collection[Seat]) -> Plan:
    sound = {seat for seat, node in state.nodes.items() if seat not in leaving and not node.view.failing}
    primaries = leading_nodes(topology, state)
    votes, shards = len(sound.intersection(primaries.values())), len(topology.shards)
    steps: list[Failover] = []
    hazards: list[Hazard] = []
    for shard, copies in zip(topology.shards, live_copies(topology, state), strict=True):
        primary, heirs = primaries.get(shard.name), [seat for seat in copies if seat in sound]
        differences = [state.differing[seat] for seat in heirs if seat in state.differing]
        heirs = [seat for seat in heirs if seat not in state.differing]
        if primary is None:
            hazards += [
                stranded(seat, f"no primary of {shard.name} answers") for seat in shard.members if seat in leaving
            ]
        elif primary not in leaving:
            continue
        elif not heirs:
            hazards.append(stranded(primary, *differences[:1]))
        elif votes <= shards // 2:
            hazards.append(stranded(primary, f"only {votes} of {shards} primaries can vote for its replica"))
        else:
            steps.append(Failover(max(heirs, key=lambda seat: state.nodes[seat].view.offset), primary))
    return Plan((Phase("hand over", tuple(steps), Until.HANDED_OVER, LIMIT),) if steps else (), tuple(hazards), "")


def _carry_out(phase: Phase, topology: Topology, before: ClusterState, context: RunContext) -> None:
    context.require_lock()
    clock, sender = context.clock, PhaseSender(phase, before, context)
    elections = Elections(phase, before, context.transport, clock, context.progress)
    context.progress(ProgressEvent(Moment.STARTED, phase.name, "; ".join(map(str, phase.steps))))
    elections.wait_until_ready()
    refusals, end = sender.send(), clock.now() + phase.limit
    while True:
        primaries = leading_nodes(topology, read_state(topology, context.transport)).values()
        if not (left := [step for step in phase.steps if step.node not in primaries]):
            context.progress(ProgressEvent(Moment.FINISHED, phase.name))
            return
        if clock.now() > end:
            said = "".join(f"; {refusal.step.node} says: {refusal.message}" for refusal in refusals)
            text = f"{left[0].node} did not become a primary within {phase.limit:.0f} s{said}"
            hint = f"see who is the primary: shardwright status {ENVIRONMENT}  then run the same command again"
            raise ApplyError("wait-timed-out", text, hint=hint)
        if elections.can_retry():
            refusals = sender.send(left)
        clock.sleep(0.2)
