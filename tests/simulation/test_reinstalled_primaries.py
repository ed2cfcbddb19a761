"""A primary is reinstalled, and each of its replicas runs, restarts, or loses its data, too. Every combination is tried.

The tests hold empty servers as the guard does. `tests/integration/data_safety/test_lost_data.py` shows that on real servers.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import combinations_with_replacement, count

import pytest
from tests.kit.failures.transports import Wrapping
from tests.kit.fake_cluster.transport import Killed
from tests.kit.simulation.simulations import deploy, judge, planned
from tests.kit.simulation.strategies import topology
from tests.simulation.host_fates import HOLD, KEYS, meet_fate
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import lost, write

from shardwright.errors import PlanError
from shardwright.members.run_context import RunContext
from shardwright.model.plan import Promote
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.outages.promotion import promote

FATES = ("runs", "restarts", "loses its files", "is reinstalled")
SHARDS = [fates for replicas in (1, 2) for fates in combinations_with_replacement(FATES, replicas)]
each_majority = pytest.mark.parametrize("majority", [True, False], ids=["with a majority", "without"])


def broken(fates, majority):
    """The topology, the cluster, and the replicas of its first shard. Without a majority, a second primary is gone."""
    wanted = quick(topology(3, len(fates)))
    cluster = running(wanted)
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    primary, *replicas = (cluster[seat] for seat in wanted.shards[0].members)
    for server in (primary, *([] if majority else [cluster[wanted.shards[1].primary]])):
        meet_fate(cluster, server, "is reinstalled")
    for server, fate in zip(replicas, fates, strict=True):
        meet_fate(cluster, server, fate)
    return wanted, cluster, replicas


def recovery(phases):
    """Without the failovers that spread the primaries: these are planned among the replicas that are in sync."""
    return [set(phase.steps) for phase in phases if phase.name != "fail over"]


@pytest.mark.sampled(10)
@each_majority
@pytest.mark.parametrize("fates", SHARDS, ids=" and ".join)
def test_the_last_copy_leads_or_is_kept(fates, majority):
    wanted, cluster, replicas = broken(fates, majority)
    copies = [server for server, fate in zip(replicas, fates, strict=True) if fate in ("runs", "restarts")]
    held = [dict(server.store.values()) for server in copies]
    assert all(held)
    comparable = len(copies) == 1 or fates == ("runs", "runs")
    if not copies:
        with pytest.raises(PlanError, match="loses-shard"):
            deploy(wanted, cluster)
        outcome, _ = deploy(wanted, cluster, allowed=("loses-shard",))
        assert judge(outcome.topology, cluster) == []
        assert 0 < len(lost(cluster, KEYS)) < len(KEYS) / 2
        return
    if not comparable:
        with pytest.raises(PlanError) as refused:
            deploy(wanted, cluster, allowed=("loses-shard",))
        assert refused.value.code == "slot-owner-missing"
        assert [server.store.values() for server in copies] == held
        promote(
            wanted, RunContext(cluster.transport(), cluster.clock), copies[0].seat, deposes=False
        )  # as a survey may
        cluster.clock.sleep(5)
    outcome, _ = deploy(wanted, cluster)
    cluster.clock.sleep(10)
    assert lost(cluster, KEYS) + judge(outcome.topology, cluster) == []
    assert recovery(planned(outcome)) == recovery(outcome.first.phases)
    assert not deploy(wanted, cluster)[0].changed


def test_the_replica_with_the_later_writes_is_promoted():
    wanted = quick(topology(3, 2))
    cluster = running(wanted)
    primary, behind, ahead = (cluster[seat] for seat in wanted.shards[0].members)
    write(cluster, KEYS)
    cluster.clock.sleep(1)
    cluster.cut(primary, behind)
    later = dict.fromkeys(KEYS, "later")
    write(cluster, later)
    cluster.clock.sleep(0.1)
    meet_fate(cluster, primary, "is reinstalled")
    cluster.heal()
    outcome, _ = deploy(wanted, cluster)
    assert outcome.first.steps[0] == Promote(ahead.seat)
    assert lost(cluster, later) == []


@each_majority
def test_a_run_that_is_killed_after_any_effect_is_finished_by_the_next(majority):
    for effects in count(1):
        wanted, cluster, _ = broken(("restarts",), majority)
        transport = cluster.transport()
        transport.fail_after(effects)
        finished = False
        with suppress(Killed):
            converge(wanted, RunContext(transport, cluster.clock, cluster.prober()))
            finished = True
        outcome, _ = deploy(wanted, cluster)
        cluster.clock.sleep(10)
        assert lost(cluster, KEYS) + judge(outcome.topology, cluster) == [], effects
        if finished:
            break
    assert effects > 5


def test_the_guard_and_a_deploy_release_a_replica_at_the_same_time():
    """The guard has read the delay before the deploy sets it, and writes its own value right after."""
    wanted = quick(topology(3, 1))
    cluster = running(wanted)
    replica = cluster[wanted.shards[0].members[1]]
    replica.settings |= HOLD
    late_writes = [{"repl-diskless-sync-delay": "5"}]

    class BesideTheGuard(Wrapping):
        def ask(self, requests, *, timeout):
            answers = super().ask(requests, timeout=timeout)
            if late_writes and replica.settings["repl-diskless-sync-delay"] == "0":
                replica.settings |= late_writes.pop()
            return answers

    converge(wanted, RunContext(BesideTheGuard(cluster.transport()), cluster.clock, cluster.prober()))
    assert late_writes == []
    assert judge(wanted, cluster) == []


def test_a_replica_that_differs_is_recopied_also_after_a_promotion_in_another_shard():
    wanted, cluster, _ = broken(("runs",), majority=False)
    primary, replica = (cluster[seat] for seat in wanted.shards[2].members)
    keys = dict(primary.store.values())
    assert keys
    replica.store.clear()
    outcome, _ = deploy(wanted, cluster, allowed=("recopies-replica",))
    assert [phase.name for phase in planned(outcome)[:3]] == ["promote a replica", "promote a replica", "reset"]
    cluster.clock.sleep(10)
    assert dict(replica.store.values()) == keys
