"""Trials of a takeover: all processes begin under other services, with files of their own and without a guard."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial

from tests.kit.fake_cluster.settings import settings_in
from tests.kit.fake_runs.cluster_trial import ClusterTrial
from tests.kit.fake_runs.edits import REDIS_7, Edit, Fields
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_runs.judge import Trial
from tests.kit.fake_runs.sentinels.edits import SENTINELS, SINGLE
from tests.kit.fake_runs.sentinels.trial import SentinelTrial
from tests.kit.fake_runs.site import RESTART_SECONDS, FakeSession, FakeSite
from tests.kit.fake_sentinels.server import Server

from shardwright.app.request import Request
from shardwright.errors import ShardwrightError
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.run import Command
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState
from shardwright.model.takeover import OldFiles

OLD_SETTINGS = {
    "dir": "/var/lib/redis",
    "dbfilename": "dump.rdb",
    "appenddirname": "appendonlydir",
    "appendfilename": "appendonly.aof",
    "latency-monitor-threshold": "0",
}
TAKEOVER = Edit(request=Request(Command.DEPLOY, allow=(HazardKind.TAKE_OVER,)), reverts=False)


def _lines(settings: dict[str, str]) -> str:
    return "".join(f"{name} {shlex.quote(value)}\n" for name, value in settings.items() if name != "user")


class _Takeover(Trial):
    """The script on the host is one effect, because it ignores the end of its connection.

    Attributes:
        old_files: the configuration of each old service. The way back starts from it.
        old: the processes that are not taken over yet.
    """

    def set_up(self) -> None:
        self.old: set[Seat] = set()
        super().set_up()
        hosts = self.hosts
        self.old_files = {seat: text + _lines(OLD_SETTINGS) for seat, text in hosts.files.items()}
        self.old.update(hosts.files)
        hosts.files.clear()
        self._start_ours, hosts.start = hosts.start, self._start
        hosts.restart([*hosts.processes.values()], RESTART_SECONDS)
        hosts.clock.sleep(20)

    def session(self, fields: Fields, request: Request, effects: Effects) -> FakeSession:
        session = super().session(fields, request, effects)
        if self.old:
            site = session.site
            site.started = partial(self._started, site.started)
            site.take_over = partial(self._take_over, site)
            site.expected_supervisor = lambda: None
        return session

    def leftovers(self, fields: Fields) -> Iterator[str]:
        yield from (f"the old service of {seat}" for seat in self.old)
        yield from super().leftovers(fields)

    def _start(self, process) -> None:
        if process.seat not in self.old:
            self._start_ours(process)
        elif not process.running:
            self._start_old(process, self.old_files[process.seat])

    def _started(self, as_ours: Callable[[], dict[Seat, StartState]]) -> dict[Seat, StartState]:
        starts = as_ours()
        for seat in self.old & starts.keys():
            starts[seat] = StartState(starts[seat].pid, old_runner="redis.service")
        return starts

    def _take_over(self, site: FakeSite, seat: Seat, _files: OldFiles) -> str:
        def replace_process() -> None:
            self.old.remove(seat)
            self.hosts.restart([self.hosts.processes[seat]], RESTART_SECONDS)

        try:
            site.effects.batch(seat.host, "take over", replace_process)
        except ShardwrightError as error:
            return error.message
        return ""


class ClusterTakeover(_Takeover, ClusterTrial):
    """Valkey has the same effects."""

    edits: Mapping[str, Edit] = {"takeover": replace(TAKEOVER, before={"engine": REDIS_7})}

    def _start_old(self, server, text: str) -> None:
        """The fake guard lets a server with an append-only file start as it is, so only the configuration differs."""
        ours, self.hosts.files = self.hosts.files, {server.seat: text}
        self._start_ours(server)
        self.hosts.files = ours


class SentinelTakeover(_Takeover, SentinelTrial):
    """In each failover, CONFIG REWRITE puts all settings and users of the moment into the old files."""

    edits: Mapping[str, Edit] = {
        "Sentinels: takeover": replace(TAKEOVER, before=SENTINELS),
        "single: takeover": replace(TAKEOVER, before=SINGLE),
    }

    def set_up(self) -> None:
        super().set_up()
        for server in self.hosts.servers:
            server.execute = partial(self._execute, server, server.execute)

    def _start_old(self, process, text: str) -> None:
        self.hosts.crashed.discard(process.seat)
        process.start(text, *self.hosts.programs[process.seat.host])

    def _execute(self, server: Server, execute: Callable, client, words: tuple[str, ...]) -> object:
        reply = execute(client, words)
        if words == ("CONFIG", "REWRITE") and reply == "OK" and server.seat in self.old:
            self.old_files[server.seat] = _lines(server.settings) + "\n".join(server.do_acl_list(client))
        return reply

    def leftovers(self, fields: Fields) -> Iterator[str]:
        yield from super().leftovers(fields)
        for server in self.hosts.servers:
            text = self.old_files[server.seat]
            for name, value in settings_in(text, server.product, server.version).items():
                if name not in OLD_SETTINGS and value != server.settings[name]:
                    yield f"{name} {value} in the old file of {server.seat}"
            for line in text.splitlines():
                if line.startswith("user ") and line not in server.do_acl_list(None):
                    yield f"{line} in the old file of {server.seat}"
