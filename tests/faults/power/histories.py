"""What is deployed, and what happens before and after each power cut. A seed fixes all of it."""

from __future__ import annotations

import random
from dataclasses import dataclass, replace

from tests.kit.lab.disk import FILE_SYSTEMS

MODES = ("cluster", "sentinel")
PERSISTENCE = {
    "everysec": {},
    "always": {"fsync": "always"},
    "snapshots": {"aof": False},
    "none": {"aof": False, "save": []},
}
APPEND_ONLY = ("everysec", "always")
FIRST_PERSISTENCE = ("everysec", "everysec", "snapshots", "always", "everysec", "snapshots", "none")
"""Of one series after the other. Seven is prime to the eight other combinations, so each gets each."""
SERIES = 8
"""Cuts that follow each other on one deployment."""


@dataclass(frozen=True)
class Setup:
    """A deployment on three hosts."""

    mode: str = "cluster"
    file_system: str = "ext4"
    replicas: int = 1
    persistence: str = "everysec"
    grown: bool = False

    def __str__(self):
        return f"{self.mode}, {self.file_system}, {self.replicas + 1} copies, {self.persistence}"

    def after(self, change):
        if change in PERSISTENCE:
            return replace(self, persistence=change)
        return replace(self, grown=True) if change == "grow" else self


@dataclass(frozen=True)
class History:
    """The events around one cut of all hosts. Times are in seconds.

    Attributes:
        down: what has failed before: a `replica` or a `host`,
        down_for: and for how long clients have written since.
        change: a deploy before the cut: `roll`, `rotate`, `grow`, or another kind of persistence.
        lines: the cut comes after so many lines about the deploy's work; with 0, after its end.
        pause: the time from the last sync or deploy to the cut.
        other_syncs: another program syncs a file just before the cut. ext4 then stores the new lengths of all files.
        boots: when each host gets power again.
        fate: one host comes `late`, comes `never`, or is `reinstalled`,
        late_by: and how late.
        victim: that host has a `primary`, or only a `replica`; if empty, it is any host.
        second_cut: the time from the boot to another cut; 0 for none.
        pick: chooses among servers and hosts.
    """

    down: str = ""
    down_for: float = 0
    change: str = ""
    lines: int = 0
    pause: float = 0.5
    other_syncs: bool = False
    boots: tuple[float, ...] = (0, 0, 0)
    fate: str = ""
    late_by: float = 0
    victim: str = ""
    second_cut: float = 0
    pick: int = 0

    @property
    def all_return(self):
        return self.fate in ("", "late")

    def __str__(self):
        events = []
        if self.down:
            events.append(f"a {self.down} down for {self.down_for} s")
        if self.change:
            events.append(f"{'during' if self.lines else 'after'} the change '{self.change}'")
        if self.second_cut:
            events.append(f"again after {self.second_cut} s")
        if self.fate:
            fates = {"late": f"comes {self.late_by} s late", "never": "stays off", "reinstalled": "is reinstalled"}
            events.append(f"a host {fates[self.fate]}")
        return ", ".join(events) or "nothing else"


@dataclass(frozen=True)
class Cut:
    """Numbers start at 1. `setup` is what runs before the history begins."""

    number: int
    setup: Setup
    history: History

    @property
    def series(self):
        return (self.number - 1) // SERIES


def draw_cuts(seed, count, **fixed):
    """The first cuts of a seed. `fixed` has fields of `Setup` with which each series starts."""
    cuts = []
    for number in range(1, count + 1):
        series, position = divmod(number - 1, SERIES)
        if position == 0:
            setup = replace(_first_setup(series + seed - 1), **fixed)
        history = _draw_history(random.Random(f"{seed}.{number}"), setup, is_last=position == SERIES - 1)
        cuts.append(Cut(number, setup, history))
        setup = setup.after(history.change)
    return cuts


def _first_setup(index):
    persistence = FIRST_PERSISTENCE[index % len(FIRST_PERSISTENCE)]
    return Setup(MODES[index % 2], FILE_SYSTEMS[index // 2 % 2], 1 + index // 4 % 2, persistence)


def _draw_history(dice, setup, is_last):
    fate = dice.choices(("", "late", "never", "reinstalled"), (60, 18, 16, 6))[0]
    history = History(
        pause=dice.choice((0.1, 0.4, 0.8, 1.5, 3)),
        boots=tuple(dice.sample((0, dice.choice((0, 1)), dice.choice((0, 2, 5))), 3)),
        fate=fate,
        late_by=dice.choice((15, 30, 45)) if fate == "late" else 0,
        second_cut=dice.choice((2, 4, 7, 12)) if dice.random() < 0.2 else 0,
        pick=dice.randrange(1000),
    )
    lines = dice.choice((0, dice.randint(1, 8)))
    # The next series starts with three shards again.
    if is_last and setup.mode == "cluster" and history.all_return:
        return replace(history, change="grow", lines=lines)
    before = dice.choices(("nothing", "down", "change"), (40, 30, 30))[0]
    if before == "down":
        return replace(history, down=dice.choice(("replica", "replica", "host")), down_for=dice.choice((2, 5, 40)))
    if before == "change":
        others = [kind for kind in ("everysec", "everysec", "always", "snapshots") if kind != setup.persistence]
        return replace(history, change=dice.choice(("roll", "rotate", *others)), lines=lines)
    return history
