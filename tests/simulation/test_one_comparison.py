"""A deploy that changes nothing reads the keys of replicas once. Any step or doubt makes the proof read them again."""

from __future__ import annotations

from dataclasses import replace

import pytest
from tests.kit.failures.transports import Wrapping
from tests.kit.simulation.strategies import topology
from tests.simulation.running_cluster import quick, running
from tests.simulation.written_keys import write

from shardwright.members.replication.control.compare_replicas import FRESH, compare_replicas, replica_findings
from shardwright.members.run_context import RunContext
from shardwright.model.wire import ReplyError
from shardwright.modes.cluster.control.run import form_and_verify

WANTED = quick(topology(3, 1))
LINKS = {replica: shard.primary for shard in WANTED.shards for replica in shard.members if replica != shard.primary}


class Watched(Wrapping):
    """Notes each exchange that reads digests, changes a setting or writes canaries. `after` has what happens next."""

    def __init__(self, cluster):
        super().__init__(cluster.transport())
        self.events, self.after, self.refusals = [], {}, 0

    def ask(self, requests, *, timeout):
        sent = [command for batch in requests.values() for command in batch if "scan" not in command]
        commands = {command[:2] if command[0] == "CONFIG" else command[0] for command in sent}
        names = {"EVAL_RO": "digests", ("CONFIG", "SET"): "setting", "SET": "canaries"}
        event = next((name for command, name in names.items() if command in commands), None)
        answers = super().ask(requests, timeout=timeout)
        if event == "digests" and self.refusals:
            self.refusals -= 1
            answers = {seat: [ReplyError("BUSY")] * len(batch) for seat, batch in requests.items()}
        if event:
            self.events.append(event)
            self.after.pop(event, tuple)()
        return answers


@pytest.fixture
def cluster():
    cluster = running(WANTED)
    write(cluster, {f"k{n}": "v" for n in range(60)})
    cluster.clock.sleep(2)
    return cluster


def deploy(cluster, transport, wanted=WANTED):
    """The codes of the comparison in the report."""
    report = form_and_verify(wanted, RunContext(transport, cluster.clock, cluster.prober())).report
    return {finding.code for finding in report.findings} & {"replicas-match", "replica-differs", "replica-uncompared"}


def test_a_run_without_a_step_compares_once(cluster):
    transport = Watched(cluster)
    assert deploy(cluster, transport) == {"replicas-match"}
    assert transport.events == ["digests", "canaries"]


def test_a_run_with_a_step_compares_again_after_it(cluster):
    transport = Watched(cluster)
    wanted = replace(WANTED, live=(*WANTED.live, ("cluster-replica-validity-factor", "7")))
    assert deploy(cluster, transport, wanted) == {"replicas-match"}
    assert transport.events[0] == "digests"
    assert transport.events[-3:] == ["setting", "canaries", "digests"]


def test_keys_that_a_replica_loses_after_the_comparison_fail_the_proof(cluster):
    transport = Watched(cluster)
    transport.after["canaries"] = cluster[next(iter(LINKS))].store.clear
    assert deploy(cluster, transport) == {"replica-differs"}


def test_a_comparison_that_failed_is_made_again(cluster):
    transport = Watched(cluster)
    transport.refusals = 1
    assert deploy(cluster, transport) == {"replicas-match"}
    assert transport.events == ["digests", "canaries", "digests"]


def test_a_run_that_has_waited_compares_again(cluster):
    transport = Watched(cluster)
    transport.after["canaries"] = lambda: cluster.clock.sleep(FRESH + 1)
    assert deploy(cluster, transport) == {"replicas-match"}
    assert transport.events == ["digests", "canaries", "digests"]


def test_a_replica_that_was_not_linked_yet_is_compared(cluster):
    context = RunContext(cluster.transport(), cluster.clock)
    _, *others = LINKS
    earlier = compare_replicas({replica: LINKS[replica] for replica in others}, context)
    (finding,) = replica_findings("test", LINKS, context, deep=False, earlier=earlier)
    assert finding.message.startswith("no difference on 3 replicas: in key counts, a sample of 60 keys")
