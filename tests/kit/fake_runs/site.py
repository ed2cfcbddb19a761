"""The site, supervisor and session of a run on `Hosts`. The stages above them, and the files' texts, are real."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial

from tests.kit.fake_cluster.reports import nodes
from tests.kit.fake_runs.effects import CountedTransport, Effects
from tests.kit.fake_runs.hosts import Hosts

from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.engines import Version, engine_of
from shardwright.errors import ApplyError, ShardwrightError
from shardwright.model.disk import Disk
from shardwright.model.reboot import BootState, Note
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.modes.run_context import RunContext
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.ports import Clock
from shardwright.server.pending_settings import FileChange, added_settings
from shardwright.server.start_lines import start_lines
from shardwright.server.users import UserLines, with_users

RESTART_SECONDS, BOOT_SECONDS = 0.5, 5.0


class FakeSite:
    """The `Site` and `Supervisor` of one run. Each change is one batch for each host."""

    def __init__(self, hosts: Hosts, environment: Environment, effects: Effects) -> None:
        self.hosts, self.environment, self.effects = hosts, environment, effects
        self._program = (environment.spec.engine.product.value, environment.spec.engine.version)
        self.wanted: dict[Seat, str] = {}
        self.blueprints: dict[str, Blueprint] = {}
        for host in environment.spec.hosts:
            blueprint = self.blueprints[host.name] = next(iter(environment.blueprints.of(host).values()))
            contents = {file.path: file.content for file in blueprint.files}
            self.wanted |= {one.spoken_to: contents[one.config] for one in blueprint.instances}

    def text_of(self, seat: Seat) -> str:
        """The file that a process gets in this run, once nothing is pending."""
        return self.wanted[seat]

    def _processes_on(self, host: str) -> list:
        return [process for process in self.hosts.processes_on(host) if process.seat in self.wanted]

    def look(self) -> None:
        for host in self.blueprints:
            self.effects.require(host)

    inspect = look

    def down_members(self) -> dict[Seat, str]:
        return {}

    def rewriting(self) -> tuple[Seat, ...]:
        servers = (*self.environment.servers.nodes, *self.environment.servers.spares)
        return () if self.hosts.files == self.wanted else tuple(seat for seat in self.started() if seat in servers)

    def catch_up(self) -> None:
        pass

    def switches_together(self) -> bool:
        return False

    def expected_supervisor(self) -> FakeSite | None:
        return self if self.rewriting() and len(self.started()) == len(self.wanted) else None

    def awaiting_engine(self) -> Collection[Seat]:
        return [seat for seat in self.rewriting() if self.hosts.programs[seat.host] != self._program]

    def new_processes(self) -> Collection[str]:
        return [seat.name for seat in self.wanted if seat not in self.hosts.started_with]

    def needs_survey(self) -> bool:
        return False  # the fake has no data files to compare

    def disks(self, stopped: Collection[Seat]) -> dict[Seat, Disk]:
        disks = {}
        for server in self.hosts.cluster.servers:
            if self.effects.reaches(server.seat.host):
                disks[server.seat] = Disk(running=server.running, replica=server.myself.replica, nodes=nodes(server))
            else:
                disks[server.seat] = Disk(unknown="its host does not answer")
        return disks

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
        self.save_settings(())
        before_start()
        for host in self.blueprints:
            if stopped := [server.seat for server in self._processes_on(host) if not server.running]:
                self.effects.batch(host, "start", partial(self.start_all, stopped))

    def save_settings(self, names: Collection[str] | None = None) -> None:
        engine, version = engine_of(self._program[0]), Version.parse(self._program[1])
        for host in self.blueprints:
            texts = {}
            for server in self._processes_on(host):
                before, wanted = self.hosts.files.get(server.seat, ""), self.text_of(server.seat)
                text = FileChange(before, wanted, engine, version, server.running).text(names)
                if text != before:
                    texts[server.seat] = text
            if texts:
                self.effects.batch(host, "write files", partial(self._write, texts))

    def outside_findings(self, report: object) -> tuple[()]:
        return ()

    def finish(self, proof: object) -> None:
        """Nothing waits for the proof."""

    def healing(self) -> None:
        """Servers stay on their hosts."""

    def started(self) -> dict[Seat, StartState]:
        return {
            server.seat: StartState(
                server.pid,
                replaced=(server.product, server.version) != self._program,
                rewritten=self.hosts.started_with[server.seat] != self.wanted[server.seat],
                lines=start_lines(self.wanted[server.seat]),
                named=frozenset(self.hosts.named[server.seat]),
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

    def withdraw(self, seats: Collection[Seat]) -> None:
        """Nothing stands between these servers and their clients."""

    def last_words(self, seat: Seat) -> str:
        return ""

    def free_space(self, seat: Seat) -> None:
        """Unknown."""

    def _write(self, texts: dict[Seat, str]) -> None:
        for seat, text in texts.items():
            self.hosts.write(seat, text)
            self.hosts.named[seat].update(added_settings(text))

    def start_all(self, seats: list[Seat]) -> None:
        for seat in seats:
            self.hosts.start(self.hosts.processes[seat])
            if not self.hosts.processes[seat].running:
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
        is_deploy = request.command is Command.DEPLOY
        platform = HostsPlatform(_no_socket, prober=hosts.prober, supervisor=site, brings_files=is_deploy)
        super().__init__(environment, platform, request, warn=len, records=False, installed=site, run_id="run")
        self.hosts, self.effects = hosts, effects

    @property
    def clock(self) -> Clock:
        return self.hosts.clock

    def open_transport(self, login) -> CountedTransport:
        return CountedTransport(self.hosts.cluster, login.password if login else None, self.effects)

    @contextmanager
    def context(self) -> Iterator[RunContext]:
        with super().context() as context:
            yield replace(context, clock=self.clock)

    def _tls_change(self, transport: object) -> None:
        """Fake clusters have no TLS."""


def _no_socket(seat: Seat, *_: object) -> None:
    raise AssertionError(f"a run on the fake has asked for a socket to {seat}")
