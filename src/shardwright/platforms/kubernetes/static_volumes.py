"""The PersistentVolumes that shardwright creates itself: directories on an NFS server, or on the nodes' disks. Pure.

A volume on NFS belongs to one pod from the start. Local volumes do not: each node offers as many as it may get pods, and
the scheduler chooses. So it still weighs zones, taints and free memory, and a new node changes no existing volume.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from shardwright.platforms.kubernetes.pod_names import declared_names, pod_names, pods_of
from shardwright.spec.model import ClusterSpec, Domain, HostSpec
from shardwright.spec.model.policies import USER


@dataclass(frozen=True, slots=True)
class StaticVolume:
    """One PersistentVolume.

    Attributes:
        name: its name in Kubernetes.
        host: the machine with its directory; None if ssh does not reach it.
        directory: the path on that machine.
        pod: the pod that it is reserved for; empty for a local volume.
        owner: the user and group that a new directory gets.
    """

    name: str
    host: HostSpec | None
    directory: str
    pod: str = ""
    owner: str = f"{USER}:{USER}"


def static_volumes(spec: ClusterSpec, members: Mapping[str, int]) -> Iterator[StaticVolume]:
    """The volumes for these numbers of pods by shard; none if a provisioner makes them."""
    kube = pods_of(spec)
    ids = kube.security_context
    owner = f"{ids.get('runAsUser', USER)}:{ids.get('fsGroup', ids.get('runAsGroup', USER))}"
    if (export := kube.export) is not None:
        for pod in pod_names(spec.name, members):
            yield StaticVolume(
                f"{kube.namespace}-{pod}", export.host, posixpath.join(export.directory, pod), pod, owner
            )
    elif kube.local:
        most = len(declared_names(spec)) if spec.spread is Domain.NONE else spec.shards
        for name in (f"{kube.namespace}.{spec.name}.{n + 1}" for n in range(most)):
            for node in kube.nodes:
                yield StaticVolume(f"{name}.{node.name}", node, posixpath.join(kube.local, name), owner=owner)
