"""Maintainers run some scripts only once in months. So each has a test in every run, and names only what exists."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest
from tests.kit.projects.environments import ROOT

SCRIPTS = sorted(path.name for path in (ROOT / "scripts").iterdir() if not path.name.startswith((".", "__")))
FILES = sorted(path for path in (ROOT / "scripts").rglob("*") if path.is_file() and "__pycache__" not in path.parts)
TESTED_IN = {
    "common": "scripts/test_try_dependencies.py",
    "dashboards": "docs/test_dashboards.py",
    "manual_site.py": "docs/test_site.py",
    "mutation.py": "scripts/test_mutate.py",
    "pictures": "docs/test_pictures.py",
    "releasing": "scripts/test_release.py",
    "summarise.py": "architecture/test_summary.py",
    "verb_files": "docs/test_reference.py",
}
"""Any other scripts/NAME is tested in tests/scripts/test_NAME.py."""
FOLDERS = "ansible_collections|charts|deploy|docs|inventories|requirements|scripts|src|templates|tests"


def has_test_in_every_run(source: str) -> bool:
    nodes = ast.parse(source).body
    if any(re.match(r"pytestmark = .*mark\.long", ast.unparse(node)) for node in nodes):
        return False
    tests = [node for node in nodes if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")]
    return any("pytest.mark.long" not in map(ast.unparse, test.decorator_list) for test in tests)


def missing_in(text: str) -> list[str]:
    """The paths of the checkout, and the modules after ``-m``, that a text names and that are not there."""
    paths = re.findall(rf"(?<![\w/.-])(?:{FOLDERS})/[\w./-]*", text)
    paths = [path.rstrip(".") for path in paths if not re.search(r"/[A-Z]+/", path)]  # docs/NAME/ is a pattern
    modules = [name.replace(".", "/") for name in re.findall(r"-m ((?:scripts|tests)\.[\w.]+)", text)]
    paths += [path for path in modules if not (ROOT / f"{path}.py").exists()]
    return [path for path in paths if not (ROOT / path).exists() and not path.endswith("/engine.tar.gz")]


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_has_a_test_in_every_run(script: str) -> None:
    own = f"scripts/test_{Path(script).stem.replace('-', '_')}.py"
    file = ROOT / "tests" / TESTED_IN.get(script, own)
    assert file.exists(), f"write tests/{own}: it runs the script on a small input"
    assert has_test_in_every_run(file.read_text())


def test_the_table_has_only_scripts_that_exist() -> None:
    assert TESTED_IN.keys() - SCRIPTS == set()


@pytest.mark.parametrize(
    "source", ["", "@pytest.mark.long\ndef test_it(): ...", "pytestmark = [pytest.mark.long]\ndef test_it(): ..."]
)
def test_long_tests_do_not_count(source: str) -> None:
    assert not has_test_in_every_run(source)


def test_what_the_scripts_name_exists() -> None:
    assert [f"{file.relative_to(ROOT)}: {path}" for file in FILES for path in missing_in(file.read_text())] == []


def test_what_has_moved_is_noticed() -> None:
    text = "pytest tests/unit tests/gone.py; python -m tests.kit.fetch; python -m tests.kit.gone"
    assert missing_in(text) == ["tests/gone.py", "tests/kit/gone"]
