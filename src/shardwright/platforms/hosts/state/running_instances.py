"""Which processes of a blueprint run on their host, according to its state. Pure."""

from __future__ import annotations

import hashlib

from shardwright.model.process import SERVER
from shardwright.platforms.hosts.blueprint.model import Instance
from shardwright.platforms.hosts.state.model import HostState
from shardwright.spec.model import ServiceManager

_UP = ("active", "activating", "reloading")


def is_running(instance: Instance, state: HostState, manager: ServiceManager) -> bool:
    """Whether the instance's server runs: according to its service manager, or without one, because its process exists.

    A service is also active while the guard still waits before it starts the server. So the server must also have a
    pidfile, listen on a port, or be a known process.
    """
    if manager is not ServiceManager.DIRECT:
        unit = state.unit(instance.service)
        begun = instance.name in dict(state.pidfiles) or _listeners(instance, state) or state.process(unit.pid)
        return unit.active in _UP and bool(begun)
    return server_process(instance, state, manager) is not None


def has_left(instance: Instance, state: HostState) -> bool:
    """Whether this is a stopped spare, or a process that has left with its host. A start would only mislead old clients.

    A server that still has slots or peers in its files is started like any other, because it may have data to hand
    over. So is a Sentinel whose file still names a primary, because its vote may be needed.
    """
    if not instance.seat.leaving and not instance.may_be_spare:
        return False
    if instance.process != SERVER:
        return instance.name not in dict(state.saved_primaries)
    return state.data_of(instance.name).alone


def server_process(instance: Instance, state: HostState, manager: ServiceManager) -> int | None:
    """ID of the instance's process, from systemd or by its data directory; None if it doesn't run."""
    if manager is ServiceManager.SYSTEMD and (pid := state.unit(instance.service).pid):
        return pid
    candidates = [dict(state.pidfiles).get(instance.name), *_listeners(instance, state)]
    for candidate in candidates:
        process = state.process(candidate)
        if process is not None and process.directory == state.data_of(instance.name).real != "":
            return process.pid
    return None


def _listeners(instance: Instance, state: HostState) -> list[int | None]:
    """The processes that listen on the instance's client ports."""
    return [pid for port in instance.client_ports for pid in state.holders(port)]


def sha256_of(text: str) -> str:
    """The sha256 of a file with this text, in hex."""
    return hashlib.sha256(text.encode()).hexdigest()
