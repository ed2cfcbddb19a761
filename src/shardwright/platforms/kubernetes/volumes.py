"""The volumes of a cluster: checks that new ones keep their data, and enlarges existing ones. Pure.

Kubernetes can't change the volume size in a StatefulSet, and that size only applies to new volumes. So each volume
claim is changed separately. Then the StatefulSet is deleted without its pods and created again.

A deploy marks a claim once it has accepted its StorageClass. So it also notices claims that `kubectl apply` brought about.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from shardwright.errors import EditError, PlanError, choices
from shardwright.model.consent import missing_consent, require_allowed
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.process import SERVER
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import count, listed
from shardwright.platforms.kubernetes.manifests import Manifest, existing_claim
from shardwright.platforms.kubernetes.ownership import MARK, labels_of
from shardwright.platforms.kubernetes.pod_names import declared_names, is_serverless, pods_of, set_name
from shardwright.platforms.kubernetes.pods import Object, PodState
from shardwright.platforms.kubernetes.pruning import missing_protection
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.storage_class import VolumeClasses, class_of, volume_classes
from shardwright.server.pending_settings import assumed_file
from shardwright.server.restore_access import is_restoring
from shardwright.spec.model import ClusterSpec
from shardwright.spec.values.quantity import bytes_of_quantity

UNUSED = "shardwright/unused"
"""The label of claims whose pods were removed from the cluster."""
APPENDONLY = "shardwright/appendonly"
"""The annotation in which a removal notes that setting, which says from which file the servers start."""
EVICTS_FROM = "shardwright/evicts-from"
"""The annotation with the eviction limit of a cluster that is removed, if it has saved its data."""
BIND_RELEASED = "bind these volumes to the new claims:  shardwright explain released-volumes"
_DEFAULT = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")


def refuse_second_cluster(spec: ClusterSpec, snapshot: Snapshot, allowed: Collection[str]) -> tuple[Finding, ...]:
    """Ask for consent if a new cluster has volumes in another namespace, because a deploy does not move them.

    Returns a warning if the user may not list the claims of all namespaces. A Helm release needs no consent, nor
    does a restore: its cluster is not empty, and the other namespace may be staging.

    Raises:
        PlanError: there are such volumes, but `allowed` lacks ``starts-second-cluster``; or both clusters would write
            to the same directories (``volume-directory-used``).
    """
    cluster, namespace, others = spec.name, snapshot.namespace, snapshot.other_namespaces
    restores = is_restoring(spec.security)
    if others is None and not restores:
        text = (
            f"{cluster} is new in namespace {namespace}. This user may not list the claims of other namespaces, "
            "so nothing proves that it has no data there"
        )
        hint = "if you changed kubernetes.namespace, put it back: the data has not moved"
        return (Finding("namespaces-unknown", Severity.WARNING, cluster, text, hint),)
    if others and not snapshot.of_chart and not restores:
        text = (
            f"{cluster} has its data in namespace {', '.join(others)}. This deploy would leave it there, and start a "
            f"second, empty cluster in {namespace}. If you have changed kubernetes.namespace, put it back. "
            "If this namespace has lost its cluster, restore a backup"
        )
        hazard = Hazard(HazardKind.STARTS_SECOND_CLUSTER, cluster, text)
        require_allowed((hazard,), allowed, f"the deploy to namespace {namespace}")
    if others and (export := pods_of(spec).export) is not None:
        directory = f"{export.path.rstrip('/')}/{declared_names(spec)[0]}"
        for other, volume in others.items():
            nfs = (volume or {}).get("spec", {}).get("nfs", {})
            if (nfs.get("server"), nfs.get("path")) == (export.server, directory):
                text = f"{cluster} in namespace {other} has its data in {export.server}:{export.path}"
                raise PlanError("volume-directory-used", text, hint="write another path in kubernetes.storage.nfs")
    return ()


def released_volumes(cluster: str, namespace: str, volumes: Iterable[Object]) -> list[str]:
    """The volumes that keep the data of the cluster's deleted claims, each with the name of its claim.

    Those are left out whose claim has another volume, or will get one that somebody has reserved for it.
    """
    released, supplied = [], set()
    for volume in volumes:
        claim = volume["spec"].get("claimRef") or {}
        is_ours = re.fullmatch(rf"data-{re.escape(cluster)}-(shard-\d+|{SERVER})-\d+", claim.get("name", ""))
        if not is_ours or claim.get("namespace") != namespace:
            continue
        # For a moment after its reservation, a volume still has the phase Released.
        if (volume.get("status") or {}).get("phase") != "Released" or "uid" not in claim:
            supplied.add(claim["name"])
        elif volume["spec"].get("persistentVolumeReclaimPolicy") == "Retain":
            released.append((claim["name"], volume["metadata"]["name"]))
    return [f"{volume} ({claim})" for claim, volume in sorted(released) if claim not in supplied]


def refuse_released_volumes(spec: ClusterSpec, snapshot: Snapshot, allowed: Collection[str]) -> None:
    """Ask for ``starts-empty`` if a new cluster would get new volumes, while old ones have its data.

    Raises:
        PlanError: ``hazard-not-allowed``.
    """
    if not snapshot.released or is_restoring(spec.security):
        return
    text = f"{spec.name} would start without keys, but released volumes may have its data: {listed(snapshot.released)}"
    if refusal := missing_consent((Hazard(HazardKind.STARTS_EMPTY, spec.name, text),), allowed, "the deploy"):
        empty = f"start without that data: --data allow={HazardKind.STARTS_EMPTY}"
        raise refusal.amended(hint=choices(BIND_RELEASED, destroys=empty))


def used_pods(cluster: str, snapshot: Snapshot) -> set[str]:
    """The pods that exist, or may have data."""
    return {*snapshot.pods, *pods_with_data(cluster, snapshot.claims)}


def may_have_run(name: str, snapshot: Snapshot) -> bool:
    """Whether this pod has a node, or a volume that may have data."""
    pod, claim = snapshot.pods.get(name), snapshot.claims.get(f"data-{name}")
    if pod is not None and pod.node:
        return True
    if claim is None or not claim["spec"].get("volumeName"):
        return False
    if pod is None or not has_new_volume(claim):
        return True
    # Some classes make the volume before the pod has a node. No other pod has used a claim that was made with this one.
    delay = datetime.fromisoformat(pod.created) - datetime.fromisoformat(claim["metadata"]["creationTimestamp"])
    return delay > timedelta(seconds=1)


def has_new_volume(claim: Object) -> bool:
    """Whether a provisioner made the volume for this claim. It names the volume after the claim's ID."""
    return bool(claim["spec"].get("volumeName") == f"pvc-{claim['metadata']['uid']}")


