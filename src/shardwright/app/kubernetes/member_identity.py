"""Decides the `Security.identity` of a run on pods. Their files say which one they have."""

from __future__ import annotations

import os
import re

from shardwright.model.auth_state import identity_in
from shardwright.platforms.kubernetes.control.client.api import Api, if_allowed
from shardwright.platforms.kubernetes.control.records.secrets import deployed_users
from shardwright.spec.load import in_namespace
from shardwright.spec.model import ClusterSpec

OLD_REVISION = "SHARDWRIGHT_OLD_REVISION"
"""The chart sets this variable while Helm can roll back to a release that does not know the members' users."""


def with_member_identity(api: Api, spec: ClusterSpec, *, installs: bool) -> ClusterSpec:
    """The spec with its identity. Only a run that writes files may change it: servers lose other users at a start."""
    wanted = in_namespace(spec, api.namespace)
    if not wanted.security.identity:
        return spec
    lines = if_allowed(lambda: _lines_with_users(api, spec))
    if not lines:
        return wanted
    names = re.findall(r"^user (\S+)", lines, re.MULTILINE)
    deployed = next(filter(None, map(identity_in, names)), "")
    must_wait = not deployed and bool(os.environ.get(OLD_REVISION))
    return wanted if installs and not must_wait else spec.identified(deployed)


def _lines_with_users(api: Api, spec: ClusterSpec) -> str:
    """An open cluster has its users in the ConfigMap. Empty before the first deploy."""
    if lines := deployed_users(api, spec.name):
        return lines
    files = (api.get("ConfigMap", spec.name) or {}).get("data") or {}
    return str(files.get("server.conf", ""))
