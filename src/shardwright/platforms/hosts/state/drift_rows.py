"""The differences on one host, as rows for the drift report. Pure.

`changes` decides what differs, so the report always agrees with what a deploy would change. Two comparisons are made
elsewhere: the lines of configuration files (`server.config_lines`), because that needs the text of the files, and
whether a server needs a restart (`members.settings.restart_needs`), because only the running server can tell.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.model.drift import Drift, Fix, Truth
from shardwright.model.option_words import ENVIRONMENT
from shardwright.platforms.hosts.blueprint.model import Blueprint, Directory, File, KernelSetting, Mount
from shardwright.platforms.hosts.changes.actions import (
    CreateUser,
    EnableInstances,
    FirewallChange,
    InstallBundle,
    InstallNfsClient,
    InstallPackages,
    MaskUnit,
    Relabel,
    ReloadManager,
    RestartInstances,
    StartInstances,
    TryModules,
)
from shardwright.platforms.hosts.changes.plan import Change, changes
from shardwright.platforms.hosts.firewall.changes import INSTALL_NFT, former
from shardwright.platforms.hosts.state.data_directories import other_servers, stop_hint
from shardwright.platforms.hosts.state.kernel_settings import is_unchangeable, own_settings
from shardwright.platforms.hosts.state.model import HostState, PathState
from shardwright.platforms.hosts.storage.pending_mounts import REBOOT_HINT, awaits_remount, is_listed

_DEPLOY = f"a deploy corrects it: shardwright deploy {ENVIRONMENT}"


def rows(blueprint: Blueprint, state: HostState) -> tuple[Drift, ...]:
    """All differences on the host, except the lines in the servers' configuration files."""
    found = changes(blueprint, state)
    return (
        *(row for change in found.changes for row in _of(change, blueprint, state)),
        *_unchangeable_kernel(blueprint, state),
        *_pending_mounts(blueprint, state),
        *_overridden(blueprint, state),
        *_shared(blueprint, state),
        *_missing_modules(blueprint, state),
        *_firewall_rows(blueprint, state),
    )


