"""Which changes of a pod template need a restart. Pure.

Labels do not: pipelines put their version there. Annotations do, because a checksum there is how charts ask for one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping

from shardwright.platforms.kubernetes.pods import REVISION, Object, PodState

RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
"""The annotation of `kubectl rollout restart`."""
_READ_BY_WEBHOOKS = re.compile(r"inject|admission|^istio\.io/rev$|^azure\.workload\.identity/")


def needs_restart(old: Object, new: Object) -> bool:
    """Whether a pod of the `old` template must be replaced to be like one of the `new` template."""
    annotations, wanted = annotations_of(old), annotations_of(new)
    if RESTARTED_AT not in wanted:  # a StatefulSet loses it when its volumes grow
        annotations.pop(RESTARTED_AT, None)
    if old["spec"] != new["spec"] or annotations != wanted:
        return True
    # Some labels take effect only when a pod is created.
    spec = json.dumps(new["spec"])
    return any(_READ_BY_WEBHOOKS.search(name) or f"labels['{name}']" in spec for name in changed_labels(old, new))


def changed_labels(old: Object, new: Object) -> dict[str, str | None]:
    """The labels that differ between two templates, with their new values. None removes one."""
    before, after = old["metadata"]["labels"], new["metadata"]["labels"]
    return {name: after.get(name) for name in {*before, *after} if before.get(name) != after.get(name)}


def missing_labels(
    pods: Iterable[PodState], revisions: Mapping[str, str], templates: Mapping[str, Object]
) -> dict[str, dict[str, str | None]]:
    """The labels that make outdated pods current, by the name of the pod. Leaves out pods that need a restart."""
    labels = {}
    for pod in pods:
        if not pod.is_outdated(revisions) or pod.leaving:
            continue
        old, new = templates.get(pod.revision), templates.get(revisions[pod.shard])
        if old is not None and new is not None and not needs_restart(old, new):
            labels[pod.name] = changed_labels(old, new) | {REVISION: revisions[pod.shard]}
    return labels


def new_images(old: Object, new: Object) -> list[str]:
    """The images of the `new` template that a pod of the `old` one has not pulled, or not in that way."""
    known = pull_policies(old)
    if (old["spec"].get("imagePullSecrets") or []) != (new["spec"].get("imagePullSecrets") or []):
        known = {}
    images = []
    for image, policy in pull_policies(new).items():
        if image not in known or policy not in (None, known[image]):
            images.append(image)
    return images


def pull_policies(template: Object) -> dict[str, str | None]:
    """The images of a template, each with its `imagePullPolicy`; None for the default."""
    return {one["image"]: one.get("imagePullPolicy") for one in containers_of(template)}


def containers_of(template: Object) -> tuple[Object, ...]:
    """All containers of a template, also the init containers."""
    return *template["spec"].get("initContainers", ()), *template["spec"]["containers"]


def annotations_of(pod: Object) -> dict[str, str]:
    """A copy of the annotations of a pod or template."""
    return dict(pod["metadata"].get("annotations") or {})
