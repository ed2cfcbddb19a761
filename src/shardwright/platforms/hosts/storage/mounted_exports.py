"""NFS exports on a host: which one is mounted instead of the wanted one, and whose data is there. Pure."""

from __future__ import annotations

from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance, Mount
from shardwright.platforms.hosts.state.model import HostState


def other_export(mount: Mount, state: HostState) -> str:
    """The NFS export that is mounted instead of the wanted one; empty if there is none."""
    now = dict(state.mounted).get(mount.target)
    if now is None or not now.fstype.startswith("nfs") or now.source.rstrip("/") == mount.source.rstrip("/"):
        return ""
    return now.source


def instances_on(mount: Mount, blueprint: Blueprint) -> tuple[Instance, ...]:
    """The servers and Sentinels whose data is below a mount point."""
    return tuple(i for i in blueprint.instances if f"{i.data}/".startswith(f"{mount.target.rstrip('/')}/"))
