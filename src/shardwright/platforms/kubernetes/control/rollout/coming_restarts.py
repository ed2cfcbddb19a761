"""`coming_restarts`: the pods that a deploy will restart because of objects that it has not written yet.

A deploy sees them after it has written the objects. A preview writes nothing, so it derives them from the changes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from shardwright.model.process import Needs
from shardwright.platforms.kubernetes.containers import sidecar_secret
from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.pods.stale_containers import NEW_CERTIFICATE, NEW_SCRIPTS, new_service
from shardwright.platforms.kubernetes.control.rollout.apply_manifests import ObjectChange, as_applied
from shardwright.platforms.kubernetes.manifests import tls_secret
from shardwright.platforms.kubernetes.pod_names import set_name
from shardwright.platforms.kubernetes.pods import PodState
from shardwright.spec.model import ClusterSpec

OLD_TEMPLATE = "its pod uses an older template"


def coming_restarts(
    api: Api, spec: ClusterSpec, needs: Needs, changes: Sequence[ObjectChange], pods: Collection[PodState]
) -> dict[str, str]:
    """Why pods restart after these changes, by name. The reason is empty if a change gives a pod its template back.

    Raises:
        ShardwrightError: the API server rejects a request.
    """
    for_all = next(_read_at_start(spec, needs, changes), "")
    found = {pod.name: for_all for pod in pods if for_all}
    for change in changes:
        if change.manifest.kind != "StatefulSet" or not _changes(change, "spec.template"):
            continue
        members = [pod for pod in pods if set_name(spec.name, pod.shard) == change.manifest.name]
        fitting = _fitting_revisions(api, change, members)
        found |= {pod.name: for_all if pod.revision in fitting else OLD_TEMPLATE for pod in members}
    return found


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


def _fitting_revisions(api: Api, change: ObjectChange, pods: Collection[PodState]) -> set[str]:
    """The earlier revisions that have the wanted template, as after a change that was undone; none if that is unknown."""
    found = api.get("StatefulSet", change.manifest.name) or {}
    if {pod.revision for pod in pods} <= {(found.get("status") or {}).get("updateRevision")}:
        return set()
    revisions = if_allowed(lambda: api.objects("ControllerRevision", f"shardwright/shard={next(iter(pods)).shard}"))
    wanted = _template(as_applied(api, change.manifest, found, force=True))
    return {one["metadata"]["name"] for one in revisions or () if _template(one["data"]) == wanted}


def _template(stateful_set: Object) -> Object:
    return {name: value for name, value in stateful_set["spec"]["template"].items() if name != "$patch"}
