"""`scripts/mutate` on a project with two functions."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/mutation.py"
MODULE = """\
class Votes:
    @staticmethod
    def is_majority(votes, voters=3):
        return votes > voters - votes


def is_untested(flag):
    return not flag
"""
TESTS = """\
import pytest
from toy import Votes

is_majority = Votes.is_majority


def test_majority():
    assert is_majority(2)
    assert not is_majority(1)


@pytest.mark.engine
def test_tie():
    assert not is_majority(2, 4)
"""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "src").mkdir()
    (tmp_path / "src/toy.py").write_text(MODULE)
    (tmp_path / "test_toy.py").write_text(TESTS)
    return tmp_path


def mutate(project: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, SCRIPT, "src/toy.py", "--seed", "1", "--tests", "test_toy.py"]
    env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=project, env=env, capture_output=True, text=True, timeout=120, check=False)


def test_survivors_are_shown_and_the_project_stays_as_it_is(project: Path) -> None:
    run = mutate(project)
    assert run.returncode == 0, run.stdout + run.stderr
    assert "killed src/toy.py:3: test_toy.py::test_majority" in run.stdout
    assert "killed src/toy.py:4: test_toy.py::test_majority" in run.stdout
    survivors = {line.strip(" +") for line in run.stdout.splitlines() if line.startswith("    +")}
    assert survivors == {"return votes >= voters - votes", "return flag"}
    assert "SURVIVED src/toy.py:8: no test covers it" in run.stdout
    assert "killed 2 of 4" in run.stdout
    assert (project / "src/toy.py").read_text() == MODULE
    assert {path.name for path in project.iterdir()} == {"build", "src", "test_toy.py"}


def test_a_test_that_fails_anyway_kills_nothing(project: Path) -> None:
    (project / "test_toy.py").write_text(TESTS.replace("assert not", "assert"))
    run = mutate(project)
    assert run.returncode == 2
    assert "fail without a mutant: test_toy.py::test_majority" in run.stdout + run.stderr
    assert "killed" not in run.stdout
