"""`may_repair`: whether the objects that a deploy writes could bring up a pod that is down.

In doubt they could: a deploy that fails late does less harm than one that withholds the repair.
"""

from __future__ import annotations

import re

from shardwright.platforms.kubernetes.object_changes import CLAIM, ObjectChange
from shardwright.platforms.kubernetes.pods import HOPELESS, SLOW

_OF_THE_SERVER = ("CrashLoopBackOff", "OOMKilled")
_OF_THE_PLACE = re.compile("FailedScheduling|Volume|FailedMount|Provisioning|Binding")
_ABOUT_SECRETS = re.compile(r"config file|\bacl\b|tls|certificate|password", re.IGNORECASE)


def may_repair(change: ObjectChange, pod: str, reason: str, words: str) -> bool:
    """Judge the change of an existing object. `reason` and `words` say why the pod is down; empty if that is unknown."""
    kind, name = change.manifest.kind, change.manifest.name
    # Without a reason of the kubelet, the server is between two crashes, or can't be reached.
    has_started = reason in _OF_THE_SERVER or reason not in HOPELESS | SLOW
    if kind == "StatefulSet":
        paths = [field.path for field in change.fields if field.path.startswith("spec.template.")]
        if _OF_THE_PLACE.search(reason):
            paths = [path for path in paths if path.startswith("spec.template.spec.") and not path.endswith(".image")]
        return name == pod.rpartition("-")[0] and bool(paths or change.remade)
    if not change.changes_content or kind == "PodDisruptionBudget":
        return False
    if kind == "Secret":
        return has_started and (name.endswith("-tls") or _ABOUT_SECRETS.search(words) is not None)
    if kind in ("ConfigMap", "Service", "NetworkPolicy"):
        return has_started
    return kind != CLAIM or name == f"data-{pod}"
