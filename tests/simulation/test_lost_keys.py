"""A shard is emptied between two looks of one run. Only a loss that no client has caused fails the proof."""

from __future__ import annotations

import pytest
from tests.kit.simulation.strategies import topology
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import lost, write

from shardwright.members.run_context import RunContext
from shardwright.modes.cluster.control.converge import await_views
from shardwright.modes.cluster.control.run import form_and_verify

KEYS = {f"k{n}": "v" for n in range(60)}


def begun(allowed=()):
    """A run that has had its first look."""
    wanted = quick(topology(3, 1))
    cluster = running(wanted)
    write(cluster, KEYS)
    cluster.clock.sleep(2)
    context = RunContext(cluster.transport(), cluster.clock, cluster.prober(), allowed=allowed)
    await_views(wanted, context)
    return wanted, cluster, context


def errors(wanted, context):
    report = form_and_verify(wanted, context).report
    return [(finding.code, finding.subject) for finding in report.findings if finding.severity == "error"]


@pytest.mark.parametrize("allowed", [(), ("loses-shard", "discards-writes")], ids=["no consent", "unused consents"])
def test_a_primary_that_restarts_empty_and_feeds_its_replica_fails_the_proof(allowed):
    wanted, cluster, context = begun(allowed)
    primary = cluster[wanted.shards[0].primary]
    cluster.kill(primary)
    primary.dataset = {}
    cluster.start(primary)
    cluster.clock.sleep(10)
    assert errors(wanted, context) == [("keys-lost", "0-5461")]
    assert lost(cluster, KEYS)


def test_a_shard_that_is_given_up_with_consent_does_not():
    wanted, cluster, context = begun(("loses-shard",))
    for seat in wanted.shards[0].members:
        cluster.wipe(cluster[seat])
    assert errors(wanted, context) == []
    assert lost(cluster, KEYS)


def test_a_flush_before_a_failover_does_not():
    wanted, cluster, context = begun()
    primary = wanted.shards[0].primary
    cluster.transport().ask({primary: [("FLUSHALL",)]}, timeout=1)
    cluster.clock.sleep(1)
    cluster.kill(cluster[primary])
    cluster.clock.sleep(30)
    cluster.start(cluster[primary])
    assert errors(wanted, context) == []
    assert lost(cluster, KEYS)
