"""Which tests must stay together, in which order they start, and how they are divided into parts of equal time.

A *group* runs in one process, in the order of its file. By default, a file is a group: its tests may share servers,
ports, or what an earlier test has left.
"""

from __future__ import annotations

import argparse
import re
from collections import defaultdict
from collections.abc import Mapping
from typing import NamedTuple

from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController

INDEPENDENT = (
    "tests/contract/",
    "tests/engine/",
    "tests/properties/",
    "tests/simulation/",
    "tests/integration/test_hosts_lab.py",
    "tests/integration/test_kubernetes_kills.py",
    "tests/integration/test_way_back.py::test_the_way_back_of_a_cluster",
    "tests/integration/test_way_back.py::test_the_way_back_with_sentinels",
)
"""Here, each class is a group, and so is each test outside of a class. They have no fixed ports or names of labs."""

SAME_NAME = {
    "source": ("test_backup.py",),
    "cache": (
        *("test_backup_schedule.py", "test_adopt_sentinels.py"),
        *("test_first_minutes.py", "test_readme_runs.py"),
    ),
    "lost": ("test_restore_lost.py",),
    "taken": (
        *("test_adopt_access.py", "test_adopted_cluster.py", "test_adopted_server.py"),
        *("test_takeover_local.py", "test_examples.py"),
    ),
    "talk": ("test_command_line.py",),
}
"""A cluster's lock on this machine goes by its name. Files whose clusters have the same name are one group."""


class Part(NamedTuple):
    number: int
    total: int


def parse_part(text: str) -> Part:
    found = re.fullmatch(r"([0-9]+)/([0-9]+)", text)
    if found is None or not 1 <= int(found[1]) <= int(found[2]):
        raise argparse.ArgumentTypeError(f"found {text!r}, wanted K/N with K from 1 to N, such as 2/8")
    return Part(int(found[1]), int(found[2]))


def file_of(test: str) -> str:
    return test.partition("::")[0]


def group_of(test: str) -> str:
    """The name of the group of the test with this ID."""
    for name, files in SAME_NAME.items():
        if file_of(test).rpartition("/")[2] in files:
            return name
    if not test.startswith(INDEPENDENT):
        return file_of(test)
    file, *classes, _ = test.partition("[")[0].split("::")
    return f"{file}::{classes[0]}" if classes else test


def seconds_by_group(seconds: Mapping[str, float]) -> dict[str, float]:
    groups: dict[str, float] = defaultdict(float)
    for test, duration in seconds.items():
        groups[group_of(test)] += duration
    return groups


def longest_first(seconds: Mapping[str, float]) -> list[str]:
    """The tests, with the files of the longest groups first. A file stays whole, so its fixtures are made once."""
    groups = seconds_by_group(seconds)
    longest: dict[str, float] = defaultdict(float)
    for test in seconds:
        longest[file_of(test)] = max(longest[file_of(test)], groups[group_of(test)])
    return sorted(seconds, key=lambda test: (-longest[file_of(test)], file_of(test)))


def share_of(part: Part, seconds: Mapping[str, float]) -> set[str]:
    """The tests of one part. From the longest group on, each goes to the part that has the least time so far."""
    groups = seconds_by_group(seconds)
    loads = [0.0] * part.total
    chosen = set()
    for group in sorted(groups, key=lambda name: (-groups[name], name)):
        lightest = loads.index(min(loads))
        loads[lightest] += groups[group]
        if lightest + 1 == part.number:
            chosen.add(group)
    return {test for test in seconds if group_of(test) in chosen}


class ByGroup(LoadFileScheduling):
    """``--dist loadfile`` with our groups."""

    def _split_scope(self, nodeid: str) -> str:
        return group_of(nodeid)

    def _reschedule(self, node: WorkerController) -> None:
        """A process must know its next test. xdist gives it one more, which an idle process could run meanwhile."""
        if not self.workqueue or self._pending_of(self.assigned_work[node]) < 2:
            super()._reschedule(node)
