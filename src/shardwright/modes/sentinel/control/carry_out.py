"""`PhaseRunner` carries out one phase: it sends the steps and waits until they took effect.

`converge` chooses the phases.

If the reply to a step is lost, the step counts as sent. The next look at the servers shows whether it worked.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, replace

from shardwright.errors import ApplyError
from shardwright.interrupts import postponed
from shardwright.members.phase_frame import timed_out
from shardwright.members.replication.control.await_saved import await_saved
from shardwright.members.replication.control.disk_cause import LOOK_CLOSER, disk_cause
from shardwright.members.replication.control.restart import restart, restart_error
from shardwright.members.replication.control.save_files import let_aofs_age, rewrite_aofs, save_snapshots
from shardwright.members.replication.control.server_work import ServerWork
from shardwright.members.replication.control.stopped_servers import DOWN_LIMIT
from shardwright.members.replication.nat import NAT_HINT
from shardwright.members.replication.resync_loop import loop_cause
from shardwright.members.replication.stranded_replicas import RELINK_LIMIT, stranded_cause
from shardwright.members.run_context import RunContext
from shardwright.members.settings.control.read_restart_needs import RestartNeeds
from shardwright.members.settings.control.shrink_files import await_fitting_data, shrink_files
from shardwright.members.settings.control.watch_first_server import SettingsTrial
from shardwright.members.settings.evictions import shrink_phase
from shardwright.members.settings.leftovers import leftovers
from shardwright.model.endpoint import host_port
from shardwright.model.plan import Configure, Failover, Phase, Restart, Shutdown, Step, Until
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.sentinel_steps import Detach, EndFailover, Monitor, StopMonitoring
from shardwright.model.wire import Command, ReplyError, Silence
from shardwright.model.wording import count
from shardwright.modes.sentinel.commands import CLOSE_CLIENTS, commands
from shardwright.modes.sentinel.control.fail_over import send_failover
from shardwright.modes.sentinel.control.observe import observe
from shardwright.modes.sentinel.forget_lost import UNLINK_LIMIT, still_linked, strangers
from shardwright.modes.sentinel.phase_ends import awaited, excused_replicas, unmet
from shardwright.modes.sentinel.sentinel_users import sent_login
from shardwright.modes.sentinel.state import State, unlinked
from shardwright.modes.sentinel.topology import PRIORITY, Topology
from shardwright.ports import TIMEOUT
from shardwright.server.commands import REWRITE_CONFIGURATION
from shardwright.server.error_replies import RefusalReason, reason_of
from shardwright.server.temporary_settings import SAVED_BY_SENTINELS
from shardwright.waiting import Wait

_MENDED_BY_START = (RefusalReason.IMMUTABLE, RefusalReason.TOO_FEW_FILES)
SHOWN = 6
REATTACHED_LIMIT = 30.0
"""Seconds in which a released server that is a replica again must begin its copy."""


@dataclass(frozen=True, slots=True)
class PhaseRunner:
    """Carries out phases of plans for `topology`. `known` has what the hosts reported about the server processes.

    With `whole`, a phase ends only when all servers and Sentinels answer and know each other.
    """

    topology: Topology
    context: RunContext
    known: RestartNeeds
    whole: bool = True

    def carry_out(self, phase: Phase, before: State) -> None:
        """Carry out a phase that was planned on `before`, and wait until it took effect.

        Returns early if a new plan is needed: a restart had to wait for a replica, the primary has changed, or
        a setting needs a restart.

        Raises:
            ApplyError: ``step-refused``, ``restart-failed``, ``wait-timed-out``.
            PlanError: ``lock-lost``.
        """
        needs_copies = self.whole and any(_relies_on_copies(step, before) for step in phase.steps)
        if needs_copies and await_saved(before.staying, self.context):
            return
        with self.context.frame.running(phase, stepwise=True) as progress:
            if reason := self._send_and_wait(phase, before, progress):
                progress.give_up(reason)
                return
        if repair := shrink_phase(phase, before.servers, before.links):
            with self.context.frame.running(repair):
                shrink_files(repair, self.context)

    def _send_and_wait(self, phase: Phase, before: State, progress: PhaseProgress) -> str:
        """Returns why the phase is given up for a new plan; empty if it has ended."""
        require_routes(phase, before, self.context)
        restarts = [step for step in phase.steps if isinstance(step, Restart)]
        await_fitting_data(restarts, self.topology.resize, self.context)
        doubtful = {step.node: step for step in restarts if step.after_rewrite}
        if doubtful and (failed := rewrite_aofs([*doubtful], phase, self.context)):
            raise _refused(phase, {doubtful[seat]: why for seat, why in failed.items()})
        if restarts and observe(self.topology, self.context.transport).primary != before.primary:
            return "the primary has changed"
        linked = any(step.node in before.servers and before.servers[step.node].primary_link_up for step in restarts)
        if linked and unlinked(before, before.stranded):  # the primary may need this replica to accept writes
            self._await_end(replace(phase, steps=()), before, progress)
            return ""
        if phase.until is Until.FORGOTTEN:
            self._await_unlinked(before, progress)
        self._await_reattached(phase, before, progress)
        leaving = [step.node for step in phase.steps if isinstance(step, StopMonitoring) and step.node.leaving]
        if leaving and self.context.supervisor is not None:
            self.context.supervisor.withdraw(leaving)
        done = self.context.record.begin(phase)
        done.update(phase.steps)  # recorded before they are sent, so that an interrupted run reports them
        if restarts and self.context.supervisor is not None:
            restart(restarts, before.servers, self.context.supervisor, self.context)
            self.known.restarted.update(step.node for step in restarts)
        refused = self._send([step for step in phase.steps if not isinstance(step, Restart | Shutdown)], phase, before)
        stops = [step.node for step in phase.steps if isinstance(step, Shutdown)]
        if stops and self.context.supervisor is not None:
            refused |= {Shutdown(seat): why for seat, why in self.context.supervisor.stop(stops).items()}
        done -= refused.keys()
        if refused and all(self._taken_at_start(step, why) for step, why in refused.items()):
            return "a setting needs a restart"
        if refused:
            raise _refused(phase, refused)
        self._await_end(phase, before, progress)
        if phase.until is Until.FORGOTTEN:
            self._close_clients_of_released(before)
        return ""

    def _close_clients_of_released(self, before: State) -> None:
        """Until now, the Sentinel has sent readers to released servers. They would get old values there for good."""
        released = []
        for seat in self.topology.spares:
            endpoint = self.context.transport.endpoint(seat)
            if (endpoint.host, endpoint.port) in before.departed:
                released.append(seat)
        if released:
            self.context.transport.ask(dict.fromkeys(released, CLOSE_CLIENTS), timeout=TIMEOUT)

    def _taken_at_start(self, step: Step, why: str) -> bool:
        """Whether a restart will apply a setting that the server refused to change live: its file gets it first."""
        if not (isinstance(step, Configure) and reason_of(why) in _MENDED_BY_START and self.context.restart):
            return False
        if not self.known.restart_applies(step.node):
            return False
        self.known.refused.add((step.node, step.setting))
        return True

    def _send(self, steps: list[Step], phase: Phase, before: State) -> dict[Step, str]:
        """Send the steps to all servers at once. Returns the steps that were refused, with the error messages."""
        waiting = {step.node: step for step in steps if isinstance(step, Configure) and step.after_snapshot}
        unsaved = save_snapshots([*waiting], phase, self.context) if waiting else {}
        refused: dict[Step, str] = {waiting[seat]: why for seat, why in unsaved.items()}
        for step in steps:
            if isinstance(step, Failover) and (why := send_failover(step, self.topology, before, self.context)):
                refused[step] = why
        rows: dict[Seat, list[tuple[Step, Command]]] = defaultdict(list)
        transport, login = self.context.transport, sent_login(self.context.security)
        for step in steps:
            if step not in refused and not isinstance(step, Failover):
                rows[step.node] += [(step, c) for c in commands(step, self.topology, transport, login)]
        batches = {seat: [command for _, command in row] for seat, row in rows.items()}
        for seat, row in rows.items():
            if any(self._undoes_failover(step, before) for step, _ in row):
                batches[seat].append(REWRITE_CONFIGURATION)  # a server that refuses it has refused the Sentinels, too
        with postponed(TIMEOUT):  # for example, one Sentinel that watches alone could replace no primary
            answers = transport.ask(batches, timeout=TIMEOUT)
        if waiting:
            let_aofs_age(self.context)
        for seat, answer in answers.items():
            for (step, _), reply in zip(rows[seat], [] if isinstance(answer, Silence) else answer, strict=False):
                if isinstance(reply, ReplyError):
                    refused.setdefault(step, reply.message)
        return refused

    def _undoes_failover(self, step: Step, before: State) -> bool:
        """Whether the step undoes what a failover has put into the server's own file: see `SAVED_BY_SENTINELS`."""
        if isinstance(step, Configure) and step.node in before.servers:
            left = leftovers(self.topology, before.servers[step.node].settings, sharded=False)
            return any(row.name == step.setting and row in left for row in SAVED_BY_SENTINELS)
        return isinstance(step, EndFailover)

    def _await_reattached(self, phase: Phase, before: State, progress: PhaseProgress) -> None:
        """Let a released server that a Sentinel has attached again finish its copy, before it is detached once more.

        A server remembers two replication streams. Without the copy, both would be its own, and nothing would show
        that the primary has all its writes. A server that gets no copy is detached anyway.
        """
        detached = {step.node for step in phase.steps if isinstance(step, Detach)}
        unlinked_servers = {seat: view for seat, view in before.servers.items() if not view.primary_link_up}
        seats = [seat for seat, view in unlinked_servers.items() if seat in detached and view.released]
        if not seats:
            return
        context = self.context

        def uncopied() -> str:
            state = observe(self.topology, context.transport)
            for seat in seats:
                if seat in state.silences or (seat in state.servers and not state.servers[seat].primary_link_up):
                    return f"a Sentinel has attached {seat} again, and it has no whole copy yet"
            return ""

        work = ServerWork(context.transport, before.servers)
        Wait(context.clock, REATTACHED_LIMIT, 0.1, 1.0, context.progress, progress.name, work).still_missing(uncopied)

    def _await_unlinked(self, before: State, progress: PhaseProgress) -> None:
        """Wait until the primary has dropped the replicas that a Sentinel is to forget."""
        context = self.context
        lost = {at for watch in before.watches.values() for at in strangers(before, watch)}
        if not still_linked(before, lost):
            return
        wait = Wait(context.clock, UNLINK_LIMIT, 0.5, progress=context.progress, phase=progress.name)
        if detail := wait.still_missing(lambda: still_linked(observe(self.topology, context.transport), lost)):
            progress.result = detail
            hint = (
                "if that replica runs, stop it; a primary drops an unreachable one after repl-timeout. Then run again"
            )
            raise timed_out(progress.name, UNLINK_LIMIT, detail, hint)

    def _await_end(self, phase: Phase, before: State, progress: PhaseProgress) -> None:
        """Wait until the phase took effect. Give up early if a process stays down, or copies can't end."""
        clock = self.context.clock
        trial = SettingsTrial(phase, before.servers, clock)
        all_ran = none_stranded = clock.now()
        work = ServerWork(self.context.transport, self.topology.nodes)
        wait = Wait(clock, phase.limit, 0.1, 0.3, progress.progress, progress.name, work)
        for waited in wait:
            state = observe(self.topology, self.context.transport)
            if phase.until is not Until.REPLICATING or all(s.reason != "refused" for s in state.silences.values()):
                all_ran = clock.now()
            lacking = unmet(phase, self.topology, before, state)
            if phase.until is Until.TESTED and not state.silences:
                lacking = trial.lacks(state.servers, lacking)
            detail = next((f"{seat} {lack}" for seat, lack in lacking.items()), "")
            excused = excused_replicas(phase, before, state)
            if state.stranded.keys() <= excused or not self.whole:
                none_stranded = clock.now()
            if not detail and self.whole:
                detail = awaited(phase, self.topology, state, excused)
            if not detail:
                return
            if clock.now() - all_ran > DOWN_LIMIT:
                phase = replace(phase, limit=DOWN_LIMIT)
                break
            # The syncs of a stranded replica would look like a loop of the others.
            loops = unlinked(state) and not state.stranded and loop_cause(before.servers, state.servers)
            if loops or clock.now() - none_stranded > RELINK_LIMIT:
                phase = replace(phase, limit=waited)
                break
            wait.tell("" if wait.has_work else detail)  # a load or a copy explains what its servers lack
            wait.pause = 1.0 if wait.has_work else 0.1
        progress.result = detail = wait.with_work(detail)
        raise self._timed_out(phase, lacking, detail, before, state)

    def _timed_out(
        self, phase: Phase, lacking: Mapping[Seat, str], detail: str, before: State, state: State
    ) -> ApplyError:
        supervisor = self.context.supervisor
        error = timed_out(phase.name, phase.limit, detail, LOOK_CLOSER)
        unexcused = state.servers.keys() - excused_replicas(phase, before, state)
        found = (
            stranded_cause(state.stranded, state.servers, unexcused)
            or disk_cause(state.servers, supervisor)
            or loop_cause(before.servers, state.servers, least=1)
        )
        if found:
            code, cause, hint = found
            error = ApplyError(code, f"{error.message}\nlikely cause: {cause}", hint=hint)
        if supervisor is None:
            return error
        missing = {seat: silence.detail for seat, silence in state.silences.items()} | {**lacking}
        return restart_error(phase, missing, error, self.context.transport, supervisor)


