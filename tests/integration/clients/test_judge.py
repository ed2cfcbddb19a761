"""The judge excuses only what a run has announced, and no call can keep it from its verdict."""

import pytest
from tests.integration.clients.planned_work import cluster
from tests.kit.clients import LIBRARIES
from tests.kit.clients.judge import Failure, Verdict, judging
from tests.kit.clients.manual import differences, documented_failures
from tests.kit.clients.workloads import WORKLOADS, announces, warnings_in, why_not_offered

ALL = {(library, workload) for library in LIBRARIES for workload in WORKLOADS}


@pytest.mark.parametrize(
    ("output", "libraries", "workloads"),
    [
        ("[clients-affected] 9 calls of EVALSHA\n  hint: use Lettuce 7", LIBRARIES, ["scripts"]),
        ("[clients-affected] the subscribers of 3 sharded channels (SSUBSCRIBE)", LIBRARIES, ["sharded"]),
        ("[clients-affected] Lettuce 6 has 7 connections", ["lettuce-6"], WORKLOADS),
        ("[clients-affected] Jedis has 7 connections. A client that sends only pipelines", ["jedis"], ["pipelines"]),
        ("[clients-affected] unknown libraries have 2 connections", ["redis-client"], WORKLOADS),
        ("[clients-affected] clients read from replicas that restart", [], []),
        ("[clients-affected] see above, or the report: EVALSHA, Lettuce 6", [], []),
        ("[clients-affected] 2 pods end. Clients that are idle during the run can wait", [], []),
        ("[clients-affected] node-redis fails with no replicas available", ["node-redis"], ["replicas"]),
        ("[clients-affected] redis-py: a PubSub object hears nothing", ["redis-py"], ["pubsub"]),
        ("[monitor-attached] EVALSHA", [], []),
    ],
)
def test_what_a_warning_excuses(output, libraries, workloads):
    excused = {subject for subject in ALL for warning in warnings_in(output) if announces(warning, *subject)}
    assert excused == {(library, workload) for library in libraries for workload in workloads}


def test_the_manual_lists_only_workloads_that_run():
    for _, library, client, workload in documented_failures():
        assert library in LIBRARIES
        assert not why_not_offered(library, client, workload)


@pytest.mark.parametrize(
    ("kind", "error", "difference"),
    [
        ("idle", "JedisMovedDataException: MOVED", ""),
        ("idle", "a call does not return", "clients.md lacks"),
        ("new", "JedisMovedDataException: MOVED", "clients.md lacks"),
        ("", "", "which works"),
    ],
)
def test_a_verdict_is_compared_with_the_manual_both_ways(kind, error, difference):
    subject = ("jedis", "cluster", "pipelines")
    failures = [Failure(*subject, kind, error, "a warning")] if error else []
    lines = differences(Verdict({subject}, failures, {}, {}, [], 30), "restart")
    assert len(lines) == bool(difference)
    assert difference in "".join(lines)


@pytest.mark.long
@pytest.mark.engine
@pytest.mark.timeout(600)
def test_calls_that_hang_and_subscribers_that_hear_nothing_fail(tmp_path):
    def pause_for_an_hour():
        for port in project.ports:
            with project.at(port) as server:
                server.client_pause(3_600_000, all=False)
        return ""

    with cluster(tmp_path) as project:
        project.run("deploy")
        with judging(project.connection(), ["ioredis"], workloads=["plain", "pubsub"]) as judge:
            verdict = judge.run(pause_for_an_hour)
    errors = {(failure.workload, failure.kind): failure.error for failure in verdict.unannounced}
    for kind in ("busy", "idle", "new"):
        assert errors["plain", kind] == "a call does not return"
        assert errors["pubsub", kind].startswith("no news on 12 of 12")
