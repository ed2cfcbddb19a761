"""`Connections` over pyinfra's logins, and the host data with which pyinfra logs in as the other verbs do.

Scripts run in sessions of pyinfra's ssh connection, but not through its `_sudo`, `_env` and upload: these put passwords
into command lines that every user of the host can read, and files into /tmp.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from paramiko import Transport
from pyinfra.api.command import StringCommand
from pyinfra.api.exceptions import PyinfraError
from pyinfra.api.host import Host

from shardwright.app.hosts.hosts_over_ssh import keep_alive, login_data
from shardwright.errors import ObservationError, about
from shardwright.frontends.pyinfra import internals
from shardwright.frontends.pyinfra.host_keys import check_host_keys, refuse_wrong_keys
from shardwright.model.endpoint import Endpoint
from shardwright.model.secret import Secret
from shardwright.platforms.hosts.bootstrap import COMMAND
from shardwright.platforms.hosts.control.connections import Finished, Root, Stream
from shardwright.platforms.hosts.control.programs import in_background
from shardwright.platforms.hosts.control.ssh_connections import SshConnections
from shardwright.platforms.hosts.login_errors import failed_login
from shardwright.platforms.hosts.script_errors import subject
from shardwright.spec.model import HostSpec


def ssh_data(host: HostSpec) -> dict[str, Any]:
    """The host data for pyinfra's ssh connector; empty for ``@local``.

    Raises:
        ObservationError: the ssh configuration can't be read.
    """
    if host.connect == "@local":
        return {}
    check_host_keys()
    return login_data(host)


class PyinfraConnections(SshConnections):
    """Uses pyinfra's connection to a host, and opens it if pyinfra has not. `close` leaves it open.

    Args:
        hosts: pyinfra's hosts, by their names in the spec. Other hosts get a login of their own.
        arguments: the global arguments of each host, by the same names: `_sudo`, `_sudo_password` and `_env`. Without
            `_sudo`, the spec decides.
    """

    def __init__(self, hosts: Mapping[str, Host], arguments: Mapping[str, Mapping[str, Any]]) -> None:
        super().__init__()
        check_host_keys()
        self._hosts, self._arguments = hosts, arguments
        self._replaced: list[object] = []
        """Clients whose connections are still in use, though their connectors have newer ones."""

    def run(self, host: HostSpec, stdin: Iterable[bytes], seconds: float) -> Finished:
        """See `Connections.run`. Other connectors than ssh and ``@local`` take a script, but no file."""
        if not self._has_other_connector(host):
            return super().run(host, stdin, seconds)
        if not isinstance(stdin, Sequence):
            raise self._unsupported(host, "stream a file")
        script = b"".join(stdin)
        target = self._hosts[host.name]
        try:
            with self._guard(host):
                target.connect(show_errors=False, raise_exceptions=True)
        except PyinfraError as error:
            raise failed_login(host, error) from error
        command = in_background(lambda: target.run_shell_command(StringCommand(COMMAND), _stdin=script.decode()))
        ok, output = command.result(seconds)
        return Finished(int(not ok), output.stdout, output.stderr)

    def stream(self, host: HostSpec, seconds: float) -> Stream:
        """See `Connections.stream`."""
        if self._has_other_connector(host):
            raise self._unsupported(host, "keep a session open")
        return super().stream(host, seconds)

    def forward(self, host: HostSpec, endpoint: Endpoint, seconds: float) -> socket.socket:
        """See `Connections.forward`."""
        if self._has_other_connector(host):
            raise ConnectionError(self._unsupported(host, "forward connections (transport: ssh)").message)
        return super().forward(host, endpoint, seconds)

    def reset(self, host: HostSpec) -> None:
        """See `Connections.reset`."""
        super().reset(host)
        target = self._hosts.get(host.name)
        if target is not None and internals.is_ssh(target):
            internals.forget_sessions(target)

    def _root(self, host: HostSpec) -> Root:
        arguments = self._arguments.get(host.name, {})
        variables = {str(name): _text(value) for name, value in (arguments.get("_env") or {}).items()}
        sudo = arguments.get("_sudo")
        if not (super()._root(host).sudo if sudo is None else sudo):
            return Root(variables=variables)
        password = arguments.get("_sudo_password")
        if target := self._hosts.get(host.name):
            prompted = internals.typed_sudo_password(target)
            password = password or target.state.config.SUDO_PASSWORD or prompted
        return Root(True, Secret(_text(password)) if password else host.ssh.sudo_password, variables)

    def _is_local(self, host: HostSpec) -> bool:
        if host.name not in self._hosts:
            return super()._is_local(host)
        return internals.is_local(self._hosts[host.name])

    def _existing(self, host: HostSpec) -> Transport | None:
        if host.name not in self._hosts:
            return super()._existing(host)
        target = self._hosts[host.name]
        transport: Transport | None = internals.ssh_client(target).get_transport() if target.connected else None
        if transport is None or not transport.is_authenticated():
            return None
        if transport is not self._current.get(host.name):
            refuse_wrong_keys(target.state, {host: target})  # a host outside of --limit gets its login only now
            keep_alive(transport)
            self._current[host.name] = transport
        return transport

    def _log_in(self, host: HostSpec) -> Transport:
        if host.name not in self._hosts:
            return super()._log_in(host)
        target = self._hosts[host.name]
        try:
            if target.connected:
                self._replaced.append(internals.ssh_client(target))
                internals.log_in_again(target)
            else:
                target.connect(show_errors=False, raise_exceptions=True)
        except PyinfraError as error:
            raise ConnectionError(str(error)) from error
        transport = self._existing(host)
        if transport is None:
            raise ConnectionError("the connection closed after the login")
        return transport

    def _has_other_connector(self, host: HostSpec) -> bool:
        target = self._hosts.get(host.name)
        return target is not None and not internals.is_ssh(target) and not internals.is_local(target)

    def _unsupported(self, host: HostSpec, action: str) -> ObservationError:
        connector = type(self._hosts[host.name].connector).__name__
        text = about(subject(host), f"pyinfra's {connector} can't {action}")
        return ObservationError("connector-unsupported", text, hint="reach this host by ssh, or as @local")


def _text(value: Any) -> str:
    """The text of an argument, which may be pyinfra's `HiddenValue`."""
    return str(value.unmask() if hasattr(value, "unmask") else value)
