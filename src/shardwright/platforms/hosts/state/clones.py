"""Recognizes a host that is a copy of another member's disk, and makes it a new one. Pure."""

from __future__ import annotations

from dataclasses import replace

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.model.wording import listed
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.changes.actions import Remove
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.removal import Removal, stop_change
from shardwright.platforms.hosts.state.marks import mark_of, marked_host
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.platforms.hosts.storage.mounted_exports import instances_on
from shardwright.spec.model import ClusterSpec, HostSpec


def copied_instances(blueprint: Blueprint, state: HostState) -> list[Instance]:
    """Those whose directory has a mark."""
    return [instance for instance in blueprint.instances if state.data_of(instance.name).mark]


def original_of(spec: ClusterSpec, blueprint: Blueprint, state: HostState) -> HostSpec | None:
    """The other host of the spec whose copy this one seems to be; None if anything here says otherwise."""
    copied = copied_instances(blueprint, state)
    marks = [(one.endpoint.port, state.data_of(one.name).mark) for one in copied]
    # If the guard expects this host's own mark, it is a member with the wrong disk.
    names = {marked_host(mark, blueprint.cluster, port) for port, mark in (*marks, *state.expected_marks)}
    original = next((host for host in spec.hosts if names == {host.name}), None)
    if not copied or original is None or original.name == blueprint.host:
        return None
    if any(is_running(one, state, blueprint.manager) for one in blueprint.instances):
        return None
    # On NFS, these are not copies: the original works in them.
    mounted = [one for mount in blueprint.mounts for one in instances_on(mount, blueprint)]
    if any(one in mounted or state.saved_in(one.data).exported for one in copied):
        return None
    # If only names were swapped in cluster.yml, the files have this host's own address.
    if any(_configured_address(one, state) not in ("", original.announced) for one in copied):
        return None
    return original


def _configured_address(instance: Instance, state: HostState) -> str:
    binds = [line.split()[1] for name, line in state.config_lines if name == instance.name and line.startswith("bind ")]
    return dict(state.announces).get(instance.name) or next(iter(binds), "").strip('"')


def clone_hazard(host: str, original: str) -> Hazard:
    """What the user must allow."""
    text = (
        f"{host} is a clone of {original}, which runs: it would give up the identity and the data that it has "
        "copied, and start as a new member"
    )
    return Hazard(HazardKind.RESETS_NONEMPTY_NODE, host, text)


def as_reset(original: Blueprint, state: HostState) -> HostState:
    """The state that the clone will have after `reset_changes`, so that checks and previews see a new member."""
    configs = {instance.config for instance in original.instances}
    return replace(
        state,
        paths=tuple((path, found) for path, found in state.paths if path not in configs),
        adopted=(),
        announces=(),
        appendonly=(),
        aside=(),
        clients=(),
        config_lines=(),
        data=(),
        expected_marks=(),
        layout=(),
        logins=(),
        marked_data=(),
        named=(),
        nodes=(),
        primary_names=(),
        saved_data=(),
        saved_primaries=(),
        watched_hosts=(),
    )


def reset_changes(blueprint: Blueprint, original: Blueprint, state: HostState) -> tuple[Change, ...]:
    """The changes that reset all processes of the original here, also those that this host is not to run."""
    own_ports = {instance.endpoint.port for instance in blueprint.instances}
    installed = [one for one in original.instances if one.endpoint.port in state.adopted]
    # A rerun recognizes the clone by the marks on its own ports, so those go last.
    copies = sorted(original.instances, key=lambda one: one.endpoint.port in own_ports)
    user = blueprint.user.name if blueprint.user else ""
    ports = listed([str(one.endpoint.port) for one in copies])
    # Without its configuration, not even an older guard can reach the original when its service stops.
    configs = [one.config for one in copies]
    notes = [
        f"{config.removesuffix('conf')}{name}" for config in configs for name in ("nodes.conf", "named", "expected")
    ]
    changes = [
        Change(
            Removal.DATA, "check that the disk is a copy", Remove(("require_own_disks", *(one.data for one in copies)))
        ),
        Change(Removal.DATA, f"remove the configurations of {original.host}", Remove(("drop_files", *configs))),
    ]
    if installed:
        changes.append(replace(stop_change(blueprint, installed), text=f"stop the copied services on {ports}"))
    changes.append(Change(Removal.DATA, f"forget the identities of {original.host}", Remove(("drop_files", *notes))))
    for one in copies:
        words = ("shelve_copy", user, one.data, mark_of(original, one))
        changes.append(Change(Removal.DATA, f"move the data of {one.name} into {one.data}/cloned-TIME", Remove(words)))
    return tuple(changes)
