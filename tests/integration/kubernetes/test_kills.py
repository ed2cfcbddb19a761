"""A first deploy to Kubernetes, killed before and after each of its effects: the next one always finishes it."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from tests.kit.kubernetes import KubernetesCluster
from tests.kit.pods.deployment import import_engine, pods_of
from tests.kit.pods.killed_deploy import MOMENTS
from tests.kit.projects.environments import ROOT

pytestmark = [pytest.mark.kubernetes, pytest.mark.long, pytest.mark.timeout(600)]

MOST = 60
"""A deploy from nothing has 48 effects, and up to 12 more where gossip is helped on."""
KILLS = [(number, moment) for number in range(1, MOST + 1) for moment in MOMENTS]


@pytest.fixture(scope="module")
def image(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> str:
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    return import_engine(kubernetes.lab, tmp_path_factory.mktemp("image"))


@pytest.mark.parametrize(("number", "moment"), KILLS)
def test_the_next_deploy_finishes_one_that_was_killed(
    kubernetes: KubernetesCluster, image: str, tmp_path: Path, number: int, moment: str
) -> None:
    assert kubernetes.lab is not None
    with pods_of(kubernetes.lab, tmp_path, image, f"{moment}-{number}") as pods:
        program = [
            "env",
            f"PYTHONPATH={ROOT}",
            sys.executable,
            "-m",
            "tests.kit.pods.killed_deploy",
            str(number),
            moment,
        ]
        killed = pods.start_program(program, "deploy").communicate(timeout=200)[0]
        assert f"killed {moment} effect {number}: " in killed or (number > 48 and "proved: " in killed), killed
        code, said = pods.run("deploy")
        assert (code, pods.whole()) == (0, True), f"{killed}\n{said}"
        before = pods.written()
        code, said = pods.run("deploy")
        assert (code, "nothing was changed" in said) == (0, True), f"{killed}\n{said}"
        assert pods.written() == before
