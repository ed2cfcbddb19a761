"""`require_rights`: checks the permissions for the later steps of a deploy before anything is written.

The rights to read and write objects are not here: the dry run of `apply_manifests.compare` proves them.
"""

from __future__ import annotations

import json

from shardwright.errors import ObservationError
from shardwright.platforms.kubernetes.control.client.api import Api, Status

_REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
_LATE = (
    "list events",
    "patch persistentvolumeclaims",
    "patch pods",
    "delete pods",
    "delete services",
    "delete statefulsets.apps",
)
_FORWARD = ("get pods/portforward", "create pods/portforward")


def require_rights(api: Api, *, forwards: bool) -> None:
    """Check the user's rights in the namespace. `forwards`: whether servers are reached through the API server.

    Raises:
        ObservationError: ``kubernetes-forbidden``, with all rights that are missing.
    """
    wanted = (*_LATE, *_FORWARD) if forwards else _LATE
    if missing := ", ".join(filter(None, api.run_parallel(lambda right: right if _denied(api, right) else "", wanted))):
        text = f"context {api.login.context}, namespace {api.namespace}: this user may not {missing}"
        hint = "give this user the Role that this command prints:  shardwright explain kubernetes-role"
        raise ObservationError("kubernetes-forbidden", text, hint=hint)


def may_exec(api: Api) -> bool:
    """Whether the user may run commands in pods. That right is optional."""
    return not any(_denied(api, right) for right in ("get pods/exec", "create pods/exec"))


def _denied(api: Api, right: str) -> bool:
    verb, what = right.split()
    what, _, part = what.partition("/")
    resource, _, group = what.partition(".")
    asked = {"namespace": api.namespace, "verb": verb, "group": group, "resource": resource, "subresource": part}
    try:
        review = api.send(
            "POST", _REVIEWS, json.dumps({"spec": {"resourceAttributes": asked}}), query={"dryRun": "All"}
        )
    except Status:  # a proxy may not pass on the question; then the request itself will tell
        return False
    return (review.get("status") or {}).get("allowed") is False
