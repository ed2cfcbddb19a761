"""How much memory the servers of a host may use together: the script that asks for it, and its answer. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterable

from shardwright.model.process import SERVER
from shardwright.platforms.hosts.blueprint.paths import HostPaths
from shardwright.platforms.hosts.blueprint.service_files import systemd_unit
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.spec.memory_room import HostMemory, host_memory
from shardwright.spec.model import ClusterSpec, HostSpec


def memory_script(spec: ClusterSpec, host: HostSpec) -> str:
    """A script that changes nothing. It needs no blueprint, because those need its answer."""
    paths = HostPaths.of(spec)
    lines = [*map(script_text, ("other_users.sh", "cgroups.sh", "memory.sh")), f"host_memory {spec.service_manager}"]
    for port in host.ports:
        files = paths.file_of(port, "conf"), f"{paths.run_of(port)}/server.pid", paths.data_of(port)
        lines.append(shlex.join(("server_memory", systemd_unit(spec.name, SERVER, port), *files)))
    return "\n".join(lines)


def read_memory(spec: ClusterSpec, host: HostSpec, lines: Iterable[str]) -> HostMemory | None:
    """The share of each server, from the output of `memory_script`; None if that lacks the host's memory."""
    total, maxmemories = 0, []
    servers_below: dict[tuple[str, int], set[str]] = {}
    for line in lines:
        match line.split("\t"):
            case ["total", size] if size.isdecimal():
                total = int(size)
            case ["maxmemory", size]:
                maxmemories.append(int(size))
            case ["cgroup", server, limit, _, group] if limit.isdecimal():
                servers_below.setdefault((group, int(limit)), set()).add(server)
    if not total:
        return None
    # All servers get the same share, and a limit is divided only among those below it.
    for (_, size_limit), servers in servers_below.items():
        total = min(total, size_limit * len(host.ports) // len(servers))
    return host_memory(host.name, total, spec.memory_share, len(host.ports), maxmemories)
