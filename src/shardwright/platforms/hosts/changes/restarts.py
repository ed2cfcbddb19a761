"""How the running servers of a host were started, and the script that restarts some of them. Pure.

`control.supervisor` uses this for `ports.Supervisor`.

Before it restarts the servers, the script writes their final configuration. By then their `appendonly` has been
switched, and with the old value in the file they would come up empty.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator, Sequence

from shardwright.errors import PlanError, about
from shardwright.model.option_words import ENVIRONMENT
from shardwright.model.script_output import Output
from shardwright.model.seat import Seat
from shardwright.model.start_state import StartState, started_without_watcher
from shardwright.model.takeover import OldFiles
from shardwright.platforms.hosts.blueprint.model import Blueprint, File, Instance, NamedPath
from shardwright.platforms.hosts.changes import change_script
from shardwright.platforms.hosts.changes.actions import ReloadManager, RestartInstances, TakeOver
from shardwright.platforms.hosts.changes.module_trial import server_unit
from shardwright.platforms.hosts.changes.plan import (
    Change,
    Stage,
    binary_changed,
    changes,
    config_changed,
    module_trial,
)
from shardwright.platforms.hosts.changes.service_commands import RESTART_SECONDS
from shardwright.platforms.hosts.state import host_questions
from shardwright.platforms.hosts.state.data_directories import DELETED, data_mount
from shardwright.platforms.hosts.state.deployed_guard import has_current_guard
from shardwright.platforms.hosts.state.listeners import has_other_addresses, listener_refusals, missing_listeners
from shardwright.platforms.hosts.state.memory_rooms import memory_rooms
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.named_paths import named_path_refusals
from shardwright.platforms.hosts.state.running_instances import is_running, server_process
from shardwright.platforms.hosts.takeover.old_servers import OldServer, old_servers
from shardwright.platforms.hosts.takeover.script import facts
from shardwright.server.config_lines import values_of
from shardwright.server.fork_memory import MemoryRoom
from shardwright.server.modules import is_module_setting
from shardwright.server.start_lines import start_lines

SECONDS = RESTART_SECONDS + 60.0
"""Limit for the whole script."""


def start_states(blueprint: Blueprint, state: HostState) -> dict[Seat, StartState]:
    """How each running process was started, according to the state of its host."""
    running = (i for i in blueprint.instances if is_running(i, state, blueprint.manager))
    rooms = dict(memory_rooms(blueprint, state))
    starts = {i.spoken_to: _start(i, blueprint, state, rooms.get(i.name, ())) for i in running}
    for old in old_servers(blueprint, state):
        memory = state.available_kib * 1024
        starts[old.instance.spoken_to] = StartState(old.process.pid, memory=memory, old_runner=old.runner)
    return starts


def _start(instance: Instance, blueprint: Blueprint, state: HostState, rooms: Sequence[MemoryRoom]) -> StartState:
    content = next((f.content for f in blueprint.files if f.path == instance.config), "")
    needs_watcher = blueprint.needs_watcher and instance in blueprint.servers
    return StartState(
        pid=server_process(instance, state, blueprint.manager) or 0,
        replaced=binary_changed(instance, blueprint, state),
        rewritten=config_changed(instance, blueprint, state),
        lines=start_lines(content),
        named=frozenset(dict(state.named).get(instance.name, ())),
        memory=state.available_kib * 1024,
        coming=state.engine,
        reason="; ".join((*_module_reasons(instance, content, state), *_listener_reasons(instance, blueprint, state))),
        storage_loss=_storage_loss(instance, blueprint, state) if instance in blueprint.servers else "",
        refusal=restart_refusal(blueprint, state),
        fork_room=min((room.for_forks for room in rooms), default=None),
        lacks_watcher=needs_watcher and started_without_watcher(dict(state.tokens).get(instance.name, "")),
        data_mount=data_mount(instance, blueprint, state) if instance in blueprint.servers else "",
        file=state.config_of(instance.name),
    )


def _storage_loss(instance: Instance, blueprint: Blueprint, state: HostState) -> str:
    """A deleted snapshot is no loss: the server writes a new one when it ends."""
    pid = server_process(instance, state, blueprint.manager)
    if any(process.pid == pid and process.directory.endswith(DELETED) for process in state.processes):
        return f"its directory {instance.data} was deleted"
    if instance.name in state.aof_lost:
        return f"its append-only file is gone from {instance.data}; BGREWRITEAOF writes it again"
    return ""


def _module_reasons(instance: Instance, content: str, state: HostState) -> Iterator[str]:
    """The reasons for a restart that the server itself can't tell."""
    yield from (f"its module {path} was replaced" for name, path in state.replaced_modules if name == instance.name)
    dropped = {*dict(state.directives).get(instance.name, ())} - values_of(content).keys()
    yield from (f"{name} returns to its default" for name in sorted(dropped) if is_module_setting(name))


