"""`Hosts`: the programs and configuration files around fake servers. They outlast runs."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections import defaultdict
from dataclasses import replace
from functools import partial

from tests.kit.fake_cluster import tls
from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.commands import execute
from tests.kit.fake_cluster.data_files import DataFiles
from tests.kit.fake_cluster.replication import ENDLESS, close_all
from tests.kit.fake_cluster.reports import nodes
from tests.kit.fake_cluster.server import FakeServer
from tests.kit.fake_cluster.session import Session
from tests.kit.fake_cluster.settings import is_unusable, lines_of, settings_in
from tests.kit.fake_cluster.users import users_in

from shardwright.app.environment import Environment
from shardwright.model.disk import Disk, Position
from shardwright.model.reboot import Note
from shardwright.model.seat import Seat
from shardwright.server.appendonly import SWITCHING, saves_nothing
from shardwright.server.pending_settings import added_settings


class Hosts(ABC):
    """Bare hosts. A process starts only from its file, with its host's program.

    Attributes:
        files: the text of each server's configuration file.
        other_files: the certificates, guards and units.
        started_with: a configuration's text at its last start.
        named: the directives that its files have had since.
        programs: product and version, by host.
        unused: the directories of former programs, by host; the newest first.
        waiting: the servers that their guard keeps down.
        crashed: the processes that have not ended in order.
        marked: those that have a data directory.
        limits: the eviction limits that a removal has noted beside the data.
        is_surveyed: see `Edit.surveyed`.
        boots: how often each host has rebooted.
        notes: what `reboot` keeps on the hosts.
    """

    def __init__(self, clock: VirtualClock, processes: dict, other_files: tls.Files) -> None:
        self.clock, self.processes, self.prober = clock, processes, None
        self.files: dict[Seat, str] = {}
        self.other_files = other_files
        self.started_with: dict[Seat, str] = {}
        self.named: dict[Seat, set[str]] = defaultdict(set)
        self.programs: dict[str, tuple[str, str]] = {}
        self.unused: dict[str, list[str]] = {}
        self.waiting: set[Seat] = set()
        self.crashed: set[Seat] = set()
        self.marked: set[Seat] = set()
        self.limits: dict[Seat, int] = {}
        self.is_surveyed = False
        self.written_users: set[str] = set()
        self.boots: dict[str, int] = {}
        self.notes: dict[str, Note] = {}

    def count_boots(self) -> None:
        """Also those of new hosts."""
        self.boots = {host: self.boots.get(host, 0) for host in sorted(seat.host for seat in self.processes)}

    @abstractmethod
    def launch(self, process) -> bool:
        """Run its guard once, and then the process. Returns False if it has to wait."""

    @abstractmethod
    def end(self, process, *, in_order: bool, host_lost: bool = False) -> None: ...

    @abstractmethod
    def saved_role(self, server) -> Disk: ...

    def disk(self, server) -> Disk:
        """What the survey reads of a server. It knows only append-only files."""
        disk = self.saved_role(server)
        disk = replace(disk, running=server.running, crashed=server.running or server.seat in self.crashed)
        if not self.is_surveyed or server.aof is None:
            return disk
        ended = self.clock.now() if server.running else server.aof.written
        complete = server.last_write if disk.replica else ended
        position = Position(server.last_write, complete, by_write=not server.is_base_only)
        if server.is_base_only:
            keys = len(server.aof.keys)
            position = replace(position, at_least=0.0 if disk.replica else None, base_size=9 + keys, blank=not keys)
        return replace(disk, position=position)

    def processes_on(self, host: str) -> list:
        return [process for seat, process in self.processes.items() if seat.host == host]

    def write(self, seat: Seat, text: str) -> None:
        self.written_users |= users_in_file(self.files.get(seat, ""))
        self.files[seat] = text
        self.named[seat] |= {*_directives(text), *added_settings(text)}

    def can_start(self, seat: Seat) -> bool:
        if seat not in self.files:
            return False
        lines = lines_of(self.files[seat])
        if "tls-port" in lines and not tls.loaded(self.other_files, seat.host, lines):
            return False
        return not any(is_unusable(*line) for line in lines.items())

    def start(self, process) -> None:
        """Start a process that does not run, if its files let it."""
        if not process.running and process.seat not in self.waiting and self.can_start(process.seat):
            self.waiting.add(process.seat)
            self._try_start(process)

    def _try_start(self, process) -> None:
        seat = process.seat
        if seat not in self.waiting:
            return
        self._drop_old_snapshot(process)
        if not self.launch(process):
            self.clock.after(1.0, partial(self._try_start, process))
            return
        self.waiting.remove(seat)
        self.crashed.discard(seat)
        self.marked.add(seat)
        self.started_with[seat] = self.files[seat]
        self.named[seat] = _directives(self.files[seat])

    def _drop_old_snapshot(self, process) -> None:
        """The guard's `plain_cache.sh`. Only a cache with replicas has `rdb-del-sync-files`."""
        text = self.files[process.seat]
        is_cache = "\nrdb-del-sync-files yes\n" in text and saves_nothing(text)
        is_restoring = "\nrequirepass restoring-" in text
        if is_cache and process.seat in self.started_with and not is_restoring and process.snapshot:
            process.aof = process.snapshot = None

    def kill(self, process, *, host_lost: bool = False) -> None:
        self.waiting.discard(process.seat)
        if process.running:
            self.crashed.add(process.seat)
            self.end(process, in_order=False, host_lost=host_lost)

    def stop(self, process) -> None:
        self.waiting.discard(process.seat)
        if process.running:
            self.end(process, in_order=True)

    def restart(self, processes: list, seconds: float) -> None:
        """End these processes, and start them again after so many seconds."""
        for process in processes:
            self.stop(process)
        self.clock.sleep(seconds)
        for process in processes:
            self.start(process)


