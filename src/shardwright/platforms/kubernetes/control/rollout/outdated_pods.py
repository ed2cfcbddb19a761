"""Finds pods of older templates, and updates those that need no restart.

Such a pod also gets the label of the newest revision. So Kubernetes, and each version of shardwright, counts it as current.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import partial

from shardwright.platforms.kubernetes.control.client.api import Api, Object, if_allowed
from shardwright.platforms.kubernetes.control.own_objects import read_objects
from shardwright.platforms.kubernetes.control.pods.watch_pods import read_pods, read_revisions, selector
from shardwright.platforms.kubernetes.ownership import MARK
from shardwright.platforms.kubernetes.pods import REVISION, PodState
from shardwright.platforms.kubernetes.template_changes import (
    RESTARTED_AT,
    annotations_of,
    changed_labels,
    needs_restart,
)


def read_templates(api: Api, cluster: str) -> dict[str, Object]:
    """The pod templates that Kubernetes remembers, by revision; none without the right to list them."""
    revisions = if_allowed(lambda: api.objects("ControllerRevision", selector(cluster))) or ()
    return {one["metadata"]["name"]: one["data"]["spec"]["template"] for one in revisions}


def missing_labels(
    api: Api, cluster: str, pods: Collection[PodState], get_templates: Callable[[], Mapping[str, Object]]
) -> dict[str, dict[str, str | None]]:
    """The labels that make outdated pods current, by the name of the pod. Leaves out pods that need a restart."""
    revisions = read_revisions(api, cluster) if pods else {}
    outdated = [pod for pod in pods if revisions.get(pod.shard, pod.revision) != pod.revision and not pod.leaving]
    templates = get_templates() if outdated else {}
    labels = {}
    for pod in outdated:
        old, new = templates.get(pod.revision), templates.get(revisions[pod.shard])
        if old is not None and new is not None and not needs_restart(old, new):
            labels[pod.name] = changed_labels(old, new) | {REVISION: revisions[pod.shard]}
    return labels


def relabel_pods(api: Api, cluster: str) -> list[str]:
    """Write the `missing_labels`. Returns the changes as text."""
    labels = missing_labels(api, cluster, read_pods(api, cluster).values(), partial(read_templates, api, cluster))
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
