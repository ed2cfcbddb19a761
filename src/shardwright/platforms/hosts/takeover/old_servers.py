"""The old servers of a host: Redis or Valkey processes that serve in the place of our instances. Pure."""

from __future__ import annotations

import shlex
from dataclasses import dataclass
from ipaddress import ip_address

from shardwright.model.endpoint import host_port
from shardwright.platforms.hosts.blueprint.model import Blueprint, Instance
from shardwright.platforms.hosts.state.model import HostState, Origin, ProcessState, Starter
from shardwright.platforms.hosts.state.running_instances import is_running, server_process
from shardwright.spec.model import HostSpec
from shardwright.spec.values.names import LOCAL

_LOGINS = ("ssh.service", "sshd.service")
_SHELLS = ("sh", "dash", "bash")


@dataclass(frozen=True, slots=True)
class OldServer:
    """A server or Sentinel that has the address and the ports of `instance`, and that no deploy has started.

    `starters` are the other things on its host that would start a server on its port.
    """

    instance: Instance
    process: ProcessState
    origin: Origin
    starters: tuple[Starter, ...] = ()

    @property
    def other_units(self) -> tuple[Starter, ...]:
        """The services among `starters` that start nothing else. A takeover disables them, too."""
        return tuple(starter for starter in self.starters if starter.is_unit and starter.servers == 1)

    @property
    def unit(self) -> str:
        """The systemd service that runs this process and no other; empty if there is none."""
        origin = self.origin
        wrapped = origin.main_pid == origin.parent_pid and origin.parent in _SHELLS
        is_main = origin.main_pid == self.process.pid or wrapped or origin.source.startswith("/etc/init.d/")
        return origin.unit if origin.alone and is_main else ""

    @property
    def unit_names(self) -> tuple[str, ...]:
        """All names of the services that its takeover disables."""
        own = self.origin.names if self.unit else ()
        return *own, *(name for other in self.other_units for name in other.names or (other.name,))

    @property
    def shared_unit(self) -> str:
        """The service that has started it among other things, such as cron; empty if there is none."""
        unit = self.origin.unit
        return unit if not self.unit and unit.endswith(".service") and unit not in _LOGINS else ""

    @property
    def runner(self) -> str:
        """What runs it, in words."""
        return self.unit or f"pid {self.process.pid}, which has no service"


def old_servers(blueprint: Blueprint, state: HostState) -> tuple[OldServer, ...]:
    """The servers and Sentinels of the host that a deploy would take over."""
    if not state.origins:
        return ()
    found = (_old_server(instance, blueprint, state) for instance in blueprint.instances)
    return tuple(old for old in found if old is not None)


def _old_server(instance: Instance, blueprint: Blueprint, state: HostState) -> OldServer | None:
    port = instance.endpoint.port
    was_ours = port in state.adopted or state.data_of(instance.name).held
    if is_running(instance, state, blueprint.manager) or (was_ours and port not in state.unfinished_takeovers):
        return None
    for pid, origin in state.origins:
        process = state.process(pid)
        has_ports = all(pid in state.holders(port) for port in instance.ports)
        if process is not None and has_ports and _has_address(instance, pid, state):
            return OldServer(instance, process, origin, _starters(instance, origin, state))
    return None


def intruder(instance: Instance, blueprint: Blueprint, state: HostState) -> ProcessState | None:
    """The server that answers at the address of `instance`, although a deploy has set up its own there."""
    port = instance.endpoint.port
    if port not in state.adopted or port in state.unfinished_takeovers:
        return None
    ours = server_process(instance, state, blueprint.manager)
    others = (pid for pid, _ in state.origins if pid != ours and _has_address(instance, pid, state))
    processes = filter(None, map(state.process, others))
    # Ours has no mark either, if its directory was deleted or emptied.
    directory = state.data_of(instance.name).real or instance.data
    return next((process for process in processes if not process.directory.startswith(directory)), None)


def _starters(instance: Instance, origin: Origin, state: HostState) -> tuple[Starter, ...]:
    others = (starter for starter in state.starters if starter.name not in origin.names)
    return tuple({starter.name: starter for starter in others if starter.ports & {*instance.ports}}.values())


def listening_addresses(instance: Instance, pid: int, state: HostState) -> tuple[str, ...]:
    """The addresses at which a process accepts the clients of `instance`."""
    return tuple(address for held, address in state.addresses if held == (instance.client_ports[0], pid))


def adopt_command(host: HostSpec, pid: int, state: HostState) -> str:
    """The command that adopts the server with this process ID, with the login that the host has now."""
    port = min((port for port, holder in state.listeners if holder == pid), default=6379)
    heard = [ip_address(address) for held, address in state.addresses if held == (port, pid)]
    # Loopback is the one address that a server in protected mode serves.
    best = min(heard, key=lambda ip: (ip.version, not ip.is_loopback), default=ip_address("127.0.0.1"))
    loopback = "127.0.0.1" if best.version == 4 else "::1"
    words = ["shardwright", "adopt", host_port(loopback if best.is_unspecified else str(best), port)]
    if host.connect != LOCAL:
        ssh, name = host.ssh, host.connect or host.address
        target = host_port(name, ssh.port) if ssh.port else name
        words += ["--ssh", f"{ssh.user}@{target}" if ssh.user else target]
        for flag, file in (
            ("--ssh-key", ssh.key),
            ("--ssh-known-hosts", ssh.known_hosts),
            ("--ssh-config", ssh.config),
        ):
            words += [flag, file] if file else []
    return shlex.join(words)


def _has_address(instance: Instance, pid: int, state: HostState) -> bool:
    wanted = ip_address(instance.endpoint.host)
    heard = map(ip_address, listening_addresses(instance, pid, state))
    return any(address == wanted or address.is_unspecified for address in heard)


def interrupted(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    """The instances whose old server has stopped, and whose data is not copied completely."""
    running = [old.instance for old in old_servers(blueprint, state)]
    begun = (i for i in blueprint.instances if i.endpoint.port in state.unfinished_takeovers)
    return tuple(instance for instance in begun if instance not in running)


def awaiting_takeover(blueprint: Blueprint, state: HostState) -> tuple[Instance, ...]:
    """The instances that must not start before they have the data of an old server."""
    return (*(old.instance for old in old_servers(blueprint, state)), *interrupted(blueprint, state))


def serving_process(instance: Instance, blueprint: Blueprint, state: HostState) -> ProcessState | None:
    """The process that serves for `instance`: ours, or an old server. None if there is none."""
    if is_running(instance, state, blueprint.manager):
        return state.process(server_process(instance, state, blueprint.manager))
    old = _old_server(instance, blueprint, state)
    return old.process if old is not None else None


def old_units(blueprint: Blueprint, state: HostState) -> frozenset[str]:
    """All names of the services that run old servers, or did before a takeover. A mask would block the way back."""
    running = (name for old in old_servers(blueprint, state) for name in old.unit_names)
    return frozenset((*running, *state.retired_units))
