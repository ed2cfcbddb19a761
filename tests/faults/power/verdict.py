"""Judges a cut by what we and the twin served. It also holds the states in which a shard may stay down."""

from __future__ import annotations

from dataclasses import dataclass, field

from tests.faults.checker import Problem

LIMIT = 60
"""Seconds from the last host's power until all keys are served."""


@dataclass(frozen=True)
class Shard:
    """A shard at the boot, as its disks and the history describe it."""

    primary_is_absent: bool = False
    replica_is_absent: bool = False
    primary_has_files: bool = True
    is_append_only: bool = True


MAY_STAY_DOWN = {
    "Empty primary": lambda shard: shard.replica_is_absent and not shard.primary_has_files,
    "Stale primary": lambda shard: shard.replica_is_absent and not shard.is_append_only,
    "Absent primary": lambda shard: shard.primary_is_absent,
}
"""By their names in docs/recover/crash.md. Each needs a host that has not returned with its disk."""
NEVER_AFTER_A_CUT = ("No majority", "No intact copy", "Excluded primary")
"""The other states of that page. They excuse nothing here: two of three hosts return, and only the cut harms a disk."""


def reasons_to_stay_down(shards):
    return [name for name, applies in MAY_STAY_DOWN.items() if any(map(applies, shards))]


@dataclass(frozen=True)
class Service:
    """What clients found when all slots were first served.

    Attributes:
        seconds: how long that took; None if it did not happen.
        lost: how many confirmed writes and deletes were missing,
        lost_synced: and how many of these had been on disk.
        wrong: the values that nobody wrote like this.
        detail: why nothing was served, or an example of what was missing or wrong.
    """

    seconds: float | None
    lost: int = 0
    lost_synced: int = 0
    wrong: int = 0
    detail: str = ""

    @property
    def is_up(self):
        return self.seconds is not None

    def __str__(self):
        return f"{self.seconds:.0f} s, lost {self.lost} ({self.lost_synced} synced)" if self.is_up else "down"


@dataclass
class Result:
    """`ours` is without any command. `later` has what went wrong on the way back to a whole deployment."""

    ours: Service
    twin: Service | None = None
    all_return: bool = True
    reasons: list[str] = field(default_factory=list)
    after_deploy: Service | None = None
    later: list[Problem] = field(default_factory=list)
    confirmed: int = 0
    scars: list[str] = field(default_factory=list)

    def __str__(self):
        text = f"ours {self.ours}"
        if self.after_deploy:
            text += f" {self.reasons}, after a deploy {self.after_deploy}"
        return f"{text}; twin {self.twin}; disks: {', '.join(self.scars) or 'clean'}"


def judge(result, limit=LIMIT):
    """The problems of a cut."""
    ours, twin = result.ours, result.twin
    problems = []
    if result.all_return or (twin.is_up and not result.reasons):
        if not ours.is_up:
            problems.append(Problem("down" if result.all_return else "twin-serves", ours.detail))
        elif ours.seconds > limit:
            problems.append(Problem("slow", f"served after {ours.seconds} s, wanted {limit} s"))
    service = result.after_deploy or ours
    if result.after_deploy and not service.is_up:
        problems.append(Problem("down-after-deploy", service.detail))
    if service.lost_synced:
        problems.append(Problem("lost", f"{service.lost_synced} synced writes, such as {service.detail}"))
    if service.wrong:
        problems.append(Problem("wrong", f"{service.wrong} values, such as {service.detail}"))
    if twin.is_up and service.lost > twin.lost:
        problems.append(Problem("fewer-than-twin", f"we lost {service.lost} confirmed writes, the twin {twin.lost}"))
    return problems + result.later
