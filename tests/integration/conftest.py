"""Real servers, hosts and Kubernetes for tests. No two processes of tests share one, nor do two checkouts."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.kit.engines.releases import release_or_skip
from tests.kit.kubernetes import KubernetesCluster, cluster_for_tests
from tests.kit.lab import Lab
from tests.kit.pods.tool_image import import_tool

from shardwright.modes.cluster.control import run


@pytest.fixture
def binary(request: pytest.FixtureRequest) -> Path:
    """Of the release that `each_release` gives; else the test is skipped with the reason."""
    return release_or_skip(*request.param)


@pytest.fixture
def short_ban(monkeypatch: pytest.MonkeyPatch) -> None:
    """A run that forgot somebody looks once more after 3 s, and not after the servers' ban: for tests of something else."""
    monkeypatch.setattr(run, "BAN", 3.0)


@pytest.fixture(scope="module")
def lab(request: pytest.FixtureRequest) -> Iterator[Lab]:
    """A lab of this module alone, without hosts yet; tests that use it carry the marker `lab`."""
    if reason := Lab.available():
        pytest.skip(reason)
    made = Lab.of_this_run(request.path.stem)
    made.down()
    yield made
    made.down()


@pytest.fixture(scope="session")
def kubernetes() -> Iterator[KubernetesCluster]:
    """The cluster; tests that use it carry the marker `kubernetes` and keep to namespaces of their own."""
    with cluster_for_tests() as cluster:
        yield cluster


@pytest.fixture(scope="session")
def tool_image(kubernetes: KubernetesCluster, tmp_path_factory: pytest.TempPathFactory) -> str:
    """The name of the image of shardwright. All nodes have it."""
    if kubernetes.lab is None:
        pytest.skip("the image can't be given to the nodes of a cluster that somebody else runs")
    return import_tool(kubernetes.lab, tmp_path_factory.mktemp("tool"))
