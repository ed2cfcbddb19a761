"""Like `internals`, for the way in which pyinfra's ssh client finds and saves host keys."""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import wraps
from importlib import import_module
from typing import Any

from paramiko import Channel, PKey, SSHClient, Transport
from pyinfra.api import Host

from shardwright.frontends.pyinfra import internals
from shardwright.spec.model import Ssh

_CONFIG = "_pyinfra_ssh_config_file"
_FILE = "_pyinfra_ssh_known_hosts_file"
_STRICTNESS = "_pyinfra_ssh_strict_host_key_checking"
_OVERRIDES = "_pyinfra_ssh_paramiko_connect_kwargs"
_AGENT = "_pyinfra_ssh_forward_agent"
_HOST = "_shardwright_host"
_TO_HOST = ("run_shell_command", "put_file", "get_file", "rsync")
"""The methods of the connector by which an operation reaches a host."""


@dataclass(frozen=True, slots=True)
class PyinfraLogin:
    """A login to a host or jump host, as pyinfra understands its data and the ssh configuration.

    Attributes:
        name: what it looks up in the configuration.
        ssh: the user, the port, and the files that the data names.
        hostname: what it connects to.
        saved_as: its name for the host in known_hosts.
        alias: `HostKeyAlias`, which some versions use in place of that name; empty for none.
        files: the known_hosts files that it reads. It appends to the first.
        strictness: `StrictHostKeyChecking`.
        jumps: the hops of `ProxyJump`.
        has_secret: whether the login itself gives the host a password, or the use of the user's agent.
        host: pyinfra's host; None for a jump host.
    """

    name: str
    ssh: Ssh
    hostname: str
    saved_as: str
    alias: str
    files: tuple[str, ...]
    strictness: str
    jumps: tuple[str, ...]
    has_secret: bool
    host: Host | None

    @property
    def is_strict(self) -> bool:
        """Whether new hosts are refused."""
        return self.strictness == "yes"

    @property
    def saves_new(self) -> bool:
        """Whether the key of an accepted new host is saved."""
        return self.strictness in ("accept-new", "ask")


def _module() -> Any:
    return import_module("pyinfra.connectors.sshuserclient.client")


