"""`HostsSupervisor`: restarts and stops servers through the service managers of their hosts, with one script for each host.

It needs the state of each host. It takes that from the run, or reads it itself if the run has not inspected the hosts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from functools import cache
from typing import NamedTuple

from shardwright.errors import ObservationError, ShardwrightError, about, merged
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.model.takeover import OldFiles
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.host_blueprints import HostBlueprints
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.changes import restarts, retired_files
from shardwright.platforms.hosts.changes.batch_limits import INSPECTION_SECONDS
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.changes.removal import stop_change
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state import host_questions
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.parse import parse
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.state.unseen_parts import unseen_error
from shardwright.platforms.hosts.takeover.old_servers import old_servers
from shardwright.platforms.hosts.takeover.script import SECONDS as TAKEOVER_SECONDS
from shardwright.ports import Shell
from shardwright.spec.model import ClusterSpec, HostSpec

LOOK_SECONDS = 90.0


class ObservedHost(NamedTuple):
    """One host with its blueprint and its state."""

    host: HostSpec
    blueprint: Blueprint
    state: HostState


Looks = Callable[[], tuple[ObservedHost, ...]]
"""Returns the state of all hosts of a run. Raises `ShardwrightError` if a host can't be inspected."""


class HostsSupervisor:
    """`ports.Supervisor` for the hosts of an environment."""

    def __init__(
        self, shell: Shell, looks: Looks, *, takes_over: bool = False, reasons: Mapping[Seat, str] | None = None
    ) -> None:
        """Use the states that `looks` returns.

        Args:
            shell: runs the restarts.
            looks: called each time that the states are needed.
            takes_over: whether the run writes files, and so can take over old servers. If not, it ignores them.
            reasons: why servers shall restart although their hosts don't call for it.
        """
        self._shell = shell
        self._looks = looks
        self._takes_over = takes_over
        self._reasons = reasons or {}

    def started(self) -> Mapping[Seat, StartState]:
        """See `ports.Supervisor.started`.

        Raises:
            ObservationError: ``look-failed``; names every host that could not be inspected.
        """
        starts = {e: s for look in self._looks() for e, s in restarts.start_states(look.blueprint, look.state).items()}
        starts |= {
            seat: replace(starts[seat], reason=reason) for seat, reason in self._reasons.items() if seat in starts
        }
        return {seat: start for seat, start in starts.items() if self._takes_over or not start.old_runner}

    def restart(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.restart`."""
        try:
            looks = self._looks()
        except ShardwrightError as error:
            return dict.fromkeys(nodes, error.message)
        jobs = [(look, there) for look in looks if (there := restarts.instances_at(look.blueprint, nodes))]
        failed = run_parallel(lambda job: self._restart(*job), jobs)
        return {i.spoken_to: why for (_, there), why in zip(jobs, failed, strict=True) if why for i in there}

    def retire_files(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.retire_files`."""
        try:
            looks = self._looks()
        except ShardwrightError as error:
            return dict.fromkeys(nodes, error.message)

        def retire(look: ObservedHost) -> dict[Seat, str]:
            failures = {}
            for text, move in retired_files.before_restart(look.blueprint, look.state, nodes):
                if why := self._change(look, (Change(Stage.FILES, text, move),)):
                    failures[move.instance.spoken_to] = why
            return failures

        return {seat: why for failures in run_parallel(retire, looks) for seat, why in failures.items()}

    def take_over(self, node: Seat, files: OldFiles) -> str:
        """See `ports.Supervisor.take_over`."""
        try:
            for host, blueprint, state in self._looks():
                for old in old_servers(blueprint, state):
                    if old.instance.spoken_to == node:
                        found = (restarts.takeover_change(blueprint, old, files),)
                        script = restarts.restart_script(blueprint, state, found)
                        output = self._shell.change(host, script, seconds=TAKEOVER_SECONDS)
                        return restarts.restart_failure(output, found)
        except ShardwrightError as error:
            return f"{error.message}; hint: {error.hint}"
        return "its host no longer shows the old server"

    def withdraw(self, nodes: Collection[Seat]) -> None:
        """Does nothing: clients choose among hosts by themselves."""

    def stop(self, nodes: Collection[Seat]) -> Mapping[Seat, str]:
        """See `ports.Supervisor.stop`."""
        jobs = []
        for look in self._looks():
            instances = restarts.instances_at(look.blueprint, nodes)
            if ours := [one for one in instances if is_running(one, look.state, look.blueprint.manager)]:
                jobs.append((look, ours))
        failures = run_parallel(lambda job: self._stop(*job), jobs)
        return {one.seat: why for (_, ours), why in zip(jobs, failures, strict=True) if why for one in ours}

    def _stop(self, look: ObservedHost, instances: Sequence[Instance]) -> str:
        """Why the stop failed; empty if it succeeded."""
        return self._change(look, (stop_change(look.blueprint, instances),))

    def _change(self, look: ObservedHost, changes: Sequence[Change]) -> str:
        """Make these changes in one script. Returns why it failed; empty if it succeeded."""
        script = restarts.restart_script(look.blueprint, look.state, changes)
        try:
            return restarts.restart_failure(self._shell.change(look.host, script, seconds=restarts.SECONDS), changes)
        except ObservationError as error:
            return error.message

    def last_words(self, node: Seat) -> str:
        """See `ports.Supervisor.last_words`."""
        return self._read(node, restarts.last_line_script)

    def free_space(self, node: Seat) -> int | None:
        """See `ports.Supervisor.free_space`."""
        kib = self._read(node, restarts.free_space_script)
        return int(kib) * 1024 if kib.isdecimal() else None

    def _read(self, node: Seat, script: Callable[[Instance], str]) -> str:
        """What a script prints on the host of this server; empty if it can't be run."""
        try:
            for look in self._looks():
                for instance in restarts.instances_at(look.blueprint, [node]):
                    return " ".join(self._shell.read(look.host, script(instance), seconds=LOOK_SECONDS).lines)
        except ShardwrightError:
            pass  # the caller reports its error without these lines
        return ""

    def _restart(self, look: ObservedHost, instances: tuple[Instance, ...]) -> str:
        """Why the restart failed; empty if it succeeded."""
        # A deploy has checked the host. `apply` has not, and a restart writes the server's new file, too.
        if not self._takes_over and (refusal := restarts.restart_refusal(look.blueprint, look.state)):
            return f"[{refusal.code}] {refusal.message}; hint: {refusal.hint}"
        return self._change(look, restarts.restart_changes(look.blueprint, look.state, instances))


def observe_hosts(
    spec: ClusterSpec, blueprints: HostBlueprints, shell: Shell, down: Callable[[], Collection[Seat]] = tuple
) -> Looks:
    """A function that inspects all hosts of the spec in parallel at its first call, and then returns the same states.

    It raises an `ObservationError` that names every host that could not be inspected, unless members there are `down`.
    """

    def look(host: HostSpec) -> ObservedHost | ObservationError:
        try:
            script = host_questions.look_script(blueprints.of(host).values())
            output = shell.read(host, script, seconds=INSPECTION_SECONDS)
            state, words = parse(output.lines), " ".join(output.errors)[-200:]
        except ObservationError as error:
            state, words = HostState(), error.message[-200:]
        if state.complete and not state.sudo_refusal:
            blueprint = blueprints.fitting(host, state)
            return unseen_error(host, blueprint, state) or ObservedHost(host, blueprint, state)
        words = state.sudo_refusal or words or "no words"
        text = about(subject(host), f"shardwright can't find out how its servers were started ({words})")
        return ObservationError("look-failed", text, hint="log in there; the user needs sudo without a password")

    @cache
    def looks() -> tuple[ObservedHost, ...]:
        found = run_parallel(look, spec.hosts)
        excused = {seat.host for seat in down()}
        needed = [result for host, result in zip(spec.hosts, found, strict=True) if host.name not in excused]
        if errors := [error for error in needed if isinstance(error, ObservationError)]:
            raise merged(errors)
        return tuple(seen for seen in found if isinstance(seen, ObservedHost))

    return looks
