"""The benchmark of breadth leaves no verb out, continues where it ended, and keeps no figure of a busy machine."""

from __future__ import annotations

import inspect
import subprocess
import sys

import click
import pytest
from benchmarks.breadth.cases import NOT_TIMED, all_cases
from benchmarks.breadth.meter import Figures, idle_part, measured
from benchmarks.breadth.records import Record, Records, report
from benchmarks.breadth.verbs import keep, selected
from benchmarks.common import BenchmarkError
from tests.docs.pages import ROOT

from shardwright import deploys
from shardwright.frontends.cli import main

CASES = [*all_cases()]
USUAL_RUN = selected(CASES, [], with_extras=False)


def verbs_below(group: click.Group) -> set[str]:
    found = set()
    for name in group.commands:
        command = group.commands[name]
        if isinstance(command, click.Group):
            found |= {f"{name} {verb}" for verb in verbs_below(command)}
        elif not command.hidden:
            found.add(name)
    return found


def commands_through(*front_ends: str) -> list:
    return [case.command for case in USUAL_RUN if case.front_end in front_ends]


def excused(front_end: str) -> set[str]:
    return {name for (through, name), reason in NOT_TIMED.items() if through == front_end and reason}


def test_each_verb_of_the_command_line_is_timed_or_has_a_reason():
    timed = {command.verb for command in commands_through("cli")}
    timed |= {command.verb for command in commands_through("memory")} & {"reconcile"}
    assert verbs_below(main) - timed == excused("cli")


def test_each_function_for_pyinfra_is_timed_or_has_a_reason():
    functions = {name for name in deploys.__all__ if inspect.isfunction(getattr(deploys, name))}
    scripts = {path.stem for path in (ROOT / "deploy").glob("*.py")}
    timed = {command.row.function for command in commands_through("pyinfra")}
    assert (functions | scripts) - timed == excused("pyinfra")


def test_each_role_is_timed_or_has_a_reason():
    roles = {path.name for path in (ROOT / "ansible_collections/shardwright/deploy/roles").iterdir()}
    timed = {role for command in commands_through("ansible") for role in command.played_roles}
    assert roles - timed == excused("ansible")


def test_no_two_cases_have_the_same_name():
    assert len({case.name for case in CASES}) == len(CASES)


def test_this_machine_is_never_rebooted():
    assert [case.name for case in all_cases(loopback=True) if case.command.verb == "reboot"] == []
    assert {case.scene.in_lab for case in CASES if case.command.verb == "reboot"} == {True}


def test_a_name_selects_its_case_and_the_peer():
    chosen = selected(CASES, ["servers=60/restart"], with_extras=False)
    assert [case.name for case in chosen] == ["servers=60/pyinfra exec -- true/peer", "servers=60/restart/cli"]


def test_a_name_that_selects_nothing_is_refused():
    with pytest.raises(BenchmarkError, match="no case has 'restrat'"):
        selected(CASES, ["restart", "restrat"], with_extras=True)


def record(case: str, wall: float = 1, cpu: float = 1, busy: float = 0) -> Record:
    return Record(case, "abc", "a processor", busy, Figures(wall, cpu, 80, 0.5, 0.2, 0.1))


def test_a_row_has_both_sizes_their_growth_and_the_ratio_to_the_peer(tmp_path):
    records = Records(tmp_path / "results.jsonl")
    for wall in (2, 3, 10):
        records.add(record("users=10/verify/cli", wall, cpu=2))
    records.add(record("users=100/verify/cli", 8, cpu=7))
    records.add(record("users=10/pyinfra exec -- true/peer", 2))
    row = report(CASES, Records(records.path)).splitlines()[-1]
    cells = [cell.strip() for cell in row.strip("|").split("|")]
    assert cells[:6] == ["verify", "cli", "3.00 → 8.00", "2.00 → 7.00", "3.5", "80 → 80"]
    assert cells[-2:] == ["`pyinfra exec -- true`", "1.5 → -"]


def test_the_page_gets_no_figures_while_a_case_is_missing(tmp_path):
    with pytest.raises(BenchmarkError, match="cases have no result"):
        keep(CASES, Records(tmp_path / "results.jsonl"), seed=1)


def test_the_page_gets_no_figures_of_a_busy_machine(tmp_path):
    records = Records(tmp_path / "results.jsonl")
    records.all = [record(case.name, busy=1.5 if case.name.startswith("users=10/") else 0) for case in USUAL_RUN]
    with pytest.raises(BenchmarkError, match=r"run with: --again users=10/$"):
        keep(CASES, records, seed=1)


@pytest.mark.parametrize(("busy", "idle"), [(0, 0.05), (0.02, 0.03), (0.045, 0), (0.1, 0)])
def test_idle_time_is_what_no_core_has_used(busy, idle):
    assert idle_part(0.05, busy) == pytest.approx(idle)


def test_a_command_that_fails_has_no_figures(tmp_path):
    with pytest.raises(BenchmarkError, match="exit 3\nno luck"):
        measured(["sh", "-c", "echo no luck; exit 3"], {}, tmp_path)


def run_tiny(results, *names: str, limit: float) -> subprocess.CompletedProcess[str]:
    words = [sys.executable, "-m", "benchmarks.breadth.verbs", "--tiny", "--loopback", "--results", results, *names]
    return subprocess.run(words, cwd=ROOT, capture_output=True, text=True, timeout=limit, check=False)


@pytest.mark.engine
def test_a_run_continues_with_the_cases_that_are_missing(tmp_path):
    records = Records(tmp_path / "results.jsonl")
    records.add(record("fixed=1/schema/cli", wall=77))
    done = run_tiny(records.path, "fixed=1/schema", "fixed=1/chart", limit=120)
    assert done.returncode == 0, done.stderr
    assert [one.case for one in Records(records.path).all] == ["fixed=1/schema/cli", "fixed=1/chart/cli"]
    assert "| schema | cli | 77.00 |" in done.stdout


@pytest.mark.engine
@pytest.mark.long
@pytest.mark.timeout(1900)
@pytest.mark.parametrize("scene", sorted({case.scene.name for case in CASES}))
def test_each_case_works_at_the_tiny_size(scene, tmp_path):
    names = [
        case.name for case in all_cases(tiny=True, loopback=True) if case.scene.name == scene and not case.is_extra
    ]
    done = run_tiny(tmp_path / "results.jsonl", *names, limit=1800)
    assert done.returncode == 0, done.stderr
    assert [one.case for one in Records(tmp_path / "results.jsonl").all] == names
