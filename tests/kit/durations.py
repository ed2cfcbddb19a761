"""How long each test takes. The figures only order the tests and divide them into parts, so rough ones do.

`tests/durations.json` has the mean seconds of the cases of each test function. With ``SHARDWRIGHT_UPDATE_DURATIONS=1``,
a run writes what it has measured there.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Container, Mapping
from pathlib import Path
from statistics import mean

import pytest
from tests.kit.lab.common import locked

FILE = Path(__file__).parents[1] / "durations.json"
UPDATE = "SHARDWRIGHT_UPDATE_DURATIONS"
TYPICAL = {"lab": 70.0, "kubernetes": 90.0, "engine": 60.0}
"""Seconds of a test that was not measured, by its marker."""
SHORT = 0.1
"""Seconds of a test without such a marker. The file lists it only from one second on."""


def function_of(test: str) -> str:
    """A test's ID without its parameters."""
    return test.partition("[")[0]


def read(file: Path = FILE) -> dict[str, float]:
    return json.loads(file.read_text())


def seconds_of(test: str, markers: Container[str], durations: Mapping[str, float]) -> float:
    typical = next((seconds for marker, seconds in TYPICAL.items() if marker in markers), SHORT)
    return durations.get(function_of(test), typical)


class Recorder:
    """A plugin that adds the durations of passed tests to the file, and drops those of tests that are gone."""

    def __init__(self, root: Path, file: Path = FILE) -> None:
        self._root, self._file = root, file
        self._seconds: dict[str, float] = defaultdict(float)
        self._real: set[str] = set()
        self._unfinished: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid] += report.duration
        if not report.passed:
            self._unfinished.add(report.nodeid)
        # Keywords are the markers, but also the names of folders, such as tests/unit/kubernetes.
        if TYPICAL.keys() & report.keywords.keys() and not report.nodeid.startswith("tests/unit/"):
            self._real.add(function_of(report.nodeid))

    def pytest_sessionfinish(self) -> None:
        cases = defaultdict(list)
        for test in self._seconds.keys() - self._unfinished:
            cases[function_of(test)].append(self._seconds[test])
        with locked(self._file):  # sections end side by side
            durations = {name: seconds for name, seconds in read(self._file).items() if self._exists(name)}
            for name, seconds in cases.items():
                durations.pop(name, None)
                if name in self._real or mean(seconds) >= 1:
                    durations[name] = max(1, round(mean(seconds)))
            self._file.write_text(json.dumps(durations, indent=0, sort_keys=True) + "\n")

    def _exists(self, function: str) -> bool:
        path, *_, name = function.split("::")
        file = self._root / path
        return file.exists() and f"def {name}(" in file.read_text(encoding="utf-8")
