"""The head of a guard: its version, and the values that it has from `cluster.yml`. Pure.

A guard of a later shardwright stays, since ours may not know its marks. We can't edit it either, so a change of
`cluster.yml` that needs other values in it is refused.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from shardwright.errors import PlanError

NEWER = "guard-newer"
_VERSION = re.compile(r"^# version: (\d+(?:\.\d+)*)", re.MULTILINE)
_VALUE = re.compile(r"^([a-z_]+)=(.*?)(?: # .*)?$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class NewerGuard:
    """A deployed guard of a later version. `outdated` names its values that differ from those that we would write."""

    version: str
    our_version: str
    outdated: tuple[str, ...]

    @property
    def warning(self) -> str:
        """What a run says if it leaves the guard alone."""
        return f"{self._origin}, so it stays as it is; upgrade this shardwright"

    def refusal(self, subject: str, way_back: str) -> PlanError:
        """The error for `outdated` values. `way_back` is a command that deletes the guard's version line."""
        text = f"{subject}: {self._origin}, and cluster.yml changes its {', '.join(self.outdated)}"
        hint = f"deploy with {self.version} or later. To go back to {self.our_version} for good, first run:  {way_back}"
        return PlanError(NEWER, text, hint=hint)

    @property
    def _origin(self) -> str:
        return f"the guard is from shardwright {self.version}, which is newer than this {self.our_version}"


def newer_guard(deployed: str, ours: str) -> NewerGuard | None:
    """Compare two guards, or their heads. A head ends with the version line, which 0.5.0 and earlier lack."""
    their_line, our_line = _VERSION.search(deployed), _VERSION.search(ours)
    if their_line is None or our_line is None or not is_before(our_line[1], their_line[1]):
        return None
    theirs = _values_before(their_line)
    outdated = [name for name, value in _values_before(our_line).items() if theirs.get(name, value) != value]
    return NewerGuard(their_line[1], our_line[1], tuple(outdated))


def version_of(guard: str) -> str:
    """The shardwright that has written this guard, or its head; empty if there is none, or if that is unknown."""
    if line := _VERSION.search(guard):
        return line[1]
    names = dict(_VALUE.findall(guard))
    # Guards have `hidden` since 0.7.0. To go back from a later release, users delete the version line.
    if not names or "hidden" in names:
        return ""
    return "0.5.0" if "zones" in names else "0.4.0 or earlier"


def numbers_of(version: str) -> list[int]:
    """The numbers with which a version begins."""
    return [int(part) for part in re.findall(r"\d+", version)[:3]]


def is_before(version: str, other: str) -> bool:
    """Whether `version` is the older one."""
    return numbers_of(version) < numbers_of(other)


def _values_before(line: re.Match[str]) -> Mapping[str, str]:
    return dict(_VALUE.findall(line.string[: line.start()]))