def adopting_pods(names: Iterable[str], pods: Mapping[str, PodState], allowed: Collection[str]) -> list[str]:
    """The pods that may take over the data of others: with ``adopts-volume``, those whose servers do not answer."""
    serving = {pod.name for pod in pods.values() if pod.answers}
    return [name for name in names if name not in serving] if HazardKind.ADOPTS_VOLUME in allowed else []


def with_volume_consent(made: Iterable[Manifest], pods: Collection[str]) -> Iterator[Manifest]:
    """List these pods in the ConfigMap. Once they have started, this deploy or the next removes the list."""
    line = f"  {HazardKind.ADOPTS_VOLUME}: {' '.join(pods)}\n" if pods else ""
    return (replace(one, text=one.text + line) if one.kind == "ConfigMap" else one for one in made)


def changed_claims(spec: ClusterSpec, claims: Mapping[str, Object]) -> Iterator[Manifest]:
    """Manifests for claims that lack their mark or protection, or whose size has to change."""
    for name, claim in claims.items():
        kube = pods_of(spec)
        size = _possible_size(claim, kube.sentinel_storage_size if is_serverless(name) else kube.storage_size)
        is_resized = bytes_of_quantity(_requested(claim)) != bytes_of_quantity(size)
        if MARK not in labels_of(claim) or missing_protection(claim) or is_resized:
            yield existing_claim(spec.name, name, size)


