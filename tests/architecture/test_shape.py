"""The shape of the code, as its source says: one door to each tool, scripts without logic, no hidden waits.

The direction of imports is in importlinter.ini, which scripts/test runs.
"""

from __future__ import annotations

import ast
import re
import sys
import tomllib
from collections.abc import Iterator
from graphlib import TopologicalSorter
from importlib.metadata import packages_distributions

import grimp
from tests.architecture.sources import ROOT, SOURCES, tree

SCRIPTS = sorted((ROOT / "deploy").rglob("*.py"))

# Who may import a tool: files, or directories with a slash at the end. Lazy imports count as well.
DOORS = {
    "pyinfra": ["shardwright/frontends/pyinfra/"],
    "pyinfra_cli": [],
    "gevent": ["shardwright/frontends/pyinfra/"],
    "ansible": ["shardwright/frontends/cli/ansible_start.py"],
    "paramiko": [
        "shardwright/frontends/pyinfra/",
        "shardwright/adapters/host_certificate.py",
        "shardwright/adapters/host_keys.py",
        "shardwright/adapters/ssh.py",
        "shardwright/adapters/ssh_login.py",
    ],
    "redis": ["shardwright/adapters/resp.py"],
    "kubernetes": ["shardwright/platforms/kubernetes/control/client/kubeconfig_loader.py"],
    "websocket": ["shardwright/platforms/kubernetes/control/client/port_forward.py"],
    "cryptography": ["shardwright/server/certificates.py"],
    "valkey": [],
    "jinja2": ["shardwright/rendering/jinja_renderer.py"],
    "ruamel": ["shardwright/spec/text/yaml_lines.py"],
    "yaml": [],
    "pydantic": ["shardwright/spec/checks/draft.py", "shardwright/spec/schema/"],
    "pydantic_core": ["shardwright/spec/values/names.py", "shardwright/spec/schema/security.py"],
    "rich": ["shardwright/report/terminal.py", "shardwright/report/terminal_tables.py"],
    "click": ["shardwright/frontends/cli/"],
    "packaging": ["shardwright/app/project/installed_files.py"],
    "anycrc": ["shardwright/backups/crc64.py"],
    "elftools": ["shardwright/platforms/hosts/bundle/elf.py"],
    "patchelf": ["shardwright/platforms/hosts/bundle/"],
    "debian": ["shardwright/platforms/hosts/bundle/"],
}
# Modules that act on the world or give another answer each time; pure code has no use for them.
EFFECTS = {"asyncio", "http", "multiprocessing", "random", "secrets", "select", "shutil", "socket", "subprocess"}
EFFECTS |= {"tempfile", "threading", "time", "urllib"}
# What writes reports and makes bundles acts on files.
WRITERS = ("shardwright/report/ledger.py", "shardwright/report/files.py", "shardwright/report/terminal.py")
WRITERS += ("shardwright/whole_files.py", "shardwright/report/closed_pipe.py", "shardwright/platforms/hosts/bundle/")
# They read the files and run the password commands that a spec names, and ask git whether a password is tracked.
READERS = ("shardwright/spec/checks/security.py", "shardwright/spec/local_files/password_command.py")
# The clock itself, the lock of known_hosts, and the process that holds a play's lock. None runs in virtual time.
SLEEPERS = {
    "shardwright/adapters/clock.py",
    "shardwright/adapters/known_hosts.py",
    "shardwright/frontends/ansible/play_lock.py",
}


def imports(source: str) -> Iterator[str]:
    """Top-level names of what a file imports from elsewhere, wherever in the file it does."""
    for node in ast.walk(tree(source)):
        if isinstance(node, ast.Import):
            yield from (name.name.split(".")[0] for name in node.names)
        elif isinstance(node, ast.ImportFrom) and not node.level and node.module is not None:
            yield node.module.split(".")[0]


def is_in(source: str, places: list[str]) -> bool:
    return any(source == place or (place.endswith("/") and source.startswith(place)) for place in places)


def is_pure(source: str) -> bool:
    """All but `app`, `adapters`, the front ends, what reports write, and what a mode or a platform keeps under `control`."""
    acting = (
        "shardwright/app/",
        "shardwright/adapters/",
        "shardwright/frontends/",
        "shardwright/interrupts.py",
        "shardwright/parallel.py",
        *WRITERS,
        *READERS,
    )
    return not source.startswith(acting) and "/control/" not in source


def test_each_library_is_imported_in_one_package() -> None:
    assert {(s, tool) for s in SOURCES for tool in imports(s) if tool in DOORS and not is_in(s, DOORS[tool])} == set()


def test_every_imported_library_is_in_the_list() -> None:
    known = {*DOORS, *sys.stdlib_module_names, "shardwright"}
    assert {(s, name) for s in SOURCES for name in imports(s) if name not in known} == set()


def test_every_imported_library_is_declared() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    requirements = [*project["dependencies"], *extras["bundle"], *extras["ansible"]]
    declared = {re.split("[<>=]", requirement)[0] for requirement in requirements}
    distributions = packages_distributions()
    for library in {name for source in SOURCES for name in imports(source)} & DOORS.keys():
        assert declared & {name.lower().replace("_", "-") for name in distributions[library]}, library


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
    joining = {
        f"shardwright/{name}.py" for name in ("modes/cluster/mode", "modes/sentinel/mode", "members/run_context")
    }
    nodes = ((s, node) for s in SOURCES if is_pure(s) for node in ast.walk(tree(s)) if isinstance(node, ast.ImportFrom))
    assert {
        s for s, node in nodes if {"control", "interrupts", "parallel"} & {*(node.module or "").split(".")}
    } == joining


def test_modes_import_no_hosts_and_plans_hold_no_addresses() -> None:
    modes = [s for s in SOURCES if s.startswith(("shardwright/modes/", "shardwright/members/"))]
    assert len(modes) > 50
    assert [s for s in modes if "HostSpec" in named_in(s)] == []
    planned = [s for s in modes if "/control/" not in s] + [
        "shardwright/model/plan.py",
        "shardwright/model/saved_plan.py",
    ]
    assert [s for s in planned if "Endpoint" in named_in(s)] == []


def test_no_modules_import_each_other_in_a_circle():
    graph = grimp.build_graph("shardwright", cache_dir=None)
    imported = {module: graph.find_modules_directly_imported_by(module) - {module} for module in graph.modules}
    assert len([*TopologicalSorter(imported).static_order()]) == len(SOURCES)


def test_modules_say_what_they_hold() -> None:
    assert [s for s in SOURCES if not ast.get_docstring(tree(s))] == []


def test_deploy_scripts_hold_no_logic() -> None:
    assert SCRIPTS
    for script in SCRIPTS:
        body = ast.parse(script.read_text(encoding="utf-8"), script.name).body
        assert {type(statement) for statement in body} <= {ast.Expr, ast.ImportFrom}, script
        calls = [s.value for s in body[1:] if isinstance(s, ast.Expr)]
        assert [type(c) for c in calls] == [ast.Call], script


def test_only_the_clock_sleeps() -> None:
    """Waits have a condition and a limit, and take their time from a clock that tests can turn."""
    found = set()
    for source in SOURCES:
        for node in ast.walk(tree(source)):
            if isinstance(node, ast.Call) and ast.unparse(node.func) in ("time.sleep", "sleep"):
                found.add(source)
    assert found - SLEEPERS == set()
