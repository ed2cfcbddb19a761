"""The ssh login: paramiko, set up to behave as the ssh program does.

`log_in` is for verbs that run without pyinfra, and for jump hosts. `login_data` gives the same arguments to pyinfra's
connector, as host data: a configuration for just this host, and our route to it. That avoids
these faults of pyinfra 3.10 and paramiko:

- `ProxyJump none` names a host, and `ProxyCommand none` crashes.
- An unknown jump host is a question on the terminal. Its `Port 22`, and its own proxy, are misread.
- A `ProxyCommand` runs without a shell. If it fails, its message is lost, and the client spins until its time limit.
- Only the first `IdentityFile` is tried. `IdentitiesOnly` is ignored.
- Parallel logins reset each other's `IdentityAgent`.
"""

from __future__ import annotations

import atexit
import getpass
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any, NamedTuple

import paramiko
from paramiko.agent import AgentSSH
from paramiko.pkey import UnknownKeyType

from shardwright.adapters import ssh_config
from shardwright.adapters.host_keys import HostKeys
from shardwright.adapters.ssh import keep_alive
from shardwright.adapters.ssh_config import Login, Options
from shardwright.model.host_key import KeyRejected
from shardwright.model.input_limits import KEY_BYTES
from shardwright.spec.local_files.file_access import is_readable_file
from shardwright.spec.local_files.regular_files import read_regular
from shardwright.spec.local_files.ssh_key import has_passphrase
from shardwright.spec.model import HostSpec, Ssh
from shardwright.spec.values.jump_host import hops, jump_hosts, through

CONNECT_SECONDS = 15
"""Limit for each step of a login: TCP, the server's greeting, authentication."""
RETRIES = 2
"""How often pyinfra repeats a connection that has failed."""
MOST_HOPS = 8
_JUMP_LOGINS = threading.BoundedSemaphore(8)
"""By default, sshd drops connections while ten others have not logged in yet (`MaxStartups`)."""
_JUMP_FAILURES: dict[tuple[_Target, ...], tuple[float, OSError]] = {}
_WRITTEN: dict[str, Login] = {}
"""The login behind each configuration that `login_data` has written."""


@dataclass(frozen=True, slots=True)
class _Target:
    """A host or jump host. `route` has the jump hosts before it; None: the ssh configuration decides."""

    name: str
    ssh: Ssh
    route: tuple[_Target, ...] | None = None
    depth: int = 0
    configured: bool = False
    """Whether it is a jump host of the ssh configuration, which then may accept its new key."""


def login_data(host: HostSpec) -> dict[str, Any]:
    """The host data for pyinfra's ssh connector. Its files are deleted when the process ends.

    Raises:
        OSError: the ssh configuration can't be read.
    """
    target = _target(host)
    login = _resolve(target)
    data = _data(target, login, Path(tempfile.mkdtemp(dir=_lasting_directory())))
    proxy = shlex.join(through(host, "[%h]:%p")) if host.ssh.jump else ssh_config.proxy_command(login, host.ssh.config)
    if proxy:
        # For pyinfra's rsync operation, which runs the ssh program. pyinfra's own client skips this block.
        with open(data["ssh_config_file"], "a", encoding="utf-8") as file:
            file.write(f"Match final canonical\nProxyCommand {proxy}\n")
    key = host.ssh.key if host.ssh.key in _key_files(login) else None
    given = {"ssh_user": host.ssh.user, "ssh_port": host.ssh.port, "ssh_key": key, "ssh_connect_retries": RETRIES}
    return data | {name: value for name, value in given.items() if value}


def log_in(host: HostSpec) -> paramiko.Transport:
    """Open a connection to the host.

    Raises:
        OSError: the host can't be reached, has the wrong key, or refuses the login.
    """
    return _connect(_target(host))


def login_to(name: str, ssh: Ssh) -> Login:
    """What ssh would do for a host of pyinfra, whose data may come from `login_data`.

    Raises:
        OSError: the ssh configuration can't be read.
    """
    login = _WRITTEN.get(ssh.config or "")
    if login is None:
        return _resolve(_Target(name, ssh))
    # pyinfra's command line can override our data.
    if ssh.known_hosts and ssh.known_hosts != login.known_hosts[0]:
        return replace(login, known_hosts=(ssh.known_hosts,))
    return login


