"""The site, supervisor and session of a run on `FakeHosts`. The stages above them, and the files' texts, are real."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial

from tests.kit.fake_cluster.reports import nodes
from tests.kit.fake_runs.effects import CountedTransport, Effects
from tests.kit.fake_runs.hosts import FakeHosts

from shardwright.app.environment import Environment
from shardwright.app.request import Request
from shardwright.app.session import Session
from shardwright.engines import Version, engine_of
from shardwright.errors import ApplyError, ShardwrightError
from shardwright.model.disk import Disk
from shardwright.model.process import SERVER
from shardwright.model.reboot import BootState, Note
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.modes.run_context import RunContext
from shardwright.platforms.hosts.platform import HostsPlatform
from shardwright.server.pending_settings import FileChange, added_settings
from shardwright.server.start_lines import start_lines
from shardwright.server.users import UserLines, with_users

RESTART_SECONDS, BOOT_SECONDS = 0.5, 5.0


class FakeSite:
    """The `Site` and `Supervisor` of one run. Each change is one batch for each host."""

    def __init__(self, hosts: FakeHosts, environment: Environment, effects: Effects) -> None:
        self.hosts, self.effects = hosts, effects
        self._program = (environment.spec.engine.product.value, environment.spec.engine.version)
        self.wanted: dict[Seat, str] = {}
        for host in environment.spec.hosts:
            blueprint = next(iter(environment.blueprints.of(host).values()))
            contents = {file.path: file.content for file in blueprint.files}
            self.wanted |= {server.seat: contents[server.config] for server in blueprint.servers}

    def look(self) -> None:
        for host in self.hosts.boots:
            self.effects.require(host)

    inspect = look

    def down_members(self) -> dict[Seat, str]:
        return {}

    def rewriting(self) -> tuple[Seat, ...]:
        return () if self.hosts.files == self.wanted else tuple(self.started())

    def catch_up(self) -> None:
        pass

    def switches_together(self) -> bool:
        return False

    def expected_supervisor(self) -> FakeSite | None:
        return self if len(self.rewriting()) == len(self.wanted) else None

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
        for host in self.hosts.boots:
            files = {seat: text for seat, text in self.hosts.files.items() if seat.host == host}
            texts = {seat: with_users(text, lines[SERVER]) for seat, text in files.items()}
            self.effects.batch(host, "accept logins", partial(self._write, texts))

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        for host in self.hosts.boots:
            if self.hosts.programs.get(host) != self._program:
                self.effects.batch(host, "install", partial(self.hosts.programs.update, {host: self._program}))
        self.save_settings(())
        before_start()
        for host in self.hosts.boots:
            if stopped := [server.seat for server in self.hosts.servers_on(host) if not server.running]:
                self.effects.batch(host, "start", partial(self._start, stopped))

    def save_settings(self, names: Collection[str] | None = None) -> None:
        engine, version = engine_of(self._program[0]), Version.parse(self._program[1])
        for host in self.hosts.boots:
            texts = {}
            for server in self.hosts.servers_on(host):
                before, wanted = self.hosts.files.get(server.seat, ""), self.wanted[server.seat]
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
            for server in self.hosts.cluster.servers
            if server.running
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

    def _start(self, seats: list[Seat]) -> None:
        for seat in seats:
            self.hosts.start(self.hosts.cluster[seat])
            if not self.hosts.cluster[seat].running:
                raise ApplyError("start-failed", f"{seat} does not start", hint="read its log")

    def _restart(self, seat: Seat) -> None:
        self.hosts.write(seat, self.wanted[seat])
        self.hosts.restart([self.hosts.cluster[seat]], RESTART_SECONDS)


@dataclass
class FakeMachine:
    """A host as `reboot` sees it, in a run without patches."""

    hosts: FakeHosts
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
        self.hosts.restart(self.hosts.servers_on(self.name), BOOT_SECONDS)


class FakeSession(Session):
    """A session in virtual time. It opens no socket."""

    def __init__(self, hosts: FakeHosts, environment: Environment, request: Request, effects: Effects) -> None:
        site = None if request.command is Command.APPLY else FakeSite(hosts, environment, effects)
        is_deploy = request.command is Command.DEPLOY
        platform = HostsPlatform(_no_socket, prober=hosts.cluster.prober(), supervisor=site, brings_files=is_deploy)
        super().__init__(environment, platform, request, warn=len, records=False, installed=site, run_id="run")
        self.hosts, self.effects = hosts, effects

    def open_transport(self, login) -> CountedTransport:
        return CountedTransport(self.hosts.cluster, login.password if login else None, self.effects)

    @contextmanager
    def context(self) -> Iterator[RunContext]:
        with super().context() as context:
            yield replace(context, clock=self.hosts.cluster.clock)

    def _tls_change(self, transport: object) -> None:
        """The fake has no TLS."""


def _no_socket(seat: Seat, *_: object) -> None:
    raise AssertionError(f"a run on the fake has asked for a socket to {seat}")
