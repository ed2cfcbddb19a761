"""`removals`: the changes that remove a deployment from a host. Pure.

Data stays unless the user confirms its removal with the cluster's name. Logs stay with it, because they explain the
data. Packages, masked services, mounts and kernel values always stay, because other programs may depend on them;
`leftovers` lists them. The system user is removed only together with the data, and only if a deploy created it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import StrEnum

from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource, Instance
from shardwright.platforms.hosts.blueprint.paths import KEY_RECORD, default_data
from shardwright.platforms.hosts.blueprint.sidecars import remove_sidecars
from shardwright.platforms.hosts.changes import retired_files
from shardwright.platforms.hosts.changes.actions import Remove
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.changes.power import is_busy
from shardwright.platforms.hosts.firewall.changes import removal_changes
from shardwright.platforms.hosts.repository.changes import remove_pins
from shardwright.platforms.hosts.state.data_directories import instances_with_data
from shardwright.platforms.hosts.state.host_questions import data_note_path, parent
from shardwright.platforms.hosts.state.left_data import left_data
from shardwright.platforms.hosts.state.marks import mark_of
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running, sha256_of
from shardwright.platforms.hosts.state.unused_services import unused_service_files
from shardwright.server.pending_settings import eviction_limit
from shardwright.spec.model import ServiceManager

ROOTS = ("/run", "/var", "/var/run", "/tmp")  # noqa: S108 - a removal must keep these


class Removal(StrEnum):
    """The batches of a removal. The values are the names of the operations."""

    SERVICES = "Stop services"
    FIREWALL = "Remove firewall rules"
    FILES = "Remove files"
    DATA = "Delete data"
    DIRECTORIES = "Remove directories"


def removals(blueprint: Blueprint, state: HostState, *, with_data: bool) -> tuple[Change, ...]:
    """The changes that remove everything of `blueprint` that is on the host, in order."""
    rules = (Change(Removal.FIREWALL, text, action) for text, action in removal_changes(blueprint, state))
    found = [*_services(blueprint, state), *rules, *_data_note(blueprint, state, with_data)]
    if not with_data:
        found += _eviction_limits(blueprint, state)
        found += (Change(Removal.FILES, *change) for change in retired_files.before_removal(blueprint, state))
    found += _files(blueprint, state)
    if with_data:
        found += _data(blueprint, state)
    return (*found, *_directories(blueprint, state, with_data))


def unused_certificates(blueprint: Blueprint, state: HostState) -> tuple[Change, ...]:
    """The change that removes the key and the certificates of a host, if `cluster.yml` no longer has TLS.

    Servers read these files at each step away from TLS. So a deploy removes them only after it has switched all servers.
    """
    if blueprint.encrypted or state.path(blueprint.certificate).kind == "absent":
        return ()
    text = f"remove {blueprint.certificate} and the CAs beside it"
    return (Change(Removal.FILES, text, Remove(("drop_certificates", blueprint.certificate))),)


def running_servers(blueprint: Blueprint, state: HostState) -> Iterator[Hazard]:
    """A hazard if servers are running, which a removal would stop for good."""
    if running := [i.name for i in blueprint.servers if is_running(i, state, blueprint.manager)]:
        names = ", ".join(running)
        text = f"the removal would stop servers of {blueprint.cluster} that may serve clients: {names}"
        yield Hazard(HazardKind.STOPS_SERVERS, names, text)


def remaining_servers(blueprint: Blueprint, state: HostState) -> Iterator[str]:
    """The servers that still run, in words. That includes any in a data directory that no service or pidfile names."""
    for instance in blueprint.instances:
        directory = state.data_of(instance.name).real
        pids = [str(p.pid) for p in state.processes if p.version and directory and p.directory == directory]
        if pids:
            yield f"{instance.name} (pid {', '.join(pids)})"
        elif is_busy(instance, blueprint, state):
            yield instance.name


def leftovers(blueprint: Blueprint, state: HostState, *, with_data: bool, removed: bool) -> Iterator[str]:
    """What a removal leaves on the host, and how to remove it by hand, as lines of text.

    Args:
        blueprint: of the host.
        state: the host after the removal.
        with_data: whether the removal deletes the data, too.
        removed: whether the removal changed anything.
    """
    if not removed and not removals(blueprint, state, with_data=True):
        yield f"nothing of the cluster {blueprint.cluster} is on this host"
        return
    left = [i.data for i in blueprint.instances if state.path(i.data).kind == "directory"]
    if not with_data and (left := [*left, *_log_directories(blueprint, state)]):
        again = f"the same command with --data delete_data={blueprint.cluster}"
        saved_files = {name for server in blueprint.servers for name in state.data_of(server.name).held}
        what = "data and logs" if saved_files - {"nodes.conf"} else "no keys are saved here; other files and logs"
        yield f"{what} are left in {', '.join(left)}; to delete them: {again}"
    if masked := [u for u in blueprint.engine.masked_units if state.unit(u).load == "masked"]:
        yield f"packages stay, and {', '.join(masked)} stays masked (systemctl unmask)"
    if state.retired_units:
        place = parent(blueprint.instances[0].config)
        yield f"since their takeover, {', '.join(state.retired_units)} can't start; the way back is in {place}"
    kernel = dict(state.kernel)
    if set_now := [f"{k.name} {kernel[k.path].value}" for k in blueprint.kernel if k.path in kernel]:
        yield f"kernel values stay until the next boot: {', '.join(set_now)}"
    if blueprint.user and state.user and with_data and not _made_here(state):
        name = blueprint.user.name
        yield f"the user {name} stays: shardwright may not have made it (if nobody needs it: userdel {name})"
    elif blueprint.user and state.user and with_data and blueprint.named_paths:
        name, directories = blueprint.user.name, sorted({named.directory for named in blueprint.named_paths})
        yield f"the user {name} stays, with what it has in {', '.join(directories)} (once that is gone: userdel {name})"


def _made_here(state: HostState) -> bool:
    return state.user_comment.startswith("made by shardwright")


def _services(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    yield from (Change(Removal.SERVICES, text, action) for text, action in remove_sidecars(blueprint, state))
    manager = blueprint.manager
    running = [i for i in blueprint.instances if is_busy(i, blueprint, state)]
    if manager is ServiceManager.SYSTEMD:
        running += [i for i in blueprint.instances if i not in running and state.unit(i.service).enabled == "enabled"]
    if running:
        yield stop_change(blueprint, running)


def stop_change(blueprint: Blueprint, running: Sequence[Instance]) -> Change:
    """The change that stops these instances. They don't start at boot either, until a deploy starts them."""
    ports = tuple(str(i.endpoint.port) for i in running)
    services = tuple(i.service for i in running)
    words = {
        ServiceManager.SYSTEMD: ("stop_systemd", *services),
        ServiceManager.OPENRC: ("stop_openrc", *services),
        ServiceManager.DIRECT: ("stop_direct", blueprint.control, *ports),
    }[blueprint.manager]
    return Change(Removal.SERVICES, f"stop {', '.join(i.name for i in running)}", Remove(words))