def _target(host: HostSpec) -> _Target:
    route = tuple(_Target(name, ssh, depth=1) for name, ssh in jump_hosts(host)) if host.ssh.jump else None
    return _Target(host.connect or host.address, host.ssh, route)


def _resolve(target: _Target) -> Login:
    return ssh_config.resolve(target.name, target.ssh, parsed_config)


def parsed_config(file: str, name: str) -> Options:
    """The options of an ssh configuration for a name, as paramiko reads them."""
    try:
        options = paramiko.SSHConfig.from_text("\n".join(ssh_config.lines_of(Path(file)))).lookup(name)
    except (paramiko.SSHException, OSError, ValueError, ImportError) as error:
        raise ConnectionError(f"{file}: {error}") from error
    return {option: value if isinstance(value, list) else [value or "none"] for option, value in options.items()}


def _connect(target: _Target) -> paramiko.Transport:
    login, client = _resolve(target), paramiko.SSHClient()
    keys = HostKeys(login)
    client.set_missing_host_key_policy(_Check(keys, accepts_new=_accepts_new(target, login)))
    arguments = {"timeout": CONNECT_SECONDS, **_client_arguments(target, login), "auth_strategy": _KeyLogin(login)}
    new_transport = arguments.pop("transport_factory", paramiko.Transport)

    def asking_transport(stream: Any, **options: Any) -> paramiko.Transport:
        transport: paramiko.Transport = new_transport(stream, **options)
        keys.ask_for_known_types(transport)
        return transport

    arguments["transport_factory"] = asking_transport
    with ExitStack() as on_failure:
        on_failure.callback(client.close)
        try:
            client.connect(login.hostname, login.port, **arguments)
        except socket.gaierror as error:
            raise ConnectionError(f"{login.hostname}: {error.strerror}") from error
        except (paramiko.SSHException, EOFError) as error:
            raise ConnectionError(str(error) or "the host has closed the connection") from error
        on_failure.pop_all()
    transport = client.get_transport()
    assert transport is not None
    keep_alive(transport)
    return transport


class _Check(paramiko.MissingHostKeyPolicy):
    """Judges each key, since the client knows none."""

    def __init__(self, keys: HostKeys, *, accepts_new: bool) -> None:
        self._keys, self._accepts_new = keys, accepts_new

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:  # noqa: ARG002
        if self._keys.knows(key):
            return
        if not self._accepts_new:
            raise self._keys.unknown(key)
        self._keys.save(key)


def _accepts_new(target: _Target, login: Login) -> bool:
    return not target.ssh.strict_host_key or (target.configured and login.accepts_new)


def _data(target: _Target, login: Login, directory: Path) -> dict[str, Any]:
    """The host data that points pyinfra to our configuration, which is written into `directory`."""
    options = {"HostName": login.hostname, "Port": login.port, "User": login.user}
    options |= {"IdentityFile": next(iter(_key_files(login)), None), "CertificateFile": login.certificate}
    # For pyinfra's rsync operation, which gives the ssh program only one known_hosts file.
    all_files = '" "'.join((*login.known_hosts, *login.system_known_hosts))
    options |= {"GlobalKnownHostsFile": all_files, "HostKeyAlias": login.key_alias}
    config = directory / "config"
    config.write_text("".join(f'{name} "{value}"\n' for name, value in options.items() if value), encoding="utf-8")
    _WRITTEN[str(config)] = login
    return {
        "ssh_hostname": login.name,
        "ssh_config_file": str(config),
        "ssh_known_hosts_file": login.known_hosts[0],
        "ssh_strict_host_key_checking": "accept-new" if _accepts_new(target, login) else "yes",
        "ssh_paramiko_connect_kwargs": _client_arguments(target, login),
    }


def _client_arguments(target: _Target, login: Login) -> dict[str, Any]:
    """The arguments for paramiko's `connect`."""
    keys = _key_files(login)
    arguments: dict[str, Any] = {
        "key_filename": keys[1:],
        "look_for_keys": not login.keys,
        "allow_agent": login.agent is None and not (login.only_keys and keys),
        "banner_timeout": login.seconds or CONNECT_SECONDS,
        "auth_timeout": CONNECT_SECONDS,
        "channel_timeout": 2 * CONNECT_SECONDS,
    }
    if login.seconds:
        arguments["timeout"] = login.seconds
    if login.agent or (login.only_keys and len(keys) < len(login.keys)):
        arguments["auth_strategy"] = _KeyLogin(login)
    if route := _route(target, login):

        def transport(_: object, **options: Any) -> paramiko.Transport:
            return _RoutedTransport(route, **options)

        arguments |= {"sock": True, "transport_factory": transport}  # a new route for each of pyinfra's connections
    return arguments


