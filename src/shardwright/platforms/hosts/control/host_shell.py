"""`HostShell`: runs scripts on hosts over ssh, or on this machine for ``@local``. Uses sudo if the spec says so."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

from shardwright.errors import ObservationError
from shardwright.model.script_output import Output
from shardwright.platforms.hosts.bootstrap import CHANGE, COMMAND, COMPLETE, READ, script_input
from shardwright.platforms.hosts.login_errors import login_error
from shardwright.platforms.hosts.script_errors import require_run
from shardwright.spec.model import HostSpec

if TYPE_CHECKING:
    from shardwright.adapters.ssh import SshTunnels


class HostShell:
    """`ports.Shell` over the connections of `tunnels`, which is None if all hosts are ``@local``."""

    def __init__(self, tunnels: SshTunnels | None) -> None:
        self._tunnels = tunnels

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.read`."""
        return self._run(host, READ, script, seconds)

    def change(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.change`."""
        return self._run(host, CHANGE, f"{script}\n{COMPLETE}", seconds)

    def _run(self, host: HostSpec, boot: str, script: str, seconds: float) -> Output:
        try:
            if self._tunnels is None or host.connect == "@local":
                code, out, err = _here(script_input(boot, script, sudo=False), seconds)
            else:
                code, out, err = self._tunnels.run(
                    host, COMMAND, script_input(boot, script, sudo=host.ssh.sudo), seconds
                )
        except TimeoutError as error:
            raise ObservationError("host-too-slow", str(error), hint="check the host's load and network") from error
        except OSError as error:
            raise login_error(host, str(error)) from error
        return require_run(host, code == 0, out.splitlines(), err.splitlines())


def _here(text: str, seconds: float) -> tuple[int, str, str]:
    try:
        done = subprocess.run(
            ["sh", "-c", COMMAND], input=text, capture_output=True, text=True, timeout=seconds, check=False
        )
    except subprocess.TimeoutExpired as error:
        raise TimeoutError(f"no end within {seconds:.0f} s; the command may still be running there") from error
    return done.returncode, done.stdout, done.stderr