class FakeHosts(Hosts):
    """Those of a cluster. Their guard chooses the data file, holds new servers, and keeps old snapshots from leading."""

    def __init__(self, environment: Environment, seed: int) -> None:
        self.cluster = FakeCluster(0, seed=seed)
        super().__init__(self.cluster.clock, {}, self.cluster.files)
        self.prober = self.cluster.prober()
        self.add(environment)

    def add(self, environment: Environment) -> None:
        """Make room for those servers of a spec that the hosts lack."""
        seats = (*environment.servers.nodes, *environment.servers.spares)
        for server in [self.cluster.add(seat) for seat in seats if seat not in self.processes]:
            self.cluster.move(server, environment.addresses.endpoint(server.seat))
            self.cluster.kill(server)
            self.processes[server.seat] = server
        self.count_boots()

    def launch(self, server: FakeServer) -> bool:
        text, program = self.files[server.seat], self.programs[server.seat.host]
        may_lack_writes = server.seat in self.crashed and (SWITCHING in text or lines_of(text)["appendonly"] == "no")
        if may_lack_writes and self._hands_over(server):
            return False
        settings = settings_in(with_newer_file(text, server), *program)
        server.product, server.version = program
        server.number = tuple(int(part) for part in server.version.split(".")[:2])
        server.config_file, server.dataset = dict(settings), server.saved_keys(settings)
        close_all(server)  # after a power cut, the new kernel resets the old connections
        self.cluster.start(server)
        if not server.myself.replica and not server.owned and not len(server.store):
            server.settings["repl-diskless-sync-delay"] = ENDLESS
        server.users = users_in(text)
        return True

    def _hands_over(self, server: FakeServer) -> bool:
        for replica in self.cluster.servers:
            if replica.running and replica.myself.primary_id == server.id and replica.copying.active:
                execute(replica, Session(logged_in=True), [b"CLUSTER", b"FAILOVER", b"FORCE"])
                return True
        return False

    def end(self, server: FakeServer, *, in_order: bool, host_lost: bool = False) -> None:
        if in_order:
            server.save_on_exit()
        self.cluster.kill(server, host_lost=host_lost)

    def saved_role(self, server: FakeServer) -> Disk:
        return Disk(replica=server.myself.replica, nodes=nodes(server))


def with_newer_file(text: str, server: DataFiles) -> str:
    """A configuration as the guard uses it: if a deploy may have switched between the data files, it loads the newer."""
    lines, aof, snapshot = lines_of(text), server.aof, server.snapshot
    if aof is None or (lines["appendonly"] == "no" and not aof.has_log):
        return text
    if not (SWITCHING in text or (lines["appendonly"] == "no" and lines.get("save"))):
        return text
    return text + ("appendonly no\n" if snapshot and int(snapshot.written) > int(aof.written) else "appendonly yes\n")


def users_in_file(text: str) -> set[str]:
    """Those of `cluster.yml`, without `default`."""
    return {*re.findall(r"^user (?!default |shardwright:member:)(\S+)", text, re.MULTILINE)}


def _directives(text: str) -> set[str]:
    return {name.split()[0] for name in lines_of(text)}
