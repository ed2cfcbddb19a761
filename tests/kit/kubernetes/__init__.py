"""A real Kubernetes cluster with several nodes on one machine, for tests. Uses only the standard library."""

from tests.kit.kubernetes.cluster import KubernetesCluster, cluster_for_tests
from tests.kit.kubernetes.lab import KubernetesLab
from tests.kit.lab.common import Unavailable

__all__ = ["KubernetesLab", "KubernetesCluster", "Unavailable", "cluster_for_tests"]