def _listener_reasons(instance: Instance, blueprint: Blueprint, state: HostState) -> Iterator[str]:
    """Servers tell the `bind` of their start, but Sentinels don't."""
    yield from missing_listeners(instance, blueprint, state)
    is_sentinel = instance not in blueprint.servers
    if is_sentinel and config_changed(instance, blueprint, state) and has_other_addresses(instance, blueprint, state):
        yield "its file has another bind"


def instances_at(blueprint: Blueprint, nodes: Collection[Seat]) -> tuple[Instance, ...]:
    """The processes of the blueprint whose seats are in `nodes`."""
    return tuple(instance for instance in blueprint.instances if instance.spoken_to in nodes)


def restart_refusal(blueprint: Blueprint, state: HostState) -> PlanError | None:
    """Why a server would not come back with the addresses and paths of its new file; None if nothing says so."""
    who = blueprint.host
    errors = [*listener_refusals(who, blueprint, state), *named_path_refusals(who, blueprint, state)]
    # The guard of an earlier release would take the wildcard for the server's address.
    if any(one.ip.is_unspecified for one in blueprint.listeners) and not has_current_guard(blueprint, state):
        text, hint = about(who, f"{blueprint.guard} is not up to date"), f"shardwright deploy {ENVIRONMENT}  updates it"
        errors.append(PlanError("changes-pending", text, hint=hint))
    return errors[0] if errors else None


def restart_changes(blueprint: Blueprint, state: HostState, instances: Sequence[Instance]) -> tuple[Change, ...]:
    """The changes that restart these instances: first their files, then the restart."""
    configs = {instance.config for instance in instances}
    needed = changes(blueprint, state, settled=True)
    files = needed.of(Stage.FILES)
    ours = (change for change in files if isinstance(change.action, File) and change.action.path in configs)
    names = ", ".join(instance.name for instance in instances)
    first = _preparations(blueprint, needed.changes) if any(one in blueprint.servers for one in instances) else ()
    return *first, *ours, Change(Stage.SERVICES, f"restart {names}", RestartInstances(tuple(instances)))


def takeover_change(blueprint: Blueprint, old: OldServer, files: OldFiles) -> Change:
    """The change that replaces an old server by our service.

    Raises:
        PlanError: ``takeover-unsupported``: its clients would find another protocol at their port.
    """
    instance = old.instance
    values = values_of(next(file.content for file in blueprint.files if file.path == instance.config))
    wanted = int(values.get("port", "0")), int(values.get("tls-port", "0"))
    differs = any(port not in (0, old_port) for port, old_port in zip(wanted, files.ports, strict=True))
    if instance in blueprint.servers and differs:
        text = "it has port {} and tls-port {}, and cluster.yml wants {} and {}".format(*files.ports, *wanted)
        raise PlanError("takeover-unsupported", text, hint="take it over with the ports that it has; change tls later")
    return Change(Stage.SERVICES, f"take over {instance.name}", TakeOver(instance, facts(old, files)))


def _preparations(blueprint: Blueprint, needed: Sequence[Change]) -> Iterator[Change]:
    """Prepare modules and named paths, and let the unit allow them: a run that only restarts servers has not."""
    if not blueprint.modules and not blueprint.named_paths:
        return
    if blueprint.modules:
        yield module_trial(blueprint)
    for change in needed:
        action = change.action
        if isinstance(action, NamedPath) or (isinstance(action, File) and action.path == blueprint.paths_script):
            yield change
        elif action == server_unit(blueprint):
            yield change
            yield Change(Stage.SERVICES, "reload the units of systemd", ReloadManager())


def restart_script(blueprint: Blueprint, state: HostState, found: Sequence[Change]) -> str:
    """The script that makes the changes in `found`."""
    return change_script.batch_script(found, blueprint, state.family, "", lock_wait=0)


def last_line_script(instance: Instance) -> str:
    """A script that prints the last line of the server's log."""
    library = "".join(map(host_questions.script_text, ("other_users.sh", "reason.sh")))
    library += f"SW_LOGFILES={shlex.quote(host_questions.logfiles([instance]))}"
    if instance.log:
        call = shlex.join(("file_log", instance.log, str(instance.endpoint.port)))
        return f"{library}\n{call} | grep -v -e '^>>>' -e '^$' | tail -n 1"
    return f"{library}\nreason {shlex.quote(instance.service)} | tail -n 1"


def free_space_script(instance: Instance) -> str:
    """A script that prints how many KiB are free on the disk with the server's data."""
    return f"df -Pk {shlex.quote(instance.data)} | awk 'NR == 2 {{ print $4 }}'"


def restart_failure(output: Output, found: Sequence[Change]) -> str:
    """Why the script failed; empty if it succeeded."""
    came = change_script.read_result(output.lines, found, output.ok, output.errors).failure
    if came is None:
        return ""
    code = "" if came.code == "takeover-failed" else f"[{came.code}] "  # the error that quotes it has that code
    return f"{code}{came.seen}" + (f"; hint: {came.hint}" if came.hint else "")
