"""The last outcome of each test in runs with ``--long``, and its commit. So a run can continue where it stopped."""

from __future__ import annotations

import json
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

FILE = "build/outcomes.jsonl"


def _git(root: Path, *words: str) -> str | None:
    line = ["git", "-c", f"safe.directory={root}", "--no-optional-locks", *words]
    with suppress(FileNotFoundError, subprocess.CalledProcessError):
        return subprocess.run(line, cwd=root, capture_output=True, text=True, timeout=120, check=True).stdout.strip()
    return None


def commits_since(root: Path, name: str) -> set[str]:
    """That commit, and those between it and HEAD."""
    first = _git(root, "rev-parse", "--verify", "--end-of-options", f"{name}^{{commit}}")
    if first is None:
        raise pytest.UsageError(f"found --since={name}, wanted a commit of this checkout, as in --since=HEAD")
    return {first, *(_git(root, "rev-list", "--ancestry-path", f"{first}..HEAD") or "").split()}


def passed_since(root: Path, name: str) -> set[str]:
    """The tests that have passed on that commit or a later one, and have not failed afterwards."""
    commits, passed = commits_since(root, name), set()
    file = root / FILE
    for line in file.read_text().splitlines() if file.exists() else ():
        with suppress(json.JSONDecodeError):  # a full disk has cut it short
            test, outcome, commit = json.loads(line)
            if outcome == "failed":
                passed.discard(test)
            elif outcome == "passed" and commit in commits:
                passed.add(test)
    return passed


class Recorder:
    """Appends each outcome at once. A pass with uncommitted changes counts for no commit."""

    def __init__(self, root: Path) -> None:
        self._file = root / FILE
        is_committed = _git(root, "status", "--porcelain") == ""
        self._commit = _git(root, "rev-parse", "HEAD") if is_committed else None
        self._passing: set[str] = set()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """A test has passed only after its teardown."""
        if not report.passed:
            self._passing.discard(report.nodeid)
            self._append(report)
        elif report.when == "call":
            self._passing.add(report.nodeid)
        elif report.when == "teardown" and report.nodeid in self._passing:
            self._append(report)

    def _append(self, report: pytest.TestReport) -> None:
        self._file.parent.mkdir(exist_ok=True)
        with self._file.open("a") as file:
            file.write(json.dumps([report.nodeid, report.outcome, self._commit]) + "\n")
