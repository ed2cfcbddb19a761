"""``--long``, ``--part`` and ``--since``, as pytest runs them in a small project with our `conftest.py`."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from tests.architecture.commits import commit
from tests.kit.projects.environments import ROOT

STORY = """
import pytest

pytestmark = pytest.mark.independent

@pytest.fixture(scope="class")
def done():
    return []

class TestInOrder:
    def test_first(self, done):
        done.append("first")

    @pytest.mark.long
    def test_second(self, done):
        assert done == ["first"]

@pytest.mark.long
@pytest.mark.parametrize("case", ["a::b", "c", "d", "e"])
def test_alone(case):
    pass
"""
SHARED = """
import pytest

done = []

def test_first():
    done.append("first")

@pytest.mark.long
def test_second():
    assert done == ["first"]
"""
SECONDS = {
    "tests/integration/cluster/test_story.py::TestInOrder::test_first": 20,
    "tests/integration/cluster/test_story.py::TestInOrder::test_second": 20,
    "tests/integration/cluster/test_story.py::test_alone": 10,
    "tests/integration/test_shared.py::test_first": 30,
    "tests/integration/test_shared.py::test_second": 11,
    "tests/integration/test_gone.py::test_gone": 5,
}


@pytest.fixture
def project(tmp_path: Path) -> Path:
    shutil.copytree(ROOT / "tests/kit/lab", tmp_path / "tests/kit/lab")
    for name in (
        "conftest.py",
        "kit/__init__.py",
        "kit/durations.py",
        "kit/outcomes.py",
        "kit/processes.py",
        "kit/sampling.py",
        "kit/scheduling.py",
    ):
        shutil.copy(ROOT / "tests" / name, tmp_path / "tests" / name)
    for name, text in (("integration/cluster/test_story.py", STORY), ("integration/test_shared.py", SHARED)):
        (tmp_path / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "tests" / name).write_text(text)
    (tmp_path / "tests/durations.json").write_text(json.dumps(SECONDS))
    (tmp_path / "pytest.ini").write_text(
        "[pytest]\npythonpath = .\ntestpaths = tests\nmarkers =\n  long\n  independent\n  sampled\n  lab\n  quick\n"
    )
    (tmp_path / ".gitignore").write_text("build\n__pycache__\n")
    return tmp_path


def output_of(project: Path, *options: str, **variables: str) -> list[str]:
    words = [sys.executable, "-m", "pytest", "-p", "xdist", "-rp", *options]
    environ = {"PATH": os.environ["PATH"], "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **variables}
    done = subprocess.run(words, cwd=project, env=environ, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()


def passed(project: Path, *options: str, **variables: str) -> list[str]:
    """The tests that a successful run has passed, in their order."""
    lines = output_of(project, *options, **variables)
    return [line.removeprefix("PASSED ") for line in lines if line.startswith("PASSED ")]


def test_parts_stand_alone_take_equal_time_and_have_each_test_once(project: Path) -> None:
    parts = [passed(project, "--long", f"--part={number}/3") for number in (1, 2, 3)]
    assert [sum(SECONDS[test.partition("[")[0]] for test in part) for part in parts] == [41, 40, 40]
    tests = [test for part in parts for test in part]
    assert len(set(tests)) == len(tests) == 8


def test_a_run_with_processes_starts_with_the_longest_group_and_leaves_out_long_tests(project: Path) -> None:
    assert passed(project, "-n1", "--dist=loadfile") == [
        "tests/integration/test_shared.py::test_first",
        "tests/integration/cluster/test_story.py::TestInOrder::test_first",
    ]


def test_a_shuffled_run_has_another_order_and_keeps_that_of_each_group(project: Path) -> None:
    first, second = (passed(project, "--long", f"--shuffle={seed}") for seed in (1, 2))
    assert first != second
    assert sorted(first) == sorted(second)
    assert len(first) == 8


@pytest.mark.parametrize("processes", [(), ("-n2", "--dist=loadfile")])
def test_a_continued_run_repeats_what_its_tests_build_on(project, processes):
    commit(project)
    assert len(passed(project, "--long", "-k", "not test_second")) == 6
    assert sorted(passed(project, "--long", "--since=HEAD", *processes)) == [
        "tests/integration/cluster/test_story.py::TestInOrder::test_first",
        "tests/integration/cluster/test_story.py::TestInOrder::test_second",
        "tests/integration/test_shared.py::test_first",
        "tests/integration/test_shared.py::test_second",
    ]


def test_the_list_has_only_the_tests_that_have_not_passed(project):
    commit(project)
    passed(project, "--long", "-k", "not test_second")
    listed = output_of(project, "--long", "--since=HEAD", "--co", "-q")
    assert [line for line in listed if "::" in line] == [
        "tests/integration/cluster/test_story.py::TestInOrder::test_second",
        "tests/integration/test_shared.py::test_second",
    ]


def test_an_update_keeps_the_durations_of_tests_that_did_not_run(project: Path) -> None:
    passed(project, "tests/integration/test_shared.py", SHARDWRIGHT_UPDATE_DURATIONS="1")
    too_short, gone = "tests/integration/test_shared.py::test_first", "tests/integration/test_gone.py::test_gone"
    kept = {test: seconds for test, seconds in SECONDS.items() if test not in (too_short, gone)}
    assert json.loads((project / "tests/durations.json").read_text()) == kept


@pytest.mark.parametrize("words", [["--part"], ["--part", "0/3"], ["--part=4/3"], ["--part", "1/99"], ["--part", "1"]])
def test_the_script_refuses_a_wrong_part_before_it_installs_anything(words: list[str], tmp_path: Path) -> None:
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    command = [tmp_path / "scripts/test", "--long", *words]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, "wanted K/N" in done.stderr) == (3, True), done.stderr
    assert os.listdir(tmp_path) == ["scripts"]


ENUMERATION = """
import pytest

