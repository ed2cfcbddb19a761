"""`refresh_files`: makes the kubelets update the ConfigMap and the Secrets in running pods now.

By themselves, they take up to a minute. Meanwhile, a restarted server would have the old users, and a primary could
not log in for its handover. A kubelet updates the files at once if anything changes in the pod, such as an annotation.
"""

from __future__ import annotations

import http.client
import json
from uuid import uuid4

from shardwright.platforms.kubernetes.control.api import Api, Status
from shardwright.platforms.kubernetes.control.watch_pods import read_pods


def refresh_files(api: Api, cluster: str) -> None:
    """Annotate the running pods of a cluster.

    Raises:
        ShardwrightError: the API server rejects that.
    """
    body = json.dumps({"metadata": {"annotations": {"shardwright/files": uuid4().hex}}})

    def annotate(name: str) -> None:
        try:
            api.send("PATCH", api.path("Pod", name), body, kind="merge-patch+json")
        except Status as status:
            if status.number != http.client.NOT_FOUND:
                raise api.error(status) from None

    api.at_once(annotate, [pod.name for pod in read_pods(api, cluster).values() if pod.running])