def _relies_on_copies(step: Step, before: State) -> bool:
    """Whether the step takes a server away, or is part of a handover. The Sentinels may then choose any replica."""
    if isinstance(step, Configure):
        return step.temporary and step.setting == PRIORITY
    return isinstance(step, Failover | Restart | Detach) and step.node in before.servers


def _refused(phase: Phase, refused: Mapping[Step, str]) -> ApplyError:
    lines = "\n".join(f"- {step}: {why}" for step, why in refused.items())
    text = f"'{phase.name}': {len(refused)} of {count(len(phase.steps), 'step')} were refused:\n{lines}"
    return ApplyError("step-refused", text, hint="fix what the server reports; then run the same command again")


def require_routes(phase: Phase, state: State, context: RunContext) -> None:
    """Try the connections that the Sentinels of a phase will need. Contacts no host unless a server is behind NAT.

    A Sentinel knows every server by its announced address, even the one on its own host. Many routers don't send such
    connections back inside.

    Raises:
        ApplyError: ``announce-unreachable``.
    """
    sentinels = [step.node for step in phase.steps if isinstance(step, Monitor)]
    if context.prober is None or not sentinels:
        return
    servers = [seat for seat in state.staying if context.transport.endpoint(seat).behind_nat]
    closed = context.prober.probe(sentinels, servers) if servers else ()
    if not closed:
        return
    lines = [f"- {u.source} -> {u.target} ({host_port(u.address, u.port)}): {u.reason}" for u in closed[:SHOWN]]
    if len(closed) > SHOWN:
        lines.append(f"- and {len(closed) - SHOWN} more pairs")
    text = "Sentinels can't reach servers at their announced addresses:\n" + "\n".join(lines)
    raise ApplyError("announce-unreachable", text, hint=NAT_HINT)
