"""The site, power and session of a run on `SentinelHosts`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from types import SimpleNamespace

from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_runs.site import FakeSession, FakeSite
from tests.kit.fake_sentinels.server import Server
from tests.kit.fake_sentinels.transport import Transport

from shardwright.model.disk import Disk
from shardwright.model.seat import Seat
from shardwright.modes.replication.control.last_writes import end_pause_of_stop
from shardwright.modes.security.control.tls_change import TlsChange
from shardwright.server.appendonly import appendonly_of, with_appendonly


class SentinelSite(FakeSite):
    """It also installs certificates, tells the guards their Sentinels, and keeps `appendonly` until the proof."""

    follow_bus = renew_bus = None
    _is_proved = False

    def text_of(self, seat: Seat) -> str:
        before = appendonly_of(self.hosts.files.get(seat, ""))
        if not before or self._is_proved:
            return self.wanted[seat]
        return with_appendonly(self.wanted[seat], before if self.hosts.processes[seat].aof else "no")

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        installed = self.hosts.network.certificates
        for host, blueprint in self.blueprints.items():
            files = {(host, file.path): file.content for file in blueprint.files if "CERTIFICATE-" in file.content}
            if files.items() - installed.items():
                self.effects.batch(host, "write certificates", partial(installed.update, files))
            self.hosts.voters[host] = [one for one in self.hosts.sentinels if one.seat in self.wanted]
        super().prepare(partial(self._end_pause_of_stop, before_start))

    def _end_pause_of_stop(self, before_start: Callable[[], object]) -> None:
        before_start()
        environment = self.environment
        if not all(one.running for one in self.hosts.sentinels if one.seat in self.wanted):
            login = environment.spec.security.login
            with closing(Transport(self.hosts.network, environment.addresses, login, self.effects)) as transport:
                end_pause_of_stop(environment.servers.nodes, transport)

    def start_all(self, seats: list[Seat]) -> None:
        for seat in seats:
            self.hosts.start(self.hosts.processes[seat])

    def finish(self, proof: object) -> None:
        self._is_proved = True
        self.save_settings()

    def disks(self, stopped: Collection[Seat]) -> dict[Seat, Disk]:
        disks = {}
        for server in self.hosts.servers:
            if self.effects.reaches(server.seat.host):
                disks[server.seat] = Disk(running=server.running, replica=bool(server.saved_primary))
            else:
                disks[server.seat] = Disk(unknown="its host does not answer")
        return disks

    def power(self) -> FakePower:
        return FakePower(self)


@dataclass
class FakePower:
    """The `Power` of these hosts, with one batch for each host and phase."""

    site: SentinelSite
    sentinels_stay = False

    def is_server(self, seat: Seat) -> bool:
        return isinstance(self.site.hosts.processes[seat], Server)

    def running(self) -> list[Seat]:
        hosts = self.site.hosts
        return [seat for seat, process in hosts.processes.items() if process.running or seat in hosts.waiting]

    def ending(self) -> tuple[()]:
        return ()

    dormant = ending

    def is_held(self) -> bool:
        return False

    def require_stoppable(self) -> None:
        """Hosts keep their files."""

    def release(self, progress: object) -> None:
        """Nothing is held."""

    def start_order(self, emptied: Collection[Seat]) -> Iterator[tuple[str, list[Seat]]]:
        hosts = self.site.hosts
        stopped = [server for server in hosts.servers if not server.running]
        yield "start primaries", [server.seat for server in stopped if not server.saved_primary]
        yield "start replicas", [server.seat for server in stopped if server.saved_primary]
        yield "start Sentinels", [sentinel.seat for sentinel in hosts.sentinels if not sentinel.running]

    def start(self, seats: Collection[Seat], progress: object) -> None:
        self._on_each(seats, "start", self.site.hosts.start)

    def stop(self, seats: Collection[Seat], progress: object, *, last: bool = False) -> None:
        self._on_each(seats, "stop", self.site.hosts.stop)

    def _on_each(self, seats: Collection[Seat], name: str, action: Callable) -> None:
        for seat in seats:
            self.site.effects.batch(seat.host, name, partial(action, self.site.hosts.processes[seat]))


class SlowClock:
    """The clock of a run that looks ten times less often, but each second. Looks take most of a case's time."""

    def __init__(self, clock: VirtualClock) -> None:
        self.now, self._sleep = clock.now, clock.sleep

    def sleep(self, seconds: float) -> None:
        self._sleep(max(seconds, min(10 * seconds, 1.0)))


class SentinelSession(FakeSession):
    """Processes show their certificates, but nobody checks them."""

    site_type = SentinelSite

    @property
    def clock(self) -> SlowClock:
        return SlowClock(self.hosts.clock)

    def open_transport(self, login) -> Transport:
        return Transport(self.hosts.network, self.environment.addresses, login, self.effects)

    @property
    def tls(self) -> SimpleNamespace | None:
        return SimpleNamespace(served=self._served) if self.environment.spec.tls else None

    def _served(self, seats: Collection[Seat]) -> dict[Seat, str]:
        processes = [self.hosts.processes[seat] for seat in seats if self.effects.reaches(seat.host)]
        return {process.seat: process.certificate for process in processes if process.running}

    def _renewal(self, transport: Transport):
        renewal = super()._renewal(transport)
        return renewal and replace(renewal, clock=self.clock)

    def _tls_change(self, transport: Transport) -> TlsChange | None:
        if self.tls is None:
            return None
        wanted = self.environment.blueprints.configurations
        return TlsChange(transport, self.clock, wanted, transport.close, self._served, self.platform.writes_files)
