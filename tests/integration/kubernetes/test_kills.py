"""A first deploy to Kubernetes, killed in each of its stages: the next one always finishes it."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.projects.environments import ROOT

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(600)]

KILLS = {
    "services": "PATCH */services/cache-shard-2-0",
    "files": "PATCH */configmaps/cache",
    "passwords": "PATCH */secrets/cache",
    "sets": "PATCH */statefulsets/*",
    "claims": "PATCH */persistentvolumeclaims/*",
    "slots": "*CLUSTER ADDSLOTSRANGE*",
    "meeting": "CLUSTER MEET",
    "replicas": "CLUSTER REPLICATE",
    "settings": "CONFIG SET cluster-node-timeout*",
    "canary": "SET",
    "record": "POST */configmaps",
}
"""One effect of each stage. The others repeat it for another object or server; and after one is before the next."""


@pytest.fixture(scope="module")
def image(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> str:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    return import_engine(kubernetes.lab, tmp_path_factory.mktemp("image"))


@pytest.mark.parametrize("stage", KILLS)
def test_the_next_deploy_finishes_one_that_was_killed(
    kubernetes: KubernetesCluster, image: str, tmp_path: Path, stage: str
) -> None:
    assert kubernetes.lab is not None
    with pods_of(kubernetes.lab, tmp_path, image, f"killed-{stage}") as pods:
        program = ["env", f"PYTHONPATH={ROOT}", sys.executable, "-m", "tests.kit.pods.killed_deploy", KILLS[stage]]
        killed = pods.start_program(program, "deploy").communicate(timeout=200)[0]
        assert "killed after " in killed, killed
        code, said = pods.run("deploy")
        assert (code, pods.whole()) == (0, True), f"{killed}\n{said}"
        before = pods.written()
        code, said = pods.run("deploy")
        assert (code, "nothing was changed" in said) == (0, True), f"{killed}\n{said}"
        assert pods.written() == before
