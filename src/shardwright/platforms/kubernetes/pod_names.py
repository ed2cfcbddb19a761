"""The seats of a cluster in pods. `cluster.yml` determines their names, and the scheduler their nodes.

Pod ``cache-shard-2-0`` is the first member of ``shard-2``. Its seat has the same name, and so does a new pod that
replaces it.
"""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.model.seat import Seat
from shardwright.spec.model import ClusterSpec, KubernetesSpec


def set_name(cluster: str, shard: str) -> str:
    """The name of a shard's StatefulSet."""
    return f"{cluster}-{shard}"


def shard_names(count: int) -> tuple[str, ...]:
    """The names of the first `count` shards."""
    return tuple(f"shard-{n + 1}" for n in range(count))


def shards_of(spec: ClusterSpec) -> tuple[str, ...]:
    """The shards that `cluster.yml` asks for. If the mode has only one, its first pod is ``NAME-server-0``."""
    return shard_names(spec.shards) if spec.mode.sharded else ("server",)


def declared_seats(spec: ClusterSpec) -> tuple[Seat, ...]:
    """The seats that `cluster.yml` asks for, before pods have nodes.

    Until then, each seat has a host and zone of its own.
    """
    seats = []
    for shard in shards_of(spec):
        for name in pod_names(spec.name, {shard: 1 + spec.replicas}):
            seats.append(Seat(name, host=name, zone=name, shard=shard))
    return tuple(seats)


def declared_names(spec: ClusterSpec) -> list[str]:
    """The names of the pods that `cluster.yml` asks for."""
    return [seat.name for seat in declared_seats(spec)]


def pod_names(cluster: str, members: Mapping[str, int]) -> list[str]:
    """The names of the pods, for these numbers of them by shard."""
    return [f"{set_name(cluster, shard)}-{n}" for shard, count in members.items() for n in range(count)]


def set_of(pod: str) -> str:
    """The name of the StatefulSet of this pod."""
    return pod.rpartition("-")[0]


def pods_of(spec: ClusterSpec) -> KubernetesSpec:
    """The section `kubernetes` of `cluster.yml`. `load` makes sure that it exists on this platform."""
    assert spec.kubernetes is not None
    return spec.kubernetes
