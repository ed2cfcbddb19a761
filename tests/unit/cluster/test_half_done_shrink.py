"""What is said of servers that `cluster.yml` has no place for: while they still own slots, and after that."""

from __future__ import annotations

from dataclasses import replace

from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.simulation.strategies import topology

from shardwright.members.run_context import RunContext
from shardwright.model.report import Severity
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.verify import verify
from shardwright.report.status_text import status_text


def test_slots_of_a_server_without_a_place_are_served_and_the_shrink_is_not_done() -> None:
    before = topology(4, 1)
    cluster = FakeCluster.of(before)
    converge(before, RunContext(cluster.transport(), cluster.clock, cluster.prober()))
    wanted = replace(before, shards=before.shards[:3], spares=before.shards[3].members)
    found = verify(wanted, read_state(wanted, cluster.transport()))
    assert found.slots_served == 16_384
    errors = [finding for finding in found.findings if finding.severity is Severity.ERROR]
    assert [(finding.code, "with 4,096 slots" in finding.message) for finding in errors] == [("spare-in-cluster", True)]


def test_a_server_that_runs_without_a_place_is_still_shown() -> None:
    before = topology(4, 1)
    cluster = FakeCluster.of(before)
    converge(before, RunContext(cluster.transport(), cluster.clock, cluster.prober()))
    unused = before.shards[3].members
    wanted = replace(topology(3, 1), spares=unused)
    converge(wanted, RunContext(cluster.transport(), cluster.clock, cluster.prober()))
    cluster.kill(cluster[7])
    lines = [line.split() for line in status_text(verify(wanted, read_state(wanted, cluster.transport()))).splitlines()]
    assert {line[2]: line[3] for line in lines if line[2:3] in ([unused[0].name], [unused[1].name])} == {
        unused[0].name: "spare",
        unused[1].name: "unreachable",
    }