def watch_logins(
    before_key_exchange: Callable[[PyinfraLogin, SSHClient, Transport], None], before_command: Callable[[Host], None]
) -> None:
    """Call these for each later login, command and transfer. The clients then know no keys, so their policy sees each one.

    Raises:
        Unsupported: see there.
    """
    try:
        connector_class = import_module("pyinfra.connectors.ssh").SSHConnector
        client_class = _module().SSHClient
        connect, make_arguments = client_class.connect, connector_class.make_paramiko_kwargs
        methods = {name: getattr(connector_class, name) for name in _TO_HOST}
    except (ImportError, AttributeError) as error:
        raise internals.Unsupported("checks host keys") from error
    has_arguments = {_CONFIG, _FILE, _STRICTNESS, _OVERRIDES, _AGENT} <= inspect.signature(connect).parameters.keys()
    has_functions = {"get_ssh_config", "get_host_keys", "get_missing_host_key_policy"} <= vars(_module()).keys()
    if not (has_arguments and has_functions):
        raise internals.Unsupported("checks host keys")

    @wraps(make_arguments)
    def arguments_with_host(connector: Any) -> dict[str, Any]:
        return {**make_arguments(connector), _HOST: connector.host}

    @wraps(connect)
    def checked_connect(client: SSHClient, hostname: str, **arguments: Any) -> None:
        login = _login(hostname, arguments)
        overrides = arguments.get(_OVERRIDES) or {}
        new_transport = overrides.get("transport_factory") or Transport

        def checked_transport(stream: Any, **options: Any) -> Transport:
            transport = new_transport(stream, **options)
            before_key_exchange(login, client, transport)
            return transport

        arguments.pop(_HOST, None)
        arguments[_FILE] = os.devnull
        arguments[_OVERRIDES] = {**overrides, "transport_factory": checked_transport}
        connect(client, hostname, **arguments)

    def checked(method: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(method)
        def checked_method(connector: Any, *words: Any, **arguments: Any) -> Any:
            before_command(connector.host)
            return method(connector, *words, **arguments)

        return checked_method

    client_class.connect = checked_connect
    connector_class.make_paramiko_kwargs = arguments_with_host
    for name, method in methods.items():
        setattr(connector_class, name, checked(method))


def _login(name: str, arguments: Mapping[str, Any]) -> PyinfraLogin:
    """The login that the client's `connect` makes with these arguments."""
    given = {**arguments, **(arguments.get(_OVERRIDES) or {})}
    config = _module().get_ssh_config(given.get(_CONFIG))
    options = config.lookup(name) if config else {}
    hostname = options.get("hostname", name)
    port = given.get("port") or int(options.get("port", 22))  # that of a jump host may be the text "22"
    file = os.path.expanduser(given[_FILE]) if given.get(_FILE) else None
    configured_files = map(os.path.expanduser, options.get("userknownhostsfile", "~/.ssh/known_hosts").split())
    config_file = str(given[_CONFIG]) if config and given.get(_CONFIG) else None
    has_jumps = "proxyjump" in options and "sock" not in given
    forwards_agent = options.get("forwardagent") == "yes" if given.get(_AGENT) is None else given[_AGENT]
    return PyinfraLogin(
        name=name,
        ssh=Ssh(user=given.get("username"), port=int(port), known_hosts=file, config=config_file),
        hostname=hostname,
        saved_as=hostname if port == 22 else f"[{hostname}]:{port}",
        alias=options.get("hostkeyalias", ""),
        files=(file,) if file else tuple(configured_files),
        strictness=given.get(_STRICTNESS) or options.get("stricthostkeychecking", "ask"),
        jumps=tuple(options["proxyjump"].split(",")) if has_jumps else (),
        has_secret=bool(given.get("password") or forwards_agent),
        host=given.get(_HOST),
    )


def transport_of(host: Host) -> Transport | None:
    """The connection of the last login by ssh, even if that has failed."""
    client = internals.ssh_client(host) if internals.is_ssh(host) else None
    return client.get_transport() if client else None


def shown_keys(host: Host) -> list[tuple[PyinfraLogin, PKey]]:
    """The keys of the last login: that of the host, and then those of its jump hosts."""
    connector: Any = host.connector
    arguments = connector.make_paramiko_kwargs()
    login = _login(arguments["hostname"], arguments)
    transport: Any = transport_of(host)
    route = [(login, transport)]
    for hop in reversed(login.jumps):
        if not isinstance(transport.sock, Channel):  # a ProxyCommand comes first
            break
        transport = transport.sock.get_transport()
        name, hop_arguments = _module().SSHClient.derive_shorthand(_module().get_ssh_config(arguments[_CONFIG]), hop)
        route.append((_login(name, {**hop_arguments, _CONFIG: arguments[_CONFIG]}), transport))
    keys = []
    for login, transport in route:
        # The user may have answered no. Then pyinfra has saved nothing, and has not tried to log in.
        if login.strictness == "ask" and transport.auth_handler is None:
            continue
        # With Kerberos, the host has proved itself without a key.
        if transport.initial_kex_done and not getattr(transport, "gss_kex_used", False):
            keys.append((login, transport.host_key))
    return keys


def _keys_before(login: PyinfraLogin) -> Any:
    """What pyinfra has found in the files. It reads them once, before it appends to them."""
    return _module().get_host_keys(login.files)


def new_names(login: PyinfraLogin) -> list[str]:
    """The names of the host under which pyinfra may have appended its key: those for which it had found none."""
    if not login.saves_new:
        return []
    names = [name for name in (login.saved_as, login.alias) if name and _keys_before(login).lookup(name) is None]
    if not names or login.saved_as in names:
        return names
    # The alias's line may be the user's, below one at which pyinfra stops reading. Then a second read misses it, too.
    keys_now = _module().get_host_keys((*login.files, os.devnull))
    return names if keys_now.lookup(login.alias) else []


def has_refused(login: PyinfraLogin, key: PKey) -> bool:
    """Whether pyinfra has ended the login because of this key."""
    known = _keys_before(login).lookup(login.saved_as)
    if known is None:
        return login.is_strict
    return bool(known.get(key.get_name()) != key)


def announce_new_key(login: PyinfraLogin, client: SSHClient, key: PKey) -> None:
    """Let pyinfra warn or ask about a new host. A client of `watch_logins` saves nothing."""
    _module().get_missing_host_key_policy(login.strictness).missing_host_key(client, login.saved_as, key)


def replace_connection(host: Host) -> None:
    """Log in again, and close the earlier connection. Raises `PyinfraError` if the login fails."""
    earlier = internals.ssh_client(host)
    internals.log_in_again(host)
    host.connector.disconnect()  # it only forgets the sftp session
    earlier.close()
