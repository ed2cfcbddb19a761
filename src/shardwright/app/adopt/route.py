"""`Route`: how `adopt` reaches servers, from this machine or from a host that it logs in to.

All connections start on that one machine. So addresses mean what they mean there, and loopback is that machine.
"""

from __future__ import annotations

import os
import re
import shlex
import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from ipaddress import ip_address

from shardwright.app.adopt.details import Details
from shardwright.errors import ObservationError, Problem, SpecError
from shardwright.model.endpoint import Endpoint
from shardwright.model.seat import Seat
from shardwright.platforms.hosts.control.host_shell import HostShell
from shardwright.platforms.hosts.control.ssh_connections import SshConnections
from shardwright.platforms.hosts.login_errors import LOGIN_FIELDS
from shardwright.spec.model import ClusterSpec, HostSpec, Ssh, Transport
from shardwright.spec.values.jump_host import hops
from shardwright.spec.values.names import LOCAL

SECONDS = 30.0
_OWNER = re.compile(r"owner (\S+:\S+)")
_MODE = re.compile(r"mode ([0-7]{1,3})")


@dataclass(frozen=True, slots=True)
class SshLogin:
    """The options of the command line: ``[USER@]HOST[:PORT]``, and the files for that login."""

    target: str
    key: str | None = None
    known_hosts: str | None = None
    config: str | None = None


@dataclass(frozen=True, slots=True)
class Route:
    """The machine from which connections start. `target` is what the user calls it; empty for this machine."""

    connections: SshConnections
    machine: HostSpec
    target: str = ""

    def connect(self, _: Seat, endpoint: Endpoint, timeout: float) -> socket.socket:
        """See `Connect`."""
        return self.connections.forward(self.machine, endpoint, timeout)

    def owners(self, details: Details) -> set[str]:
        """``USER:GROUP`` of the servers on that machine, as far as a login without sudo sees them."""
        pids = " ".join(str(server.pid) for server in details.values() if server.is_near)
        if not pids:
            return set()
        # Behind a tunnel or in a container, the number belongs to another process here, or to none.
        script = f"""for pid in {pids}; do
  if grep -qsE 'redis|valkey' "/proc/$pid/cmdline"; then stat -c 'owner %U:%G' "/proc/$pid"; fi
done"""
        return self._read(script, _OWNER)

    def socket_modes(self, details: Details) -> set[str]:
        """The modes of the Unix sockets on that machine. Without `unixsocketperm`, a server does not know its own."""
        calls = []
        for server in details.values():
            path = server.config.get("unixsocket", "")
            if server.is_near and path.startswith("/"):
                calls.append(shlex.join(("socket_mode", str(server.pid), path)))
        if not calls:
            return set()
        # The socket's directory may be closed to this login, but everybody can read the umask of a process.
        function = r"""socket_mode() {
  grep -qsE 'redis|valkey' "/proc/$1/cmdline" || return 0
  [ -S "$2" ] && stat -L -c 'mode %a' "$2" && return 0
  mask=$(awk '$1 == "Umask:" { print $2 }' "/proc/$1/status")
  [ -z "$mask" ] || printf 'mode %o\n' $((0777 & ~mask))
}"""
        return self._read("\n".join((function, *calls)), _MODE)

    def _read(self, script: str, answer: re.Pattern[str]) -> set[str]:
        unprivileged = replace(self.machine, ssh=replace(self.machine.ssh, sudo=False))
        try:
            output = HostShell(self.connections).read(unprivileged, script, seconds=SECONDS)
        except ObservationError:  # a login may be allowed to forward only
            return set()
        return {match[1] for match in map(answer.fullmatch, output.lines) if match}

    def in_spec(self, spec: ClusterSpec, details: Details) -> ClusterSpec:
        """Return `spec` with the logins that let later commands reach the same servers."""
        if not self.target:
            return spec
        near = {server.own_address for server in details.values() if server.is_near}
        members = [host for host in spec.hosts if host.address in near or ip_address(host.address).is_loopback]
        # Only a machine without servers becomes a jump host: the loss of a member must not cut off the others.
        login = self.machine.ssh if members else replace(self.machine.ssh, port=None, jump=self.target)
        hosts = []
        for host in spec.hosts:
            hosts.append(replace(host, ssh=login, connect=self.machine.connect if host in members else ""))
        return replace(spec, hosts=tuple(hosts), transport=Transport.SSH)


@contextmanager
def open_route(login: SshLogin | None) -> Iterator[Route]:
    """Provide the route through this login; with None, from this machine.

    Raises:
        SpecError: ``adopt-address``.
        ObservationError: the login has failed.
    """
    with closing(SshConnections()) as connections:
        if login is None:
            yield Route(connections, HostSpec("local", "127.0.0.1", (), connect=LOCAL))
            return
        machine = _machine(login)
        try:
            connections.require_login(machine)
        except ObservationError as error:
            error.reword(lambda text: text.replace(LOGIN_FIELDS, "--ssh USER@HOST and --ssh-key"))
            raise
        yield Route(connections, machine, login.target)


def _machine(login: SshLogin) -> HostSpec:
    # In cluster.yml, relative paths would start at its directory.
    key, known_hosts, config = (path and os.path.abspath(path) for path in (login.key, login.known_hosts, login.config))
    try:
        ((name, ssh),) = hops(login.target, Ssh(key=key, known_hosts=known_hosts, config=config))
    except ValueError as error:
        hint = "for example  deploy@web-1;  name jump hosts in your ssh configuration"
        problem = Problem("adopt-address", "ssh", ascii(login.target)[:80], "[USER@]HOST[:PORT]", hint)
        raise SpecError([problem], file="command line") from error
    return HostSpec(name, name, (), connect=name, ssh=ssh)
