"""The `Security.identity` of a deployment on hosts. Pure.

It is made from the spec, so that previews, repeated runs and Ansible's task for each host all choose the same one. From
then on it is read back from the members: it outlasts any change of hosts, and no checkout has to keep it.
"""

from __future__ import annotations

import hashlib
import json

from shardwright.spec.model import ClusterSpec, Mode


def needs_identity(spec: ClusterSpec) -> bool:
    """Whether members connect to each other, and not only at localhost, which no other machine can get."""
    if spec.mode is Mode.STANDALONE or not (spec.security.closed or spec.security.open):
        return False
    return any(host.announced not in ("127.0.0.1", "::1") for host in spec.hosts)


def new_identity(spec: ClusterSpec) -> str:
    """Two deployments may share their name, but not their addresses and ports at the same time."""
    places = sorted((host.name, host.announced, sorted(host.ports)) for host in spec.hosts)
    return f"{spec.name}.{hashlib.sha256(json.dumps(places).encode()).hexdigest()[:12]}"