def _key_files(login: Login) -> list[str]:
    """The keys that work without an agent. pyinfra would ask for the passphrase of the others."""
    return [key for key in login.keys if not key.endswith(".pub") and not has_passphrase(key)]


@cache
def _lasting_directory() -> str:
    directory, owner = tempfile.mkdtemp(prefix="shardwright-ssh-"), os.getpid()

    @atexit.register
    def delete() -> None:
        if os.getpid() == owner:
            shutil.rmtree(directory, ignore_errors=True)

    return directory


class _KeyLogin:
    """paramiko's `auth_strategy` for key files and agents. paramiko's own can't choose the agent or its keys."""

    def __init__(self, login: Login) -> None:
        self._login = login

    def to_json(self) -> str:
        """For pyinfra's `debug-inventory`."""
        return "ssh agent"

    def authenticate(self, transport: paramiko.Transport) -> None:
        user = self._login.user or getpass.getuser()
        with socket.socket(socket.AF_UNIX) as stream:
            for tried, key in enumerate(self._keys(stream)):
                # paramiko only logs the words with which sshd ends a login at its `MaxAuthTries`.
                if tried > 1 and not transport.is_active():
                    raise paramiko.AuthenticationException(f"Too many authentication failures, after {tried} keys.")
                with suppress(paramiko.SSHException):
                    transport.auth_publickey(user, key)
                if transport.is_authenticated():
                    return
        raise paramiko.AuthenticationException("Authentication failed.")

    def _keys(self, stream: socket.socket) -> Iterator[paramiko.PKey]:
        """In the order of ssh, since a host allows only a few tries: default files come last."""
        if self._login.keys:
            yield from self._files()
        for key in self._agent_keys(stream):
            # paramiko fails on a hardware key without this attribute (paramiko#2462).
            key.public_blob = getattr(key, "public_blob", None)
            yield key
        if not self._login.keys:
            yield from self._files()

    def _files(self) -> Iterator[paramiko.PKey]:
        defaults = (os.path.expanduser(f"~/.ssh/id_{kind}") for kind in ("rsa", "ecdsa", "ed25519"))
        for file in _key_files(self._login) if self._login.keys else defaults:
            # TypeError: the key has a passphrase.
            with suppress(paramiko.SSHException, UnknownKeyType, OSError, TypeError, ValueError):
                key = paramiko.PKey.from_path(file)
                if os.path.isfile(self._login.certificate):
                    with suppress(ValueError):  # it belongs to another key
                        key.load_certificate(self._login.certificate)
                yield key

    def _agent_keys(self, stream: socket.socket) -> Sequence[paramiko.PKey]:
        login = self._login
        # With `IdentitiesOnly`, the agent is needed only for a named key that we can't read.
        if login.only_keys and login.keys and len(_key_files(login)) == len(login.keys):
            return ()
        agent: Any = AgentSSH()
        stream.settimeout(4 * CONNECT_SECONDS)  # the agent may ask its user
        try:
            stream.connect(os.environ.get("SSH_AUTH_SOCK", "") if login.agent is None else login.agent)
            agent._connect(stream)
            keys: Sequence[paramiko.PKey] = agent.get_keys()
        except OSError, paramiko.SSHException:
            return ()
        files = [Path(f"{key.removesuffix('.pub')}.pub") for key in login.keys]
        if not login.only_keys or not files or not all(is_readable_file(file) for file in files):
            return keys
        named = [word for file in files for word in _public_key_words(file)]
        return [key for key in keys if key.get_base64() in named or "-cert-" in key.get_name()]


def _public_key_words(file: Path) -> list[str]:
    try:
        return read_regular(file, KEY_BYTES)[0].decode(errors="replace").split()
    except OSError:  # so it is no key
        return []


class _Route(NamedTuple):
    """A stream to a host's sshd. `close` ends what carries it; `complaint` says why it has failed, if that is known."""

    stream: Any
    close: Callable[[], object]
    complaint: Callable[[], str] = str


