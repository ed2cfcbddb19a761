"""What the changes of a host mean to the reviewer of a plan: see `Explained`. Pure."""

from __future__ import annotations

from shardwright.engines import engine_of
from shardwright.model.price import PhasePrice
from shardwright.model.spec_change import Action, Explained, SpecChange, explained
from shardwright.platforms.hosts.blueprint.model import Blueprint, BundleSource, Directory, File, Instance, Mount
from shardwright.platforms.hosts.blueprint.sidecars import is_proxy
from shardwright.platforms.hosts.changes import actions
from shardwright.platforms.hosts.changes.nodes_conf import CopyNodeLists
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running
from shardwright.server.setting_changes import file_edits

_ROUTINE = (
    actions.MarkInstances
    | actions.ReloadManager
    | actions.ReplaceUsers
    | actions.RestartInstances  # the plan of the servers has each of their restarts
    | actions.Seed  # the list says once that the data is restored
    | actions.TryModules
    | CopyNodeLists
)


def meaning(change: Change, blueprint: Blueprint, state: HostState) -> str:
    """The text of the change, with the values that it stands for."""
    action, text, source = change.action, change.text, blueprint.engine.source
    if isinstance(text, Explained):
        return text
    if isinstance(action, actions.InstallBundle) and isinstance(source, BundleSource) and source.version:
        engine = f"{engine_of(blueprint.engine.product).title} {source.version}"
        return explained(text, SpecChange(Action.CHANGE, "hosts", note=f"install {engine}"))
    if isinstance(action, actions.StartInstances):
        names = tuple(instance.name for instance in action.instances)
        if any(_has_run(instance, blueprint, state) for instance in action.instances):
            return explained(text, SpecChange(Action.CHANGE, "processes", "stopped", "running", names))
        return explained(text, SpecChange(Action.ADD, "processes", only_on=names))
    if isinstance(action, actions.RestartInstances) and blueprint.are_sidecars(action.instances):
        return explained(text, _sidecar_restart(action, blueprint))
    if isinstance(action, actions.InstallPackages | actions.InstallBundle | Mount):
        return text
    # Every new host gets the same user, files and rules.
    is_new = not any(_has_run(instance, blueprint, state) for instance in blueprint.instances)
    if is_new or isinstance(action, _ROUTINE):
        return explained(text)
    if isinstance(action, Directory) and state.path(action.path).kind == "absent":
        return explained(text)
    if isinstance(action, File):
        return explained(text, *_file_changes(action, blueprint, state))
    return text


def coming_restart(names: tuple[str, ...]) -> str:
    """What a preview says about running servers that get another program. It may have no plan that says so."""
    text = f"restart {', '.join(names)} with the new program at the end, one host at a time"
    cost = PhasePrice(restarts=len(names))
    return explained(text, SpecChange(Action.CHANGE, "engine", only_on=names, cost=cost, note="a new program"))


def waiting_program(names: tuple[str, ...]) -> str:
    """Like `coming_restart`, for a run in which a new program alone restarts no server."""
    text = f"leave {', '.join(names)} on the old program, unless the steps have a restart"
    note = "a new program, in use only after a restart"
    return explained(text, SpecChange(Action.CHANGE, "engine", only_on=names, note=note))


def _sidecar_restart(action: actions.RestartInstances, blueprint: Blueprint) -> SpecChange:
    sidecar = action.instances[0]  # each has a step of its own
    return SpecChange(
        Action.CHANGE,
        "processes",
        only_on=(sidecar.name,),
        cost=PhasePrice(restarts=0 if action.reload else 1),
        note=f"{'reload' if action.reload else 'restart'} {sidecar.process}",
        is_noticed=is_proxy(sidecar.service, blueprint),
    )


def _has_run(instance: Instance, blueprint: Blueprint, state: HostState) -> bool:
    has_traces = dict(state.started).get(instance.name) or state.data_of(instance.name).held
    return bool(has_traces) or is_running(instance, state, blueprint.manager)


def _file_changes(file: File, blueprint: Blueprint, state: HostState) -> list[SpecChange]:
    for instance in blueprint.instances:
        if instance.config == file.path:
            deployed = state.config_of(instance.name) if instance in blueprint.servers else ""
            return [*file_edits(deployed, file.content)] if deployed else []
    # These scripts name the members, so they change with each of them.
    if file.path in (blueprint.guard, blueprint.control):
        return []
    if blueprint.encrypted and file.path == blueprint.certificate:
        return [SpecChange(Action.CHANGE, "tls", new="a new certificate", note="in the files")]
    action = Action.ADD if state.path(file.path).kind == "absent" else Action.CHANGE
    return [SpecChange(action, "files", new=file.path)]
