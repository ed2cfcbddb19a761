"""A drill on `Hosts`. The verb itself needs threads; this is its work, with writers in virtual time."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_runs.effects import Effects
from tests.kit.fake_runs.hosts import Hosts
from tests.kit.fake_runs.site import FakeSession
from tests.kit.traffic.accounting import FakeClient

from shardwright.app.health.proof import prove
from shardwright.model.drill import DrillKind, DrillTarget
from shardwright.modes.cluster.control.drill import Drill, drill
from shardwright.modes.mode import DrillOrder


class FakeLoad:
    """Writers that work while virtual time passes."""

    def __init__(self, cluster: FakeCluster | Hosts, interval: float = 0.01) -> None:
        self._cluster, self._interval, self.over = cluster, interval, False

    def start(self, steps: Sequence[Callable[[], None]]) -> None:
        for step in steps:
            self._cluster.clock.every(self._interval, lambda step=step: not self.over and (step(), True)[1])

    def stop(self) -> None:
        self.over = True


@dataclass
class TimedFault:
    """Kills the servers of a host. As on a real one, a timer starts them again if the run does not."""

    session: FakeSession
    target: DrillTarget
    seconds: float
    is_armed: bool = False

    def strike(self) -> None:
        self.session.effects.batch(self.target.nodes[0].host, "strike", self._strike)

    def lift(self) -> None:
        self.session.effects.batch(self.target.nodes[0].host, "lift", self._lift)

    def _strike(self) -> None:
        hosts, self.is_armed = self.session.hosts, True
        hosts.clock.after(self.seconds, self._lift)
        for seat in self.target.nodes:
            hosts.kill(hosts.processes[seat])

    def _lift(self) -> None:
        hosts = self.session.hosts
        for seat in self.target.nodes if self.is_armed else ():
            hosts.start(hosts.processes[seat])
        self.is_armed = False


def drill_a_host(session: FakeSession) -> None:
    if session.environment.spec.mode.sharded:
        _drill_a_cluster(session)
    else:
        _drill_sentinels(session)


def _drill_sentinels(session: FakeSession) -> None:
    fault, interval = partial(TimedFault, session), 0.05
    # What the writers send is no effect of the run.
    bystander = type(session)(session.hosts, session.environment, session.request, Effects())
    load = FakeLoad(session.hosts, interval)
    order = DrillOrder(DrillKind.HOST, "", fault, load, bystander.transport, interval, "run")
    with session.context() as context:
        prove(session, session.mode.drill(context, order, extra_findings=()))


def _drill_a_cluster(session: FakeSession) -> None:
    cluster, interval = session.hosts.cluster, 0.05
    fault, load = partial(TimedFault, session), FakeLoad(cluster, interval)
    order = Drill(
        DrillKind.HOST, "", fault, load, lambda _: FakeClient(cluster), interval, f"{cluster.clock.now():.0f}"
    )
    with session.context() as context:
        prove(session, drill(session.mode.topology, context, order))