def _possible_size(claim: Object, wanted: str) -> str:
    """Kubernetes lowers a request only while the volume has not reached it, and only to more than the volume has."""
    requested = _requested(claim)
    smallest = bytes_of_quantity(_capacity(claim) or requested)
    too_small = bytes_of_quantity(wanted) < bytes_of_quantity(requested) and bytes_of_quantity(wanted) <= smallest
    return requested if too_small else wanted


def larger_claims(spec: ClusterSpec, claims: Mapping[str, Object]) -> Iterator[Finding]:
    """One warning for the claims that stay larger than `cluster.yml` says, as after a rollback."""
    wanted = pods_of(spec).storage_size
    claims = {name: claim for name, claim in claims.items() if not is_serverless(name)}
    sizes = {name: size for name, claim in claims.items() if (size := _possible_size(claim, wanted)) != wanted}
    if sizes:
        largest = max(sizes.values(), key=bytes_of_quantity)
        text = (
            f"volumes can't shrink to {wanted}: {count(len(sizes), 'claim keeps', 'claims keep')} up to {largest}, "
            f"such as {min(sizes)}. Only new claims get {wanted}"
        )
        hint = f"to end this warning, set kubernetes.storage.size to {largest}"
        yield Finding("volume-not-resized", Severity.WARNING, spec.name, text, hint)


def used_claims(claims: Mapping[str, Object]) -> Iterator[tuple[str, int]]:
    """Shard and ordinal of each pod whose volume may have data."""
    for name, claim in claims.items():
        labels = claim["metadata"].get("labels") or {}
        if claim["spec"].get("volumeName") and UNUSED not in labels and "shardwright/shard" in labels:
            yield labels["shardwright/shard"], int(name.rpartition("-")[2])


def pods_with_data(cluster: str, claims: Mapping[str, Object]) -> list[str]:
    """The names of the pods whose claims may hold data, whether or not these pods exist."""
    return sorted(f"{set_name(cluster, shard)}-{ordinal}" for shard, ordinal in used_claims(claims))


def file_before_removal(claims: Mapping[str, Object], wanted: str, *, has_directories: bool = False) -> str:
    """See `assumed_file`. Empty if no volume can have data. With `has_directories`, data outlasts its claim."""
    limits = noted_limits(claims)
    has_unnoted_volume = any(claim["spec"].get("volumeName") for name, claim in claims.items() if name not in limits)
    if not (limits or has_unnoted_volume or has_directories):
        return ""
    # 0 is no limit, so any other is a lower one.
    highest = 0 if has_unnoted_volume or 0 in limits.values() else max(limits.values(), default=0)
    # The removal of a cache notes no limit.
    had_snapshots = bool(limits) and noted_appendonly(claims) == "no"
    return assumed_file(wanted, highest, had_snapshots=had_snapshots)


def noted_limits(claims: Mapping[str, Object]) -> dict[str, int]:
    """The eviction limits that a removal has noted, by the name of the claim."""
    limits = {}
    for name, claim in claims.items():
        note = (claim["metadata"].get("annotations") or {}).get(EVICTS_FROM, "")
        if note.isdecimal():
            limits[name] = int(note)
    return limits


def noted_appendonly(claims: Mapping[str, Object]) -> str:
    """The value of `appendonly` that a removal has noted; empty if there is none. `yes` wins: it drops no data."""
    notes = {(claim["metadata"].get("annotations") or {}).get(APPENDONLY) for claim in claims.values()}
    return next((value for value in ("yes", "no") if value in notes), "")


def growing_volumes(claims: Mapping[str, Object]) -> Iterator[Finding]:
    """A finding for each volume that is still smaller than its claim."""
    for name, claim in claims.items():
        status = claim.get("status") or {}
        has, wanted = _capacity(claim), _requested(claim)
        if has and bytes_of_quantity(has) < bytes_of_quantity(wanted):
            said = "; ".join(filter(None, (one.get("message") for one in status.get("conditions") or ())))
            text = f"the volume has {has}, and {wanted} is wanted{f': {said}' if said else ''}"
            hint = f"kubectl describe pvc {name}  says what it waits for; some volumes grow when their pod restarts"
            yield Finding("volume-growing", Severity.WARNING, name, text, hint)


