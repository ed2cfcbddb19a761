"""`require_rights`: checks the permissions for the later steps of a deploy before anything is written.

The rights to read and write objects are not here: the dry run of `apply_manifests.compare` proves them.
"""

from __future__ import annotations

import json
from collections.abc import Collection

from shardwright.errors import ObservationError
from shardwright.platforms.kubernetes.control.client.api import Api, Status

_REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"


def require_rights(api: Api, pods: Collection[str], *, forwards: bool) -> None:
    """Check the user's rights on these pods, and on their claims, Services and StatefulSets.

    `forwards`: whether servers are reached through the API server.

    Raises:
        ObservationError: ``kubernetes-forbidden``, with all rights that are missing.
    """
    wanted: dict[str, Collection[str]] = {
        "list events": (),
        "patch persistentvolumeclaims": [f"data-{pod}" for pod in pods],
        "patch pods": pods,
        "delete pods": pods,
        "delete services": pods,
        "delete statefulsets.apps": {pod.rpartition("-")[0] for pod in pods},
    }
    if forwards:
        wanted |= {"get pods/portforward": pods, "create pods/portforward": pods}
    gaps = api.run_parallel(lambda right: _gap(api, right, wanted[right]), wanted)
    if missing := ", ".join(filter(None, gaps)):
        text = f"context {api.login.context}, namespace {api.namespace}: this user may not {missing}"
        hint = "give this user the Role that this command prints:  shardwright explain kubernetes-role"
        raise ObservationError("kubernetes-forbidden", text, hint=hint)


def may_exec(api: Api, pods: Collection[str]) -> bool:
    """Whether the user may run commands in all these pods. That right is optional."""
    return not any(_gap(api, right, pods) for right in ("get pods/exec", "create pods/exec"))


def _gap(api: Api, right: str, names: Collection[str]) -> str:
    """What the user lacks of a right on these objects; empty if nothing."""
    if not _denied(api, right):
        return ""
    # A rule with resourceNames counts only for a question that has one of them.
    denied = [name for name in sorted(names) if _denied(api, right, name)]
    if len(denied) == len(names):
        return right
    return f"{right} ({', '.join(denied)})" if denied else ""


def _denied(api: Api, right: str, name: str = "") -> bool:
    verb, what = right.split()
    what, _, part = what.partition("/")
    resource, _, group = what.partition(".")
    asked = {"namespace": api.namespace, "verb": verb, "group": group, "resource": resource, "subresource": part}
    if name:
        asked["name"] = name
    try:
        review = api.send(
            "POST", _REVIEWS, json.dumps({"spec": {"resourceAttributes": asked}}), query={"dryRun": "All"}
        )
    except Status:  # a proxy may not pass on the question; then the request itself will tell
        return False
    return (review.get("status") or {}).get("allowed") is False
