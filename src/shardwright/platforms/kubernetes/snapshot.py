"""`Snapshot`: what one look has found of a cluster's objects, and what the API server says about the wanted ones. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from shardwright.engines import Version
from shardwright.model.secret import Secret
from shardwright.platforms.kubernetes.lost_members import LostMember
from shardwright.platforms.kubernetes.manifests import Manifest
from shardwright.platforms.kubernetes.object_changes import DryRun, ObjectChange
from shardwright.platforms.kubernetes.ownership import SHARD
from shardwright.platforms.kubernetes.pending_files import SHARED
from shardwright.platforms.kubernetes.pods import Object, PodState


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The first seven fields are enough for a blueprint. The others are read for a plan, if they matter to it.

    Attributes:
        namespace: that of all objects.
        pods: by name.
        claims: the volume claims, by name.
        sets: the StatefulSets, by name.
        files: those of the ConfigMap, by name. If that is deleted, those that a running pod still has.
        policies: all NetworkPolicies of the namespace.
        secret_files: those of the servers' Secret, by name; only read if there are proxies.
        dry_runs: what an apply of each manifest of the blueprint would do.
        templates: the pod templates that Kubernetes remembers, by revision.
        with_scripts: the pods whose sidecars run the wanted scripts, although their Secret has others.
        lost: the members on nodes that are lost or drained.
        surplus_services: the outer Services that `cluster.yml` no longer has.
        classes: the StorageClasses; None without the right to list them.
        limit_ranges: those of the namespace.
        other_namespaces: those with claims of a cluster of this name, each with the volume on NFS of its first pod, if
            any. None without the right to look.
        released: for a new cluster, see `released_volumes`.
        trusted_cas: the lines of each ``ca.crt`` that pods mount.
        replaced_password: the servers' password, if a deploy would change a Secret, or one is rejected.
        version: that of the engine in the wanted image; None if it is unknown.
        of_chart: whether a Helm release manages the cluster.
        predates_marks: whether the last deploy was one of a version that marked no claims.
        is_closed: whether the pods keep clients out, for a restore.
    """

    namespace: str
    pods: Mapping[str, PodState]
    claims: Mapping[str, Object]
    sets: Mapping[str, Object]
    files: Mapping[str, str]
    policies: Sequence[Object]
    secret_files: Mapping[str, str] = field(default_factory=dict, repr=False)
    dry_runs: Mapping[Manifest, DryRun] = field(default_factory=dict, repr=False)
    templates: Mapping[str, Object] = field(default_factory=dict)
    with_scripts: Collection[str] = ()
    lost: Sequence[LostMember] = ()
    surplus_services: Sequence[str] = ()
    classes: Sequence[Object] | None = ()
    limit_ranges: Sequence[Object] = ()
    other_namespaces: Mapping[str, Object | None] | None = field(default_factory=dict)
    released: Sequence[str] = ()
    trusted_cas: Sequence[Sequence[str]] = ()
    replaced_password: Secret | None = None
    version: Version | None = None
    of_chart: bool = False
    predates_marks: bool = False
    is_closed: bool = False

    @property
    def configuration(self) -> str:
        """The file that all servers share; empty if there is none."""
        return self.files.get(SHARED, "")

    @property
    def servers(self) -> list[PodState]:
        """The pods that have a server."""
        return [pod for pod in self.pods.values() if not pod.serverless]

    @property
    def revisions(self) -> dict[str, str]:
        """See `newest_revisions`."""
        return newest_revisions(self.sets.values())

    def changes(self, manifests: Iterable[Manifest]) -> tuple[ObjectChange, ...]:
        """What an apply of these manifests would change."""
        return tuple(change for manifest in manifests if (change := self.dry_runs[manifest].change))


def newest_revisions(sets: Iterable[Object]) -> dict[str, str]:
    """The newest template revision of each shard. Leaves out those whose last change is not `is_observed`."""
    return {
        one["metadata"]["labels"][SHARD]: one["status"].get("updateRevision", "") for one in sets if is_observed(one)
    }


def is_observed(stateful_set: Object) -> bool:
    """Whether Kubernetes has processed the last change of a StatefulSet."""
    status = stateful_set.get("status") or {}
    return bool(status.get("observedGeneration") == stateful_set["metadata"]["generation"])
