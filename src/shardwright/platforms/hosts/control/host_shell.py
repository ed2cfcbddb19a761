"""`HostShell`: runs scripts on hosts, for every front end."""

from __future__ import annotations

from collections.abc import Container, Iterable
from itertools import chain

from shardwright.errors import ObservationError
from shardwright.model.script_output import Output
from shardwright.platforms.hosts import bootstrap
from shardwright.platforms.hosts.control.connections import Connections
from shardwright.platforms.hosts.script_errors import host_error, password_rejected, require_run
from shardwright.spec.model import HostSpec


class HostShell:
    """`ports.Shell` and `ports.Upload`.

    Args:
        connections: the logins of the front end.
        left_out: names of the hosts on which no script may run (``--limit``).
        folder: the `folder_key` of the cluster.
    """

    def __init__(self, connections: Connections, left_out: Container[str] = (), *, folder: str = "") -> None:
        self._connections, self._left_out = connections, left_out
        self._change = f"{bootstrap.CHANGE} {folder}"

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.read`."""
        return self._run(host, bootstrap.READ, script, seconds)

    def change(self, host: HostSpec, script: str, *, seconds: float, attachment: bytes = b"") -> Output:
        """See `ports.Shell.change`."""
        if not attachment:
            return self._run(host, self._change, f"{script}\n{bootstrap.COMPLETE}", seconds)
        root = self._root(host)
        start = bootstrap.root_input(self._change, root, f"{script}\n").encode()
        return self._send(host, root, [start, attachment, bootstrap.COMPLETE.encode()], seconds)

    def upload(self, host: HostSpec, script: str, parts: Iterable[bytes], *, seconds: float) -> Output:
        """See `ports.Upload`."""
        root = self._root(host)
        return self._send(host, root, chain([bootstrap.upload_input(script, root).encode()], parts), seconds)

    def _run(self, host: HostSpec, boot: str, script: str, seconds: float) -> Output:
        root = self._root(host)
        return self._send(host, root, [bootstrap.root_input(boot, root, script).encode()], seconds)

    def _root(self, host: HostSpec) -> bootstrap.Root:
        if host.name in self._left_out:
            text = f"{host.name} is not part of this run (--limit)"
            raise ObservationError("host-left-out", text, hint="run it again without --limit")
        root = self._connections.root(host)
        if root.rejection:
            raise password_rejected(host, root.rejection)
        return root

    def _send(self, host: HostSpec, root: bootstrap.Root, stdin: Iterable[bytes], seconds: float) -> Output:
        try:
            code, stdout, stderr = self._connections.run(host, stdin, seconds)
        except TimeoutError as error:
            raise host_error(
                "host-too-slow",
                host,
                f"not finished after {seconds:g} s; the step may still finish there",
                hint="check the host's load and network, then run again: it skips what is already done",
            ) from error
        except OSError as error:
            raise host_error(
                "connection-lost",
                host,
                f"the connection broke ({str(error) or type(error).__name__}); the step may or may not have finished",
                hint="run again: it skips what is already done",
            ) from error
        output = require_run(host, code == 0, stdout.splitlines(), stderr.splitlines())
        if output.lines and root.is_rejected(output.lines[0]):
            raise password_rejected(host, root.rejection)
        return output
