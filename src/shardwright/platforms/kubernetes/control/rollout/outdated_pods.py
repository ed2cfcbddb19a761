"""Finds pods of older templates, and updates those that need no restart.

Such a pod also gets the label of the newest revision. So Kubernetes, and each version of shardwright, counts it as current.
"""

from __future__ import annotations

from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods, read_revisions, selector
from shardwright.platforms.kubernetes.ownership import MARK
from shardwright.platforms.kubernetes.template_changes import RESTARTED_AT, annotations_of, missing_labels


def read_templates(api: Api, cluster: str) -> dict[str, Object]:
    """The pod templates that Kubernetes remembers, by revision; none without the right to list them."""
    revisions = if_allowed(lambda: api.objects("ControllerRevision", selector(cluster))) or ()
    return {one["metadata"]["name"]: one["data"]["spec"]["template"] for one in revisions}


def relabel_pods(api: Api, cluster: str) -> list[str]:
    """Write the `missing_labels`. Returns the changes as text."""
    revisions = read_revisions(api, cluster)
    outdated = [pod for pod in read_pods(api, cluster).values() if pod.is_outdated(revisions)]
    labels = missing_labels(outdated, revisions, read_templates(api, cluster)) if outdated else {}
    api.run_parallel(lambda name: api.mark("Pod", name, labels=labels[name]), labels)
    return [f"label Pod {name}" for name in labels]


def pending_revisions(api: Api, cluster: str) -> frozenset[str]:
    """The newest revisions of those StatefulSets that have outdated pods. It takes one request."""
    pending = set()
    for stateful_set in api.objects("StatefulSet", f"{MARK}={cluster}"):
        status = stateful_set.get("status") or {}
        if status.get("updatedReplicas", 0) < status.get("replicas", 0):
            pending.add(status.get("updateRevision", ""))
    return frozenset(pending)


def is_restart_requested(api: Api, cluster: str) -> bool:
    """Whether somebody has run `kubectl rollout restart`, and no pod has been replaced since."""
    sets, pods = read_objects(api, "StatefulSet", cluster), read_objects(api, "Pod", cluster)
    requested = {annotations_of(one["spec"]["template"]).get(RESTARTED_AT) for one in sets} - {None}
    done = {annotations_of(pod).get(RESTARTED_AT) for pod in pods}
    return bool(pods and requested - done)
