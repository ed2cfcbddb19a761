"""Which tests must stay together, in which order they start, and how they are divided into parts of equal time.

A *group* runs in one process, in the order of its file. By default, a file is a group: its tests may share servers,
ports, or what an earlier test has left.
"""

from __future__ import annotations

import argparse
import random
import re
from collections import defaultdict
from collections.abc import Container, Iterable, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController

ROOT = Path(__file__).parents[2]
INDEPENDENT = (
    "tests/contract/",
    "tests/properties/",
    "tests/simulation/",
    "tests/integration/conditions/test_conditions.py",
    "tests/integration/deploy/test_hosts_lab.py",
    "tests/integration/kubernetes/test_kills.py",
    "tests/integration/deploy/test_way_back.py::test_the_way_back_of_a_cluster",
    "tests/integration/deploy/test_way_back.py::test_the_way_back_with_sentinels",
)
"""Here, and in files with the marker `independent`, each class is a group, and so is each test outside of a class.
They have no fixed ports or names of labs."""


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


@cache
def is_marked_independent(file: str) -> bool:
    """xdist tells its scheduler only the IDs of tests, and not their markers. So this reads the file."""
    return "pytest.mark.independent" in (ROOT / file).read_text()


def group_of(test: str) -> str:
    """The name of the group of the test with this ID."""
    if not test.startswith(INDEPENDENT) and not is_marked_independent(file_of(test)):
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


def shuffled(tests: Iterable[str], seed: int) -> list[str]:
    """The tests, with the files in a random order, and the groups of each file too. Each process gets the same order."""

    def rank(name: str) -> float:
        return random.Random(f"{seed} {name}").random()

    return sorted(tests, key=lambda test: (rank(file_of(test)), rank(group_of(test))))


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


def with_earlier_tests(chosen: Container[str], tests: Sequence[str]) -> set[str]:
    """The chosen tests, and those that they may build on: the earlier ones of their groups."""
    groups, needed = set(), set()
    for test in reversed(tests):
        if test in chosen:
            groups.add(group_of(test))
        if group_of(test) in groups:
            needed.add(test)
    return needed


class ByGroup(LoadFileScheduling):
    """``--dist loadfile`` with our groups."""

    def _split_scope(self, nodeid: str) -> str:
        return group_of(nodeid)

    def _reschedule(self, node: WorkerController) -> None:
        """A process must know its next test. xdist gives it one more, which an idle process could run meanwhile."""
        if not self.workqueue or self._pending_of(self.assigned_work[node]) < 2:
            super()._reschedule(node)
