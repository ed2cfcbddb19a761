"""The cluster for tests: the one in ``SHARDWRIGHT_TEST_KUBECONFIG``, or a lab of this test run."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.kit.kubernetes.build import build_directory
from tests.kit.kubernetes.lab import KubernetesLab
from tests.kit.lab.common import Unavailable, cache_dir

VARIABLE = "SHARDWRIGHT_TEST_KUBECONFIG"


@dataclass(frozen=True)
class KubernetesCluster:
    """A cluster with its administrator's kubeconfig.

    `lab` is None if it is not a lab: then tests can't stop its nodes.
    """

    kubeconfig: Path
    lab: KubernetesLab | None


@contextmanager
def cluster_for_tests() -> Iterator[KubernetesCluster]:
    """A cluster for one test process. If it needs a lab of its own, that is removed at the end.

    Raises:
        Unavailable: no lab can run here, or Kubernetes was not built yet. The message has the reason.
    """
    if named := os.environ.get(VARIABLE):
        home = Path(named).parent
        known = KubernetesLab(home.name)
        yield KubernetesCluster(Path(named), known if known.kubeconfig == Path(named) else None)
        return
    if reason := KubernetesLab.available():
        raise Unavailable(reason)
    if not build_directory().exists():
        raise Unavailable("Kubernetes is not built yet (6 to 20 minutes, once): python -m tests.kit.kubernetes build")
    _remove_orphans()
    lab = KubernetesLab(f"pytest-{os.getpid()}")
    try:
        lab.up()
        yield KubernetesCluster(lab.kubeconfig, lab)
    finally:
        lab.down()


def _remove_orphans() -> None:
    """Remove the labs of test runs that were killed."""
    for home in (cache_dir() / "kubernetes" / "labs").glob("pytest-*"):
        if not Path("/proc", home.name.removeprefix("pytest-")).exists():
            KubernetesLab(home.name).down()
