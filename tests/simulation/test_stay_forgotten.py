"""A run that forgets nodes waits for the end of the servers' ban only if a server with such an ID may start again."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.fake_cluster.bus import BAN
from tests.kit.simulation.simulations import deploy, judge
from tests.kit.simulation.strategies import topology
from tests.simulation.host_fates import KEYS, meet_fate
from tests.simulation.running_cluster import running
from tests.simulation.written_keys import lost, write

from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.run import form_and_verify

PRODUCTS = pytest.mark.parametrize("product", ["valkey", "redis"])


def timed_deploy(wanted, cluster, **options):
    """The fitted topology, the codes of the findings, and the seconds on the virtual clock."""
    start = cluster.clock.now()
    context = RunContext(cluster.transport(), cluster.clock, cluster.prober(), **options)
    result = form_and_verify(wanted, context, canary=False)
    return result.outcome.topology, {finding.code for finding in result.report.findings}, cluster.clock.now() - start


@PRODUCTS
@pytest.mark.parametrize("away", [0, 40], ids=["before the failover", "after it"])
def test_a_reinstalled_host_is_proved_at_once_and_its_old_ids_never_come_back(product, away):
    wanted = replace(topology(3, 1), product=product)
    cluster = running(wanted)
    deploy(wanted, cluster)  # sets the default node timeout
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    host = [cluster[wanted.shards[0].primary], cluster[wanted.shards[1].members[1]]]
    for server in host:
        cluster.kill(server)
    cluster.clock.sleep(away)
    for server in host:
        meet_fate(cluster, server, "is reinstalled")
    fitted, codes, seconds = timed_deploy(wanted, cluster)
    assert "stay-forgotten" in codes
    assert seconds < 15
    cluster.clock.sleep(2 * BAN)
    assert lost(cluster, KEYS) + judge(fitted, cluster) == []


@PRODUCTS
def test_spares_that_were_reset_need_no_wait(product):
    wanted = replace(topology(3, 1), product=product)
    cluster = running(wanted)
    alone = tuple(replace(shard, members=shard.members[:1]) for shard in wanted.shards)
    smaller = replace(wanted, shards=alone, spares=tuple(shard.members[1] for shard in wanted.shards))
    fitted, codes, seconds = timed_deploy(smaller, cluster)
    assert ("stay-forgotten" in codes, seconds < BAN) == (True, True)
    cluster.clock.sleep(2 * BAN)
    assert judge(fitted, cluster) == []


@pytest.mark.parametrize("unattended", [False, True])
def test_a_node_that_is_only_silent_is_checked_after_the_ban(unattended):
    wanted = topology(3, 1)
    cluster = running(wanted)
    first, *others = wanted.shards
    cluster.kill(cluster[first.members[1]], host_lost=True)
    cluster.clock.sleep(20)
    smaller = replace(wanted, shards=(replace(first, members=first.members[:1]), *others))
    later = []
    _, codes, seconds = timed_deploy(smaller, cluster, look_again=later.append if unattended else None)
    assert ("stay-forgotten" in codes, seconds > BAN) == (not unattended, not unattended)
    assert seconds + sum(later) > BAN
