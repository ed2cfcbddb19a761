"""tests/coverage.md is complete and true in form: every case has one row, and every test it names exists."""

from __future__ import annotations

import ast
import re
from functools import cache
from pathlib import Path

from tests.docs.pages import ROOT

PAGE = (ROOT / "tests" / "coverage.md").read_text()
GROUPS = {"A": 9, "B": 36, "C": 19, "D": 28, "E": 23}
NAMED = re.compile(r"`(tests/[\w/]+\.py)((?:::\w+)*)`")


def rows() -> dict[str, list[str]]:
    """Case to the cells of its row."""
    found: dict[str, list[str]] = {}
    for line in PAGE.splitlines():
        if re.match(r"\| [A-E]\d+ \|", line):
            case, *cells = (cell.strip() for cell in line.strip("|").split("|"))
            assert case not in found, f"{case} twice"
            found[case] = cells
    return found


@cache
def names_in(file: Path) -> set[str]:
    """Names as pytest knows them: functions and methods, the latter as Class::method."""
    body = ast.parse(file.read_text()).body
    names = {f.name for f in body if isinstance(f, ast.FunctionDef)}
    classes = [c for c in body if isinstance(c, ast.ClassDef)]
    return names | {f"{c.name}::{f.name}" for c in classes for f in c.body if isinstance(f, ast.FunctionDef)}


def test_every_case_has_a_row() -> None:
    assert list(rows()) == [f"{group}{n}" for group, last in GROUPS.items() for n in range(1, last + 1)]


def test_every_row_names_a_test_or_says_that_there_is_none() -> None:
    for case, (_, covered, _) in rows().items():
        assert bool(NAMED.search(covered)) != covered.startswith("no"), case


def test_the_tests_that_are_named_exist() -> None:
    missing = []
    for path, name in NAMED.findall(PAGE):
        file = ROOT / path
        if not file.is_file() or (name and name.removeprefix("::") not in names_in(file)):
            missing.append(path + name)
    assert missing == []
