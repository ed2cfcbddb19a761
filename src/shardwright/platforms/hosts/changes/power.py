"""What runs on a host around the stop of a whole deployment, and the changes that start it again. Pure.

Nothing records a stop. The services are disabled, and the data directory of each server says what it was.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator

from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.changes.actions import EnableInstances, StartInstances
from shardwright.platforms.hosts.changes.plan import Change, Stage
from shardwright.platforms.hosts.state.host_questions import script_text
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import has_left, is_running
from shardwright.rendering import render
from shardwright.spec.model import ServiceManager

_ENDED = ("", "inactive", "failed")


def is_busy(instance: Instance, blueprint: Blueprint, state: HostState) -> bool:
    """Whether a process runs, is about to start, or is still saving its data."""
    managed = blueprint.manager is ServiceManager.SYSTEMD and state.unit(instance.service).active not in _ENDED
    return managed or is_running(instance, state, blueprint.manager)


def needs_start(instance: Instance, blueprint: Blueprint, state: HostState) -> bool:
    """Whether a process should run, but does not. Sidecars run on a leaving host until that is removed."""
    if is_running(instance, state, blueprint.manager):
        return False
    return instance in blueprint.sidecars or not has_left(instance, state)


def dormant(blueprint: Blueprint, state: HostState) -> list[Instance]:
    """The processes that don't run, but that a boot would start."""
    idle = (one for one in (*blueprint.instances, *blueprint.sidecars) if not is_busy(one, blueprint, state))
    return [one for one in idle if state.unit(one.service).enabled == "enabled"]


def start_changes(blueprint: Blueprint, instances: Iterable[Instance]) -> Iterator[Change]:
    """Start these processes, also at each boot."""
    every = list(instances)
    if guarded := tuple(one for one in every if one not in blueprint.sidecars):
        yield Change(Stage.SERVICES, f"start {', '.join(one.name for one in guarded)}", StartInstances(guarded))
    for one in every:
        if one in blueprint.sidecars:
            yield Change(Stage.SERVICES, f"start {one.service}", StartInstances((one,)))


def enable_changes(blueprint: Blueprint, state: HostState) -> Iterator[Change]:
    """Let processes start at boot again that an interrupted stop has disabled, but not stopped."""
    running = (one for one in (*blueprint.instances, *blueprint.sidecars) if is_running(one, state, blueprint.manager))
    disabled = tuple(one for one in running if state.unit(one.service).enabled != "enabled")
    if disabled and blueprint.manager is ServiceManager.SYSTEMD:
        text = f"enable {', '.join(one.name for one in disabled)} at boot"
        yield Change(Stage.SERVICES, text, EnableInstances(disabled))


def last_roles_script(blueprint: Blueprint) -> str:
    """A script that prints the port of each server, and how it has ended. See `last_role.sh`."""
    user = shlex.quote(blueprint.user.name if blueprint.user else "")
    calls = (shlex.join(("last_role", str(one.endpoint.port), one.data)) for one in blueprint.servers)
    return "\n".join((f"user={user}", render("sh/as_user.sh", {}), script_text("last_role.sh"), *calls))
