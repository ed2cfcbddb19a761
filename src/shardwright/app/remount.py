"""The stage of `storage remount`: repairs NFS mounts with stale file handles. Replicas take over first.

It starts no server. That is left to a deploy, which checks the data on the new mount, or restores a backup.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import cached_property, partial
from typing import cast

from shardwright.app.executor import execute
from shardwright.app.hosts.run_hosts import HostChange, RunHosts
from shardwright.app.job import Job
from shardwright.app.session import Session
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Hazard, Phase, Plan, Step
from shardwright.model.progress import PhaseProgress
from shardwright.modes.mode import Maintenance
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.try_exports import try_exports
from shardwright.platforms.hosts.state.preflight import blind_spot
from shardwright.platforms.hosts.storage.stale_mounts import lost_directories, remount_changes, running_on_stale

RemountStep = Step | HostChange
_CHECK: Phase[RemountStep] = Phase("check the new mounts", ())


def remount(session: Session) -> None:
    """Hand over, kill the servers on stale mounts, and mount again. The run must hold the lock.

    Raises:
        ShardwrightError: a hazard is not allowed, or a step failed. The next run continues.
    """
    assert isinstance(session.site, RunHosts)
    with ExitStack() as connections:
        execute(session, _Remounting(session, session.site, connections))


@dataclass
class _Remounting(Job[RemountStep]):
    """A trial mount tells beforehand whether an export has lost data. Data is given up only by what the real one shows."""

    session: Session
    hosts: RunHosts
    connections: ExitStack
    _failovers: Plan = Plan()
    subject = "the plan"
    preview_needs_consent = False

    @cached_property
    def _context(self) -> RunContext:
        return self.connections.enter_context(self.session.context())

    @cached_property
    def _servers(self) -> Maintenance:
        return self.session.mode.maintenance(self._context)

    def plan(self) -> Plan[RemountStep]:
        hosts = self.hosts.included
        run_parallel(self.hosts.access.look, hosts)
        self._require_seen()
        if failing := [seat for host in hosts for seat in running_on_stale(*host.blueprint_and_state)]:
            self._failovers = self._servers.plan_before_kill(failing)
        phases: list[Phase[RemountStep]] = [*self._failovers.phases]
        for host in hosts:
            phases += _on_host("mount again", host, remount_changes(*host.blueprint_and_state))
        lost = self._plan_lost_data()
        hazards = [*self._failovers.hazards, *lost.hazards]
        for coming_losses in run_parallel(partial(try_exports, self.hosts.access), hosts):
            hazards += coming_losses
        return Plan((*phases, _CHECK, *lost.phases), tuple(hazards))

    def carry_out(self, phase: Phase[RemountStep], progress: PhaseProgress) -> None:  # noqa: ARG002 - as in `Job`
        if phase is _CHECK:
            self._require_seen()
        elif self.delegates(phase):
            self._servers.carry_out_before_kill(cast("Phase[Step]", phase))
        else:
            steps = [step for step in phase.steps if isinstance(step, HostChange)]
            (host,) = (host for host in self.hosts.included if host.spec.name == steps[0].host)
            self.hosts.access.carry_out(host, [step.change for step in steps], self.session.require_lock, lock_wait=0)

    def rest(self, plan: Plan[RemountStep]) -> Plan[RemountStep]:
        if plan.phases[0] is not _CHECK:
            return super().rest(plan)
        self.subject = "continuing with an export that has lost its data"
        return self._plan_lost_data()

    def delegates(self, phase: Phase[RemountStep]) -> bool:
        return phase in self._failovers.phases

    def announce(self, plan: Plan[RemountStep]) -> None:  # noqa: ARG002 - as in `Job`
        if self._failovers.steps:
            self._context.announce(self._failovers.steps)

    def remarks(self, plan: Plan[RemountStep]) -> Iterable[str]:
        return [f"needs --allow {hazard.code}: {hazard.message}" for hazard in plan.hazards]

    def finish(self) -> None:
        self.session.steps.close()

    def _require_seen(self) -> None:
        for host in self.hosts.included:
            if error := blind_spot(host.spec, *host.blueprint_and_state):
                raise error

    def _plan_lost_data(self) -> Plan[RemountStep]:
        phases: list[Phase[RemountStep]] = []
        hazards: list[Hazard] = []
        for host in self.hosts.included:
            lost = dict(lost_directories(*host.blueprint_and_state))
            phases += _on_host("give up lost data", host, lost.values())
            hazards += lost
        return Plan(tuple(phases), tuple(hazards))


def _on_host(title: str, host: HostInspection, changes: Iterable[Change]) -> Iterator[Phase[HostChange]]:
    """Each host has a phase of its own, so that a failure there leaves the later ones alone."""
    name = host.spec.name
    if steps := tuple(HostChange(name, change.text, change) for change in changes):
        yield Phase(f"{title} on {name}", steps)
