"""`FakePods`: seats that are found at run time, like on Kubernetes, instead of being declared.

Pass them to a `FakeCluster`, which then treats their servers like pods.
"""

from __future__ import annotations

from shardwright.model.seat import Seat
from shardwright.platforms.kubernetes.pod_names import set_name, shard_names
from shardwright.spec.model import ClusterSpec

ZONES = "abc"


class FakePods:
    """The pods of one cluster. Missing pods are added, each on its own node. None are ever removed."""

    def __init__(self) -> None:
        self._found: dict[str, Seat] = {}

    def seats(self, spec: ClusterSpec) -> tuple[Seat, ...]:
        """All pods that exist after `spec` was deployed."""
        for number, shard in enumerate(shard_names(spec.shards)):
            for member in range(1 + spec.replicas):
                name, node = f"{set_name(spec.name, shard)}-{member}", f"node-{len(self._found) + 1}"
                self._found.setdefault(name, Seat(name, node, ZONES[(number + member) % 3], shard=shard))
        return tuple(self._found.values())
