"""Finds and removes versions of bundled engines that no cluster and no process of a host uses any more. Pure.

The host checks that a version is unused twice: for the list, and again before it removes the version. So it keeps a
version that another cluster's deploy has started to use in between. Only directories that the installation of a bundle
created are removed.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from shardwright.model.wording import size
from shardwright.platforms.hosts.changes.actions import Remove
from shardwright.platforms.hosts.changes.plan import Change
from shardwright.platforms.hosts.state.host_questions import script_text

LIST_SECONDS = 60
KEPT = 1
"""How many unused versions to keep by default: the previous one, to go back to."""
COMPLETE = "complete"


class Pruning(StrEnum):
    """The single batch of a pruning. The value is the name of the operation."""

    VERSIONS = "Remove old versions"


@dataclass(frozen=True, slots=True)
class Unused:
    """A version that nothing uses. `kib` is its size."""

    directory: str
    kib: int


def list_script(prefix: str) -> str:
    """A script that lists the unused versions below `prefix`, newest first, and then prints `COMPLETE`."""
    return f"{script_text('prune.sh')}\nunused {shlex.quote(prefix)}; printf '{COMPLETE}\\n'\n"


def read_list(lines: Iterable[str]) -> list[Unused]:
    """The versions in the output of `list_script`, newest first. Ignores other lines."""
    rows = [line.split("\t") for line in lines]
    return [Unused(row[2], int(row[1])) for row in rows if len(row) == 3 and row[0].isdecimal() and row[1].isdecimal()]


def removals(prefix: str, found: Iterable[Unused]) -> tuple[Change, ...]:
    """The changes that remove these versions."""
    return tuple(
        Change(
            Pruning.VERSIONS,
            f"remove {unused.directory} ({size(unused.kib * 1024)})",
            Remove(("drop_version", prefix, unused.directory)),
        )
        for unused in found
    )
