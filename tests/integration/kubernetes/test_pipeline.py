"""Upgrades that nobody watches restart only what they must. The judges are kubectl and redis-py."""

import secrets

import pytest
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.reconciling import reconciler_of
from tests.kit.pods.sentinel_pods import MODE, no_write_lost

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(900)]
STANDALONE = (MODE[0], "mode: standalone")
RESTART = "--allow=restarts-without-replica"
ROLLOUT = ("rollout", "restart", "statefulset", "-l", "shardwright/cluster=cache")


@pytest.fixture
def pods(kubernetes, tmp_path):
    if (lab := kubernetes.lab) is None:
        pytest.skip("images can't be given to the nodes of a cluster that somebody else runs")
    with pods_of(lab, tmp_path, import_engine(lab, tmp_path), f"pipeline-{secrets.token_hex(3)}") as made:
        yield made
        made.kubectl("delete", "statefulsets,pods,pvc", "--all", "--grace-period=1", "--wait=false")


def field(line):
    return "  storage:", f"  {line}\n  storage:"


def run(pods, *words, code=0):
    found, output = pods.run(*words)
    assert found == code, output
    return " ".join(output.split())


def selected(pods, labels):
    return set(
        pods.kubectl("get", "pods", f"--selector={labels}", "--output=jsonpath={.items[*].metadata.uid}").split()
    )


def upgrade(reconciler, phase, *changes):
    before = reconciler.status()["spec"]
    reconciler.pods.write(*changes)
    return reconciler.until_phase(phase, but_spec=before)


def roll(reconciler):
    """The limit is below the reconciler's interval."""
    pods, before = reconciler.pods, reconciler.pods.uids()
    pods.kubectl(*ROLLOUT)
    reconciler.until(lambda: not before & pods.uids(), "new pods", limit=280)
    reconciler.until_phase("Proved")


@pytest.mark.long
def test_the_only_server_restarts_on_request_or_with_a_standing_consent(pods):
    pods.write(STANDALONE)
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_phase("Proved")
        with no_write_lost(lambda: pods.clients()[0]):
            roll(reconciler)
            run(pods, "drift")
            before = pods.uids()
            status = upgrade(reconciler, "Blocked", STANDALONE, field("resources: {limits: {memory: 200Mi}}"))
            assert "Without a token" in status["hint"]
            reconciler.start(RESTART)
            reconciler.until_phase("Proved")
            assert pods.uids() != before
            upgrade(reconciler, "Proved", STANDALONE)

        before = pods.uids()
        assert "restarts-without-replica@" in upgrade(reconciler, "Blocked", MODE)["hint"]
        in_memory = ('["3600 1"]', "[]")
        status = upgrade(reconciler, "Blocked", STANDALONE, in_memory, field("annotations: {checksum: a}"))
        assert "restarts-without-replica@" in status["hint"]
        assert pods.uids() == before


@pytest.mark.long
def test_sentinels_with_tls_restart_for_kubectl_but_not_for_labels(pods):
    tls = ("engine:", "tls: true\nengine:")
    pods.write(MODE, tls, field("labels: {version: a, gone: soon}"))
    run(pods, "deploy", "--allow=makes-ca-in-ci")
    before = pods.uids()
    for version in "ba":
        pods.write(MODE, tls, field(f"labels: {{version: {version}}}"))
        assert "older template" not in run(pods, "deploy", "--dry")
        run(pods, "deploy")
        assert selected(pods, f"version={version},!gone") == before
    assert pods.kubectl("get", "secrets", "--selector=gone", "--output=name") == ""
    assert "nothing was changed" in run(pods, "deploy")
    with reconciler_of(pods) as reconciler:
        reconciler.start()
        reconciler.until_phase("Proved")
        roll(reconciler)
    assert "nothing was changed" in run(pods, "deploy")
