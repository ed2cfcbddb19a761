"""What sidecars need on a host: the exporters and proxies that run beside the servers. Pure.

They have no data. So a deploy reloads or restarts them whenever their files differ, and stops those that `cluster.yml` no
longer has. Only to restart or stop a proxy needs consent. If a sidecar does not start, that is a warning.
"""

from __future__ import annotations

from collections.abc import Iterator

from shardwright.errors import PlanError, about
from shardwright.model.hazard_kind import HazardKind
from shardwright.model.plan import Hazard
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance, PackageSource
from shardwright.platforms.hosts.changes.actions import (
    Action,
    InstallPackages,
    Remove,
    RestartInstances,
    StartInstances,
)
from shardwright.platforms.hosts.state.host_questions import parent
from shardwright.platforms.hosts.state.model import HostState
from shardwright.platforms.hosts.state.running_instances import is_running, server_process, sha256_of
from shardwright.spec.model import ServiceManager
from shardwright.spec.model.sidecars import HAPROXY, PACKAGES


def install_sidecars(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, Action]]:
    """Install the programs that are missing, if the engine comes from packages, too."""
    for program in missing_programs(blueprint, state):
        if _installs(program, blueprint, state):
            yield f"install {PACKAGES[program]}", InstallPackages((PACKAGES[program],), None, "any")


def missing_programs(blueprint: Blueprint, state: HostState) -> tuple[str, ...]:
    """The programs of sidecars that are not on the host."""
    return tuple(program for program in blueprint.programs if state.path(program).kind == "absent")


def program_refusals(who: str, blueprint: Blueprint, state: HostState) -> Iterator[PlanError]:
    """An error for each missing program that a deploy can't install."""
    for program in missing_programs(blueprint, state):
        if _installs(program, blueprint, state):
            continue
        hint = "install it there, or set program to its path"
        if program in PACKAGES and state.family == "debian":
            name = PACKAGES[program]
            hint = f"systemctl mask {name}; apt-get install {name}  (its own service would listen on all addresses)"
        yield PlanError("program-missing", about(who, f"there is no {program}"), hint=hint)


def sidecar_services(blueprint: Blueprint, state: HostState) -> Iterator[tuple[str, Action]]:
    """Start, reload and restart sidecars, and remove those that `cluster.yml` no longer has."""
    yield from remove_sidecars(blueprint, state, blueprint.sidecars)
    had = dict(state.sidecars)
    for one in blueprint.sidecars:
        replaces = had.get(one.endpoint.port, one.service) != one.service
        if replaces or not is_running(one, state, blueprint.manager):
            yield f"start {one.service}", StartInstances((one,))
        elif _outdated(one, blueprint, state):
            restart_key = dict(state.started).get(one.name, "").partition(":")[2]
            if one.reloads is not None and one.reloads.restart_key == restart_key:
                yield f"reload {one.service}", RestartInstances((one,), reload=True)
            else:
                yield f"restart {one.service}", RestartInstances((one,))


def is_proxy(service: str, blueprint: Blueprint) -> bool:
    """Whether clients connect to the sidecar with this service."""
    return f"shardwright-{blueprint.cluster}-haproxy" in service


def interrupted_proxies(blueprint: Blueprint, state: HostState) -> Iterator[Hazard]:
    """A hazard for each proxy that a deploy would restart or remove: its clients lose their connections."""
    kept = {one.service for one in blueprint.sidecars}
    interruptions = [("stop", service) for _, service in state.sidecars if service not in kept]
    for _, action in sidecar_services(blueprint, state):
        if isinstance(action, RestartInstances) and not action.reload:
            interruptions += [("restart", one.service) for one in action.instances]
    for verb, service in interruptions:
        if is_proxy(service, blueprint):
            message = f"it would {verb} {service}: clients of this proxy lose their connections"
            yield Hazard(HazardKind.DISCONNECTS_CLIENTS, blueprint.host, message)


def remove_sidecars(
    blueprint: Blueprint, state: HostState, kept: tuple[Instance, ...] = ()
) -> Iterator[tuple[str, Action]]:
    """Stop all sidecars of the cluster but those in `kept`, and remove their files."""
    services, ports = {one.service for one in kept}, {one.endpoint.port for one in kept}
    for port, service in state.sidecars:
        if service in services:
            continue
        stop = ("stop_sidecar", blueprint.manager.value, service)
        if blueprint.manager is ServiceManager.DIRECT:
            stop = ("stop_direct", blueprint.control, str(port))
        server = blueprint.instances[0]
        places = [f"{parent(server.config)}/{port}", f"{parent(parent(server.pidfile))}/{port}"]
        places += [f"{parent(server.log)}/{port}.log"] if server.log else []
        yield f"stop {service}", Remove(stop)
        if port not in ports:  # otherwise the files belong to the sidecar that replaces it
            yield f"remove the files of {service}", Remove(("drop_sidecar", *places))


def _installs(program: str, blueprint: Blueprint, state: HostState) -> bool:
    """Whether a deploy installs the program's package on this host. Red Hat's systems have none of the exporter."""
    packaged = {"debian": tuple(PACKAGES), "redhat": (HAPROXY,)}.get(state.family, ())
    return isinstance(blueprint.engine.source, PackageSource) and program in packaged and state.uid == 0


def _outdated(one: Instance, blueprint: Blueprint, state: HostState) -> bool:
    """Whether a sidecar runs with an outdated configuration or program."""
    process = state.process(server_process(one, state, blueprint.manager))
    if process is not None and process.binary.endswith(" (deleted)"):
        return True
    content = next(file.content for file in blueprint.files if file.path == one.config)
    script = dict(state.started).get(one.name, "").partition(":")[0]
    if script and one.reloads is not None and script == one.reloads.earlier_script:
        return False
    return script != sha256_of(content)
