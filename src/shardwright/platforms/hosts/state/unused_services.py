"""Unit templates and OpenRC scripts of sidecars and Sentinels that a host no longer has. Pure.

The files themselves are the evidence. So they are found even if an earlier run has removed all else of their processes.
"""

from __future__ import annotations

import re

from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model import ServiceManager

_SIDECARS = r"\w+-exporter|haproxy|haproxy-reads"
_SENTINELS = "sentinel|sentinel-mount"


def unused_service_files(blueprint: Blueprint, state: HostState) -> list[str]:
    """The paths of those that the blueprint lacks. Stop the sidecars before you remove them."""
    if blueprint.manager is ServiceManager.DIRECT:
        return []
    # A process that cluster.yml no longer names keeps its files. It may be a Sentinel that still runs.
    has_unnamed = bool(set(state.adopted) - {one.endpoint.port for one in blueprint.instances})
    kinds = _SIDECARS if has_unnamed else f"{_SIDECARS}|{_SENTINELS}"
    pattern = rf".*/shardwright-{re.escape(blueprint.cluster)}-({kinds})(@\.service|-\d+)"
    wanted = {file.path for file in blueprint.files}
    return [path for path in state.service_files if path not in wanted and re.fullmatch(pattern, path)]
