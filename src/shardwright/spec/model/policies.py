"""What a namespace's policies may demand of pods, as values: user IDs, network rules and patches.

Parts that Kubernetes defines are JSON text, so that a spec stays hashable.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Any

USER = 999
"""The user and group of the servers in the official images."""
DEFAULT_IDS = json.dumps({"runAsUser": USER})
EVERYONE = "null"
NOBODY = "[]"


@dataclass(frozen=True, slots=True)
class NetworkRules:
    """Who may connect to the pods, and where they may connect to. An empty text means that `cluster.yml` does not say.

    Attributes:
        clients: the peers that reach the ports for clients, or `EVERYONE`.
        metrics: the peers that reach the exporters, or `EVERYONE`.
        egress: the rules for outgoing connections, beside those to the other members and to DNS.
    """

    clients: str = ""
    metrics: str = ""
    egress: str = ""


@dataclass(frozen=True, slots=True)
class Patch:
    """A strategic merge patch.

    Attributes:
        kind: Pod or Service.
        name: the Services that it is for, as a pattern with ``*``.
        body: its `metadata` without the name, and its `spec`.
        line: where it is in `cluster.yml`.
    """

    kind: str
    name: str
    body: str
    line: int = field(default=0, compare=False, repr=False)


def pod_security(given: str = DEFAULT_IDS, *, owns_volumes: bool = True) -> dict[str, Any]:
    """The securityContext of a pod.

    Args:
        given: the fields in `cluster.yml`. The groups follow `runAsUser`, and null leaves a field out.
        owns_volumes: whether the kubelet may give the volumes to the pod's group, if `given` does not say.
    """
    fields = json.loads(given)
    user = fields.get("runAsUser")
    volume_group = fields.get("fsGroup", user if owns_volumes else None)
    defaults = {
        "runAsNonRoot": True,
        "runAsUser": user,
        "runAsGroup": user,
        "fsGroup": volume_group,
        "fsGroupChangePolicy": "OnRootMismatch" if owns_volumes else None,  # OpenShift adds an fsGroup by itself
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    return {name: value for name, value in (defaults | fields).items() if value is not None}
