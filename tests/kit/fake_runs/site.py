"""The site, supervisor and session of a run on `Hosts`. The jobs, and what they write to which file, are real."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache, partial
from types import SimpleNamespace

from tests.kit.fake_cluster.data_files import DataFiles
from tests.kit.fake_runs.access import FakeAccess, HostsInTurn, is_alone
from tests.kit.fake_runs.bus_switch import follow_bus, renew_bus
from tests.kit.fake_runs.effects import CountedTransport, Effects
from tests.kit.fake_runs.hosts import Hosts
from tests.kit.fake_runs.user_record import FakeUserRecord
from tests.kit.fake_sentinels.sentinel import Sentinel

from shardwright.app.clients.members import has_spares
from shardwright.app.environment import Environment
from shardwright.app.hosts.pending_settings import PendingSettings
from shardwright.app.hosts.removal import HostRemoval
from shardwright.app.hosts.site import HostSite
from shardwright.app.hosts.stopped_spares import announced, needed_spares, start_needed_spares
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.engines import Version
from shardwright.errors import ApplyError, ShardwrightError
from shardwright.members.run_context import RunContext
from shardwright.members.security.control.tls_change import TlsChange
from shardwright.model.disk import Disk
from shardwright.model.placement import PlaceForecast
from shardwright.model.reboot import BootState, Note
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.platforms.hosts.changes.actions import StartInstances
from shardwright.platforms.hosts.changes.meanings import meaning
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.changes.power import start_changes
from shardwright.platforms.hosts.changes.removal import unused_certificates
from shardwright.platforms.hosts.changes.retired_files import before_restart
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.ports import Clock, Transport
from shardwright.server.pending_settings import BusSwitch
from shardwright.server.start_lines import start_lines
from shardwright.server.users import UserLines, with_users

RESTART_SECONDS, BOOT_SECONDS = 0.5, 5.0
_start_lines = cache(start_lines)


class FakeSite(HostsInTurn):
    """The `Site` and `Supervisor` of one run. Each change is one batch for each host."""

    def __init__(self, hosts: Hosts, environment: Environment, effects: Effects) -> None:
        self.hosts, self.environment, self.effects = hosts, environment, effects
        self._program = (environment.spec.engine.product.value, environment.spec.engine.version)
        self.wanted: dict[Seat, str] = {}
        self.access = FakeAccess(hosts, environment, effects)
        self.included = [HostInspection(host) for host in environment.spec.hosts]
        self.blueprints, self.pending = self.access.blueprints, PendingSettings(self)
        for blueprint in self.blueprints.values():
            contents = {file.path: file.content for file in blueprint.files}
            self.wanted |= {one.spoken_to: contents[one.config] for one in blueprint.instances}

    def _processes_on(self, host: str) -> list:
        return [process for process in self.hosts.processes_on(host) if process.seat in self.wanted]

    def _has_left(self, process) -> bool:
        leaving = {host.name for host in self.environment.spec.hosts if host.leaving}
        is_released = is_alone(process) or (isinstance(process, Sentinel) and not process.watch)
        may_leave = process.seat.host in leaving or has_spares(self.environment)
        return may_leave and process.seat in self.hosts.started_with and is_released

    def look(self) -> None:
        for host in self.included:
            self.access.look(host)

    inspect = look

    def forecast(self) -> tuple[PlaceForecast, ...]:
        """Only the files and the starts: fake hosts need nothing else."""
        self.look()
        places, former_spares = [], self._former_spares()
        for host in self.included:
            wanted = [*host.wanted().of(Stage.FILES)]
            wanted += (one for one in host.wanted().changes if isinstance(one.action, StartInstances))
            # `wanted` starts no installed server here, because the fake data directories have no marks.
            blueprint = self.blueprints[host.spec.name]
            wanted += start_changes(blueprint, [one for one in blueprint.servers if one.seat in former_spares])
            texts = tuple(meaning(change, *host.blueprint_and_state) for change in wanted)
            running = tuple(one.seat.name for one in self._processes_on(host.spec.name) if one.running)
            places.append(PlaceForecast(host.spec.name, texts, running=running))
        return tuple(announced(self, places))

    def resources(self) -> dict:
        return {}

    def down_members(self) -> dict[Seat, str]:
        return {}

    def rewriting(self) -> tuple[Seat, ...]:
        return () if self.hosts.files == self.wanted else self._running_servers()

    def _running_servers(self) -> tuple[Seat, ...]:
        servers = (*self.environment.servers.nodes, *self.environment.servers.spares)
        return tuple(seat for seat in self.started() if seat in servers)

    def catch_up(self) -> None:
        pass

    switches_together = HostSite.switches_together
    save_settings = HostSite.save_settings
    retire_old_files = HostSite.retire_old_files
    power = HostSite.power
    data = HostSite.data

    def removal(self) -> HostRemoval:
        return HostRemoval(self, left_out="")

    def expected_supervisor(self) -> FakeSite | None:
        running, new = self.started(), self.new_processes()
        installed = [seat for seat in self.wanted if seat.name not in new]
        all_run = all(seat in running or self._has_left(self.hosts.processes[seat]) for seat in installed)
        has_changes = bool(new or self.rewriting() or self.awaiting_engine())
        return self if running and all_run and has_changes else None

    def awaiting_engine(self) -> Collection[Seat]:
        """Two engines may have the same configuration, so `rewriting` does not tell."""
        return [seat for seat in self._running_servers() if self.hosts.programs[seat.host] != self._program]

    def new_processes(self) -> Collection[str]:
        new = [seat for seat in self.wanted if seat not in self.hosts.started_with]
        return [seat.name for seat in (*new, *self._former_spares(), *needed_spares(self))]

    def _former_spares(self) -> list[Seat]:
        """The stopped spares of a spec that has no spares any more."""
        installed = [self.hosts.processes[seat] for seat in self.wanted if seat in self.hosts.started_with]
        return [one.seat for one in installed if is_alone(one) and not self._has_left(one)]

    def needs_survey(self) -> bool:
        return self.hosts.is_surveyed and not all(one.running or self._has_left(one) for one in self._servers())

    def _servers(self) -> list:
        return [process for process in self.hosts.processes.values() if isinstance(process, DataFiles)]

    def disks(self, stopped: Collection[Seat]) -> dict[Seat, Disk]:
        silent = Disk(unknown="its host does not answer")
        return {
            one.seat: self.hosts.disk(one) if self.effects.reaches(one.seat.host) else silent for one in self._servers()
        }

    def start_installed(self, seats: Collection[Seat]) -> None:
        self.power().start_installed(seats)

    def set_aside(self, seats: Collection[Seat]) -> None:
        for seat in seats:
            self.effects.batch(seat.host, "set aside", partial(self._set_aside, self.hosts.processes[seat]))

    def _set_aside(self, server: DataFiles) -> None:
        self.hosts.stop(server)
        server.aof = server.snapshot = None

    def mark_disks(self, seats: Collection[Seat], mark: object, verdicts: object = ()) -> None:
        """The guard's model waits for no stopped replica, so it needs no mark to lead."""

    def accept_logins(self, lines: UserLines) -> None:
        for host in self.blueprints:
            texts = {}
            for one in self.blueprints[host].instances:
                if text := self.hosts.files.get(one.spoken_to):
                    texts[one.spoken_to] = with_users(text, lines.get(one.process, ()))
            self.effects.batch(host, "accept logins", partial(self._write, texts))

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        for host in self.blueprints:
            if self.hosts.programs.get(host) != self._program:
                self.effects.batch(host, "install", partial(self.hosts.programs.update, {host: self._program}))
        self.look()
        for host in self.included:
            host.deferred = host.wanted().deferred
        self.change("Write files", lambda host: self.pending.hold_back(host, host.wanted().of(Stage.FILES)))
        before_start()
        for host in self.blueprints:
            processes = [one for one in self._processes_on(host) if not self._has_left(one)]
            if stopped := [server.seat for server in processes if not server.running]:
                self.effects.batch(host, "start", partial(self.start_all, stopped))
        if has_spares(self.environment):
            start_needed_spares(self)

    def follow_bus(self, switch: BusSwitch) -> None:
        for host in self.blueprints:
            write_files = partial(self.access.apply, host, self.pending._awaiting_bus.get(host, ()))
            self.effects.batch(host, "follow the bus", partial(follow_bus, self.hosts, host, switch, write_files))

    def renew_bus(self, limits: Mapping[Seat, str]) -> None:
        for host in self.blueprints:
            self.effects.batch(host, "renew the bus", partial(renew_bus, self.hosts, host, limits))

    def finish(self, proof: object) -> None:
        def deferred_files(host: HostInspection) -> Sequence[Change]:
            if not host.deferred:
                return ()
            self.access.look(host)
            return host.wanted(settled=True).of(Stage.FILES)

        self.change("Remove certificates", lambda host: unused_certificates(*host.blueprint_and_state))
        self.change("Finish configuration", deferred_files)
        self.retire_old_files()

    def started(self) -> dict[Seat, StartState]:
        return {
            server.seat: StartState(
                server.pid,
                replaced=(server.product, server.version) != self._program,
                rewritten=self.hosts.started_with[server.seat] != self.wanted[server.seat],
                lines=_start_lines(self.wanted[server.seat]),
                named=frozenset(self.hosts.named[server.seat]),
                file=self.hosts.files.get(server.seat, ""),
            )
            for server in self.hosts.processes.values()
            if server.running and server.seat in self.wanted
        }

    def restart(self, seats: Collection[Seat]) -> dict[Seat, str]:
        failures = {}
        for seat in sorted(seats):
            try:
                self.effects.batch(seat.host, "restart", partial(self._restart, seat))
            except ShardwrightError as error:
                failures[seat] = error.message
        return failures

    def retire_files(self, seats: Collection[Seat]) -> dict[Seat, str]:
        def moves(host: HostInspection) -> Sequence[Change]:
            return [Change(Stage.FILES, *move) for move in before_restart(*host.blueprint_and_state, seats)]

        self.look()
        self.change("Retire old data files", moves)
        return {}

    def withdraw(self, seats: Collection[Seat]) -> None:
        """Nothing stands between these servers and their clients."""

    def stop(self, seats: Collection[Seat]) -> dict[Seat, str]:
        failures = {}
        for seat in sorted(seats):
            try:
                self.effects.batch(seat.host, "stop", partial(self.hosts.stop, self.hosts.processes[seat]))
            except ShardwrightError as error:
                failures[seat] = error.message
        return failures

    def last_words(self, seat: Seat) -> str:
        return ""

    def free_space(self, seat: Seat) -> None:
        """Unknown."""

    def _write(self, texts: dict[Seat, str]) -> None:
        for seat, text in texts.items():
            self.hosts.write(seat, text)

    def start_all(self, seats: list[Seat]) -> None:
        for seat in seats:
            self.hosts.start(self.hosts.processes[seat])
            if not self.hosts.can_start(seat):
                raise ApplyError("start-failed", f"{seat} does not start", hint="read its log")

    def _restart(self, seat: Seat) -> None:
        self.hosts.write(seat, self.wanted[seat])
        self.hosts.restart([self.hosts.processes[seat]], RESTART_SECONDS)


