"""The shape of the tests: nothing imports a test file, and the fake cluster's modules import in one direction."""

from __future__ import annotations

import ast
import re
from graphlib import TopologicalSorter
from pathlib import Path

import pytest
from tests.architecture.sources import ROOT

KIT = ROOT / "tests/kit"
FAKE = {path.stem: path for path in (KIT / "fake_cluster").glob("*.py") if path.stem != "__init__"}


def imported_at_run_time(path: Path) -> set[str]:
    """The fake's modules that a module imports when it runs; imports for types alone stand under an `if`."""
    found: set[str] = set()
    for node in ast.parse(path.read_text(encoding="utf-8")).body:
        if isinstance(node, ast.ImportFrom) and node.level:
            found |= {node.module} if node.module else {name.name for name in node.names}
    return found & FAKE.keys()


def test_the_fake_clusters_modules_import_in_one_direction() -> None:
    order = list(TopologicalSorter({name: imported_at_run_time(path) for name, path in FAKE.items()}).static_order())
    assert set(order) == set(FAKE)
    assert order.index("wire") < order.index("server") < order.index("cluster")


def imported_tests(source: str) -> list[str]:
    """The imports of test files in a text, also relative ones and those inside functions."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import | ast.ImportFrom) and re.search(r"\btest_", ast.unparse(node)):
            found.append(ast.unparse(node))
    return found


@pytest.mark.parametrize("line", ["import tests.test_a", "from tests import test_a as a", "from .test_a import KEYS"])
def test_each_form_of_import_is_noticed(line: str) -> None:
    assert imported_tests(f"def helper():\n    {line}") == [line]


@pytest.mark.parametrize("folder", ["tests", "benchmarks", "scripts"])
def test_nothing_imports_a_test_file(folder: str) -> None:
    found = []
    for path in sorted((ROOT / folder).rglob("*.py")):
        for line in imported_tests(path.read_text(encoding="utf-8")):
            found.append(f"{path.relative_to(ROOT)}: {line}")
    assert found == [], "move what is shared to tests/kit, or to a module beside the tests"
