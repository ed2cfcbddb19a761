"""`HostRoll`: the `OptionalRoll` of servers on hosts. It brings patches of the engine, and the guard's watcher.

All hosts that need a patch get it, or none. The watcher does not wait for a patch that can't be had.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace

from shardwright.app.hosts import firewall
from shardwright.app.hosts.run_hosts import RunHosts
from shardwright.errors import ShardwrightError
from shardwright.members.settings.optional_roll import WATCHER, RunFacts, put_off
from shardwright.model.deploy_stage import DeployStage
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.placement import PlaceForecast
from shardwright.model.report import Finding
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.changes.patches import (
    Patch,
    distribution_patch,
    engine_packages,
    known_patch,
    patchable_range,
)
from shardwright.platforms.hosts.changes.plan import Change, engine_fits
from shardwright.platforms.hosts.changes.restarts import start_states
from shardwright.platforms.hosts.control.fetch_patch import ask_updates, fetch_patch
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.control.supervisor import HostsSupervisor, ObservedHost
from shardwright.platforms.hosts.repository.channel import repository_of


def host_roll(hosts: RunHosts, restarted: Collection[Seat], *, asks_hosts: bool, is_preview: bool) -> HostRoll:
    """See `OffersRoll.optional_roll`. A host on which no server ran at the last look gets its engine only now."""
    serving = [host for host in hosts.included if host.seen is not None and start_states(*host.seen)]
    roll = HostRoll(hosts, is_preview)
    for host in serving:
        starts = start_states(*host.blueprint_and_state)
        roll.unwatched += [seat for seat, start in starts.items() if start.lacks_watcher and seat not in restarted]
        if patch := known_patch(*host.blueprint_and_state):
            roll.patches[host.spec.name] = patch
    if asks_hosts:
        roll.find_updates(serving, refresh=False)
    return roll


@dataclass
class HostRoll:
    """See `OptionalRoll`.

    Attributes:
        hosts: those of the run.
        is_preview: whether they must stay exactly as they are.
        unwatched: the servers that a restart gives their watcher.
        patches: by the name of each host that needs one.
        changes: by the same names, what installs the patch; empty before `obtain`.
        warnings: see `OptionalRoll`.
    """

    hosts: RunHosts
    is_preview: bool
    unwatched: list[Seat] = field(default_factory=list)
    patches: dict[str, Patch] = field(default_factory=dict)
    changes: dict[str, Sequence[Change]] = field(default_factory=dict)
    warnings: list[Finding] = field(default_factory=list)

    @property
    def gains(self) -> list[str]:
        """See `OptionalRoll.gains`."""
        return [*self._patch_names, *([WATCHER] if self.unwatched else [])]

    @property
    def way_out(self) -> str:
        """See `OptionalRoll.way_out`."""
        if not self.patches:
            return f"when it suits your clients:  shardwright restart {ENVIRONMENT}  It asks for the consents that it needs"
        return f"when it suits your clients, {self._by_hand}. The deploy asks for the consents that it needs"

    @property
    def has_other_changes(self) -> bool:
        """See `OptionalRoll.has_other_changes`."""
        return any(host.wanted().changes or firewall.later_changes(*host.seen) for host in self._seen if host.seen)

    def find_updates(self, candidates: Sequence[HostInspection], *, refresh: bool) -> None:
        """Ask those of the hosts that have their engine from the distribution."""
        stale: dict[str, str] = {}

        def ask(host: HostInspection) -> Iterable[ShardwrightError]:
            try:
                updates = ask_updates(self.hosts.access.shell, host, refresh=refresh, is_preview=self.is_preview)
            except ShardwrightError as error:
                stale[host.spec.name] = error.message
                return ()
            if patch := distribution_patch(*host.blueprint_and_state, updates):
                self.patches[host.spec.name] = patch
            elif updates.stale:
                stale[host.spec.name] = updates.stale
            return ()

        asked = [host for host in candidates if _has_distribution_package(host)]
        self.hosts.on_each(ask, asked)
        if stale and not self.warnings:
            first = next(host for host in asked if host.spec.name in stale)
            gain = f"any security update of {engine_packages(*first.blueprint_and_state)[0]}"
            failure = f"{', '.join(sorted(stale))} can't refresh the package lists: {stale[first.spec.name]}"
            self._warn([gain], failure, "repair the package sources there, refresh the lists, and deploy")

    def expected_supervisor(self) -> HostsSupervisor:
        """See `OptionalRoll.expected_supervisor`."""
        looks = []
        for host in self._seen:
            blueprint, state = host.blueprint_and_state
            if host.spec.name in self.patches:
                state = replace(state, engine="", server=f"{blueprint.engine.server} (to be installed)")
            looks.append(ObservedHost(host.spec, blueprint, state))
        return self._supervisor(tuple(looks))

    def obtain(self) -> None:
        """See `OptionalRoll.obtain`."""
        if not self.patches:
            return
        # Hosts refresh their lists at different times. Those that know of no update yet would need a second roll.
        self.find_updates([host for host in self._seen if host.spec.name not in self.patches], refresh=True)
        failures: dict[str, ShardwrightError] = {}

        def fetch(host: HostInspection) -> Iterable[ShardwrightError]:
            name = host.spec.name
            try:
                self.changes[name] = fetch_patch(
                    self.hosts.access.shell, host, self.patches[name], is_preview=self.is_preview
                )
            except ShardwrightError as error:
                failures[name] = error
            return ()

        self.hosts.on_each(fetch, self._patched)
        if failures:
            error = failures[min(failures)]
            self._give_up(f"on {', '.join(sorted(failures))}, {error.message.strip()} [{error.code}]")
            self.patches.clear()
            self.changes.clear()

    def forecast(self, places: Sequence[PlaceForecast]) -> tuple[PlaceForecast, ...]:
        """See `OptionalRoll.forecast`."""
        forecasts = []
        for place in places:
            texts = tuple(change.text for change in self.changes.get(place.place, ()))
            forecasts.append(replace(place, changes=texts, stages=frozenset({DeployStage.FINISH})) if texts else place)
        return tuple(forecasts)

    def install(self) -> HostsSupervisor:
        """See `OptionalRoll.install`."""
        failure = "the package manager has left the program as it was"
        try:
            self.hosts.change("Install the patch", lambda host: self.changes.get(host.spec.name, ()))
        except ShardwrightError as error:
            failure = f"{error.message} [{error.code}]"
            for host in self._patched:
                self.hosts.access.look(host)
                if not engine_fits(*host.blueprint_and_state):  # a server that crashes there would stay down
                    raise
        # Where the patch has arrived, the servers restart now. Otherwise the next run would have to do that.
        missed = [host.spec.name for host in self._patched if not _has_new_program(host)]
        if missed:
            self._give_up(f"on {', '.join(missed)}, {failure}")
        for name in missed:
            del self.patches[name]
        return self._supervisor(tuple(ObservedHost(host.spec, *host.blueprint_and_state) for host in self._seen))

    def _supervisor(self, looks: tuple[ObservedHost, ...]) -> HostsSupervisor:
        reasons = dict.fromkeys(self.unwatched, f"it gets {WATCHER}")
        for host, blueprint, state in looks:
            if patch := self.patches.get(host.name):
                reasons |= dict.fromkeys(start_states(blueprint, state), f"it gets {patch.name}")
        return HostsSupervisor(self.hosts.access.shell, lambda: looks, takes_over=True, reasons=reasons)

    def _give_up(self, failure: str) -> None:
        self._warn(
            self._patch_names, failure, f"remove that cause, and deploy. To insist on the patch, {self._by_hand}"
        )

    def _warn(self, gains: Sequence[str], failure: str, way_out: str) -> None:
        finding = put_off("engine", gains, RunFacts(failure=failure), way_out=way_out)
        self.warnings[:] = [finding] if finding is not None else []

    @property
    def _by_hand(self) -> str:
        host = self._patched[0]
        if versions := self.patches[host.spec.name].versions:
            return f'write  version: "{versions}"  under engine, and deploy'
        return f"upgrade {' and '.join(engine_packages(*host.blueprint_and_state))} on the hosts yourself, and deploy"

    @property
    def _patch_names(self) -> list[str]:
        return sorted({patch.name for patch in self.patches.values()})

    @property
    def _seen(self) -> list[HostInspection]:
        return [host for host in self.hosts.included if host.seen is not None]

    @property
    def _patched(self) -> list[HostInspection]:
        return [host for host in self.hosts.included if host.spec.name in self.patches]


def _has_distribution_package(host: HostInspection) -> bool:
    blueprint, state = host.blueprint_and_state
    return repository_of(blueprint) is None and bool(patchable_range(blueprint, state))


def _has_new_program(host: HostInspection) -> bool:
    return any(start.replaced for start in start_states(*host.blueprint_and_state).values())
