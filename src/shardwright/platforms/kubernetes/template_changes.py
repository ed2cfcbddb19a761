"""Which changes of a pod template need a restart. Pure.

Labels do not: pipelines put their version there. Annotations do, because a checksum there is how charts ask for one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

Object = Mapping[str, Any]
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


def annotations_of(pod: Object) -> dict[str, str]:
    """A copy of the annotations of a pod or template."""
    return dict(pod["metadata"].get("annotations") or {})
