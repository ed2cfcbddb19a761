"""`left_on`: what earlier runs have left on the hosts: their marks, a rebuild that has not ended, or data.

A lack of data does not show that a host is new. A stopped cache has none, and neither has a disk that is not mounted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import nullcontext
from enum import Enum, auto
from functools import partial
from pathlib import PurePosixPath

from shardwright.app.hosts.site import HostSite
from shardwright.parallel import run_parallel
from shardwright.platforms.hosts.blueprint.model import Blueprint
from shardwright.platforms.hosts.control.host_access import HostInspection
from shardwright.platforms.hosts.state.data_directories import awaits_mount, data_mount, instances_with_data
from shardwright.platforms.hosts.state.left_data import left_data
from shardwright.platforms.hosts.state.marks import deployments
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model.mounts import mount_of


class Left(Enum):
    """What is left on the hosts. `UNKNOWN`: they have no marks, but storage that is not mounted yet may have data."""

    NOTHING = auto()
    UNKNOWN = auto()
    DEPLOYMENT = auto()
    REBUILD = auto()


def left_on(hosts: HostSite) -> Left:
    """Judge the hosts that the run has looked at. Changes nothing."""
    reached = [host for host in hosts.included if host.seen is not None]
    seen = [host.blueprint_and_state for host in reached]
    names = [host.name for host in hosts.access.spec.hosts]
    if any(state.restoring for _, state in seen):
        return Left.REBUILD
    for blueprint, state in seen:
        if _has_marks(blueprint, state) or instances_with_data(blueprint, state) or left_data(blueprint, state, names):
            return Left.DEPLOYMENT
    unmounted = [host for host in reached if awaits_mount(*host.blueprint_and_state)]
    if not unmounted:
        return Left.NOTHING
    are_empty = run_parallel(partial(_has_empty_storage, hosts), unmounted)
    return Left.NOTHING if all(are_empty) else Left.UNKNOWN


def _has_empty_storage(hosts: HostSite, host: HostInspection) -> bool:
    """Look into the servers' directories through a private, read-only mount. So a refusal can come before any change."""
    from shardwright.platforms.hosts.control.backup_storage import BackupStorage  # few runs need its imports

    spec = hosts.access.spec
    for server in host.blueprint_and_state[0].servers:
        mount = mount_of(server.data, spec.mounts)
        if mount is None:
            continue
        if not BackupStorage(spec, mount, lambda: nullcontext(hosts.connections)).is_empty(host.spec, server.data):
            return False
    return True


def absent_disks(hosts: HostSite, earlier: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Each host and mount point that had the data of a server, and is not mounted now, nor will be by a deploy.

    `earlier` has these mount points by the name of the server. Without its disk, a directory lies on a mount above.
    """
    for host in hosts.included:
        # A preview has not run the user's own steps, which may mount the disk.
        if hosts.session.request.dry and host.spec.name in hosts.unsettled:
            continue
        blueprint, state = host.blueprint_and_state
        for server in blueprint.servers:
            before, now = earlier.get(server.name, ""), data_mount(server, blueprint, state)
            is_declared = mount_of(server.data, hosts.access.spec.mounts) is not None
            if not is_declared and PurePosixPath(now) in PurePosixPath(before).parents:
                yield host.spec.name, before


def _has_marks(blueprint: Blueprint, state: HostState) -> bool:
    """Whether a deploy has configured a server on the host, or has started any process there."""
    return bool(state.adopted) or any(state.path(server.config).kind == "file" for server in blueprint.servers)


def has_unproved_data(hosts: HostSite) -> bool:
    """Whether only data has survived, and no deploy has ended with it. An interrupted rebuild leaves such data."""
    seen = [host.blueprint_and_state for host in hosts.included]
    return not hosts.is_configured() and hosts.surviving_data() is not None and not deployments(seen)
