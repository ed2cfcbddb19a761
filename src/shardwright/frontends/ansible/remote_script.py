"""Runs a script on a host over Ansible's connection: the script on stdin, with a time limit.

Imports no Ansible, and does not know what the scripts do. Ansible's `become` gives root rights, so users keep their own
methods and passwords for that. `ssh.sudo` of cluster.yml only sets its default in the inventory.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from types import FrameType
from typing import Protocol

from shardwright.errors import ObservationError
from shardwright.model.script_output import Output
from shardwright.platforms.hosts import bootstrap
from shardwright.platforms.hosts.login_errors import login_error, quoted
from shardwright.platforms.hosts.script_errors import require_run, subject, sudo_rule
from shardwright.spec.model import HostSpec


class Run(Protocol):
    """Runs a command line on the host with `stdin`; returns exit code, stdout and stderr.

    Raises `NoConnection`, with the message of ssh or Ansible, if the command can't be started.
    """

    def __call__(self, command: str, stdin: bytes) -> tuple[int, str, str]:
        """Runs the command and waits for it."""
        ...


class NoConnection(Exception):
    """The host can't be reached or refuses the login. The text is the message of Ansible or ssh."""


class _Late(Exception):
    """The time limit has passed."""


@dataclass(frozen=True, slots=True)
class Remote:
    """`ports.Shell` of a task on one host, over Ansible's connection."""

    run: Run

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.read`."""
        return self._send(host, bootstrap.READ, script, seconds)

    def change(self, host: HostSpec, script: str, *, seconds: float, attachment: bytes = b"") -> Output:
        """See `ports.Shell.change`."""
        return self._send(host, bootstrap.CHANGE, f"{script}\n{attachment.decode()}{bootstrap.COMPLETE}", seconds)

    def _send(self, host: HostSpec, boot: str, script: str, deadline: float) -> Output:
        text = bootstrap.script_input(boot, script, sudo=False)
        try:
            with _limit(deadline):
                code, out, errors = self.run(bootstrap.COMMAND, text.encode())
        except NoConnection as error:
            raise refused(host, str(error)) from None
        except _Late:
            raise ObservationError(
                "host-too-slow",
                f"{subject(host)}: not finished after {deadline:g} s; the step may still finish there",
                hint="check the host's load and network, then run again: it skips what is already done",
            ) from None
        return require_run(host, code == 0, out.splitlines(), errors.splitlines())


@contextmanager
def _limit(seconds: float) -> Iterator[None]:
    """Raises `_Late` in the body after `seconds`, by a signal: Ansible runs each task in its own process."""

    def late(number: int, frame: FrameType | None) -> None:  # noqa: ARG001 - a handler's arguments
        raise _Late

    before: Callable[[int, FrameType | None], object] | int | None = signal.signal(signal.SIGALRM, late)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def refused(host: HostSpec, words: str) -> ObservationError:
    """The error for a host that can't be reached or refuses the login, from the message of ssh or Ansible."""
    if "sudo password" in words:
        user, said = host.ssh.user or "the user", quoted(words)
        hint = f"give --ask-become-pass, or {sudo_rule(host.ssh.user or 'USER', said)}"
        text = f"{subject(host)}: {user} may not use sudo without a password ({said})"
        return ObservationError("sudo-refused", text, hint=hint)
    return login_error(host, words, login="ansible_user and its key (with our inventory: ssh.user, ssh.key)")
