"""`FakeShell`: a `ports.Shell` for hosts that give the same answer to every script."""

from __future__ import annotations

from collections.abc import Mapping

from shardwright.errors import ObservationError
from shardwright.model.script_output import Output
from shardwright.spec.model import HostSpec


class FakeShell:
    """Remembers the last script for each host: in `read_on` and `changed_on`, by host name.

    Args:
        says: the answer of each host, or the error that it raises. Other hosts are left out of the run.
        does: the answer of all hosts to scripts that change something; None to use `says`.
    """

    def __init__(self, says: Mapping[str, Output | ObservationError], does: Output | None = None) -> None:
        self._says, self._does = says, does
        self.read_on: dict[str, str] = {}
        self.changed_on: dict[str, str] = {}

    def read(self, host: HostSpec, script: str, *, seconds: float) -> Output:
        """See `ports.Shell.read`."""
        self.read_on[host.name] = script
        return self._answer(host)

    def change(self, host: HostSpec, script: str, *, seconds: float, attachment: bytes = b"") -> Output:
        """See `ports.Shell.change`."""
        self.changed_on[host.name] = script
        return self._does or self._answer(host)

    def _answer(self, host: HostSpec) -> Output:
        if host.name not in self._says:
            raise ObservationError("host-left-out", f"{host.name} takes no part in this run", hint="name it, too")
        answer = self._says[host.name]
        if isinstance(answer, ObservationError):
            raise answer
        return answer
