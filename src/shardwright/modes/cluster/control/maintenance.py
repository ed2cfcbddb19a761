"""`ClusterMaintenance`: the `Maintenance` of a cluster. It uses the phases and waits of a rolling restart."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from shardwright.errors import ApplyError
from shardwright.members.replication.control.await_saved import await_saved
from shardwright.members.replication.control.compare_replicas import differing_replicas
from shardwright.members.replication.control.disk_cause import LOOK_CLOSER
from shardwright.members.replication.maintenance import Group, Member, safe_successors
from shardwright.members.replication.roll import restart_limit
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.module_data import refuse_module_removal
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.plan import Failover, Hazard, Phase, Plan, Until
from shardwright.model.progress import reporting
from shardwright.model.seat import Seat
from shardwright.modes.cluster.before_kill import plan_before_kill
from shardwright.modes.cluster.control.converge import await_views
from shardwright.modes.cluster.control.migration.time_series import ViewRefresher, refresh_time_series
from shardwright.modes.cluster.control.observation.hidden_keys import refuse_restart_with_hidden_keys
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.observation.read_restart_needs import RestartNeeds
from shardwright.modes.cluster.control.observation.status import look_logged_in
from shardwright.modes.cluster.control.phases.apply import PhaseSender
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner
from shardwright.modes.cluster.control.phases.elections import Elections
from shardwright.modes.cluster.control.phases.wait import not_whole
from shardwright.modes.cluster.election_times import failed_flag_limit, failover_limit
from shardwright.modes.cluster.even_primaries import even_failovers
from shardwright.modes.cluster.observed_copies import observed_copies
from shardwright.modes.cluster.shard_copies import leading_nodes
from shardwright.modes.cluster.state import NodeState
from shardwright.modes.cluster.topology import Topology
from shardwright.waiting import Wait


class ClusterMaintenance:
    """See `Maintenance`."""

    def __init__(self, topology: Topology, context: RunContext) -> None:
        self._topology, self._state = look_logged_in(topology, context)
        self._context = context
        self._runner = PhaseRunner(self._topology, context, RestartNeeds())

    def look(self) -> list[Group]:
        """See `Maintenance.look`."""
        self._state = read_state(self._topology, self._context.transport)
        return self._groups()

    def settle(self, excused: str = "") -> list[Group]:
        """See `Maintenance.settle`."""
        topology = self._topology
        self._state = state = await_views(topology, self._context)
        if not_whole(topology, state):
            largest = max((node.view.memory_used for node in state.nodes.values()), default=0)
            limit = restart_limit(largest) + failed_flag_limit(topology)
            self._carry_out(Phase("wait for all nodes", (), Until.READY, limit), excused)
        refresh_time_series(self._state, self._context)
        return self._groups()

    def fail_over(self, step: Failover) -> None:
        """See `Maintenance.fail_over`."""
        phase = Phase("fail over", (step,), Until.HANDED_OVER, failover_limit(self._topology))
        self._carry_out(phase, step.primary.host)

    def plan_before_kill(self, failing: Collection[Seat]) -> Plan:
        """See `Maintenance.plan_before_kill`."""
        links = {replica: primary for replica, primary in self._state.links.items() if primary in failing}
        state = replace(self._state, differing=differing_replicas(links, self._context))
        return plan_before_kill(self._topology, state, failing)

    def carry_out_before_kill(self, phase: Phase) -> None:
        """See `Maintenance.carry_out_before_kill`. It ends when the new primaries have slots and files."""
        context = self._context
        context.require_lock()
        sender = PhaseSender(phase, self._state, context)
        elections = Elections(phase, self._state, context.transport, context.clock, context.progress)
        with reporting(context.progress, phase.name, "; ".join(map(str, phase.steps))):
            elections.wait_until_ready()
            refusals = sender.send()
            for _ in Wait(context.clock, phase.limit):
                state = read_state(self._topology, context.transport)
                primaries = leading_nodes(self._topology, state).values()
                left = [step for step in phase.steps if step.node not in primaries]
                if not left:
                    # Not before the failover: the old primaries may refuse writes.
                    await_saved({step.node: state.nodes[step.node].view for step in phase.steps}, context)
                    ViewRefresher(phase, self._state, self._topology, context).finish(state)
                    return
                if elections.can_retry():
                    refusals = sender.send(left)
            replies = "".join(f"; {refusal.step.node} says: {refusal.message}" for refusal in refusals)
            text = f"{left[0].node} did not become a primary within {phase.limit:.0f} s{replies}"
            hint = f"see who is the primary: shardwright status {ENVIRONMENT}  then run the same command again"
            raise ApplyError("wait-timed-out", text, hint=hint)

    def hazards(self, hosts: Collection[str]) -> list[Hazard]:
        """See `Maintenance.hazards`. A host without primaries has no votes, so the majority stays."""
        views = {seat: view for seat, view in self._state.views.items() if seat.host in hosts}
        refuse_restart_with_hidden_keys(self._state, self._context.transport)
        refuse_module_removal(self._topology, views, self._context.transport)
        return []

    def spread(self, groups: Sequence[Group]) -> list[Failover]:
        """See `Maintenance.spread`."""
        leading = {group.name: group.primary.seat for group in groups}
        able = {group.name: safe_successors(group) for group in groups}
        return [Failover(seat, leading[name]) for name, seat in even_failovers(self._topology, leading, able)]

    def _carry_out(self, phase: Phase, excused: str) -> None:
        waiting = {seat: ("its host is next",) for seat in self._state.nodes if seat.host == excused}
        self._state = self._runner.carry_out(phase, replace(self._state, outdated=waiting), last=False) or self._state

    def _groups(self) -> list[Group]:
        state = self._state
        self._context.keys.see(observed_copies(state))
        leading = leading_nodes(self._topology, state)
        groups = []
        for shard in self._topology.shards:
            if shard.name not in leading or not state.nodes.keys() >= {*shard.members}:
                raise ApplyError("nodes-silent", f"not all servers of {shard.name} answer", hint=LOOK_CLOSER)
            replicas = tuple(_member(state.nodes[seat]) for seat in shard.members if seat != leading[shard.name])
            groups.append(Group(shard.name, _member(state.nodes[leading[shard.name]]), replicas))
        return groups


def _member(node: NodeState) -> Member:
    view = node.view
    return Member(node.seat, view, view.offset, view.memory_used)
