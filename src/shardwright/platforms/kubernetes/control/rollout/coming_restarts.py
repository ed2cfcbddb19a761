"""`coming_restarts`: the pods that a deploy will restart because of objects that it has not written yet.

A deploy sees them after it has written the objects. A preview writes nothing, so it derives them from the changes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cache, partial

from shardwright.model.process import Needs
from shardwright.platforms.kubernetes.containers import sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.control.pods.stale_containers import NEW_CERTIFICATE, NEW_SCRIPTS, new_service
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import ObjectChange, as_applied
from shardwright.platforms.kubernetes.control.rollout.outdated_pods import missing_labels, read_templates
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.pod_names import set_name
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.platforms.kubernetes.template_changes import needs_restart
from shardwright.spec.model import ClusterSpec

OLD_TEMPLATE = "its pod uses an older template"


def coming_restarts(
    api: Api, spec: ClusterSpec, needs: Needs, changes: Sequence[ObjectChange], pods: Collection[PodState]
) -> dict[str, str]:
    """Why pods restart after these changes, by name. The reason is empty for an outdated pod that needs no restart.

    Raises:
        ShardwrightError: the API server rejects a request.
    """
    for_all = next(_read_at_start(spec, needs, changes), "")
    found = {pod.name: for_all for pod in pods if for_all}
    templates = cache(partial(read_templates, api, spec.name))
    found |= dict.fromkeys(missing_labels(api, spec.name, pods, templates), for_all)
    for change in changes:
        if change.manifest.kind != "StatefulSet" or (change.fields and not _changes(change, "spec.template")):
            continue
        members = [pod for pod in pods if set_name(spec.name, pod.shard) == change.manifest.name]
        if not change.fields:  # pods have outlived their StatefulSet, so only their revisions show a difference
            members = [pod for pod in members if pod.revision in templates()]
        fitting = _fitting_revisions(api, change, templates()) if members else set()
        found |= {pod.name: for_all if pod.revision in fitting else OLD_TEMPLATE for pod in members}
    return found


def restart_reason(pod: PodState, revisions: Mapping[str, str], coming: Mapping[str, str]) -> str:
    """Why a pod restarts, by the newest revision of each shard and the `coming_restarts`; empty if it does not."""
    is_old = revisions.get(pod.shard, pod.revision) != pod.revision
    return coming.get(pod.name, OLD_TEMPLATE if is_old else "")


def _read_at_start(spec: ClusterSpec, needs: Needs, changes: Sequence[ObjectChange]) -> Iterator[str]:
    """The reasons that `stale_containers` will find."""
    for change in changes:
        kind, name = change.manifest.kind, change.manifest.name
        new_data = kind == "Secret" and (not change.fields or _changes(change, "data"))
        if new_data and name == sidecar_secret(spec.name):
            yield NEW_SCRIPTS
        elif new_data and needs.watchers and name == tls_secret(spec):
            yield NEW_CERTIFICATE
        elif kind == "Service" and spec.haproxy and not change.fields and name.rpartition("-")[2].isdigit():
            yield new_service(name)


def _changes(change: ObjectChange, path: str) -> bool:
    return any(f"{field.path}.".startswith(f"{path}.") for field in change.fields)


def _fitting_revisions(api: Api, change: ObjectChange, templates: Mapping[str, Object]) -> set[str]:
    """The revisions whose pods need no restart: only labels differ, or a change was undone."""
    found = api.get("StatefulSet", change.manifest.name) or {}
    wanted = as_applied(api, change.manifest, found, force=True)["spec"]["template"]
    return {revision for revision, template in templates.items() if not needs_restart(template, wanted)}