def _missing_modules(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    hint = "put the file back: no server starts without it"
    for module in blueprint.modules if blueprint.servers else ():
        if module.path not in state.modules:
            yield Drift("drift-file", Truth.FILE, blueprint.host, module.path, "a module", "absent", Fix.PERSON, hint)


def edited_configs(blueprint: Blueprint, state: HostState) -> dict[str, File]:
    """The configuration files that exist with a different text, by path, with the text that they should have."""
    configs = {i.config for i in blueprint.servers}
    actions = [c.action for c in changes(blueprint, state).changes]
    files = [a for a in actions if isinstance(a, File) and a.path in configs]
    return {f.path: f for f in files if state.path(f.path).kind == "file"}


def _of(change: Change, blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    host, action = blueprint.host, change.action
    match action:
        case StartInstances() | RestartInstances() | EnableInstances() | MaskUnit() | ReloadManager():
            yield from _services(action, host, state)
        case File():
            yield from _file(action, blueprint, state.path(action.path))
        case Directory():
            found = _found(action, state.path(action.path))
            yield _drift("drift-file", Truth.FILE, host, action.path, _mode(action), found)
        case Relabel():
            for path, found, wanted in state.mislabeled:
                yield _drift("drift-file", Truth.FILE, host, path, f"label {wanted}", f"label {found}")
        case KernelSetting():
            now = dict(state.kernel)[action.path].value
            yield _drift("drift-kernel", Truth.KERNEL, host, action.name, action.value, now)
        case InstallPackages() if action == INSTALL_NFT:
            yield _firewall_change(FirewallChange((), "nftables", "installed", "absent"), host)
        case InstallNfsClient():
            yield _drift("drift-mount", Truth.FILE, host, "NFS client", " ".join(action.packages), "absent")
        case InstallPackages() | InstallBundle():
            wanted = f"{blueprint.engine.product} {blueprint.engine.versions}"
            yield _drift("drift-engine", Truth.ENGINE, host, blueprint.engine.server, wanted, state.engine or "absent")
        case Mount():
            text = f"{action.source} {action.fstype} {action.options}"
            now_at = dict(state.mounted).get(action.target) or dict(state.fstab).get(action.target)
            found = f"{now_at.source} {now_at.fstype} {now_at.options}" if now_at else "not mounted"
            yield _drift("drift-mount", Truth.FILE, host, action.target, text, found)
        case FirewallChange():
            yield _firewall_change(action, host)
        case TryModules():
            return
        case CreateUser():
            wanted = "a system user with its group"
            found = "the user, but no group of that name" if state.user else "absent"
            yield _drift("drift-user", Truth.FILE, host, f"user {action.name}", wanted, found)
        case _:
            yield _drift("drift-file", Truth.FILE, host, change.text, "done", "not done")


def _services(
    action: StartInstances | RestartInstances | EnableInstances | MaskUnit | ReloadManager, host: str, state: HostState
) -> Iterator[Drift]:
    match action:
        case StartInstances():
            for one in action.instances:
                word = state.unit(one.service).active or "not running"
                yield _drift("drift-service", Truth.SERVICE, one.name, one.service, "running", word)
        case RestartInstances():
            for one in action.instances:
                yield _drift(
                    "drift-service", Truth.SERVICE, one.name, one.service, "the current file", "an earlier one"
                )
        case EnableInstances():
            for one in action.instances:
                word = state.unit(one.service).enabled or "not enabled"
                yield _drift("drift-service-boot", Truth.SERVICE, one.name, one.service, "started at boot", word)
        case MaskUnit():
            word = state.unit(action.unit).load or "unknown"
            yield _drift("drift-service-other", Truth.SERVICE, host, action.unit, "masked", word)
        case ReloadManager():
            wanted, found = "the current unit files", "older than the unit files"
            yield _drift("drift-service-stale", Truth.SERVICE, host, "systemd", wanted, found)


def _file(file: File, blueprint: Blueprint, now: PathState) -> Iterator[Drift]:
    """The row for one file. A server's configuration with different text gets none: its lines are compared instead."""
    if (
        now.kind == "file"
        and any(i.config == file.path for i in blueprint.servers)
        and _mode(file) == _found(file, now)
    ):
        return
    wanted = _mode(file) if now.kind == "file" and _mode(file) != _found(file, now) else "as rendered"
    found = _found(file, now) if wanted != "as rendered" else "absent" if now.kind == "absent" else "another text"
    yield _drift("drift-file", Truth.FILE, blueprint.host, file.path, wanted, found)


def _mode(wanted: File | Directory) -> str:
    owner = f" {wanted.owner}:{wanted.group}" if wanted.owner or wanted.group else ""
    return f"mode {wanted.mode.lstrip('0')}{owner}"


def _found(wanted: File | Directory, now: PathState) -> str:
    """Mode and owner of the existing path, in the form of `_mode`. Skips an owner that the blueprint doesn't set."""
    if now.kind == "absent":
        return "absent"
    owner = f" {now.owner if wanted.owner else ''}:{now.group if wanted.group else ''}"
    return f"mode {now.mode.lstrip('0')}{owner if wanted.owner or wanted.group else ''}"


def _unchangeable_kernel(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    """Kernel settings that differ and that a deploy can't change on this host."""
    kernel = dict(state.kernel)
    for setting in own_settings(blueprint, state):
        if is_unchangeable(setting, state):
            now = kernel[setting.path].value
            hint = f"on the machine itself, as root: echo {setting.value} > {setting.path}"
            yield Drift(
                "drift-kernel", Truth.KERNEL, blueprint.host, setting.name, setting.value, now, Fix.PERSON, hint
            )


def _pending_mounts(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    """Mounts whose options are only in fstab. Until they are there, the change of that line has a row."""
    for mount in blueprint.mounts:
        if is_listed(mount, state) and awaits_remount(mount, state):
            found = dict(state.mounted)[mount.target].options
            yield Drift(
                "mount-pending",
                Truth.KERNEL,
                blueprint.host,
                mount.target,
                mount.options,
                found,
                Fix.PERSON,
                REBOOT_HINT,
            )


def _overridden(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    """Services for which systemd loads other files besides our unit.

    Drop-ins that apply to all services of the host are not reported.
    """
    ours = {file.path for file in blueprint.files}
    for instance in blueprint.instances:
        others = [f for f in state.unit(instance.service).files if f not in ours and "/shardwright-" in f]
        if others:
            hint = f"see what is in force: systemctl cat {instance.service}; remove the file, then: systemctl daemon-reload"
            found = f"also {', '.join(others)}"
            yield Drift(
                "drift-service-override",
                Truth.SERVICE,
                instance.name,
                instance.service,
                "the unit of the deploy alone",
                found,
                Fix.PERSON,
                hint,
            )


def _shared(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    """Data directories that another server uses, too."""
    for instance, process in other_servers(blueprint, state):
        found, wanted = f"also pid {process.pid} ({process.program})", "one server"
        hint = stop_hint(process)
        name = instance.data
        yield Drift("data-dir-shared", Truth.SERVICE, instance.name, name, wanted, found, Fix.PERSON, hint)


def _drift(code: str, truth: Truth, subject: str, name: str, wanted: str, found: str) -> Drift:
    return Drift(code, truth, subject, name, wanted, found, Fix.DEPLOY, _DEPLOY)


def _firewall_change(change: FirewallChange, host: str) -> Drift:
    """The row for a change that a deploy would make before the servers start."""
    return Drift("drift-firewall", Truth.FIREWALL, host, change.name, change.wanted, change.found, Fix.DEPLOY, _DEPLOY)


def _firewall_rows(blueprint: Blueprint, state: HostState) -> Iterator[Drift]:
    """Rows for former members and ports, and for firewalls that did not answer."""
    host = blueprint.host
    if left := former(blueprint, state):
        yield Drift("drift-firewall", Truth.FIREWALL, host, "former rules", "none", left, Fix.DEPLOY, _DEPLOY)
    refusal = state.firewall.nft_refusal if blueprint.firewall or state.firewall.recorded else ""
    for failure in filter(None, (refusal, *state.firewall.failures)):
        hint = "run that command there as root, and fix what it says"
        yield Drift("firewall-unreadable", Truth.FIREWALL, host, "firewall", "an answer", failure, Fix.PERSON, hint)
