"""`HostPower`: stops and starts the services of all hosts, with one batch for each host and phase."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from shardwright.app.session import Session
from shardwright.errors import ApplyError, PlanError
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.process import seat_name
from shardwright.model.seat import Seat
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.changes import power
from shardwright.platforms.hosts.changes.batch_limits import LOOK_SECONDS
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.removal import stop_change
from shardwright.platforms.hosts.control.host_access import HostInspection, unreadable
from shardwright.platforms.hosts.control.parallel import run_parallel
from shardwright.platforms.hosts.script_errors import subject
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.state.stale_sentinels import saved_roles, stale_sentinels
from shardwright.platforms.hosts.state.unnamed_servers import unnamed_warning

if TYPE_CHECKING:
    from shardwright.app.hosts.site import HostSite


@dataclass(frozen=True, slots=True)
class HostPower:
    """See `Power`. The site must have looked at its hosts."""

    site: HostSite
    session: Session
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
                text = f"{subject(host.spec)}: {unnamed}"
                raise PlanError("stop-incomplete", text, hint="do that first; then run the same command again")
            seats += [one.spoken_to for one in _processes(host) if power.is_busy(one, *seen)]
        return seats

    def ending(self) -> Collection[Seat]:
        """See `Power.ending`."""
        return [one.spoken_to for host in self.site.included for one in _processes(host) if _is_ending(one, host)]

    def stop(self, title: str, seats: Collection[Seat], *, last: bool = False) -> None:
        """See `Power.stop`. The last call also keeps a boot from starting what was down before."""

        def changes(host: HostInspection) -> Sequence[Change]:
            blueprint, state = host.blueprint_and_state
            chosen = [one for one in _processes(host) if one.spoken_to in seats]
            chosen += power.dormant(blueprint, state) if last else []
            return (stop_change(blueprint, chosen),) if chosen else ()

        self.site.change(self.session, title, changes)
        if not last or not seats or self.session.request.dry:
            return
        if killed := [seat for seat, role in self._last_roles().items() if role == "crashed" and seat in seats]:
            text = f"nothing runs, but {listed(killed)} did not end in order, and may not have saved the last writes"
            hint = f"read the end of the log; shardwright start {ENVIRONMENT}  then asks the replicas for newer data"
            raise ApplyError("stop-incomplete", text, hint=hint)

    def start_order(self) -> Iterator[tuple[str, Sequence[Seat]]]:
        """See `Power.start_order`.

        The guard of a primary that crashed waits for replicas and Sentinels, so it starts together with them.
        """
        hosts = self.site.included
        for host in hosts:
            _require_deployed(host)
        if error := stale_sentinels(saved_roles(*host.blueprint_and_state) for host in hosts):
            raise error
        stopped = [one.spoken_to for host in hosts for one in _processes(host) if not _runs(one, host)]
        roles = {seat: role for seat, role in self._last_roles().items() if seat in stopped}
        primaries = [seat for seat, role in roles.items() if role == "primary"]
        replicas = [seat for seat, role in roles.items() if role == "replica"]
        yield "start primaries", primaries
        if "crashed" in roles.values():
            yield "start all others", [seat for seat in stopped if seat not in primaries]
        else:
            yield "start replicas", replicas
            yield "start Sentinels and sidecars", [seat for seat in stopped if seat not in roles]

    def start(self, title: str, seats: Collection[Seat]) -> None:
        """See `Power.start`."""

        def changes(host: HostInspection) -> Sequence[Change]:
            chosen = (one for one in _processes(host) if one.spoken_to in seats)
            return tuple(power.start_changes(host.blueprint_and_state[0], chosen))

        self.site.change(self.session, title, changes)

    def end_stop(self) -> None:
        """See `Power.end_stop`."""
        self.site.change(self.session, "enable services", lambda h: tuple(power.enable_changes(*h.blueprint_and_state)))

    def _last_roles(self) -> dict[Seat, str]:
        def read(host: HostInspection) -> dict[Seat, str]:
            blueprint = host.blueprint_and_state[0]
            output = self.site.access.shell.read(host.spec, power.last_roles_script(blueprint), seconds=LOOK_SECONDS)
            roles = dict(line.partition(" ")[::2] for line in output.lines)
            if not all(str(one.endpoint.port) in roles for one in blueprint.servers):
                raise unreadable(host.spec, "the roles of its servers could not be read", output)
            return {one.seat: roles[str(one.endpoint.port)] for one in blueprint.servers}

        return {seat: role for roles in run_parallel(read, self.site.included) for seat, role in roles.items()}


def _processes(host: HostInspection) -> Sequence[Instance]:
    """Servers, Sentinels, and the sidecars that are deployed."""
    blueprint, state = host.blueprint_and_state
    deployed = {service for _, service in state.sidecars}
    return *blueprint.instances, *(one for one in blueprint.sidecars if one.service in deployed)


def _runs(instance: Instance, host: HostInspection) -> bool:
    blueprint, state = host.blueprint_and_state
    return is_running(instance, state, blueprint.manager)


def _is_ending(instance: Instance, host: HostInspection) -> bool:
    return host.blueprint_and_state[1].unit(instance.service).active == "deactivating"


def _require_deployed(host: HostInspection) -> None:
    blueprint, state = host.blueprint_and_state
    if missing := [one.name for one in blueprint.instances if one.endpoint.port not in state.adopted]:
        text = f"{subject(host.spec)}: no deploy has set up {listed(missing)}"
        raise PlanError("changes-pending", text, hint=f"shardwright deploy {ENVIRONMENT}  sets up and starts them")
