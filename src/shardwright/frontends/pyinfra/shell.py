"""Runs a script on a host: one command, the script on stdin, with a time limit, as root if the spec says `sudo`.

Knows pyinfra's connectors, but not what the scripts do. Scripts never go into argv, which every user of the host can
read. shardwright calls sudo itself, because pyinfra's `_sudo` would prompt for a password in CI. It avoids pyinfra's
upload, which leaves a world-readable file with a predictable name in /tmp.
"""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import chain
from typing import IO, Any, NamedTuple

import gevent
from paramiko import ChannelException, SSHException
from pyinfra.api.command import StringCommand
from pyinfra.api.host import Host
from pyinfra.api.state import State
from pyinfra.connectors.util import CommandOutput

from shardwright.errors import ObservationError
from shardwright.frontends.pyinfra.connections import reconnect
from shardwright.model.script_output import Output
from shardwright.platforms.hosts import bootstrap
from shardwright.platforms.hosts.script_errors import require_run, subject
from shardwright.spec.model import HostSpec


class PyinfraShell:
    """`ports.Shell` over pyinfra's connections. Greenlets may use it for several hosts at once."""

    def __init__(self, state: State | None) -> None:
        """Uses the hosts of pyinfra's state that are connected when a script runs. None: there are no hosts."""
        self._state = state

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.read`.

        Error codes: ``connection-lost``, ``session-refused``, ``host-too-slow``, ``host-left-out``.
        """
        return self._run(host, bootstrap.READ, script, seconds)

    def change(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.change`. The error codes are those of `read`."""
        return self._run(host, bootstrap.CHANGE, f"{script}\n{bootstrap.COMPLETE}", seconds)

    def upload(self, host: HostSpec, script: str, parts: Iterable[bytes], *, seconds: float) -> Output:
        """See `ports.Upload`. The error codes are those of `read`."""
        first = bootstrap.boot_line(bootstrap.UPLOAD, "sudo" if _needs_sudo(host) else "plain", script).encode()
        connected, whole = self._connected(host), False
        with _limited(host, seconds) as limit, _here() if host.connect == "@local" else _there(connected) as program:
            for part in chain([first], parts):
                try:
                    program.stdin.write(part)
                except OSError:  # the script has ended, and says why
                    break
                limit.cancel()
                limit.start()
            else:
                whole = True
            with suppress(OSError):
                program.stdin.close()
            out, err = (stream.read().decode("utf-8", "replace") for stream in (program.stdout, program.stderr))
            return require_run(host, program.wait() == 0 and whole, out.splitlines(), err.splitlines())

    def _run(self, spec: HostSpec, boot: str, script: str, seconds: float) -> Output:
        host = self._connected(spec)
        with _limited(spec, seconds):
            ok, output = _send(host, bootstrap.script_input(boot, script, sudo=_needs_sudo(spec)))
        return require_run(spec, ok, output.stdout_lines, output.stderr_lines)

    def _connected(self, spec: HostSpec) -> Host:
        for host in self._state.inventory if self._state is not None else ():
            if host.data.get("shardwright_host") == spec.name and host.connected:
                return host
        text = f"{spec.name} is not part of this run (--limit)"
        raise ObservationError("host-left-out", text, hint="run it again without --limit")


def _needs_sudo(spec: HostSpec) -> bool:
    return spec.ssh.sudo and spec.connect != "@local"


@contextmanager
def _limited(spec: HostSpec, seconds: float) -> Iterator[gevent.Timeout]:
    """Limits the time of a block that talks to the host, and explains its errors."""
    late = ObservationError(
        "host-too-slow",
        f"{subject(spec)}: not finished after {seconds:g} s; the step may still finish there",
        hint="check the host's load and network, then run again: it skips what is already done",
    )
    try:
        with gevent.Timeout(seconds, late) as limit:
            yield limit
    except ChannelException as error:
        raise ObservationError(
            "session-refused",
            f"{subject(spec)}: sshd opens no session there, not even on a new connection ({error})",
            hint="set MaxSessions 10 in /etc/ssh/sshd_config, then: systemctl reload ssh",
        ) from error
    except (OSError, EOFError, SSHException) as error:
        raise ObservationError(
            "connection-lost",
            f"{subject(spec)}: the connection broke "
            f"({error or type(error).__name__}); the step may or may not have finished",
            hint="run again: it skips what is already done",
        ) from error


class _Program(NamedTuple):
    """`bootstrap.COMMAND`, while it runs. `wait` returns its exit code."""

    stdin: IO[bytes]
    stdout: IO[bytes]
    stderr: IO[bytes]
    wait: Callable[[], int]


@contextmanager
def _here() -> Iterator[_Program]:
    pipe = subprocess.PIPE
    process: Any = subprocess.Popen(["sh", "-c", bootstrap.COMMAND], stdin=pipe, stdout=pipe, stderr=pipe)
    try:
        yield _Program(process.stdin, process.stdout, process.stderr, process.wait)
    finally:
        process.kill()


@contextmanager
def _there(host: Host) -> Iterator[_Program]:
    connector: Any = host.connector
    try:
        stdin, stdout, stderr = connector.client.exec_command(bootstrap.COMMAND)
    except ChannelException:
        reconnect(host)
        stdin, stdout, stderr = connector.client.exec_command(bootstrap.COMMAND)
    with stdout.channel as channel:
        yield _Program(stdin, stdout, stderr, channel.recv_exit_status)


def _send(host: Host, text: str) -> tuple[bool, CommandOutput]:
    """Runs the script on the host. If sshd allows no second session on the connection, opens another connection."""
    # The command line already starts a plain sh, so no other shell is needed.
    command = StringCommand(bootstrap.COMMAND)
    try:
        return host.run_shell_command(command, _shell_executable=None, _stdin=text)
    except ChannelException:
        reconnect(host)
        return host.run_shell_command(command, _shell_executable=None, _stdin=text)
