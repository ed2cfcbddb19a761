"""Decides the `Security.identity` of a run on pods. The pods' Secret says which one they have."""

from __future__ import annotations

import os
import re

from shardwright.model.auth_state import identity_in
from shardwright.platforms.kubernetes.control.client.api import Api, if_allowed
from shardwright.platforms.kubernetes.control.records.password_record import deployed_users
from shardwright.spec.load import pod_identity
from shardwright.spec.model import ClusterSpec

OLD_REVISION = "SHARDWRIGHT_OLD_REVISION"
"""The chart sets this variable while Helm can roll back to a release that does not know the members' users."""


def with_member_identity(api: Api, spec: ClusterSpec, *, installs: bool) -> ClusterSpec:
    """The spec with its identity. Only a run that writes files may change it: servers lose other users at a start."""
    wanted = spec.identified(pod_identity(spec.name, spec.mode, spec.kubernetes, api.namespace))
    if not wanted.security.identity:
        return spec
    lines = if_allowed(lambda: deployed_users(api, spec.name))
    if lines is None or (not lines and if_allowed(lambda: api.get("ConfigMap", spec.name)) is None):
        return wanted
    names = re.findall(r"^user (\S+)", lines, re.MULTILINE)
    deployed = next(filter(None, map(identity_in, names)), "")
    # Pods that have no Secret would have to restart to mount one.
    needs_restart = not lines and not spec.security.restricts
    must_wait = not deployed and (needs_restart or bool(os.environ.get(OLD_REVISION)))
    return wanted if installs and not must_wait else spec.identified(deployed)
