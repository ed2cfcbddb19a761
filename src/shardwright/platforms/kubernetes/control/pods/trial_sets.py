"""Creates, watches and deletes the StatefulSets of `trial_pod`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager

from shardwright.platforms.kubernetes.control.client.api import Api, Object
from shardwright.platforms.kubernetes.trial_pod import TRIAL
from shardwright.waiting import Wait

LIMIT = 300.0
"""Seconds for the pod to get its image and to run."""
START_LIMIT = 30.0
"""Seconds for Kubernetes to create the pod and to find a node for it."""


@contextmanager
def running_trial(api: Api, manifest: Object) -> Iterator[str]:
    """Keep this StatefulSet for the time of the context, and give its ID.

    Raises:
        Status: the API server rejects it.
    """
    # Not in the `try`: if the name is taken, that StatefulSet is somebody else's.
    created = api.send("POST", api.path("StatefulSet"), json.dumps(manifest))
    try:
        yield created["metadata"]["uid"]
    finally:
        api.delete("StatefulSet", manifest["metadata"]["name"])


def watch_trial(api: Api, wait: Wait, cluster: str, owner: str) -> Iterator[Object | None]:
    """At each look, the pod of the StatefulSet with the ID `owner`, or None. Once it has a node, `wait` gets `LIMIT`."""
    for _ in wait:
        own = None
        for pod in api.objects("Pod", f"{TRIAL}={cluster}"):
            if any(one["uid"] == owner for one in pod["metadata"].get("ownerReferences") or ()):
                own = pod
        if own is not None and own["spec"].get("nodeName"):
            wait.limit = LIMIT
        yield own


def end_trials(api: Api, cluster: str, prefix: str = "") -> None:
    """Delete the StatefulSets with this prefix that killed runs have left."""
    for found in api.objects("StatefulSet", f"{TRIAL}={cluster}"):
        if found["metadata"]["name"].startswith(prefix):
            api.delete("StatefulSet", found["metadata"]["name"])