def needs_class(spec: ClusterSpec, claims: Mapping[str, Object], volumes: VolumeClasses) -> bool:
    """Whether `check_class` may have something to check."""
    kube = pods_of(spec)
    if kube.empty_dir or kube.export is not None or kube.made_class is not None:
        return False
    return volumes.is_new or _lacks_claims(spec, claims) or bool(unseen_claims(claims))


def check_class(spec: ClusterSpec, snapshot: Snapshot, allowed: Collection[str]) -> tuple[Finding, ...]:
    """Check that the StorageClass exists and keeps the data: for future claims, and for those that no deploy has seen.

    Raises:
        PlanError: ``storage-class-missing``; or the class deletes data, and `allowed` lacks ``deletes-volumes``.
    """
    found, volumes = snapshot.classes, volume_classes(spec, snapshot.sets.values(), snapshot.claims)
    gets_claims = volumes.is_new or _lacks_claims(spec, snapshot.claims)
    unseen = [] if snapshot.predates_marks else unseen_claims(snapshot.claims)  # that version asked for the consent
    if not needs_class(spec, snapshot.claims, volumes) or not (gets_claims or unseen):
        return ()
    if found is None:
        text = "this user may not read StorageClasses, so this run can't check that the data is kept when a claim is deleted"
        hint = "give this user the ClusterRole that this command prints:  shardwright explain kubernetes-role"
        return (Finding("volumes-unknown", Severity.WARNING, spec.name, text, hint),)
    classes = {one["metadata"]["name"]: one for one in found}
    new = volumes.for_new_claims or _default_class(classes)
    names = {new} if gets_claims else set()
    for claim in unseen:
        if not claim["spec"].get("volumeName"):
            names.add(class_of(claim) or new)
        elif class_of(claim) in classes:  # a volume that was made by hand needs no class
            names.add(class_of(claim))
    for name in sorted(names):
        _require_class(name, classes, allowed)
    return ()


def unseen_claims(claims: Mapping[str, Object]) -> list[Object]:
    """The claims of a class that no deploy of this cluster has accepted."""
    accepted = {class_of(claim) for claim in claims.values() if MARK in labels_of(claim)}
    return [claim for claim in claims.values() if class_of(claim) not in accepted]


def _lacks_claims(spec: ClusterSpec, claims: Collection[str]) -> bool:
    return any(f"data-{name}" not in claims for name in declared_names(spec))


def _require_class(name: str, classes: Mapping[str, Object], allowed: Collection[str]) -> None:
    if name not in classes:
        text = f"there is no StorageClass {name}" if name else "there is no default StorageClass"
        hint = (
            "write one that exists in kubernetes.storage.storageClassName, or give a provisioner or an NFS export. "
            "If the cluster has volumes, try that class first:  shardwright explain storage-class"
        )
        raise EditError("storage-class-missing", f"{text}; there are: {', '.join(classes) or 'none'}", hint=hint)
    if classes[name].get("reclaimPolicy", "Delete") == "Delete":
        text = f"StorageClass {name} deletes a volume with its data when its claim or the namespace is deleted"
        require_allowed((Hazard(HazardKind.DELETES_VOLUMES, name, text),), allowed, "the volumes' class")


def _requested(claim: Object) -> str:
    return str(claim["spec"]["resources"]["requests"]["storage"])


def _capacity(claim: Object) -> str:
    return str(((claim.get("status") or {}).get("capacity") or {}).get("storage", ""))


def _default_class(classes: Mapping[str, Object]) -> str:
    """The class of a claim that names none: the newest default class, and of these the first by name; else empty."""
    defaults = [name for name in sorted(classes) if _is_default(classes[name])]
    return max(defaults, key=lambda name: classes[name]["metadata"].get("creationTimestamp", ""), default="")


def _is_default(storage_class: Object) -> bool:
    annotations = storage_class["metadata"].get("annotations") or {}
    return any(annotations.get(name) == "true" for name in _DEFAULT)
