"""The table of real tests in CONTRIBUTING.md is true: it has each verb, and its tests run in CI."""

from __future__ import annotations

import re
import subprocess
import sys

from tests.docs.pages import ROOT, first_cells, section

from shardwright.frontends.cli import main

TABLE = section((ROOT / "CONTRIBUTING.md").read_text(), "Real tests in every run")
WITHOUT_SERVERS = {"explain", "schema"}


def test_each_verb_has_a_row() -> None:
    named = {verb for cell in first_cells(TABLE) for verb in re.findall(r"`([a-z]+)[` ]", cell)}
    assert main.commands.keys() - named == WITHOUT_SERVERS


def test_each_row_names_one_real_test_that_is_not_long() -> None:
    rows = re.findall(r"\| `([\w/]+/\w+\.py)` \| `(\w+)` \|$", TABLE, re.MULTILINE)
    assert len(rows) == len(first_cells(TABLE))
    words = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-m", "engine or lab or kubernetes"]
    files = sorted({f"tests/{file}" for file, _ in rows})
    done = subprocess.run([*words, *files], cwd=ROOT, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout
    tests = set(re.findall(r"^tests/(\S+?\.py)::(?:\w+::)?(test_\w+)", done.stdout, re.MULTILINE))
    matches = {(file, part): sum(file == own and part in name for own, name in tests) for file, part in rows}
    assert {row: count for row, count in matches.items() if count != 1} == {}
