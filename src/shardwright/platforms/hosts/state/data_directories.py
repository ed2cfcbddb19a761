"""Checks that a server's data directory is its own before the server starts. Pure.

A server loads the data in its directory and, when it stops, writes it back in its own format. So data that no server of
this cluster has written is loaded only if you allow that hazard. The guard marks each directory before the first start
of its server.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator

from shardwright.errors import PlanError, ShardwrightError, about
from shardwright.model.disk import Disk
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.report import Finding, Severity
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance, Mount
from shardwright.platforms.hosts.state.host_questions import disk_place
from shardwright.platforms.hosts.state.marks import former_name, mark_of
from shardwright.platforms.hosts.state.model import DataState, HostState, ProcessState
from shardwright.platforms.hosts.state.running_instances import has_left, is_running, server_process
from shardwright.platforms.hosts.storage.mounted_exports import instances_on, other_export
from shardwright.platforms.hosts.storage.pending_mounts import is_mounted
from shardwright.platforms.hosts.takeover.old_servers import awaiting_takeover
from shardwright.server.limits import COPY_FIRST

DELETED = " (deleted)"
"""What Linux appends to the path of a deleted file or directory that is still in use."""
_SERVER = re.compile(r"(redis|valkey|keydb)-(server|check-rdb|check-aof)")


def foreign_data(blueprint: Blueprint, state: HostState, given_up: Collection[Instance] = ()) -> Iterator[Hazard]:
    """A hazard for each data directory that has data but no mark, which the next start would load.

    For `given_up`, see `lost_marks`.
    """
    for instance in _stopped(blueprint, state):
        data = state.data_of(instance.name)
        guard_refuses = instance.endpoint.port in state.adopted and instance not in given_up
        if data.mark or not data.held or guard_refuses or _has_mark_of_another_user(blueprint, data):
            continue
        by = f", written by {' '.join(data.writer)}" if all(data.writer) else ""
        why = "has lost its mark" if instance in given_up else f"no server of {blueprint.cluster} has ever run there"
        text = (
            f"{instance.data} holds {', '.join(data.held)}{by}, and {why}: "
            f"{instance.name} would open that data and write over it; move it away, or keep a copy"
        )
        yield Hazard(HazardKind.OPENS_FOREIGN_DATA, instance.name, text)


def _has_mark_of_another_user(blueprint: Blueprint, data: DataState) -> bool:
    """Such data may be the cluster's own. `owner_refusals` keeps it from being opened."""
    return blueprint.user is not None and data.mark_owner not in ("", "root", blueprint.user.name)


