"""A deploy that skips members changes the others, and leaves slots and membership alone."""

from dataclasses import replace

import pytest
from tests.kit.fake_cluster.cluster import FakeCluster
from tests.kit.simulation.simulations import deploy, judge
from tests.kit.simulation.strategies import topology

from shardwright.errors import ObservationError
from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.outages.down_members import obstacle_without
from shardwright.modes.cluster.control.run import form_and_verify

SETTING = ("maxmemory-policy", "volatile-lru")


def outage(wanted, *numbers, seconds=90):
    cluster = FakeCluster.of(wanted)
    deploy(wanted, cluster)
    for number in numbers:
        cluster.freeze(cluster[number])
    cluster.clock.sleep(seconds)
    return cluster, frozenset(cluster[number].seat for number in numbers)


def context_of(cluster):
    return RunContext(cluster.transport(), cluster.clock, cluster.prober())


def ask(cluster, seat, *command):
    return cluster.transport().ask({seat: (command,)}, timeout=5)[seat][0]


def layout(cluster, seat):
    """The primary and the slots of each node that this one knows."""
    lines = (line.split() for line in ask(cluster, seat, "CLUSTER", "NODES").splitlines())
    return {words[0]: (words[3], words[8:]) for words in lines}


@pytest.mark.sampled(6)
@pytest.mark.parametrize("pods", [False, True])
@pytest.mark.parametrize("shards", [3, 4, 5])
@pytest.mark.parametrize("numbers", [(0,), (1,), (0, 3)])
def test_only_settings_change_until_the_members_are_back(numbers, shards, pods):
    before = topology(4, 1, pods=pods)
    cluster, down = outage(before, *numbers)
    wanted = topology(shards, 1, pods=pods)
    wanted = replace(wanted, settings=(SETTING,), spares=before.nodes[len(wanted.nodes) :])
    for seat in wanted.nodes[len(before.nodes) :]:
        cluster.add(seat)
    living = [seat for seat in before.nodes if seat not in down]
    layouts = [layout(cluster, seat) for seat in living]

    report = form_and_verify(replace(wanted, down=down), context_of(cluster)).report
    assert report.healthy, report.findings
    assert set(report.missing) == {seat.name for seat in down}
    assert [layout(cluster, seat) for seat in living] == layouts
    assert {ask(cluster, seat, "CONFIG", "GET", SETTING[0])[1].decode() for seat in living} == {SETTING[1]}

    for seat in sorted(down):
        cluster.thaw(cluster[seat])
    cluster.clock.sleep(30)
    outcome, _ = deploy(wanted, cluster)
    assert judge(outcome.topology, cluster) == []


@pytest.mark.parametrize(("gone", "wiped"), [(1, 3), (3, 1), (0, 5)])
def test_a_replica_that_loses_its_disk_meanwhile_joins_again(gone, wiped):
    wanted = topology(3, 1)
    cluster, down = outage(wanted, gone)
    cluster.wipe(cluster[wiped])
    cluster.clock.sleep(60)
    report = form_and_verify(replace(wanted, down=down), context_of(cluster)).report
    assert report.healthy, report.findings
    partner = cluster[wiped - 1].seat
    replies = [ask(cluster, seat, "INFO", "replication") for seat in (cluster[wiped].seat, partner)]
    assert sum(b"master_link_status:up" in reply for reply in replies) == 1


@pytest.mark.parametrize(
    ("numbers", "seconds", "reason", "may_pass"),
    [
        ((0, 1), 90, "no primary answers for 5,462 slots", False),
        ((0, 2), 90, "1 of 3 primaries are left, which is no majority", False),
        ((0,), 1, "other servers still count 10.0.0.1:6379 as running", True),
        ((1,), 1, "other servers still count 10.0.0.2:6379 as running", True),
    ],
)
def test_what_the_consent_does_not_cover(numbers, seconds, reason, may_pass):
    wanted = topology(3, 1)
    cluster, down = outage(wanted, *numbers, seconds=seconds)
    obstacle = obstacle_without(replace(wanted, down=down), context_of(cluster))
    assert obstacle.reason == reason
    assert bool(obstacle.patience) is may_pass


def test_a_member_that_returns_during_the_run_is_not_taken_for_another_cluster():
    wanted = topology(3, 1)
    cluster, down = outage(wanted, 1)
    cluster.thaw(cluster[1])
    cluster.clock.sleep(30)
    with pytest.raises(ObservationError, match="were down at its start"):
        form_and_verify(replace(wanted, down=down), context_of(cluster))
