"""Carries out one phase: sends its steps, then waits for its end condition. `converge` decides what comes next.

If the reply to a step is lost, the step may or may not have been carried out. The cluster is looked at again before
anything is repeated.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from shardwright.members.replication.control.await_saved import await_saved
from shardwright.members.replication.control.restart import restart, restart_error
from shardwright.members.replication.control.save_files import rewrite_aofs, save_snapshots, with_old_aofs
from shardwright.members.replication.observed_server import ObservedServer
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.shrink_files import await_fitting_data, shrink_files
from shardwright.members.settings.evictions import shrink_phase
from shardwright.model.backup import SaveSnapshot
from shardwright.model.plan import (
    Configure,
    Failover,
    Meet,
    Phase,
    PhaseKind,
    Reset,
    Restart,
    RewriteAof,
    SetEpoch,
    Shutdown,
    Step,
)
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.modes.cluster.control.migration.time_series import ViewRefresher
from shardwright.modes.cluster.control.observation.read_restart_needs import RestartNeeds
from shardwright.modes.cluster.control.phases.apply import PhaseSender, Refusal
from shardwright.modes.cluster.control.phases.diagnose import bus_error, unmet_error
from shardwright.modes.cluster.control.phases.elections import Elections
from shardwright.modes.cluster.control.phases.leave import await_clients
from shardwright.modes.cluster.control.phases.refused_steps import already_done, may_retry, refused_error
from shardwright.modes.cluster.control.phases.restart import changed_role
from shardwright.modes.cluster.control.phases.sync_delay import delaying_primaries, syncing_at_once
from shardwright.modes.cluster.control.phases.wait import PhaseWait
from shardwright.modes.cluster.state import ClusterState
from shardwright.modes.cluster.topology import Topology
from shardwright.server.error_replies import RefusalReason


@dataclass(frozen=True, slots=True)
class PhaseRunner:
    """Carries out phases of plans for `topology`. `known` says which servers need a restart."""

    topology: Topology
    context: RunContext
    known: RestartNeeds

    def carry_out(self, phase: Phase, before: ClusterState, *, last: bool) -> ClusterState | None:
        """Carry out one phase.

        Args:
            phase: the phase.
            before: the state that the phase was planned on.
            last: this is the last try: errors that may pass end the run, too.

        Returns:
            The state, if the wait for the end condition read it. None if the cluster must be looked at again.

        Raises:
            ApplyError: a server refused a step, or the end condition was not met in time.
            PlanError: ``lock-lost``.
        """
        if await_saved(self._relied_on(phase, before), self.context):
            return None
        refresher = ViewRefresher(phase, before, self.topology, self.context)
        with self.context.frame.running(phase, stepwise=True) as progress:
            with syncing_at_once(delaying_primaries(phase, before), self.context.transport):
                after = self._send_and_wait(phase, before, progress, refresher, last=last)
            refresher.finish(after)
        if repair := shrink_phase(phase, before.views, before.links):
            with self.context.frame.running(repair):
                shrink_files(repair, self.context)
            return None
        return after

    def _relied_on(self, phase: Phase, before: ClusterState) -> dict[Seat, ObservedServer]:
        """The servers that must have their copies on disk before this phase."""
        seats: set[Seat] = set()
        members = set(self.topology.nodes)
        for step in phase.steps:
            if isinstance(step, Failover):
                seats.add(step.node)
            elif isinstance(step, Restart) and step.node in members:
                seats.update(self.topology.shard_of(step.node).members)
            elif isinstance(step, Reset) and step.node not in members:
                # A server leaves, and any member may have taken its place.
                seats.update(members)
        return {seat: node.view for seat, node in before.nodes.items() if seat in seats}

    def _send_and_wait(
        self, phase: Phase, before: ClusterState, progress: PhaseProgress, refresher: ViewRefresher, *, last: bool
    ) -> ClusterState | None:
        sending = PhaseSender(phase, before, self.context)
        if changed := self._restart(phase, before, sending):
            progress.give_up(changed)
            return None
        self._require_bus(phase, before)
        leaving = [step.node for step in phase.steps if isinstance(step, Reset) and step.node in self.topology.spares]
        if leaving and self.context.supervisor is not None:
            self.context.supervisor.withdraw(leaving)
        if known := [step.node for step in phase.steps if isinstance(step, Reset) and step.after_clients]:
            await_clients(known, self.context, phase.name)
        # An interrupted run may have reset these nodes. They are empty and get a new epoch.
        self._drop_old_aofs(
            phase, [s.node for s in phase.steps if isinstance(s, SetEpoch) and _is_empty(s.node, before)]
        )
        self._empty_files_of_spares(phase, before)
        elections = Elections(phase, before, self.context.transport, self.context.clock, self.context.progress)
        if elections.wait_until_ready():
            progress.give_up()
            return None
        refusals = sending.send()
        passing = [r for r in refusals if already_done(r) or self._taken_at_start(r) or (r.lost and not last)]
        final = [r for r in refusals if not may_retry(r) and r not in passing]
        if final:
            raise refused_error(phase, final)
        if passing:
            progress.give_up(f"{passing[0].step}: {passing[0].message}")
            return None
        later = [refusal.step for refusal in refusals if may_retry(refusal)]
        return self._await_end(phase, before, sending, elections, later, progress, refresher)

    def _restart(self, phase: Phase, before: ClusterState, sending: PhaseSender) -> str:
        """Restart the servers of the phase's restart steps.

        If a server's role has changed since the plan was made, restart none and return the reason.
        """
        steps = [step for step in phase.steps if isinstance(step, Restart)]
        if not steps or self.context.supervisor is None:
            return ""
        await_fitting_data(steps, self.topology.resize, self.context)
        doubtful = {step.node: step for step in steps if step.after_rewrite}
        if failed := rewrite_aofs(list(doubtful), phase, self.context):
            raise refused_error(phase, [Refusal(doubtful[node], why) for node, why in failed.items()])
        if changed := changed_role(steps, before, self.context.transport):
            return changed
        sending.record_restarts(steps)
        restart(steps, before.views, self.context.supervisor, self.context)
        self.known.restarted.update(step.node for step in steps)
        return ""

    def _require_bus(self, phase: Phase, before: ClusterState) -> None:
        """Raise an error before a `Meet` if nodes can't reach each other's bus ports."""
        prober = self.context.prober
        if prober is None or not any(isinstance(step, Meet) for step in phase.steps):
            return
        if closed := prober.probe(before.nodes, before.nodes):
            raise bus_error(closed)

    def _taken_at_start(self, refusal: Refusal) -> bool:
        """Whether a restart will apply the setting: its configuration file gets the new value before that.

        This holds only for settings that can't change at runtime, and for a limit of open files that is too low. After
        any other refusal, the server might not start with the new value.
        """
        step, needs_restart = refusal.step, refusal.reason in (RefusalReason.IMMUTABLE, RefusalReason.TOO_FEW_FILES)
        if not (
            needs_restart
            and isinstance(step, Configure)
            and self.context.restart
            and self.known.restart_applies(step.node)
        ):
            return False
        self.known.refused.add((step.node, step.setting))
        return True

    def _await_end(
        self,
        phase: Phase,
        before: ClusterState,
        sending: PhaseSender,
        elections: Elections,
        later: list[Step],
        progress: PhaseProgress,
        refresher: ViewRefresher,
    ) -> ClusterState | None:
        """Wait until the phase is done. Meanwhile, repeat failover requests and the steps in `later`."""
        context = self.context

        def retry() -> bool:
            refresher.catch_started()
            if elections.can_retry():
                sending.send()
            if later:
                later[:] = [refusal.step for refusal in sending.send(later) if may_retry(refusal)]
            return bool(later)

        started = context.clock.now()
        waited = PhaseWait(self.topology, context).wait(phase, before, retry)
        if waited.unmet:
            seconds = context.clock.now() - started
            # A dead server ends the wait early, and a copy late.
            phase = replace(phase, limit=seconds if waited.work else min(phase.limit, seconds))
            progress.result = f"not done after {phase.limit:.0f} s"
            error = unmet_error(
                phase,
                waited.unmet,
                self.topology,
                context.transport,
                context.prober,
                context.security.replication,
                context.supervisor,
                before,
                waited.work,
            )
            if context.supervisor is not None:
                error = restart_error(phase, waited.unmet, error, context.transport, context.supervisor)
            raise error
        self._drop_old_aofs(phase, [step.node for step in phase.steps if isinstance(step, Reset)])
        return waited.state

    def _empty_files_of_spares(self, phase: Phase, before: ClusterState) -> None:
        """A repair before spares join or stop. With old keys on its disk, a server claims their slots at a start."""
        spares = sorted(
            {step.node for step in phase.steps if isinstance(step, Meet | Shutdown)} & before.resting.keys()
        )
        self._drop_old_aofs(phase, spares)
        steps = {seat: SaveSnapshot(seat) for seat in spares if not before.resting[seat].aof_enabled}
        if not steps:
            return
        repair = replace(phase, name="save to disk", steps=tuple(steps.values()), kind=PhaseKind.REPAIR, aim=None)
        self.context.record.extend([repair])
        failed = save_snapshots([*steps], repair, self.context)
        # A bad disk may be the reason why a server leaves.
        if refusals := [Refusal(steps[seat], why) for seat, why in failed.items() if Shutdown(seat) not in phase.steps]:
            raise refused_error(phase, refusals)

    def _drop_old_aofs(self, phase: Phase, nodes: list[Seat]) -> None:
        """A repair: delete old append-only files of these nodes, which are empty, before they get keys."""
        old = with_old_aofs(nodes, self.context.transport) if nodes else []
        if not old:
            return
        repair = replace(phase, name="rewrite", steps=tuple(map(RewriteAof, old)), kind=PhaseKind.REPAIR, aim=None)
        self.context.record.extend([repair])
        if failed := rewrite_aofs(old, repair, self.context):
            raise refused_error(phase, [Refusal(RewriteAof(node), why) for node, why in failed.items()])


def _is_empty(seat: Seat, state: ClusterState) -> bool:
    return not state.nodes[seat].view.keys
