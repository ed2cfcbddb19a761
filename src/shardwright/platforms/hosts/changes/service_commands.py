"""The shell calls that restart servers, for the service manager of their host, and the time limit of a start. Pure.

Before they stop a server, they check that the guard would let it start again.
"""

from __future__ import annotations

from collections.abc import Sequence

from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.state.host_questions import parent
from shardwright.server.config_lines import values_of
from shardwright.spec.model import ServiceManager

RESTART_SECONDS = 960
"""Limit for stopping and starting: the last snapshot of a large data set takes minutes."""
SIDECAR_SECONDS = 60
START_SECONDS = 120


def start_seconds(blueprint: Blueprint) -> int:
    """Limit for a start. After a crash, the guard may ask the shard for 30 s plus four node timeouts; this is longer."""
    timeouts = (int(_setting(blueprint, server, "cluster-node-timeout") or 0) for server in blueprint.servers)
    return max(START_SECONDS, 60 + 4 * max(timeouts, default=0) // 1000)


def restart_calls(blueprint: Blueprint, instances: Sequence[Instance]) -> tuple[tuple[str, ...], ...]:
    """The calls in order, each as a tuple of words. If one fails, the later ones must not run."""
    ports = tuple(str(i.endpoint.port) for i in instances)
    if blueprint.are_sidecars(tuple(instances)):
        user = blueprint.user.name if blueprint.user else ""
        return (("checked", user, instances[0].config, *_restart(blueprint, instances, ports, SIDECAR_SECONDS)),)
    wished = ((i.config, _setting(blueprint, i, "appendonly")) for i in instances)
    calls: list[tuple[str, ...]] = [("agrees", config, value) for config, value in wished if value]
    if blueprint.guard:
        calls.append(("ask_guard", blueprint.guard, *ports))
    return (*calls, _restart(blueprint, instances, ports, RESTART_SECONDS))


def _restart(
    blueprint: Blueprint, instances: Sequence[Instance], ports: tuple[str, ...], seconds: int
) -> tuple[str, ...]:
    if blueprint.manager is ServiceManager.SYSTEMD:
        pairs = (f"{i.service}={i.client_ports[0]:04X}" for i in instances)
        return ("restart_systemd", str(seconds), data_pattern(instances), *pairs)
    if blueprint.manager is ServiceManager.OPENRC:
        return ("restart_openrc", *(i.service for i in instances))
    return ("restart_direct", blueprint.control, log_pattern(instances), data_pattern(instances), *ports)


def log_pattern(instances: Sequence[Instance]) -> str:
    """The path of the servers' logs on a host, with % for the port."""
    return instances[0].log.replace(f"/{instances[0].endpoint.port}.log", "/%.log")


def data_pattern(instances: Sequence[Instance]) -> str:
    """The path of their data directories, with % for the port."""
    return f"{parent(instances[0].data)}/%"


def _setting(blueprint: Blueprint, instance: Instance, name: str) -> str:
    content = next((file.content for file in blueprint.files if file.path == instance.config), "")
    return values_of(content).get(name, "")