@pytest.mark.lab
@pytest.mark.sampled(3, always=["17"])
@pytest.mark.parametrize("number", range(40))
def test_case(number):
    pass
"""


def test_a_sample_has_the_named_cases_and_long_has_the_rest(project: Path) -> None:
    file = "tests/test_enumeration.py"
    (project / file).write_text(ENUMERATION)
    sample = set(passed(project, file))
    assert len(sample) == 4
    assert f"{file}::test_case[17]" in sample
    assert set(passed(project, file, "-k", "test_case", "-n", "2")) == sample
    assert set(passed(project, file, SHARDWRIGHT_SIM_SEED="1")) != sample
    rest = set(passed(project, file, "--long", "-m", "long"))
    assert len(rest | sample) == 40
    assert rest & sample == set()
    assert passed(project, min(rest)) == [min(rest)]


def test_the_list_of_a_section_has_each_file_with_its_marker(project: Path) -> None:
    (project / "tests/test_enumeration.py").write_text(ENUMERATION)
    output_of(project, "--collect-only", f"--list-files={project}")
    assert (project / "lab.files").read_text() == "tests/test_enumeration.py\n"
    assert (project / "engine.files").read_text() == ""


def test_a_quick_run_has_only_short_tests_and_those_with_its_marker(project: Path) -> None:
    short = "def test_short():\n    pass\n"
    (project / "tests/test_short.py").write_text(short)
    (project / "tests/test_real.py").write_text(f"import pytest\n\n@pytest.mark.lab\n@pytest.mark.quick\n{short}")
    assert passed(project, "--quick") == ["tests/test_real.py::test_short", "tests/test_short.py::test_short"]


def test_a_short_unit_test_gets_no_duration_although_its_folder_is_named_like_a_marker(project: Path) -> None:
    (project / "tests/unit/kubernetes").mkdir(parents=True)
    (project / "tests/unit/kubernetes/test_short.py").write_text("def test_short():\n    pass\n")
    passed(project, "tests/unit", SHARDWRIGHT_UPDATE_DURATIONS="1")
    assert "test_short" not in (project / "tests/durations.json").read_text()