def instances_with_data(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    """The servers that run or have saved data, except those of a restore that was interrupted."""
    used = (i for i in blueprint.servers if state.data_of(i.name).held or is_running(i, state, blueprint.manager))
    old = (i for i in awaiting_takeover(blueprint, state) if i in blueprint.servers)
    return tuple(i for i in dict.fromkeys((*used, *old)) if i.name not in state.restoring)


def surviving_data(hosts: Iterable[tuple[Blueprint, HostState]]) -> Finding | None:
    """Say which servers have their old data, but no configuration; None if there are none."""
    names, places = [], []
    for blueprint, state in hosts:
        for server in blueprint.servers:
            data = state.data_of(server.name)
            # Data without a mark is a stranger's, and has a consent of its own.
            if not (data.held and data.mark) or state.path(server.config).kind == "file":
                continue
            names.append(server.name)
            sources = [mount.source for mount in blueprint.mounts if server in instances_on(mount, blueprint)]
            places.append(sources[-1] if sources else f"the disk of {blueprint.host}")
    if not names:
        return None
    text = f"the data of {listed(names)} has survived on {listed(dict.fromkeys(places))}, and is used again"
    return Finding("data-survived", Severity.INFO, blueprint.cluster, text)


def awaits_mount(blueprint: Blueprint, state: HostState) -> bool:
    """Whether the directory of a process is on storage that a deploy has yet to mount."""
    return any(instances_on(mount, blueprint) for mount in _missing_mounts(blueprint, state))


def _missing_mounts(blueprint: Blueprint, state: HostState) -> list[Mount]:
    return [mount for mount in blueprint.mounts if not is_mounted(mount, state)]


def data_mount(instance: Instance, blueprint: Blueprint, state: HostState) -> str:
    """The mount point that has the directory of a process, or would get it now; empty if the look has missed that."""
    disk = dict(state.disks).get(disk_place(blueprint, instance))
    return disk.point if disk is not None else ""


def unreadable_disk(instance: Instance, blueprint: Blueprint, state: HostState) -> Disk | None:
    """A `Disk` that says why the data of a server may be elsewhere than in its directory; None if it is there."""
    for mount in _missing_mounts(blueprint, state):
        if instance in instances_on(mount, blueprint):
            return Disk(unknown=f"{mount.source} is not mounted on {mount.target}", pending=True)
    if instance.endpoint.port in dict(state.moved):
        return Disk(unknown=f"{instance.data} is on another export than before", pending=True)
    if instance.endpoint.port in state.adopted and not state.data_of(instance.name).mark:
        return Disk(unknown=f"{instance.data} has lost its mark, so its file system may not be mounted")
    return None


def lost_marks(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    """The stopped processes whose directory has lost its mark, although this run has nothing to mount there.

    The guard starts none of them, unless a run has given their data up: only the user knows whether a disk is missing.
    """
    lost = []
    for instance in blueprint.instances:
        if is_running(instance, state, blueprint.manager) or instance in awaiting_takeover(blueprint, state):
            continue
        if has_left(instance, state):  # no run starts it
            continue
        disk = unreadable_disk(instance, blueprint, state)
        if disk is not None and not disk.pending and instance.name not in state.stale:
            lost.append(instance)
    return tuple(lost)


def refused_starts(who: str, blueprint: Blueprint, state: HostState) -> Iterator[PlanError]:
    """The refusals of `lost_marks`, in the guard's words."""
    for instance in lost_marks(blueprint, state):
        yield PlanError(
            "data-dir-unmarked",
            about(who, f"{instance.data} has lost its mark: its file system is not mounted, or it was emptied"),
            hint="mount the file system; only if its data is gone, deploy with --data allow=starts-empty, which uses the "
            "other members' copies",
        )


def awaiting_disk(blueprint: Blueprint, state: HostState, given_up: Collection[Instance]) -> tuple[Instance, ...]:
    """The processes that get no directory and no start, because a disk of their host may not be mounted.

    These are the `lost_marks`, unless they are `given_up`, and with them the new ones, which would use the same disk.
    """
    if all(instance in given_up for instance in lost_marks(blueprint, state)):
        return ()
    stopped = (one for one in blueprint.instances if not is_running(one, state, blueprint.manager))
    return tuple(one for one in stopped if not state.data_of(one.name).mark)


def has_others_to_start(blueprint: Blueprint, state: HostState) -> bool:
    """Whether a process that was deployed before is down, apart from the `lost_marks`."""
    lost = lost_marks(blueprint, state)
    for one in (*blueprint.instances, *blueprint.sidecars):
        if one in lost or is_running(one, state, blueprint.manager) or has_left(one, state):
            continue
        if state.path(one.config).kind == "file" or state.data_of(one.name).held:
            return True
    return False


def moved_data(blueprint: Blueprint, state: HostState) -> Iterator[Hazard]:
    """A hazard for each data directory that will move, or has moved, to a different NFS export."""
    stopped = tuple(_stopped(blueprint, state))
    for mount in blueprint.mounts:
        here = [i.name for i in instances_on(mount, blueprint) if i in stopped]
        if here and (before := other_export(mount, state)):
            text = (
                f"{mount.source} is to replace {before} on {mount.target}: {', '.join(here)} would start with the data "
                "there; copy it first"
            )
            yield Hazard(HazardKind.ADOPTS_MOUNT, here[0], text)
    for instance in stopped:
        if found := dict(state.moved).get(instance.endpoint.port):
            text = (
                f"the data of {instance.name} was on {found[0]} and is on {found[1]} now: if it is an old copy, writes "
                "are lost"
            )
            yield Hazard(HazardKind.ADOPTS_MOUNT, instance.name, text)


def data_on_nfs(blueprint: Blueprint, state: HostState) -> Iterator[Hazard]:
    """A hazard for each NFS mount that will hold server data for the first time."""
    first: dict[str, list[str]] = {}
    new = [i for i in _stopped(blueprint, state) if i.endpoint.port not in state.adopted]
    for mount in blueprint.mounts:
        if mount.is_nfs and (names := [i.name for i in instances_on(mount, blueprint) if i in new]):
            first[mount.source] = names
    for source, names in first.items():
        text = (
            f"{', '.join(names)} would keep data on {source}. While that file server does not answer, they hang, and "
            "so do their replicas and Sentinels: don't count on a failover. If the export is replaced, they refuse all "
            "writes until it is mounted again. Local disks have neither problem"
        )
        if blueprint.user is not None and blueprint.user.id is None:
            text += ". Set user_id in cluster.yml first, so that a reinstalled host can still read its data"
        yield Hazard(HazardKind.KEEPS_DATA_ON_NFS, names[0], text)


def marked_for_others(
    who: str, blueprint: Blueprint, state: HostState, hosts: Collection[str]
) -> Iterator[ShardwrightError]:
    """An error for each directory that the guard has marked for another server. `hosts` are the names in the spec."""
    for instance in blueprint.servers:
        found, wanted = state.data_of(instance.name).mark, mark_of(blueprint, instance)
        former = former_name(blueprint, instance, state)
        is_renamed = bool(former) and former not in hosts
        if found and found != wanted and not is_renamed:
            yield PlanError(
                "data-dir-of-another",
                about(who, f"{instance.data} is marked '{found}', wanted '{wanted}'"),
                hint="mount the right file system there, or put name, host and port back in cluster.yml; each server "
                "needs a directory of its own. To rename a host, deploy with its old name first, and give that name to no "
                "other host in the same deploy. To add a clone, stop its servers, and start those of its original; its "
                "data must not be on NFS",
            )


def other_servers(blueprint: Blueprint, state: HostState) -> Iterator[tuple[Instance, ProcessState]]:
    """Server processes that use the data directory of one of our instances but are not that instance."""
    for instance in blueprint.servers:
        real, ours = state.data_of(instance.name).real, server_process(instance, state, blueprint.manager)
        for process in state.processes:
            program = process.binary.removesuffix(DELETED).rsplit("/", 1)[-1]
            if real and process.directory == real and process.pid != ours and _SERVER.search(program):
                yield instance, process


def shared_directories(who: str, blueprint: Blueprint, state: HostState) -> Iterator[ShardwrightError]:
    """An error for each data directory that another server uses, too: both would write the same files."""
    for instance, process in other_servers(blueprint, state):
        yield PlanError(
            "data-dir-shared",
            about(
                who,
                f"pid {process.pid} ({process.program}) works in {instance.data}, the data directory of {instance.name}: "
                "both would write the same files",
            ),
            hint=stop_hint(process),
        )


def deleted_directory(who: str, instance: Instance, process: ProcessState) -> PlanError:
    """The error for a server whose data directory was deleted. If it stopped now, its keys would be lost."""
    return PlanError(
        "data-directory-deleted",
        about(
            who,
            f"the server on the port of {instance.name} (pid {process.pid}) runs, but its data directory "
            f"{process.directory.removesuffix(DELETED)} was deleted: it will exit at its next write there",
        ),
        hint=f"{COPY_FIRST}  Then end it, so that the same command can go on. On its host:  kill -9 {process.pid}",
    )


def servers_without_directory(blueprint: Blueprint, state: HostState) -> Iterator[tuple[Instance, ProcessState]]:
    """Servers on our instances' ports that no service manager knows, and whose working directory was deleted."""
    for instance in blueprint.servers:
        if server_process(instance, state, blueprint.manager) is not None:
            continue
        holders = {pid for port in instance.client_ports for pid in state.holders(port)}
        for process in state.processes:
            if process.pid in holders and process.directory.endswith(DELETED) and process.version:
                yield instance, process


def stop_hint(process: ProcessState) -> str:
    """How to stop such a server without a snapshot, which would replace the data."""
    return f"find its port (ss -ltnp | grep pid={process.pid},) and end it without saving: redis-cli -p PORT SHUTDOWN NOSAVE"


def _stopped(blueprint: Blueprint, state: HostState) -> Iterator[Instance]:
    return (i for i in blueprint.servers if not is_running(i, state, blueprint.manager))
