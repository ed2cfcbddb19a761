"""The shape of the code, as its source says: one door to each tool, small modules, scripts without logic, no hidden waits.

The direction of imports is in importlinter.ini, which scripts/test runs.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SRC = ROOT / "src"
SOURCES = sorted(str(p.relative_to(SRC)) for p in SRC.rglob("*.py"))
SCRIPTS = sorted((ROOT / "deploy").rglob("*.py"))

# Who may import a tool: files, or directories with a slash at the end. Lazy imports count as well.
DOORS = {
    "pyinfra": ["shardwright/frontends/pyinfra/"],
    "pyinfra_cli": [],
    "gevent": ["shardwright/frontends/pyinfra/"],
    "paramiko": ["shardwright/frontends/pyinfra/", "shardwright/adapters/ssh.py"],
    "redis": ["shardwright/adapters/resp.py"],
    "cryptography": ["shardwright/server/certificates.py"],
    "valkey": [],
    "jinja2": ["shardwright/rendering.py"],
    "ruamel": ["shardwright/spec/yaml_lines.py"],
    "yaml": [],
    "pydantic": [
        *("shardwright/spec/draft.py", "shardwright/spec/schema.py"),
        *("shardwright/spec/section.py", "shardwright/spec/security_schema.py", "shardwright/spec/storage_schema.py"),
    ],
    "pydantic_core": ["shardwright/spec/names.py", "shardwright/spec/security_schema.py"],
    "rich": ["shardwright/report/terminal.py", "shardwright/report/terminal_tables.py"],
    "click": ["shardwright/frontends/cli/"],
    "patchelf": ["shardwright/platforms/hosts/bundle/"],
    "debian": ["shardwright/platforms/hosts/bundle/"],
}
# Modules that act on the world or give another answer each time; pure code has no use for them.
EFFECTS = {"asyncio", "http", "multiprocessing", "random", "secrets", "select", "shutil", "socket", "subprocess"}
EFFECTS |= {"tempfile", "threading", "time", "urllib"}
# What writes reports and makes bundles acts on files.
WRITERS = ("shardwright/report/ledger.py", "shardwright/report/files.py", "shardwright/report/terminal.py")
WRITERS += ("shardwright/platforms/hosts/bundle/",)
# Reads the files that a spec names, and asks git whether a password is tracked.
READERS = ("shardwright/spec/security.py",)
# The clock itself, and a wait for a file lock that has a limit and no tests in virtual time.
SLEEPERS = {"shardwright/adapters/clock.py", "shardwright/report/ledger.py"}


@cache
def tree(source: str) -> ast.Module:
    return ast.parse((SRC / source).read_text(encoding="utf-8"), source)


def imports(source: str) -> Iterator[str]:
    """Top-level names of what a file imports from elsewhere, wherever in the file it does."""
    for node in ast.walk(tree(source)):
        if isinstance(node, ast.Import):
            yield from (name.name.split(".")[0] for name in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level and node.module:
            yield node.module.split(".")[0]


def is_in(source: str, places: list[str]) -> bool:
    return any(source == place or (place.endswith("/") and source.startswith(place)) for place in places)


def is_pure(source: str) -> bool:
    """All but `app`, `adapters`, the front ends, what reports write, and what a mode or a platform keeps under `control`."""
    acting = ("shardwright/app/", "shardwright/adapters/", "shardwright/frontends/", *WRITERS, *READERS)
    return not source.startswith(acting) and "/control/" not in source


@pytest.mark.parametrize("tool", DOORS)
def test_each_library_is_imported_in_one_package(tool: str) -> None:
    assert [s for s in SOURCES if tool in imports(s) and not is_in(s, DOORS[tool])] == []


def test_every_imported_library_is_in_the_list() -> None:
    known = {*DOORS, *sys.stdlib_module_names, "shardwright"}
    assert {(s, name) for s in SOURCES for name in imports(s) if name not in known} == set()


def test_the_model_imports_only_the_standard_library() -> None:
    nouns = [s for s in SOURCES if s.startswith("shardwright/model/") or s == "shardwright/errors.py"]
    assert len(nouns) > 5
    known = {*sys.stdlib_module_names, "shardwright"}
    assert {(s, name) for s in nouns for name in imports(s) if name not in known} == set()


def test_pure_code_imports_nothing_that_acts() -> None:
    assert {(s, name) for s in SOURCES if is_pure(s) for name in imports(s) if name in EFFECTS} == set()


def named_in(source: str) -> set[str]:
    """What a file imports of ours, by name."""
    nodes = [node for node in ast.walk(tree(source)) if isinstance(node, ast.ImportFrom)]
    return {name.name for node in nodes for name in node.names}


def test_pure_code_imports_no_module_with_effects() -> None:
    """Only the modules that put a mode together may."""
    joining = {f"shardwright/modes/{name}.py" for name in ("cluster/mode", "sentinel/mode", "run_context")}
    nodes = ((s, node) for s in SOURCES if is_pure(s) for node in ast.walk(tree(s)) if isinstance(node, ast.ImportFrom))
    assert {s for s, node in nodes if "control" in (node.module or "").split(".")} == joining


def test_modes_import_no_hosts_and_plans_hold_no_addresses() -> None:
    modes = [s for s in SOURCES if s.startswith("shardwright/modes/")]
    assert len(modes) > 50
    assert [s for s in modes if "HostSpec" in named_in(s)] == []
    planned = [s for s in modes if "/control/" not in s] + [
        "shardwright/model/plan.py",
        "shardwright/model/saved_plan.py",
    ]
    assert [s for s in planned if "Endpoint" in named_in(s)] == []


def test_modules_are_small_enough_to_read() -> None:
    lengths = {s: len((SRC / s).read_text(encoding="utf-8").splitlines()) for s in SOURCES}
    assert {s: n for s, n in lengths.items() if n > 400} == {}


def test_functions_are_small_enough_to_read() -> None:
    """At most 40 lines, without the docstring."""
    lengths: dict[str, int] = {}
    for source in SOURCES:
        for node in ast.walk(tree(source)):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                first = node.body[0]
                documented = (first.end_lineno or 0) - first.lineno + 1 if ast.get_docstring(node) else 0
                lengths[f"{source}:{node.name}"] = (node.end_lineno or 0) - node.lineno + 1 - documented
    assert len(lengths) > 1_000
    assert {name: n for name, n in lengths.items() if n > 40} == {}


def test_modules_say_what_they_hold() -> None:
    assert [s for s in SOURCES if not ast.get_docstring(tree(s))] == []


@pytest.mark.parametrize("script", SCRIPTS, ids=lambda script: script.name)
def test_deploy_scripts_hold_no_logic(script: Path) -> None:
    text = script.read_text(encoding="utf-8")
    assert len(text.splitlines()) <= 30
    body = ast.parse(text, script.name).body
    assert {type(statement) for statement in body} <= {ast.Expr, ast.ImportFrom}
    calls = [s.value for s in body[1:] if isinstance(s, ast.Expr)]
    assert [type(c) for c in calls] == [ast.Call]


def test_only_the_clock_sleeps() -> None:
    """Waits have a condition and a limit, and take their time from a clock that tests can turn."""
    found = set()
    for source in SOURCES:
        for node in ast.walk(tree(source)):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in ("time.sleep", "sleep"):
                found.add(source)
    assert found - SLEEPERS == set()
