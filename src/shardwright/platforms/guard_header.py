"""The head of a guard: its version, and the values that it has from `cluster.yml`. Pure.

A guard of a later shardwright stays, since ours may not know its marks. We can't edit it either, so a change of
`cluster.yml` that needs other values in it is refused.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from shardwright.errors import PlanError

NEWER = "guard-newer"
_VERSION = re.compile(r"^# version: (\d+(?:\.\d+)*)", re.MULTILINE)
_VALUE = re.compile(r"^([a-z_]+)=(.*?)(?: # .*)?$", re.MULTILINE)
_WITHOUT_VERSION_LINE = {
    "hidden": "",  # since 0.7.0. To go back from a later release, users delete the line
    "zones": "0.5.0",
    "cluster": "0.4.0 or earlier",
}
"""The first of these values that such a guard has tells its version."""


@dataclass(frozen=True, slots=True)
class GuardHeader:
    """`version` is the shardwright that has written the guard; empty if there is no guard, or if that is unknown."""

    version: str = ""
    values: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of(cls, guard: str) -> GuardHeader:
        """Read the guard of any release, or its head. A head ends with the version line."""
        if line := _VERSION.search(guard):
            return cls(line[1], tuple(_VALUE.findall(guard[: line.start()])))
        names = dict(_VALUE.findall(guard))
        return cls(next((version for name, version in _WITHOUT_VERSION_LINE.items() if name in names), ""))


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


def newer_guard(theirs: GuardHeader, our_guard: str) -> NewerGuard | None:
    """How a deployed guard differs from ours; None unless it is newer."""
    ours = GuardHeader.of(our_guard)
    if not ours.version or not is_before(ours.version, theirs.version):
        return None
    values = dict(theirs.values)
    outdated = [name for name, value in ours.values if values.get(name, value) != value]
    return NewerGuard(theirs.version, ours.version, tuple(outdated))


def numbers_of(version: str) -> list[int]:
    """The numbers with which a version begins."""
    return [int(part) for part in re.findall(r"\d+", version)[:3]]


def is_before(version: str, other: str) -> bool:
    """Whether `version` is the older one."""
    return numbers_of(version) < numbers_of(other)
