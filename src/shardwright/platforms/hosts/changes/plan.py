"""`changes`: compares the blueprint of a host with its state, and returns the changes that the host needs, in order.

Pure; `change_script` turns the changes into a script. They never stop or restart a running server. If its files differ from
those that it started with, `restart_needed` says so, and the plan of the cluster decides about a restart
(`control.supervisor`).

The `appendonly` line of an instance that has data follows the data, not `cluster.yml`. A server that starts with the
wrong value comes up empty or with old data. So a deploy first writes the line that fits the data, then switches the
running server, and only then (`settled=True`) writes the line from `cluster.yml`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace
from enum import StrEnum

from shardwright.engines import Version, VersionRange, engine_of, identify_binary
from shardwright.errors import ObservationError
from shardwright.platforms.guard_header import NEWER
from shardwright.platforms.hosts.blueprint.model import (
    Blueprint,
    BundleSource,
    Directory,
    File,
    Instance,
    PackageSource,
)
from shardwright.platforms.hosts.blueprint.sidecars import install_sidecars, sidecar_services
from shardwright.platforms.hosts.changes import retired_files
from shardwright.platforms.hosts.changes.actions import (
    AcceptMove,
    Action,
    CreateUser,
    EnableInstances,
    InstallBundle,
    InstallNfsClient,
    InstallPackages,
    MarkInstances,
    MaskUnit,
    Relabel,
    ReloadManager,
    Remove,
    RemovePolicy,
    RenameMark,
    StartInstances,
    TakeOver,
    TryModules,
)
from shardwright.platforms.hosts.changes.nodes_conf import RestoreIdentity, is_restorable
from shardwright.platforms.hosts.firewall import changes as firewall
from shardwright.platforms.hosts.repository.changes import install_from_repository, remove_pins
from shardwright.platforms.hosts.repository.channel import repository_of
from shardwright.platforms.hosts.state.data_directories import awaiting_disk
from shardwright.platforms.hosts.state.deployed_guard import newer_guard_on, without_guard
from shardwright.platforms.hosts.state.host_questions import OPENSSL, give_back_path, parent
from shardwright.platforms.hosts.state.kernel_settings import kernel_warnings, meets, own_settings
from shardwright.platforms.hosts.state.lacked_rules import too_new_rules, untried_rules
from shardwright.platforms.hosts.state.marks import former_name
from shardwright.platforms.hosts.state.model import HostState, PathState
from shardwright.platforms.hosts.state.named_paths import rotation_files, unprepared_paths
from shardwright.platforms.hosts.state.neighbours import neighbour_units
from shardwright.platforms.hosts.state.offers import install_text
from shardwright.platforms.hosts.state.running_instances import has_left, is_running, server_process, sha256_of
from shardwright.platforms.hosts.state.system_programs import nfs_client_package, system_packages
from shardwright.platforms.hosts.state.unused_services import unused_service_files
from shardwright.platforms.hosts.storage.pending_mounts import is_listed, is_mounted, remount_warnings
from shardwright.platforms.hosts.takeover.old_servers import awaiting_takeover, interrupted, old_units
from shardwright.platforms.hosts.takeover.script import way_back
from shardwright.server.appendonly import APPENDONLY, SWITCHING, with_appendonly
from shardwright.spec.model import ServiceManager

_LOGINS = re.compile(
    r"^(?:requirepass|masteruser|masterauth|user|protected-mode|sentinel sentinel-(?:user|pass)) .*\n", re.MULTILINE
)
_VERSION = re.compile(r"\bv=([0-9.]+)")


class Stage(StrEnum):
    """The batches in which a host is changed. Each takes one round trip. The values are the names of the operations."""

    ENGINE = "Install engine"
    MOUNTS = "Mount storage"
    OWNERSHIP = "Create user and directories"
    FIREWALL = "Firewall rules"
    FILES = "Write files"
    KERNEL = "Kernel settings"
    SERVICES = "Start services"
    IDENTITIES = "Restore identities"


class Interim(StrEnum):
    """Batches that only keep a host safe while its servers change. A later `Stage` leaves nothing of them."""

    LOGINS = "Accept logins"


@dataclass(frozen=True, slots=True)
class Change:
    """One change: its batch, a short text without secrets, and the action."""

    stage: StrEnum
    text: str
    action: Action = field(repr=False)


@dataclass(frozen=True, slots=True)
class HostChanges:
    """The changes that a host needs.

    Attributes:
        changes: in order.
        warnings: (code, text) of differences that we can't change, such as a kernel setting in a container.
        restart_needed: (instance's name, the files that differ from those that the running server started with).
        deferred: names of instances whose `appendonly` line still follows their data, or whose files get
            further rules once they run the new engine.
    """

    changes: tuple[Change, ...]
    warnings: tuple[tuple[str, str], ...] = ()
    restart_needed: tuple[tuple[str, tuple[str, ...]], ...] = ()
    deferred: tuple[str, ...] = ()

    def of(self, stage: Stage) -> tuple[Change, ...]:
        """The changes of one batch."""
        return tuple(c for c in self.changes if c.stage is stage)


def changes(
    blueprint: Blueprint, state: HostState, *, settled: bool = False, given_up: Collection[Instance] = ()
) -> HostChanges:
    """The changes that the host needs, in order.

    Args:
        blueprint: of the host; its `manager` must not be `auto`.
        state: of the host.
        settled: the running servers already have the `appendonly` value from `cluster.yml`, so the files may have it,
            too.
        given_up: the processes that start although their directory has lost its mark.
    """
    deferred = _deferred(blueprint, state)
    old_files = [*retired_files.before_start(blueprint, state)]
    if settled:
        # No run switches a stopped spare. Without data files, it can start with either value.
        spares = [server for server in blueprint.servers if server.name in deferred and has_left(server, state)]
        old_files += map(retired_files.of_spare, spares)
        deferred = {}
    files = tuple(_as_deferred(f, blueprint, deferred) for f in blueprint.files)
    files += tuple(_ways_back(blueprint, state))
    files += rotation_files(blueprint, state)
    warnings = [*kernel_warnings(blueprint, state), *remount_warnings(blueprint, state)]
    if newer := newer_guard_on(blueprint, state):
        files = without_guard(files, blueprint, state)
        warnings.append((NEWER, newer.warning))
    diskless = awaiting_disk(blueprint, state, given_up)
    found = [
        *engine_changes(blueprint, state),
        *_tools(blueprint, state),
        *_mounts(blueprint, state),
        *_ownership(blueprint, state, diskless),
        *(Change(Stage.FIREWALL, text, action) for text, action in firewall.opening_changes(blueprint, state)),
        *_modules(blueprint, state, files),
        *(Change(Stage.FILES, text, action) for text, action in old_files),
        *file_changes(files, state),
        *_unused_files(blueprint, state, files),
        *_renamed_marks(blueprint, state),
        *_labels(state),
        *_kernel(blueprint, state),
        *(giving_up(instance, Stage.SERVICES) for instance in given_up),
        *_services(blueprint, state, files, diskless),
        *(Change(Stage.SERVICES, text, action) for text, action in sidecar_services(blueprint, state)),
        *_unused_services(blueprint, state),
    ]
    return HostChanges(
        tuple(found),
        tuple(warnings),
        tuple(_restarts(blueprint, state)),
        tuple(dict.fromkeys((*deferred, *_awaiting_rules(blueprint, state)))),
    )


def giving_up(instance: Instance, stage: Stage) -> Change:
    """Remove the guard's note that the directory of this process must have a mark."""
    note = f"{parent(instance.config)}/{instance.endpoint.port}.expected"
    return Change(stage, f"give up the data of {instance.name}", Remove(("drop_files", note)))


def engine_fits(blueprint: Blueprint, state: HostState) -> bool:
    """Whether the server binary exists and reports the wanted product and a wanted version."""
    if not state.engine or state.superseded:
        return False
    try:
        product, version = identify_binary(state.engine)
    except ObservationError:
        return False
    if not engine_of(product).supports(version):
        return False
    return product == blueprint.engine.product and VersionRange.parse(blueprint.engine.versions).contains(version)


def packages_for(source: PackageSource, state: HostState) -> tuple[str, ...]:
    """The names of the engine's packages on this system; empty if we don't know the system."""
    known = dict(source.packages)
    return known.get(state.family, known.get("el", ()) if state.family == "redhat" else ())


def packages_to_install(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """The engine's packages, if a deploy would install them from the host's own repositories; else empty."""
    actions = (change.action for change in engine_changes(blueprint, state))
    return next((action.packages for action in actions if type(action) is InstallPackages), ())


def keeps_bundle(blueprint: Blueprint, state: HostState) -> bool:
    """Whether the host keeps its bundle until an optional roll: ours is only a patch of it that nobody has asked for."""
    engine, source = blueprint.engine, blueprint.engine.source
    if not isinstance(source, BundleSource) or not source.is_default or VersionRange.parse(engine.versions).is_exact:
        return False
    installed, ours = state.installed_version(engine.product), Version.parse(source.version)
    if installed is None or state.bundle_current in (None, *_names(source.target)):
        return False
    return engine_fits(blueprint, state) and installed.series == ours.series and installed <= ours


def _has_bundle(blueprint: Blueprint, source: BundleSource, state: HostState) -> bool:
    return state.bundle_current in _names(source.target) or keeps_bundle(blueprint, state)


def engine_changes(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    """The changes that give the host its engine."""
    engine = blueprint.engine
    if state.policy_leftover:
        yield Change(Stage.ENGINE, "remove the policy-rc.d that an interrupted run left", RemovePolicy())
    if state.init == "systemd":
        spared = old_units(blueprint, state) | neighbour_units(blueprint, state)
        for unit in engine.masked_units:
            if unit.endswith(".service") and unit not in spared and state.unit(unit).load != "masked":
                yield Change(Stage.ENGINE, f"mask {unit}", MaskUnit(unit))
    if repository_of(blueprint) is None:
        yield from (Change(Stage.ENGINE, text, action) for text, action in remove_pins(blueprint, state))
    if isinstance(engine.source, PackageSource) and engine.source.repository is not None:
        wanted, fits = packages_for(engine.source, state), engine_fits(blueprint, state)
        for text, action in install_from_repository(blueprint, state, wanted, fits=fits):
            yield Change(Stage.ENGINE, text, action)
    elif isinstance(engine.source, PackageSource):
        wanted = packages_for(engine.source, state)
        missing = [name for name in wanted if name not in dict(state.packages)]
        if missing or not engine_fits(blueprint, state):
            text = install_text(engine, wanted, state)
            planned = (state.coming, state.offers.stream)
            yield Change(Stage.ENGINE, text, InstallPackages(wanted, engine.source.suite, planned=planned))
    elif isinstance(engine.source, BundleSource):
        has_bundle = _has_bundle(blueprint, engine.source, state)
        if not has_bundle or not engine_fits(blueprint, state):
            yield Change(Stage.ENGINE, f"install the bundle {engine.source.target}", InstallBundle())


def _tools(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    """Install the programs that the scripts on the host need, such as openssl.

    This works only with packages. With a bundle the host may have no repository, so `preflight` refuses it without
    them. The NFS client is installed with any engine: few systems come with it.
    """
    if (
        blueprint.encrypted
        and state.path(OPENSSL).kind == "absent"
        and isinstance(blueprint.engine.source, PackageSource)
    ):
        yield Change(Stage.ENGINE, "install openssl", InstallPackages(("openssl",), None, "any"))
    for package in system_packages(blueprint, state):
        yield Change(Stage.ENGINE, f"install {package}", InstallPackages((package,), None, "any"))
    if package := nfs_client_package(blueprint, state):
        has_data = any(mount.is_nfs and mount.needed for mount in blueprint.mounts)
        text = f"install the NFS client {package}, which brings rpcbind (port 111)"
        yield Change(Stage.ENGINE, text, InstallNfsClient((package,), None, "any", needed=has_data))
    yield from (Change(Stage.ENGINE, text, action) for text, action in install_sidecars(blueprint, state))
    yield from (Change(Stage.ENGINE, text, action) for text, action in firewall.install_changes(blueprint, state))


def _names(target: str) -> tuple[str, str]:
    return target, target.rsplit("/", 1)[-1]


def _mounts(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    for mount in blueprint.mounts:
        if not is_mounted(mount, state):
            yield Change(Stage.MOUNTS, f"mount {mount.source} on {mount.target}", mount)
        elif not is_listed(mount, state):
            yield Change(Stage.MOUNTS, f"write the line of {mount.target} in /etc/fstab, for its next mount", mount)


def _ownership(blueprint: Blueprint, state: HostState, diskless: Collection[Instance]) -> Iterator[Change]:
    if blueprint.user and not (state.user and state.group):
        name, user_id = blueprint.user.name, blueprint.user.id
        if state.user:
            text = f"create the group {name}, which the user {name} lacks"
        else:
            text = f"create the system user {name}" + (f" with the ID {user_id}" if user_id else "")
        yield Change(Stage.OWNERSHIP, text, CreateUser(name, user_id))
    for directory in blueprint.directories:
        now = state.path(directory.path)
        # It would be made below the mount point, on the wrong disk.
        if now.kind == "absent" and any(f"{one.data}/".startswith(f"{directory.path}/") for one in diskless):
            continue
        if now.kind == "absent":
            yield Change(Stage.OWNERSHIP, f"make {directory.path}", directory)
        elif wrong := _wrong(directory, now):
            yield Change(Stage.OWNERSHIP, f"set {wrong} of {directory.path}", directory)
    for named in unprepared_paths(blueprint, state):
        yield Change(Stage.OWNERSHIP, f"let the server write {named.path}", named)


def _unused_files(blueprint: Blueprint, state: HostState, files: tuple[File, ...]) -> Iterator[Change]:
    wanted = {file.path for file in files}
    for path in blueprint.optional_files:
        if path not in wanted and state.path(path).kind == "file":
            yield Change(Stage.FILES, f"remove {path}", Remove(("drop_files", path)))


def _unused_services(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    for path in unused_service_files(blueprint, state):
        yield Change(Stage.SERVICES, f"remove {path}", Remove(("drop_units", path)))


def _modules(blueprint: Blueprint, state: HostState, files: tuple[File, ...]) -> Iterator[Change]:
    """Try the modules before any file names them, and before servers start with another program or module."""
    if not blueprint.modules or not blueprint.servers:
        return
    configs = {instance.config for instance in blueprint.servers}
    rewritten = any(_path_of(change) in configs for change in file_changes(files, state))
    stopped = any(not (is_running(i, state, blueprint.manager) or has_left(i, state)) for i in blueprint.servers)
    if rewritten or stopped or state.replaced_modules or awaits_program(blueprint, state):
        yield module_trial(blueprint)


def module_trial(blueprint: Blueprint) -> Change:
    """The change that tries the modules. It needs the servers' user."""
    paths = ", ".join(module.path for module in blueprint.modules)
    return Change(Stage.OWNERSHIP, f"try to load {paths}", TryModules())


def _wrong(wanted: Directory | File, now: PathState) -> str:
    """Which of mode, owner and group differ, as text."""
    wrong = ["mode"] if now.kind != "link" and int(now.mode or "0", 8) != int(wanted.mode, 8) else []
    wrong += ["owner"] if wanted.owner and now.owner != wanted.owner else []
    wrong += ["group"] if wanted.group and now.group != wanted.group else []
    return " and ".join(wrong)


def file_changes(files: tuple[File, ...], state: HostState) -> Iterator[Change]:
    """The changes that give the host these files."""
    for file in files:
        now = state.path(file.path)
        if now.kind != "file" or (not file.kept and now.sha256 != sha256_of(file.content)):
            yield Change(Stage.FILES, f"{'write' if now.kind == 'absent' else 'rewrite'} {file.path}", file)
        elif wrong := _wrong(file, now):
            yield Change(Stage.FILES, f"set {wrong} of {file.path}", file)


def _ways_back(blueprint: Blueprint, state: HostState) -> Iterator[File]:
    """The scripts of earlier takeovers, as they should be today. One that the user has deleted does not return."""
    for instance in blueprint.instances:
        if state.path(give_back_path(instance)).kind == "file":
            yield way_back(blueprint, instance)


def _renamed_marks(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    """They belong in the batch that writes the guard: it starts no server whose mark names another host."""
    for instance in blueprint.instances:
        if name := former_name(blueprint, instance, state):
            text = f"rename the host {name} to {blueprint.host} in the mark of {instance.data}"
            yield Change(Stage.FILES, text, RenameMark(instance))


def _labels(state: HostState) -> Iterator[Change]:
    if paths := tuple(path for path, _, _ in state.mislabeled):
        more = f" and {len(paths) - 1} more" if len(paths) > 1 else ""
        yield Change(Stage.FILES, f"restore the SELinux label of {paths[0]}{more}", Relabel(paths))


def _kernel(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    for setting in own_settings(blueprint, state):
        now = dict(state.kernel).get(setting.path)
        if now is not None and now.writable and not meets(setting, now.value):
            yield Change(Stage.KERNEL, f"set {setting.name} to {setting.value} (was {now.value})", setting)


def _services(
    blueprint: Blueprint, state: HostState, files: tuple[File, ...], diskless: Collection[Instance]
) -> Iterator[Change]:
    manager = blueprint.manager
    waiting = (*awaiting_takeover(blueprint, state), *diskless)
    running = tuple(i for i in blueprint.instances if is_running(i, state, manager))
    stopped = tuple(i for i in blueprint.instances if i not in running and i not in waiting and not has_left(i, state))
    if manager is ServiceManager.SYSTEMD:
        units = any(c.text for c in file_changes(files, state) if "/systemd/" in _path_of(c))
        if units or any(state.unit(i.service).needs_reload for i in (*blueprint.instances, *blueprint.sidecars)):
            yield Change(Stage.SERVICES, "reload the units of systemd", ReloadManager())
        asleep = tuple(i for i in running if state.unit(i.service).enabled != "enabled")
        if asleep:
            yield Change(Stage.SERVICES, f"enable {_listed(asleep)} at boot", EnableInstances(asleep))
        # A run without a login here could only tell these servers to end.
        dormant = tuple(
            i for i in blueprint.servers if has_left(i, state) and state.unit(i.service).enabled == "enabled"
        )
        if dormant:
            action = Remove(("stop_systemd", *(i.service for i in dormant)))
            yield Change(Stage.SERVICES, f"disable {_listed(dormant)} at boot", action)
    if unmarked := tuple(i for i in blueprint.servers if i in running and i.name in state.unmarked):
        yield Change(Stage.SERVICES, f"mark {_listed(unmarked)} as running", MarkInstances(unmarked))
    if moved := tuple(i for i in stopped if i.endpoint.port in dict(state.moved)):
        yield Change(Stage.SERVICES, f"accept the moved data of {_listed(moved)}", AcceptMove(moved))
    for instance in interrupted(blueprint, state):
        yield Change(Stage.SERVICES, f"finish the takeover of {instance.name}", TakeOver(instance))
    lost = tuple(i for i in servers_without_node_list(blueprint, state) if i not in diskless)
    if ready := tuple(i for i in stopped if i not in lost):
        yield Change(Stage.SERVICES, f"start {_listed(ready)}", StartInstances(ready))
    for instance in lost:
        restore = RestoreIdentity(instance, state.nodes_of(instance.endpoint.port).saved_id)
        yield Change(Stage.IDENTITIES, f"restore nodes.conf of {instance.name}", restore)
    if lost:
        yield Change(Stage.IDENTITIES, f"start {_listed(lost)}", StartInstances(lost))


def servers_without_node_list(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    """Stopped servers with a saved copy of `nodes.conf`, whose own is damaged, or missing although there is data."""
    stopped = (i for i in blueprint.instances if not is_running(i, state, blueprint.manager))
    return tuple(i for i in stopped if is_restorable(state.nodes_of(i.endpoint.port), state.data_of(i.name)))


def _path_of(change: Change) -> str:
    return change.action.path if isinstance(change.action, File) else ""


def _listed(instances: tuple[Instance, ...]) -> str:
    return ", ".join(i.name for i in instances)


def _restarts(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, tuple[str, ...]]]:
    for instance in blueprint.instances:
        reasons = [instance.config] if config_changed(instance, blueprint, state) else []
        reasons += [_program(instance, blueprint, state)] if binary_changed(instance, blueprint, state) else []
        reasons += [path for name, path in state.replaced_modules if name == instance.name]
        if reasons and is_running(instance, state, blueprint.manager):
            yield instance.name, tuple(reasons)


def _program(instance: Instance, blueprint: Blueprint, state: HostState) -> str:
    """The path of the server's binary, with the running and the installed version if they differ."""
    process = state.process(server_process(instance, state, blueprint.manager))
    found = [_VERSION.search(text) for text in (process.version if process else "", state.engine)]
    versions = [match[1] for match in found if match]
    changed = f" ({versions[0]} runs, {versions[1]} is installed)" if len(set(versions)) == 2 else ""
    return f"{blueprint.engine.server}{changed}"


def config_changed(instance: Instance, blueprint: Blueprint, state: HostState) -> bool:
    """Whether the running server started with a configuration that differs from the blueprint."""
    content = next((f.content for f in blueprint.files if f.path == instance.config), "")
    started = dict(state.started).get(instance.name)
    return bool(started) and started not in _accepted_hashes(content)


def binary_changed(instance: Instance, blueprint: Blueprint, state: HostState) -> bool:
    """Whether the server runs another binary than its service would start now."""
    process = state.process(server_process(instance, state, blueprint.manager))
    if process is None or not process.binary:
        return False
    return process.binary.endswith(" (deleted)") or (bool(state.server) and process.binary != state.server)


def switches_program(instance: Instance, blueprint: Blueprint, state: HostState) -> bool:
    """Whether a deploy rewrites the guard, which then starts a program at another path than the running server's."""
    process = state.process(server_process(instance, state, blueprint.manager))
    if process is None or process.binary.removesuffix(" (deleted)") == state.server:
        return False
    guard = state.path(blueprint.guard)
    wanted = next((file.content for file in blueprint.files if file.path == blueprint.guard), "")
    return guard.kind == "file" and guard.sha256 != sha256_of(wanted)


def awaits_program(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """Names of running servers that a deploy restarts because their program is new, or is about to be installed."""
    new = any(isinstance(change.action, InstallBundle | InstallPackages) for change in engine_changes(blueprint, state))
    running = (i for i in blueprint.servers if is_running(i, state, blueprint.manager))
    return tuple(i.name for i in running if new or binary_changed(i, blueprint, state))


def with_coming_program(blueprint: Blueprint, state: HostState) -> HostState:
    """The state as `binary_changed` would see it once the engine is installed."""
    source = blueprint.engine.source
    if isinstance(source, BundleSource) and not _has_bundle(blueprint, source, state):
        # After an upgrade that has restarted nothing, the servers still run the bundle that comes back.
        running = [process.binary for process in state.processes if process.binary.startswith(f"{source.target}/")]
        engine = f"{engine_of(blueprint.engine.product).title} server v={source.version}" if source.version else ""
        return replace(state, engine=engine, server=running[0] if running else source.target)
    if isinstance(source, PackageSource) and not engine_fits(blueprint, state):
        return replace(state, engine="", server=f"{blueprint.engine.server} (to be installed)")
    return state


def _accepted_hashes(content: str) -> tuple[str, ...]:
    """Hashes of the configurations with which a running server needs no restart.

    Changes of `appendonly` and of passwords need none, because a deploy makes them on the running server. So there is a
    hash for both values of `appendonly`, without passwords.
    """
    texts = [with_appendonly(_LOGINS.sub("", content), value) for value in ("yes", "no")]
    return tuple(sha256_of(text) for text in (*texts, *(text.replace(f"{SWITCHING}\n", "") for text in texts)))


def _deferred(blueprint: Blueprint, state: HostState) -> dict[str, str]:
    """By instance that runs or has data: the `appendonly` value that fits the data, if `cluster.yml` has the other."""
    contents = {f.path: f.content for f in blueprint.files}
    found: dict[str, str] = {}
    for instance in blueprint.instances:
        wished = APPENDONLY.search(contents.get(instance.config, ""))
        data = state.data_of(instance.name)
        if wished is None or not (data.rdb or data.aof_manifest or is_running(instance, state, blueprint.manager)):
            continue
        written = dict(state.appendonly).get(instance.name)
        needed = written if data.aof_manifest and written in ("yes", "no") else "yes" if data.aof_manifest else "no"
        if needed != wished[2]:
            found[instance.name] = needed
    return found


def _awaiting_rules(blueprint: Blueprint, state: HostState) -> list[str]:
    """The names of the servers whose files may get further ACL rules once they run the installed engine."""
    if not blueprint.rule_needs:
        return []
    if untried_rules(blueprint, state) or (too_new_rules(blueprint, state) and awaits_program(blueprint, state)):
        return [server.name for server in blueprint.servers]
    return []


def _as_deferred(file: File, blueprint: Blueprint, deferred: dict[str, str]) -> File:
    for instance in blueprint.instances:
        if instance.config == file.path and instance.name in deferred:
            return replace(file, content=with_appendonly(file.content, deferred[instance.name]))
    return file