def _data_note(blueprint: Blueprint, state: HostState, with_data: bool) -> Iterator[Change]:
    """Note where the data stays, before the configurations go. A deploy with another `paths.data` then finds it."""
    note = data_note_path(blueprint)
    directories = [server.data for server in instances_with_data(blueprint, state)] or left_data(blueprint, state)
    roots = sorted({parent(directory) for directory in directories})
    content = "".join(f"{root}\n" for root in roots)
    if with_data or roots == [default_data(parent(note))]:
        if state.path(note).kind == "file":
            yield Change(Removal.FILES, f"remove {note}", Remove(("drop_files", note)))
    elif roots and state.path(note).sha256 != sha256_of(content):
        yield Change(Removal.FILES, f"note in {note} where the data stays", Remove(("write_note", note, *roots)))


def _eviction_limits(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    """Without this note, the next deploy could not know that its `maxmemory` is lower, and would evict keys unasked."""
    servers = [one for one in instances_with_data(blueprint, state) if one in blueprint.servers]
    limits = [f"{one.data}={eviction_limit(text)}" for one in servers if (text := state.config_of(one.name))]
    if limits:
        user = blueprint.user.name if blueprint.user else ""
        yield Change(Removal.FILES, "note the memory limit beside the data", Remove(("note_limits", user, *limits)))


def _files(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    there = [f.path for f in blueprint.files if state.path(f.path).kind == "file"]
    there += [path for path in blueprint.optional_files if path not in there and state.path(path).kind == "file"]
    there += unused_service_files(blueprint, state)
    beside = [i.config.removesuffix(".conf") for i in blueprint.instances]
    marks = [name + ending for name in beside for ending in (".expected", ".named", ".nodes.conf", ".seed")]
    marks += sorted({f"{parent(name)}/{KEY_RECORD}{ending}" for name in beside for ending in ("", ".new")})
    running = [name for i in blueprint.instances for name in (i.pidfile, i.started, _state_files(i)) if name]
    if there:
        text = f"remove {len(there)} files: {', '.join(there)}"
        yield Change(Removal.FILES, text, Remove(("drop_units", *there, *marks, *running)))
    if there and blueprint.ca:
        yield Change(Removal.FILES, "remove the CAs that servers trusted before", Remove(("drop_cas", blueprint.ca)))
    yield from unused_certificates(blueprint, state)
    yield from (Change(Removal.FILES, text, action) for text, action in remove_pins(blueprint, state))
    source = blueprint.engine.source
    if isinstance(source, BundleSource) and state.bundle_current is not None:
        prefix = source.target.rsplit("/", 1)[0]
        yield Change(Removal.FILES, f"remove {source.current}", Remove(("drop_bundle", source.current, prefix)))


def _state_files(instance: Instance) -> str:
    """The file that the guard writes next to the pidfile."""
    return instance.pidfile and instance.pidfile.rsplit("/", 1)[0] + "/life"


def _data(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    for instance in blueprint.instances:
        if state.path(instance.data).kind == "directory":
            mark = mark_of(blueprint, instance)
            text = f"delete the data of {instance.name} in {instance.data}"
            yield Change(Removal.DATA, text, Remove(("drop_data", mark, instance.data)))
    if places := _log_directories(blueprint, state):
        logs = [i.log for i in (*blueprint.instances, *blueprint.sidecars) if i.log]
        yield Change(Removal.DATA, f"delete the logs in {', '.join(places)}", Remove(("drop_logs", *logs)))


def _log_directories(blueprint: Blueprint, state: HostState) -> list[str]:
    """The directories of the servers' logs; empty if the journal has the logs."""
    places = dict.fromkeys(parent(i.log) for i in blueprint.instances if i.log)
    return [place for place in places if state.path(place).kind == "directory"]


def _directories(blueprint: Blueprint, state: HostState, with_data: bool) -> Iterator[Change]:
    data = {i.data for i in blueprint.instances}
    logs = {parent(i.log) for i in blueprint.instances if i.log}
    kept = set() if with_data else {path for d in data | logs for path in _upwards(d)}
    if not with_data and state.path(data_note_path(blueprint)).kind == "file":
        kept.update(_upwards(data_note_path(blueprint)))
    there = [d.path for d in blueprint.directories if state.path(d.path).kind == "directory" and d.path not in kept]
    if there:
        there += [path for i in blueprint.instances if i.pidfile for path in _upwards(i.pidfile)[-4:-1]]
        there = sorted(set(there) - set(ROOTS), key=lambda path: (-path.count("/"), path))
        text = f"remove {len(there)} directories if they are empty"
        yield Change(Removal.DIRECTORIES, text, Remove(("drop_folders", *there)))
    # Log files and the directories of sockets stay. The next account with this ID would get them, not the next deploy.
    if blueprint.user and state.user and with_data and _made_here(state) and not blueprint.named_paths:
        text = f"remove the user {blueprint.user.name}, unless backups or another cluster need it"
        owned = [d.path for d in blueprint.directories if d.owner == blueprint.user.name]
        yield Change(Removal.DIRECTORIES, text, Remove(("drop_account_unless_used", blueprint.user.name, *owned)))


def _upwards(path: str) -> list[str]:
    parts = path.split("/")
    return ["/".join(parts[:n]) for n in range(2, len(parts) + 1)]
