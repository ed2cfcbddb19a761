"""The site and session of a run on `SentinelHosts`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing
from functools import partial

from tests.kit.fake_cluster.clock import VirtualClock
from tests.kit.fake_runs.effects import identity_of
from tests.kit.fake_runs.site import FakeSession, FakeSite
from tests.kit.fake_sentinels.transport import Transport

from shardwright.members.replication.control.last_writes import end_pause_of_stop


class SentinelSite(FakeSite):
    """It also tells the guards their Sentinels."""

    def prepare(self, before_start: Callable[[], object] = tuple) -> None:
        for host in self.blueprints:
            self.hosts.voters[host] = [one for one in self.hosts.sentinels if one.seat in self.wanted]
        super().prepare(partial(self._end_pause_of_stop, before_start))

    def _end_pause_of_stop(self, before_start: Callable[[], object]) -> None:
        before_start()
        if not all(one.running for one in self.hosts.sentinels if one.seat in self.wanted):
            with closing(self.session.transport()) as transport:
                end_pause_of_stop(self.environment.servers.nodes, transport)


class SlowClock:
    """The clock of a run that looks ten times less often, but each second. Looks take most of a case's time."""

    def __init__(self, clock: VirtualClock) -> None:
        self.now, self._sleep = clock.now, clock.sleep

    def sleep(self, seconds: float) -> None:
        self._sleep(max(seconds, min(10 * seconds, 1.0)))


class SentinelSession(FakeSession):
    site_type = SentinelSite

    @property
    def clock(self) -> SlowClock:
        return SlowClock(self.hosts.clock)

    def open_transport(self, login) -> Transport:
        return Transport(
            self.hosts.network, self.environment.addresses, login, self.effects, identity_of(self.environment)
        )