@dataclass
class FakeMachine:
    """A host as `reboot` sees it, in a run without patches."""

    hosts: Hosts
    effects: Effects
    name: str

    def look(self) -> BootState:
        self.effects.require(self.name)
        return BootState(f"{self.name}/{self.hosts.boots[self.name]}", self.hosts.notes.get(self.name))

    def keep(self, note: Note) -> None:
        self.effects.batch(self.name, "keep a note", partial(self.hosts.notes.update, {self.name: note}))

    def forget(self) -> None:
        self.effects.batch(self.name, "remove the note", partial(self.hosts.notes.pop, self.name, None))

    def engine(self) -> tuple[str, Version]:
        product, version = self.hosts.programs[self.name]
        return product, Version.parse(version)

    def reboot(self, boot: str) -> None:
        self.effects.batch(self.name, "reboot", self._reboot)

    def restart_replaced(self) -> None:
        """No program is replaced."""

    def _reboot(self) -> None:
        self.hosts.boots[self.name] += 1
        self.hosts.restart(self.hosts.processes_on(self.name), BOOT_SECONDS)


class FakeSession(Session):
    """A session in virtual time. It opens no socket."""

    site_type = FakeSite

    def __init__(self, hosts: Hosts, environment: Environment, request: Request, effects: Effects) -> None:
        site = (
            None if request.command in (Command.APPLY, Command.STATUS) else self.site_type(hosts, environment, effects)
        )
        brings_files = request.command in (Command.DEPLOY, Command.PLAN)
        platform = HostsPlatform(_no_socket, prober=hosts.prober, supervisor=site, brings_files=brings_files)
        if site is not None:
            platform = replace(platform, user_record=FakeUserRecord(hosts))
        super().__init__(environment, platform, request, warn=len, records=False, installed=site, run_id="run")
        self.hosts, self.effects = hosts, effects
        if site is not None:
            site.session = self

    @property
    def clock(self) -> Clock:
        return self.hosts.clock

    def open_transport(self, login) -> CountedTransport:
        return CountedTransport(self.hosts.cluster, self.environment, login, self.effects)

    @contextmanager
    def context(self) -> Iterator[RunContext]:
        with super().context() as context:
            yield replace(context, clock=self.clock)

    @property
    def tls(self) -> SimpleNamespace | None:
        return SimpleNamespace(served=self._served) if self.environment.spec.tls else None

    def _served(self, seats: Collection[Seat]) -> dict[Seat, str]:
        processes = [self.hosts.processes[seat] for seat in seats if self.effects.reaches(seat.host)]
        return {one.seat: one.identity.certificate for one in processes if one.running and one.identity}

    def _renewal(self, transport: Transport):
        renewal = super()._renewal(transport)
        return renewal and replace(renewal, clock=self.clock)

    def _configurations(self) -> dict[Seat, Mapping[str, str]]:
        """Parsing them would take a tenth of each case."""
        kept = vars(self.environment)
        if "configurations" not in kept:
            kept["configurations"] = self.environment.blueprints.configurations()
        return kept["configurations"]

    def _tls_change(self, transport: Transport) -> TlsChange | None:
        if self.verb.only_reads:
            return None
        wanted, served = self._configurations, self.tls and self._served
        return TlsChange(transport, self.clock, wanted, transport.close, served, self.platform.writes_files)


def _no_socket(seat: Seat, *_: object) -> None:
    raise AssertionError(f"a run on the fake has asked for a socket to {seat}")
