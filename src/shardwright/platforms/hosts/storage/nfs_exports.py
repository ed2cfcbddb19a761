"""The minimal exports of an NFS server for the mounts of `cluster.yml`: each directory to its own hosts. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from posixpath import normpath
from zlib import crc32

from shardwright.errors import PlanError
from shardwright.spec.model import ClusterSpec


@dataclass(slots=True)
class Export:
    """One exported directory.

    Attributes:
        path: the directory on the NFS server.
        number: from 1 to 65,535, for NFS-Ganesha. File handles contain it, so it depends only on the path.
        clients: the addresses that may mount it.
        insecure: whether clients may connect from ports above 1023, as they do with `noresvport`.
    """

    path: str
    number: int
    clients: list[str] = field(default_factory=list)
    insecure: bool = False


def exports_of(spec: ClusterSpec, server: str, backup_clients: Sequence[str] = ()) -> tuple[Export, ...]:
    """The exports of one NFS server.

    Args:
        spec: the spec.
        server: the name or address that the spec has for it.
        backup_clients: more addresses that may mount the exports for backups.

    Raises:
        PlanError: ``nfs-server-unknown``.
    """
    found: dict[str, dict[str, Export]] = {}
    for mount in (mount for mount in spec.mounts if mount.fstype.startswith("nfs")):
        for host in spec.hosts:
            name, _, rest = mount.source.replace("{host}", host.name).partition(":/")
            path, more = normpath(f"/{rest}"), backup_clients if mount.target in spec.backups else ()
            known = found.setdefault(name.strip("[]"), {})
            export = known.setdefault(path, Export(path, crc32(path.encode()) % 65_535 + 1))
            export.clients = sorted({*export.clients, *host.addresses, *more})
            export.insecure |= not mount.options or "noresvport" in mount.options
    if server not in found:
        text = f"{spec.name} mounts nothing from {server}; its NFS servers: {', '.join(found) or 'none'}"
        hint = "set nfs_server_name to this machine's server value under storage in cluster.yml"
        raise PlanError("nfs-server-unknown", text, hint=hint)
    return tuple(found[server].values())
