"""All client libraries judge planned work in pods. A client may only fail for good if the run has said so."""

import json

import pytest
from tests.kit.clients.judge import judging
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.long, pytest.mark.kubernetes, pytest.mark.timeout(1800)]


@pytest.fixture
def pods(kubernetes, tmp_path):
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    with pods_of(kubernetes.lab, tmp_path, import_engine(kubernetes.lab, tmp_path), "judged") as pods:
        yield pods


def run(pods, *words):
    code, output = pods.run(*words)
    assert code == 0, output
    return output


def test_a_cluster_in_pods_shrinks_and_restarts(pods):
    pods.write(("engine:", "shards: 4\nengine:"))
    run(pods, "deploy")
    connection = json.loads(run(pods, "connect", "--json")) | {"password": CANARY}

    with judging(json.dumps(connection)) as judge:
        pods.write()
        shrink = judge.run(lambda: run(pods, "deploy"))
        assert len(pods.uids()) == 6
        assert not shrink.unannounced, shrink
        assert "nothing was changed" in run(pods, "deploy")

        before = pods.uids()
        restart = judge.run(lambda: run(pods, "restart"))
        assert not before & pods.uids()
        assert not restart.unannounced, restart
