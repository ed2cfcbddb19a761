"""`HostPower`: stops and starts the services of all hosts, with one batch for each host and phase."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from shardwright.app.hosts.run_hosts import RunHosts, Wanted
from shardwright.errors import ApplyError, PlanError, about
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.process import seat_name
from shardwright.model.progress import PhaseProgress
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.changes import power
from shardwright.platforms.hosts.changes.batch_limits import LOOK_SECONDS
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.removal import stop_change
from shardwright.platforms.hosts.control.host_access import HostInspection, unreadable
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.deployed_guard import has_current_guard
from shardwright.platforms.hosts.state.running_instances import has_left
from shardwright.platforms.hosts.state.stale_sentinels import saved_roles, stale_sentinels
from shardwright.platforms.hosts.state.unnamed_servers import unnamed_warning
from shardwright.platforms.hosts.state.unseen_parts import unseen_error


@dataclass(frozen=True, slots=True)
class _Ending:
    """How a server has ended: as ``replica``, ``primary`` or ``crashed`` primary; and whether it has no data files."""

    role: str
    empty: bool


@dataclass(frozen=True, slots=True)
class HostPower:
    """See `Power`. The site must have looked at its hosts."""

    site: RunHosts
    sentinels_stay: bool = False

    def is_server(self, seat: Seat) -> bool:
        """See `Power.is_server`."""
        return seat_name(seat) == seat.name

    def running(self) -> Sequence[Seat]:
        """See `Power.running`. Each stop ends with a new look at its host."""
        seats: list[Seat] = []
        for host in self.site.included:
            seen = host.blueprint_and_state
            if unnamed := unnamed_warning(*seen):
                text = about(subject(host.spec), unnamed)
                raise PlanError("stop-incomplete", text, hint="do that first; then run the same command again")
            seats += [one.spoken_to for one in _processes(host) if power.is_busy(one, *seen)]
        return seats

    def ending(self) -> Collection[Seat]:
        """See `Power.ending`."""
        return [one.spoken_to for host in self.site.included for one in _processes(host) if _is_ending(one, host)]

    def dormant(self) -> Sequence[Seat]:
        """See `Power.dormant`. A boot would start them."""
        return [one.spoken_to for host in self.site.included for one in power.dormant(*host.blueprint_and_state)]

    def require_stoppable(self) -> None:
        """Refuses nothing: hosts keep the files of a service that stops."""

    def stop(self, seats: Collection[Seat], progress: PhaseProgress, *, last: bool = False) -> None:
        """See `Power.stop`."""

        def changes(host: HostInspection) -> Sequence[Change]:
            blueprint, state = host.blueprint_and_state
            chosen = [one for one in _processes(host) if one.spoken_to in seats]
            chosen += power.dormant(blueprint, state) if last else []
            return (stop_change(blueprint, chosen),) if chosen else ()

        self._change(changes, progress)
        if not last or not seats:
            return
        if killed := [seat for seat, end in self._endings().items() if end.role == "crashed" and seat in seats]:
            text = f"nothing runs, but {listed(killed)} did not end in order, and may not have saved the last writes"
            hint = f"read the end of the log; shardwright start {ENVIRONMENT}  then asks the replicas for newer data"
            raise ApplyError("stop-incomplete", text, hint=hint)

    def start_order(self, emptied: Collection[Seat]) -> Iterator[tuple[str, Sequence[Seat]]]:
        """See `Power.start_order`.

        The guard of a primary that crashed or has no data waits for replicas and Sentinels, so it starts together with them.
        """
        hosts = self.site.included
        for host in hosts:
            _require_deployed(host)
        if error := stale_sentinels(saved_roles(*host.blueprint_and_state) for host in hosts):
            raise error
        stopped: list[Seat] = []
        for host in hosts:
            stopped += [one.spoken_to for one in _processes(host) if power.needs_start(one, *host.blueprint_and_state)]
        endings = {seat: end for seat, end in self._endings().items() if seat in stopped}
        if self.site.session.environment.spec.persistence.uses_disk:
            empty = [seat for seat, end in endings.items() if end.empty]
            empty += emptied
            for host in hosts:
                _require_current_guard(host, empty)
        primaries = [seat for seat, end in endings.items() if end.role == "primary" and not end.empty]
        replicas = [seat for seat, end in endings.items() if end.role == "replica"]
        yield "start primaries", primaries
        if len(primaries) + len(replicas) < len(endings):
            yield "start all others", [seat for seat in stopped if seat not in primaries]
        else:
            yield "start replicas", replicas
            yield "start Sentinels and sidecars", [seat for seat in stopped if seat not in endings]

    def start(self, seats: Collection[Seat], progress: PhaseProgress) -> None:
        """See `Power.start`."""

        def changes(host: HostInspection) -> Sequence[Change]:
            chosen = (one for one in _processes(host) if one.spoken_to in seats)
            return tuple(power.start_changes(host.blueprint_and_state[0], chosen))

        self._change(changes, progress)

    def start_installed(self, seats: Collection[Seat]) -> None:
        """See `StartsServers.start_installed`."""

        def changes(host: HostInspection) -> Sequence[Change]:
            self.site.access.look(host)  # a guard may have ended its wait
            blueprint, state = host.blueprint_and_state
            chosen = []
            for one in _processes(host):
                is_installed = one in blueprint.sidecars or one.endpoint.port in state.adopted
                is_wanted = one not in blueprint.servers or one.seat in seats
                if is_installed and is_wanted and power.needs_start(one, blueprint, state):
                    chosen.append(one)
            empty = [one.seat for one in blueprint.servers if one in chosen and not state.data_of(one.name).held]
            _require_current_guard(host, empty)
            return tuple(power.start_changes(blueprint, chosen))

        self.site.change("Start servers", changes)

    def is_held(self) -> bool:
        """See `Power.is_held`. An interrupted stop has disabled services that still run."""
        return any(map(_enable_changes, self.site.included))

    def release(self, progress: PhaseProgress) -> None:
        """See `Power.release`."""
        self._change(_enable_changes, progress)

    def _change(self, wanted: Wanted, progress: PhaseProgress) -> None:
        self.site.carry_out(self.site.phase(progress.name, wanted), progress)

    def _endings(self) -> dict[Seat, _Ending]:
        def read(host: HostInspection) -> dict[Seat, _Ending]:
            blueprint = host.blueprint_and_state[0]
            output = self.site.access.shell.read(host.spec, power.last_roles_script(blueprint), seconds=LOOK_SECONDS)
            rows = (words for words in map(str.split, output.lines) if len(words) == 3)
            endings = {port: _Ending(role, files == "empty") for port, role, files in rows}
            if not all(str(one.endpoint.port) in endings for one in blueprint.servers):
                raise unreadable(host.spec, "the roles of its servers could not be read", output)
            return {one.seat: endings[str(one.endpoint.port)] for one in blueprint.servers}

        return {seat: end for endings in run_parallel(read, self.site.included) for seat, end in endings.items()}


def _processes(host: HostInspection) -> Sequence[Instance]:
    """Servers, Sentinels, and the sidecars that are deployed."""
    blueprint, state = host.blueprint_and_state
    deployed = {service for _, service in state.sidecars}
    return *blueprint.instances, *(one for one in blueprint.sidecars if one.service in deployed)


def _enable_changes(host: HostInspection) -> Sequence[Change]:
    return tuple(power.enable_changes(*host.blueprint_and_state))


def _is_ending(instance: Instance, host: HostInspection) -> bool:
    return host.blueprint_and_state[1].unit(instance.service).active == "deactivating"


def _require_current_guard(host: HostInspection, empty: Collection[Seat]) -> None:
    """Refuse to start a server without data under a guard of an earlier release, which would let it empty its replicas."""
    blueprint, state = host.blueprint_and_state
    names = [one.name for one in blueprint.servers if one.seat in empty]
    if names and (error := unseen_error(host.spec, blueprint, state)):
        raise error
    if names and not has_current_guard(blueprint, state):
        text = about(
            subject(host.spec), f"{listed(names)} must start without data, and {blueprint.guard} is not up to date"
        )
        hint = f"shardwright deploy {ENVIRONMENT}  updates it, and starts the servers without harm to the other copies"
        raise PlanError("changes-pending", text, hint=hint)


def _require_deployed(host: HostInspection) -> None:
    """A leaving host has a Sentinel in its blueprint even if it never ran one. No deploy sets that one up."""
    blueprint, state = host.blueprint_and_state
    needed = [one for one in blueprint.instances if not has_left(one, state)]
    if missing := [one.name for one in needed if one.endpoint.port not in state.adopted]:
        text = about(subject(host.spec), f"no deploy has set up {listed(missing)}")
        raise PlanError("changes-pending", text, hint=f"shardwright deploy {ENVIRONMENT}  sets up and starts them")
