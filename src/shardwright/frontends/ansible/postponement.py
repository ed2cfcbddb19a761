"""`Postponement`: the notes by which the roles `storage` and `host` leave their changes to a later role.

They are files in the play's private directory, not variables: plays that call the modules themselves would drop those.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import TYPE_CHECKING

from shardwright.frontends.ansible.play import Play

if TYPE_CHECKING:
    from shardwright.frontends.ansible.host_results import HostResults


class Postponement:
    """The notes for the cluster with this name. The file `mounts` exists if the mounts of deployed servers must wait."""

    def __init__(self, play: Play, cluster: str) -> None:
        self._file = play.directory / f"shardwright-{cluster}.postponed"
        self.mounts = play.directory / f"shardwright-{cluster}.postponed-mounts"

    def exists(self) -> bool:
        """Whether the changes of the hosts must wait."""
        return self._file.exists()

    def write(self, hosts: HostResults, allow: Sequence[str]) -> None:
        """Note which hosts take part, and what the role `host` was allowed."""
        self._file.write_text(json.dumps([hosts, allow]), encoding="utf-8")

    def read(self) -> tuple[HostResults, Sequence[str]]:
        """What `write` was given."""
        hosts, allow = json.loads(self._file.read_text(encoding="utf-8"))
        return hosts, allow

    def remove(self) -> None:
        """Let the tasks on hosts make their changes again."""
        self._file.unlink(missing_ok=True)