class _RoutedTransport(paramiko.Transport):
    """A connection that ends its route when it ends, and quotes the route if it can't start."""

    def __init__(self, open_route: Callable[[], _Route], **options: Any) -> None:
        self._route = open_route()
        super().__init__(self._route.stream, **options)

    def start_client(self, event: threading.Event | None = None, timeout: float | None = None) -> None:
        try:
            super().start_client(event, timeout)
            self.get_remote_server_key()  # `start_client` returns silently at its limit
        except (paramiko.SSHException, EOFError, OSError) as error:
            self.close()
            raise ConnectionError(self._route.complaint() or str(error)) from None

    def close(self) -> None:
        super().close()
        self._route.close()


def _route(target: _Target, login: Login) -> Callable[[], _Route] | None:
    """The function that opens the route to the host; None for plain TCP."""
    if target.route is not None:
        return partial(_through_jump_hosts, target.route, login) if target.route else None
    if login.proxy_command:
        return partial(_through_command, login.proxy_command)
    if not login.proxy_jump:
        return None
    if target.depth >= MOST_HOPS:
        raise ConnectionError(f"ProxyJump of {login.name} leads in a circle; give the jump host: ProxyJump none")
    try:
        route = hops(login.proxy_jump, Ssh(config=target.ssh.config, strict_host_key=target.ssh.strict_host_key))
    except ValueError as error:
        raise ConnectionError(f"ProxyJump of {login.name}: {error}") from error
    jumps = tuple(_Target(name, ssh, depth=target.depth + 1, configured=True) for name, ssh in route)
    if jumps[0].name == target.name and len(jumps) == 1 and target.depth:  # `Host *` also matches the jump host
        return None
    return partial(_through_jump_hosts, jumps, login)


class _JumpFailed(ConnectionError):
    """The login to a jump host has failed."""


def _through_jump_hosts(route: tuple[_Target, ...], login: Login) -> _Route:
    """Log in to the last jump host through the others. As in ssh, the first one may have a proxy of its own."""
    *earlier, last = route
    nearer = tuple(replace(hop, depth=hop.depth + 1) for hop in earlier)
    with _turn(route):
        try:
            jump = _connect(replace(last, route=nearer or None))
        except _JumpFailed:  # an earlier jump host has failed, and the error names it
            raise
        except KeyRejected as error:
            error.jump = error.jump or last.name
            raise
        except OSError as error:
            raise _JumpFailed(f"jump host {last.name}: {error}") from None
    try:
        address = login.hostname, login.port
        channel = jump.open_channel("direct-tcpip", address, ("127.0.0.1", 0), timeout=login.seconds or CONNECT_SECONDS)
    except (paramiko.SSHException, EOFError) as error:
        jump.close()
        reason = getattr(error, "text", error)
        raise ConnectionError(f"{last.name} does not connect to {login.hostname} port {login.port}: {reason}") from None
    return _Route(channel, jump.close)


@contextmanager
def _turn(route: tuple[_Target, ...]) -> Iterator[None]:
    """Limits the parallel logins to jump hosts. If one fails, those that wait for the same route fail with it."""
    if route[-1].depth > 1:
        yield
        return
    since = time.monotonic()
    with _JUMP_LOGINS:
        failed, failure = _JUMP_FAILURES.get(route, (0.0, None))
        if failure is not None and failed > since:
            raise failure
        try:
            yield
        except OSError as error:
            _JUMP_FAILURES[route] = time.monotonic(), error
            raise


def _through_command(command: str) -> _Route:
    ours, theirs = socket.socketpair()
    with theirs:
        end = theirs.fileno()
        os.set_blocking(end, True)  # gevent makes sockets non-blocking, and the process inherits that
        words = [os.environ.get("SHELL") or "sh", "-c", f"exec {command}"]
        process: Any = subprocess.Popen(words, stdin=end, stdout=end, stderr=subprocess.PIPE)
    lines: list[bytes] = []

    def watch() -> None:
        with process.stderr:
            for line in process.stderr:
                lines[:] = [*lines[-4:], line]
        process.wait()

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()

    def close() -> None:
        ours.close()
        with suppress(OSError):
            process.terminate()

    def complaint() -> str:
        watcher.join(1)
        return f"ProxyCommand: {b''.join(lines).decode(errors='replace').strip() or 'no ssh server answers through it'}"

    return _Route(ours, close, complaint)
