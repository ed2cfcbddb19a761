"""Warnings about a host that stop no deploy, from its state. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.engines.coordinator import has_coordinator
from shardwright.engines.product import USUAL_CLIENTS
from shardwright.engines.values import bytes_of
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.firewall.wanted import exposes_bus
from shardwright.platforms.hosts.state.confined_clients import socket_warnings
from shardwright.platforms.hosts.state.engine_change import listpack_warnings
from shardwright.platforms.hosts.state.host_questions import disk_place
from shardwright.platforms.hosts.state.listeners import taken_address_warnings
from shardwright.platforms.hosts.state.model import DiskState, HostState
from shardwright.platforms.hosts.state.module_files import unloaded_modules
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.state.system_programs import system_program_warnings
from shardwright.platforms.hosts.state.unnamed_servers import unnamed_warning
from shardwright.platforms.hosts.state.unrotated_logs import unrotated_logs
from shardwright.server.limits import NEARLY
from shardwright.server.replica_buffers import OUTPUT_LIMITS, replica_limit
from shardwright.server.sized_defaults import sized_defaults
from shardwright.spec.memory_room import fitting_maxmemory
from shardwright.spec.model import ClusterSpec, ServiceManager

SERVER_FILES = 32
"""Files that a server opens in addition to its client connections."""


def host_warnings(spec: ClusterSpec, blueprint: Blueprint, state: HostState) -> tuple[tuple[str, str], ...]:
    """(code, text) of each warning.

    They are about too little memory or disk space for the settings, parts of the host that could not be inspected,
    failed servers, and servers that no deploy manages.
    """
    spec = spec.on_host(blueprint.host)
    found = []
    if text := unnamed_warning(blueprint, state):
        found.append(("servers-unnamed", text))
    if state.silent:
        found.append(("look-incomplete", f"could not see: {', '.join(state.silent)}"))
    if not spec.setting("maxclients", "") and (short := file_limit_warning(spec, blueprint, state)):
        found.append(("open-files-low", short))
    if state.no_restorecon:
        found.append(("selinux-label", "SELinux is on, and restorecon is missing: install policycoreutils there"))
    for text in _unprotected(state):
        found.append(("path-not-protected", text))
    if blueprint.unfiltered and has_coordinator(spec.modules):
        text = (
            f"anyone who reaches its search coordinator can query the indexes, because {blueprint.unfiltered}. Change "
            "that. If your network keeps others out, add  trusted_network: true  under security"
        )
        found.append(("bus-not-filtered", text))
    if blueprint.unfiltered and exposes_bus(blueprint) and spec.tls is None:
        text = (
            f"anyone who reaches its cluster bus can join the cluster, and get its keys and password, because "
            f"{blueprint.unfiltered}. Change that, or add  tls: true. If your network keeps others out, add  "
            "trusted_network: true  under security"
        )
        found.append(("bus-not-filtered", text))
    found += _memory(spec, blueprint, state)
    found += _smaller_share(spec, blueprint.host)
    found += system_program_warnings(blueprint, state)
    found += listpack_warnings(blueprint, state)
    found += unrotated_logs(blueprint, state)
    found += socket_warnings(state)
    found += unloaded_modules(blueprint, state)
    found += taken_address_warnings(blueprint, state)
    found += _unwatched(blueprint, state)
    if text := _outgoing(blueprint, state):
        found.append(("ports-outgoing", text))
    for text in _killed(blueprint, state):
        found.append(("oom-killed", text))
    for instance in blueprint.instances:
        if words := state.unit(instance.service).words:
            found.append(
                (
                    "server-failed",
                    f"{instance.name} was not running when the run began; the last line of its log: {words}",
                )
            )
    limit = _memory_limit(spec)
    for point, (disk, sharing) in _data_disks(blueprint, state).items():
        if limit and spec.persistence.uses_disk and disk.total * 1024 < 2 * limit * sharing:
            text = (
                f"{point} has {disk.total >> 10} MiB; {sharing} x maxmemory {limit >> 20} MiB needs twice that to save"
            )
            found.append(("disk-small", text))
    return tuple(found)


def _unwatched(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, str]]:
    for server in blueprint.servers:
        if server.endpoint.port in state.unwatched and is_running(server, state, blueprint.manager):
            text = (
                f"{server.name} has lost the process that copies its nodes.conf, so after a power cut it may not start "
                f"alone; shardwright restart {ENVIRONMENT} {server.seat.name}  starts a new one"
            )
            yield "nodes-conf-unwatched", text


def _unprotected(state: HostState) -> Iterator[str]:
    """A text for each directory through which another user can replace the scripts or the configuration."""
    paths: dict[tuple[str, str], list[str]] = {}
    for path, directory, rights in state.unprotected:
        paths.setdefault((directory, rights), []).append(path)
    for (directory, rights), below in paths.items():
        yield (
            f"another user than root can change {directory} ({rights}), and so replace {' and '.join(below)}; "
            "give it to root with mode 755, or choose other paths in cluster.yml"
        )


def _memory(spec: ClusterSpec, blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, str]]:
    """(code, text) if the servers may use more memory than the host has."""
    limit, servers = _memory_limit(spec), len(blueprint.servers)
    if not servers:
        return
    defaults = dict(sized_defaults(spec))
    buffer = replica_limit(defaults).soft if OUTPUT_LIMITS in defaults else 0
    saves = spec.persistence.uses_disk
    fitting = fitting_maxmemory(state.memory_kib * 1024, servers, saves=saves)
    if fitting and not spec.setting("maxmemory", ""):
        text = (
            f"cluster.yml sets no maxmemory, so {servers} server{'s' if servers > 1 else ''} may take all memory of the "
            f"host, and the kernel would kill one; with room for saves and buffers, settings: {{maxmemory: {fitting}}} fits"
        )
        yield "maxmemory-missing", text
    if limit and state.memory_kib and limit * servers > state.memory_kib * 1024:
        text = f"{servers} x maxmemory {limit >> 20} MiB is more than the host's memory, {state.memory_kib >> 10} MiB"
        yield "memory-small", text + (f"; {fitting} fits" if fitting else "")
    elif state.memory_kib and buffer and (limit + buffer) * servers > state.memory_kib * 1024:
        text = (
            f"{servers} x maxmemory {limit >> 20} MiB leaves no room for {buffer >> 20} MiB each of buffers for replicas "
            f"in the host's {state.memory_kib >> 10} MiB; lower maxmemory to {fitting}, or set {OUTPUT_LIMITS} for replicas"
        )
        yield "memory-small", text


def _smaller_share(spec: ClusterSpec, host: str) -> Iterator[tuple[str, str]]:
    """(code, text) if the servers of this host may have to take over more data than they may hold."""
    own = spec.memory_of(host)
    if own is None or not spec.replicas:
        return
    largest = max(spec.memories, key=lambda memory: memory.maxmemory)
    if own.maxmemory < largest.maxmemory * NEARLY:
        text = (
            f"maxmemory is {own.maxmemory >> 20} MiB here, but {largest.maxmemory >> 20} MiB on {largest.host}: a replica "
            "here must hold all data of its primary, and after a failover it evicts keys or refuses writes; "
            f"maxmemory: {min(memory.maxmemory for memory in spec.memories) >> 20}mb fits all hosts"
        )
        yield "memory-small", text


def _outgoing(blueprint: Blueprint, state: HostState) -> str:
    """A warning if the kernel may use ports of the servers for outgoing connections; else empty."""
    ports = [str(p) for p in sorted(p for i in blueprint.instances for p in i.ports) if state.lends(p)]
    if not ports:
        return ""
    first, last = state.outgoing
    kept = [f"{a}-{b}" for a, b in state.reserved]
    return (
        f"the kernel gives the ports from {first} to {last} to outgoing connections, and a server can't start while one has "
        "its port; choose lower ports or another bus_offset before the first deploy, or reserve the ports on the host: "
        f"sysctl -w net.ipv4.ip_local_reserved_ports={','.join(kept + ports)}"
    )


def _memory_limit(spec: ClusterSpec) -> int:
    """`maxmemory` from the spec in bytes; 0 if it sets none."""
    return bytes_of(spec.setting("maxmemory", "0")) or 0


def _killed(blueprint: Blueprint, state: HostState) -> Iterator[str]:
    """A text for each server that the kernel has killed for lack of memory."""
    for instance in blueprint.instances:
        unit = state.unit(instance.service)
        if unit.result == "oom-kill":
            how = "was killed because the host ran out of memory, says its service manager"
        elif not _is_oom_victim(instance, state):
            continue
        elif unit.restarts:
            how = f"died, and its service manager restarted it ({unit.restarts} times)"
        elif _died(blueprint, instance, state):
            how = "was not running, and had not stopped normally"
        else:
            continue
        if unit.result != "oom-kill":
            how += ". The host has killed it for lack of memory, says dmesg"
        yield (
            f"{instance.name} {how}: lower maxmemory, since saving and copying need memory beside it, have fewer servers "
            "there, or add memory"
        )


def _is_oom_victim(instance: Instance, state: HostState) -> bool:
    """Whether the kernel's log names the server's service, or the process in its pidfile."""
    last_pid = dict(state.pidfiles).get(instance.name)
    for pid, cgroup in state.oom_victims:
        if pid == last_pid or (instance.service and cgroup.endswith(f"/{instance.service}")):
            return True
    return False


def _died(blueprint: Blueprint, instance: Instance, state: HostState) -> bool:
    """Whether a stopped server was killed: a server that stops normally removes its pidfile."""
    if state.unit(instance.service).result == "signal":
        return True
    left = blueprint.manager is ServiceManager.DIRECT and instance.name in dict(state.pidfiles)
    return left and not is_running(instance, state, blueprint.manager)


def file_limit_warning(spec: ClusterSpec, blueprint: Blueprint, state: HostState) -> str:
    """A warning if the limit on open files leaves servers fewer clients than `maxclients`; else empty.

    This affects only servers that we start ourselves without root: for others, the service manager raises the limit.
    """
    wanted = int(spec.setting("maxclients", str(USUAL_CLIENTS)))
    ours = blueprint.manager is ServiceManager.DIRECT and state.uid != 0
    if not ours or not state.files or state.files >= wanted + SERVER_FILES:
        return ""
    return (
        f"a process may open {state.files:,} files (ulimit -Hn); maxclients {wanted:,} needs "
        f"{wanted + SERVER_FILES:,}, so servers would accept {max(1, state.files - SERVER_FILES):,} clients"
    )


def _data_disks(blueprint: Blueprint, state: HostState) -> dict[str, tuple[DiskState, int]]:
    """By mount point: the file system, and how many data directories it has."""
    disks = dict(state.disks)
    found: dict[str, tuple[DiskState, int]] = {}
    for instance in blueprint.servers:
        disk = disks.get(disk_place(blueprint, instance))
        if disk is not None:
            found[disk.point] = (disk, found.get(disk.point, (disk, 0))[1] + 1)
    return found
