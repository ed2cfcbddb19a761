"""Drills on servers in memory: what is counted is what was lost, and whatever happens, what was broken is repaired."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.fake_cluster.lock import FakeLock
from tests.kit.fake_runs.drills import FakeLoad
from tests.kit.simulation.simulations import CALM, judge
from tests.kit.simulation.strategies import Network
from tests.kit.traffic.accounting import FakeClient
from tests.simulation.running_cluster import THREE, quick, running

from shardwright.errors import ApplyError, PlanError
from shardwright.members.drills.control import writers as drill_writes
from shardwright.members.run_context import RunContext
from shardwright.model.drill import DrillKind, DrillTarget
from shardwright.model.report import Finding, Report
from shardwright.modes.cluster.control import drill as drilling
from shardwright.modes.cluster.control.drill import Drill, drill


class FakeFault:
    """The same faults as on hosts; `harmless` breaks nothing, `failing` breaks and then fails."""

    def __init__(self, cluster: FakeCluster, how: str = "") -> None:
        self._cluster, self._how = cluster, how
        self.log: list[str] = []

    def __call__(self, target: DrillTarget, seconds: float) -> FakeFault:
        self.target = target
        assert seconds > 4
        return self

    def strike(self) -> None:
        self.log.append("strike")
        for node in self.target.nodes if self._how != "harmless" else ():
            server = self._cluster[node]
            if self.target.kind is DrillKind.ZONE:
                self._cluster.isolate(server, clients=True)
            else:
                self._cluster.kill(server, host_lost=self.target.kind is DrillKind.HOST)
        if self._how == "failing":
            raise ApplyError("drill-not-broken", "half of it")

    def lift(self) -> None:
        self.log.append("lift")
        self._cluster.heal()
        for server in self._cluster.servers:
            if not server.running and self._how != "gone":
                self._cluster.start(server)


def drilled(cluster: FakeCluster, kind: DrillKind, name: str = "", how: str = "") -> tuple[Report, FakeFault]:
    fault = FakeFault(cluster, how)
    wish = Drill(kind, name, fault, FakeLoad(cluster), lambda _members: FakeClient(cluster), 0.01, "run")
    proof = drill(quick(THREE), RunContext(cluster.transport(), cluster.clock), wish)
    return proof.report, fault


def said(report: Report, code: str) -> list[Finding]:
    return [finding for finding in report.findings if finding.code == code]


def keys(cluster: FakeCluster) -> set[bytes]:
    return {key for server in cluster.servers for key in server.store.values()}


@pytest.mark.parametrize("kind", list(DrillKind))
def test_the_cluster_is_proved_again_and_the_time_is_that_of_the_failover(kind: DrillKind) -> None:
    cluster = running()
    report, fault = drilled(cluster, kind)
    assert report.healthy, report.findings
    assert fault.log == ["strike", "lift"]
    again = said(report, "drill-served-again")[0].message
    seconds = float(again.partition("accepted writes ")[2].partition(" s")[0])
    assert 1.5 < seconds < 6, "about the node timeout of 2 s, and an election"
    assert "shard-" in again
    assert said(report, "drill-whole-again")
    assert fault.target.nodes[0] in [s.primary for s in THREE.shards]
    assert [s.seat for s in cluster.servers if s.owned] == [s.primary for s in THREE.shards], "as before"
    cluster.clock.sleep(1)
    assert judge(quick(THREE), cluster) == []
    assert keys(cluster) == set()


def test_what_a_lost_host_had_acknowledged_and_not_passed_on_is_counted() -> None:
    """By another count: the keys of the dead server that no other server has."""
    cluster = running(network=Network(1, (0.03, 0.06), 0.0))
    report, _ = drilled(cluster, DrillKind.HOST)
    lost = said(report, "drill-writes-lost")
    assert len(lost) == 1
    count = int(lost[0].message.partition("; ")[2].rpartition("; ")[2].partition(" of")[0].replace(",", ""))
    assert 0 < count < 30
    assert report.healthy, "the engine's own loss is told, and is no error"
    assert len(said(report, "drill-nothing-lost")) == 2


def test_a_drill_that_disturbs_no_write_is_an_error() -> None:
    report, _ = drilled(running(), DrillKind.PROCESS, how="harmless")
    assert not report.healthy
    assert said(report, "drill-shows-nothing")


def test_a_server_that_does_not_come_back_is_reported() -> None:
    report, _ = drilled(running(), DrillKind.PROCESS, how="gone")
    assert not report.healthy
    assert "host-1:6379" in said(report, "drill-not-whole-again")[0].message


def test_a_partial_fault_is_repaired_and_the_keys_expire() -> None:
    cluster = running()
    fault = FakeFault(cluster, "failing")
    load = FakeLoad(cluster)
    wish = Drill(DrillKind.PROCESS, "", fault, load, lambda _members: FakeClient(cluster), 0.01, "run")
    with pytest.raises(ApplyError):
        drill(quick(THREE), RunContext(cluster.transport(), cluster.clock), wish)
    assert fault.log == ["strike", "lift"]
    assert load.over
    assert all(server.running for server in cluster.servers)


def test_a_link_that_is_down_for_a_moment_after_the_fail_back_is_no_error(monkeypatch: pytest.MonkeyPatch) -> None:
    """Valkey 9 closes its link to a known node that sends MEET, and the wait for a failover may have sent one."""
    cluster, fail_back = running(), drilling._fail_back

    def and_reconnect(*given: Any) -> None:
        fail_back(*given)
        for peer in cluster.servers[0].peers.values():
            peer.link = None

    monkeypatch.setattr(drilling, "_fail_back", and_reconnect)
    report, _ = drilled(cluster, DrillKind.PROCESS)
    assert report.healthy, report.findings


def test_a_drill_that_has_lost_its_lock_breaks_nothing() -> None:
    cluster = running()
    fault, load, lock = FakeFault(cluster), FakeLoad(cluster), FakeLock(cluster, "ann")
    cluster.locked_by = "bob"
    wish = Drill(DrillKind.PROCESS, "", fault, load, lambda _members: FakeClient(cluster), 0.01, "run")
    with pytest.raises(PlanError, match="lock-lost"):
        drill(quick(THREE), RunContext(cluster.transport(), cluster.clock, require_lock=lock.require), wish)
    assert (fault.log, load.over) == ([], True)


def test_a_drill_does_not_start_on_an_unhealthy_cluster() -> None:
    cluster = running()
    cluster.kill(next(s for s in cluster.servers if s.myself.replica))
    fault = FakeFault(cluster)
    wish = Drill(DrillKind.PROCESS, "", fault, FakeLoad(cluster), lambda _m: FakeClient(cluster), 0.01, "run")
    with pytest.raises(PlanError) as raised:
        drill(quick(THREE), RunContext(cluster.transport(), cluster.clock), wish)
    assert raised.value.code == "drill-not-whole"
    assert fault.log == []


def test_a_host_with_all_copies_of_a_shard_and_names_that_are_not_there_are_refused() -> None:
    cluster = running()
    together = replace(
        THREE,
        shards=tuple(
            replace(s, members=tuple(replace(n, host="one", zone="z") for n in s.members)) for s in THREE.shards
        ),
    )
    together = replace(quick(together), spread="none")
    for wanted, kind, name, code in (
        (together, DrillKind.HOST, "one", "drill-not-survivable"),
        (together, DrillKind.ZONE, "", "drill-not-survivable"),
        (THREE, DrillKind.HOST, "nobody", "drill-target-unknown"),
        (THREE, DrillKind.PROCESS, "h9:6379", "drill-target-unknown"),
    ):
        fault = FakeFault(cluster)
        wish = Drill(kind, name, fault, FakeLoad(cluster), lambda _m: FakeClient(cluster), 0.01, "run")
        with pytest.raises(PlanError) as raised:
            drill(replace(quick(wanted), spread=wanted.spread), RunContext(cluster.transport(), cluster.clock), wish)
        assert raised.value.code == code
        assert fault.log == []


def test_a_shard_may_be_named_and_its_primary_is_the_one(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drill_writes, "WARM_UP", 1.0)
    cluster = running(network=CALM)
    _, fault = drilled(cluster, DrillKind.PROCESS, "shard-2")
    assert fault.target.shards == ("shard-2",)
    assert fault.target.nodes[0] in THREE.shards[1].members
