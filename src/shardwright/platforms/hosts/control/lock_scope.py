"""What the locks of a local cluster cover, so that two of them on one machine do not block each other.

On a real host, a cluster's name decides its directories and services, so the name is what a run locks. Local clusters,
which listen on loopback, often share a name: each checkout of a project has one. Their ports and folders tell them apart.
"""

from __future__ import annotations

import hashlib
import ipaddress
import os
from pathlib import PurePosixPath

from shardwright.spec.model import ClusterSpec, Paths, ServiceManager
from shardwright.spec.values.names import LOCAL

_PORTS = 3
"""How many of the lowest ports are locked. Each takes one of the few file descriptors of a POSIX shell."""
_SYSTEM = Paths()


def cluster_keys(spec: ClusterSpec) -> tuple[str, ...]:
    """Runs with the same cluster name exclude each other if they share one of these. Empty: they always do."""
    if not _is_local(spec):
        return ()
    ports = sorted({port for host in spec.hosts for port in host.ports})
    keys = tuple(str(port) for port in ports[:_PORTS])
    if spec.paths.config != _SYSTEM.config:
        # The services of systemd and OpenRC are named after the cluster, wherever its files are.
        has_services = spec.service_manager is not ServiceManager.DIRECT
        return () if has_services else (_digest(spec.paths.config), *keys)
    # Without files of ours, as after `adopt`, a cluster is no more than its ports.
    is_installed = os.path.exists(_SYSTEM.config / spec.name)
    return () if is_installed else keys


def folder_key(spec: ClusterSpec) -> str:
    """Scripts that change a host wait for each other if they have the same key. Empty for the system's directories."""
    has_own_folder = spec.service_manager is ServiceManager.DIRECT and spec.paths.prefix != _SYSTEM.prefix
    return _digest(spec.paths.prefix) if _is_local(spec) and has_own_folder else ""


def _is_local(spec: ClusterSpec) -> bool:
    return all(host.connect == LOCAL and ipaddress.ip_address(host.address).is_loopback for host in spec.hosts)


def _digest(directory: PurePosixPath) -> str:
    return hashlib.sha256(os.fsencode(os.path.realpath(directory))).hexdigest()[:12]
