"""`HostRemoval`: the job of `remove` on hosts."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import partial

from shardwright.adapters import run_metadata
from shardwright.app.backup_places import note_deletion
from shardwright.app.hosts.run_hosts import HostChange, RunHosts
from shardwright.app.job import Job
from shardwright.app.last_copies import hazards_of_stopping, losses_of, refuse_hidden_keys, unsaved_keys
from shardwright.errors import ApplyError, ShardwrightError, about
from shardwright.model.consent import missing_consent
from shardwright.model.plan import Hazard, Phase, Plan
from shardwright.model.progress import PhaseProgress
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.removal import Removal, leftovers, remaining_servers, removals, running_servers
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.firewall.refusals import unreadable
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.marks import mixed_deployments
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.state.unnamed_servers import removal_refusals


@dataclass
class HostRemoval(Job[HostChange]):
    """Removes the deployment from `hosts`. `left_out` is a warning about the others; empty if all take part."""

    hosts: RunHosts
    left_out: str
    _loses_keys: bool = False
    subject = "the removal"

    def plan(self) -> Plan[HostChange]:
        """See `Job.plan`."""
        self.hosts.on_each(self._refusals)
        if self.left_out:
            self.hosts.included[0].warn("host-left-out", self.left_out)
        return Plan(self._phases(list(Removal)), self._hazards())

    def carry_out(self, phase: Phase[HostChange], progress: PhaseProgress) -> None:
        """See `Job.carry_out`. Nothing is deleted on any host until all are seen without servers."""
        if phase.name != Removal.SERVICES:
            self.hosts.on_each(_still_running)
        self.hosts.carry_out(phase, progress)

    def rest(self, plan: Plan[HostChange]) -> Plan[HostChange]:
        """Each batch ends with a new look at its host. The later stages go by that."""
        stages = list(Removal)
        done = stages.index(Removal(plan.phases[0].name))
        return Plan(self._phases(stages[done + 1 :]))

    def remarks(self, plan: Plan[HostChange]) -> Iterable[str]:  # noqa: ARG002 - as in `Job`
        """See `Job.remarks`."""
        return self._return_of_data()

    def _return_of_data(self) -> list[str]:
        """Whoever deletes data to be rid of it must know of a standing order."""
        place = self.hosts.session.environment.spec.restore_from
        if place is None or not self._with_data or self.left_out:
            return []
        return [
            f"The next deploy will bring the data back from the newest backup, if there is one in {place} or in backup.to. "
            "To start empty, remove restore from cluster.yml for that deploy."
        ]

    def finish(self) -> None:
        """Say what stays on each host."""
        self.hosts.on_each(_still_running)
        if self._with_data and not self.left_out:
            session = self.hosts.session
            note_deletion(session.environment, session.request.reports, run_metadata.started(run_metadata.now()))
        self.hosts.session.notes += self._return_of_data()
        if self._loses_keys:
            self.hosts.session.notes.append("The keys and writes that were only in memory are gone.")
        for host in self.hosts.included:
            left = leftovers(*host.blueprint_and_state, with_data=self._with_data, removed=bool(host.changes))
            self.hosts.session.notes += [f"{host.spec.name}: {text}" for text in left]

    @property
    def _with_data(self) -> bool:
        return self.hosts.session.request.deletes_data

    def _phases(self, stages: Sequence[Removal]) -> tuple[Phase[HostChange], ...]:
        phases = (self.hosts.phase(stage.value, partial(self._changes, stage)) for stage in stages)
        return tuple(phase for phase in phases if phase.steps)

    def _changes(self, stage: Removal, host: HostInspection) -> Sequence[Change]:
        changes = removals(*host.blueprint_and_state, with_data=self._with_data)
        return [change for change in changes if change.stage is stage]

    def _hazards(self) -> tuple[Hazard, ...]:
        """A removal asks before it stops another deployment. One that is to keep the data asks before it loses some."""
        session = self.hosts.session
        hosts = [host.blueprint_and_state for host in self.hosts.included]
        foreign = tuple(mixed_deployments(hosts))
        if self._with_data:
            return foreign
        servers = [server.seat for blueprint, _ in hosts for server in blueprint.servers]
        running = [
            server.seat
            for blueprint, state in hosts
            for server in blueprint.servers
            if is_running(server, state, blueprint.manager)
        ]
        refuse_hidden_keys(session, running)
        lost_files = hazards_of_stopping(session, servers, losses_of(session))
        others = {*session.environment.servers.nodes}.difference(running)
        losses = (*lost_files, *unsaved_keys(session, running, others))
        self._loses_keys = bool(losses)
        return (*foreign, *losses)

    def _refusals(self, host: HostInspection) -> Iterable[ShardwrightError]:
        if errors := removal_refusals(host.spec, *host.blueprint_and_state):
            return errors
        if errors := tuple(unreadable(host.spec, host.blueprint_and_state[1])):
            return errors
        if self._with_data:  # then running servers are no hazard
            return ()
        hazards = tuple(running_servers(*host.blueprint_and_state))
        refusal = missing_consent(hazards, self.hosts.session.request.allow, about(subject(host.spec), "the removal"))
        return (refusal,) if refusal is not None else ()


def _still_running(host: HostInspection) -> Iterable[ShardwrightError]:
    servers = ", ".join(remaining_servers(*host.blueprint_and_state))
    if not servers:
        return ()
    text = about(subject(host.spec), f"a removal needs all servers stopped, but these still run: {servers}")
    hint = "run the same command again; if they stay, something else has started them: end them there with kill PID"
    return (ApplyError("stop-incomplete", text, hint=hint),)
