"""An application works again 30 s after planned work, or the run has said that it won't. Real client libraries judge that.

Their verdicts must also be those of the table in clients.md. test_shrinking.py has the cluster's operation for every run.
"""

import shutil
from contextlib import ExitStack

import pytest
from tests.integration.clients.planned_work import cluster, sentinels
from tests.kit.clients import IN_EVERY_RUN
from tests.kit.clients.judge import judging
from tests.kit.clients.manual import differences
from tests.kit.clients.workloads import WORKLOADS
from tests.released.record import check_out

pytestmark = [pytest.mark.engine, pytest.mark.independent, pytest.mark.timeout(3600)]
needs_haproxy = pytest.mark.skipif(not shutil.which("haproxy"), reason="no haproxy here")
WITH_TLS = ("plain", "pubsub", "replicas")
"""The three ways in which libraries connect. The handshakes for all workloads would use up the 30 s on a small machine."""


def judge_each(project, operations, workloads=WORKLOADS):
    """Returns what is wrong. Clients stay for the next operation, unless `connect` prints something else by then."""
    problems, connection = [], None
    with ExitStack() as stack:
        for operation in operations:
            if connection != (connection := project.connection()):
                stack.close()
                judge = stack.enter_context(judging(connection, workloads=workloads, directory=project.directory))
            perform = getattr(project, operation.replace(" ", "_"))
            verdict = judge.run(perform, first_addresses=project.emptied, wait_for_announced=True)
            print(f"{operation}: {verdict!r}", flush=True)
            problems += [f"{operation}: {failure}" for failure in verdict.unannounced]
            problems += differences(verdict, operation)
    return "\n".join(problems)


@needs_haproxy
@pytest.mark.covers("a moved primary under client libraries")
def test_clients_follow_a_moved_primary_by_sentinels_and_by_haproxy(tmp_path):
    with sentinels(tmp_path) as project:
        project.run("deploy")
        with judging(project.connection(), IN_EVERY_RUN) as judge:
            verdict = judge.run(project.moved_primary)
    assert not verdict.unannounced, verdict
    assert {client for _, client, _ in verdict.judged} == {"sentinel", "plain"}
    assert "scripts" in {failure.workload for failure in verdict.failures}


@pytest.mark.long
@pytest.mark.parametrize(
    ("deployment", "operations"),
    [
        pytest.param(cluster, ["growth", "shrinking"], id="cluster-slots"),
        pytest.param(cluster, ["restart", "upgrade"], id="cluster-servers"),
        pytest.param(cluster, ["new password", "tls port"], id="cluster-logins"),
        pytest.param(sentinels, ["growth", "moved primary"], id="sentinels-members", marks=needs_haproxy),
        pytest.param(sentinels, ["restart", "upgrade", "new password"], id="sentinels-servers", marks=needs_haproxy),
    ],
)
def test_only_what_the_run_and_the_manual_announce_fails(tmp_path, deployment, operations):
    with deployment(tmp_path) as project:
        if "upgrade" in operations:
            project.use_old_engine()
        project.run("deploy")
        problems = judge_each(project, operations)
        assert not [*tmp_path.rglob("aside/*/replaced")], "routine work has left files aside"
    assert not problems, problems


@pytest.mark.long
@pytest.mark.parametrize("deployment", [cluster, pytest.param(sentinels, marks=needs_haproxy)])
def test_clients_with_tls_outlive_new_certificates(tmp_path, deployment):
    with deployment(tmp_path) as project:
        project.edit("spread: none", "spread: none\ntls: true")
        project.run("deploy")
        problems = judge_each(project, ["new certificate"], WITH_TLS)
    assert not problems, problems


@pytest.mark.long
def test_the_options_for_production_spare_all_but_sharded_subscribers_a_restart(tmp_path):
    workloads = [workload for workload in WORKLOADS if workload != "sharded"]
    with cluster(tmp_path) as project:
        project.run("deploy")
        with judging(project.connection(), workloads=workloads, production=True) as judge:
            for operation in (project.growth, project.restart):
                verdict = judge.run(operation, wait_for_announced=True)
                assert not verdict.failures, (operation.__name__, verdict)


@pytest.mark.long
def test_the_judge_finds_that_a_shrink_of_release_0_6_0_breaks_applications(tmp_path):
    release = check_out("0.6.0", tmp_path / "release").parent
    with cluster(tmp_path / "cache", shards=4) as project:
        variables = project.environment.environ() | {"PYTHONPATH": str(release)}
        project.environment.environ = lambda: variables
        project.run("deploy")
        with judging(project.connection(), workloads=["plain"]) as judge:
            verdict = judge.run(project.shrinking, first_addresses=project.emptied)
    print(verdict)
    broken = {failure.library for failure in verdict.unannounced if "CLUSTERDOWN" in failure.error}
    assert broken >= {"jedis", "lettuce", "node-redis"}, verdict
