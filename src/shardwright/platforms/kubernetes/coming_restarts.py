"""`coming_restarts`: the pods that a deploy will restart because of objects that it has not written yet. Pure.

A deploy sees them after it has written the objects. A preview writes nothing, so it derives them from the changes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from enum import Enum

from shardwright.platforms.kubernetes.blueprint import Blueprint
from shardwright.platforms.kubernetes.containers import sidecar_secret
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.object_changes import ObjectChange
from shardwright.platforms.kubernetes.pod_names import declared_names, set_of
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.snapshot import Snapshot
from shardwright.platforms.kubernetes.template_changes import missing_labels, needs_restart


class Reason(Enum):
    """Why a pod restarts. The value has the words for it."""

    OLD_TEMPLATE = "its pod uses an older template"
    NEW_SCRIPTS = "its sidecars have a new configuration"
    NEW_CERTIFICATE = "its Sentinel reads the new certificate at the start"

    def __str__(self) -> str:
        return self.value


@dataclass(frozen=True, slots=True)
class NewService:
    """Why pods with haproxy restart after the Service of a pod was made."""

    name: str

    def __str__(self) -> str:
        return f"its haproxy looks up the new Service {self.name} at the start"


Restarts = Mapping[str, Reason | NewService | None]
"""Why pods restart, by name. It has None for an outdated pod that needs no restart."""


def concerns(reason: Reason | NewService, pod: PodState) -> bool:
    """Whether a new file or Service matters to this pod. That without a server has no haproxy."""
    if not pod.serverless or reason is Reason.NEW_CERTIFICATE:
        return True
    return reason is Reason.NEW_SCRIPTS and any(name.endswith("-exporter") for name in pod.containers)


def coming_restarts(blueprint: Blueprint, snapshot: Snapshot) -> Restarts:
    """The restarts once the first objects of the blueprint are written."""
    pods, templates = snapshot.pods.values(), snapshot.templates
    new_files = [*_read_at_start(blueprint, snapshot)]
    for_files: dict[str, Reason | NewService | None] = {}
    for pod in pods:
        is_undone = pod.name in snapshot.with_scripts
        causes = [why for why in new_files if concerns(why, pod) and not (is_undone and why is Reason.NEW_SCRIPTS)]
        for_files[pod.name] = causes[0] if causes else None
    reasons: dict[str, Reason | NewService | None] = {name: why for name, why in for_files.items() if why}
    reasons |= {name: for_files[name] for name in missing_labels(pods, snapshot.revisions, templates)}
    for manifest in blueprint.first:
        change, wanted = snapshot.dry_runs[manifest].change, snapshot.dry_runs[manifest].template
        if change is None or wanted is None or (change.fields and not _changes(change, "spec.template")):
            continue
        for pod in (pod for pod in pods if set_of(pod.name) == manifest.name):
            if pod.revision in templates:  # only labels may differ, or a change may have been undone
                is_old = needs_restart(templates[pod.revision], wanted)
                reasons[pod.name] = Reason.OLD_TEMPLATE if is_old else for_files[pod.name]
            elif change.fields:  # else the pod has outlived its StatefulSet, and nothing shows a difference
                reasons[pod.name] = Reason.OLD_TEMPLATE
    return reasons


def restart_reason(pod: PodState, revisions: Mapping[str, str], coming: Restarts) -> Reason | NewService | None:
    """Why a pod restarts, by the newest revision of each shard and the `coming_restarts`; None if it does not."""
    return coming.get(pod.name, Reason.OLD_TEMPLATE if pod.is_outdated(revisions) else None)


def _read_at_start(blueprint: Blueprint, snapshot: Snapshot) -> Iterator[Reason | NewService]:
    """The reasons that `stale_containers` will find."""
    spec, members = blueprint.spec, declared_names(blueprint.spec)
    for change in snapshot.changes(blueprint.first):
        kind, name = change.manifest.kind, change.manifest.name
        new_data = kind == "Secret" and (not change.fields or _changes(change, "data"))
        if new_data and name == sidecar_secret(spec.name):
            yield Reason.NEW_SCRIPTS
        elif new_data and blueprint.processes[0].needs.watchers and name == tls_secret(spec):
            yield Reason.NEW_CERTIFICATE
        elif kind == "Service" and spec.haproxy and not change.fields and name in members:
            yield NewService(name)


def _changes(change: ObjectChange, path: str) -> bool:
    return any(f"{field.path}.".startswith(f"{path}.") for field in change.fields)
