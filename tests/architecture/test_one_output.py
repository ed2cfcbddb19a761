"""Text leaves us through `report/output.py`, which masks secrets and replaces control characters."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from functools import cache

import pytest
from tests.architecture.sources import ROOT, SOURCES, tree

PLUGINS = sorted((ROOT / "ansible_collections").rglob("plugins/*/*.py"))
PRINTERS = re.compile(
    r"print|pprint|click\.(echo|secho|echo_via_pager)|sys\.(__)?std(out|err)(__)?\.(buffer\.)?write(lines)?"
    r"|traceback\.print_\w+|json\.dump"
)
UNCHANGED = {
    "frontends/cli/servers.py": "`connect` prints a password on request, `cli` a server's values, `targets` only names",
    "frontends/cli/render_and_adopt.py": "files for hosts, which `rendered` masks exactly, and manifests",
    "frontends/cli/backup_schedule.py": "metrics: names and numbers",
    "frontends/cli/explain.py": "our own pages",
}
"""Who may print with `echo_data`."""
RAW_JSON = {
    "frontends/ansible/postponement.py": "a private note for a later task, which needs the exact names",
    "report/output.py": "the one place",
    "frontends/cli/servers.py": "see UNCHANGED",
    "frontends/cli/deploy_script.py": "arguments of pyinfra",
    "frontends/ansible/play_lock.py": "an answer to our own process",
    "frontends/pyinfra/list_hosts.py": "an answer to our own process",
}
"""Who may encode JSON in `frontends` and `report` without `json_text`."""


def trees() -> Iterator[tuple[str, ast.AST]]:
    yield from ((source.removeprefix("shardwright/"), tree(source)) for source in SOURCES)
    yield from ((path.name, ast.parse(path.read_text(encoding="utf-8"))) for path in PLUGINS)


@cache
def calls(code: ast.AST) -> list[tuple[str, ast.Call]]:
    return [(ast.unparse(node.func), node) for node in ast.walk(code) if isinstance(node, ast.Call)]


def uses(code: ast.AST, *functions: str) -> bool:
    return any(name.rpartition(".")[2] in functions for name, _ in calls(code))


def masks(code: ast.AST) -> bool:
    return uses(code, "shown", "shown_values", "json_text")


def test_nothing_else_prints():
    found = {(source, name) for source, code in trees() for name, _ in calls(code) if PRINTERS.fullmatch(name)}
    assert found == {("frontends/pyinfra/list_hosts.py", "json.dump")}, "use echo or echo_json of report/output.py"


def test_front_ends_and_reports_write_only_shown_text_to_streams():
    found = {
        (source, call.lineno)
        for source, code in trees()
        if source.startswith(("frontends/", "report/")) and source != "report/output.py"
        for name, call in calls(code)
        if re.fullmatch(r"(self\._)?stream\.write(lines)?", name) and not masks(call)
    }
    assert found == set(), "use write of report/output.py"


def test_each_use_of_unchanged_output_has_its_reason():
    assert {source for source, code in trees() if uses(code, "echo_data")} == UNCHANGED.keys()


def test_documents_are_masked_before_they_are_encoded():
    ours = ((source, code) for source, code in trees() if source.startswith(("frontends/", "report/")))
    found = {source for source, code in ours for name, _ in calls(code) if name in ("json.dumps", "json.dump")}
    assert found <= RAW_JSON.keys(), "use json_text or echo_json of report/output.py"


def test_ansible_is_given_only_shown_text():
    doors = re.compile(r"Display\(\)\.\w+|AnsibleLookupError")
    texts = [call for _, code in trees() for name, call in calls(code) if doors.fullmatch(name)]
    outside = [call for call in texts if "MISSING" not in ast.unparse(call)]  # without shardwright, nothing can mask
    assert outside
    assert [ast.unparse(call) for call in outside if not masks(call)] == []


@pytest.mark.parametrize(
    ("function", "only_in"),
    [
        ("report_html", {"report/files.py"}),
        ("junit_xml", {"report/files.py"}),
        ("print_drift", {"report/terminal.py"}),
        ("print_shards", {"report/terminal.py"}),
    ],
)
def test_reports_are_rendered_only_where_their_values_were_masked(function, only_in):
    callers = [
        (source, node)
        for source, code in trees()
        if uses(code, function)
        for node in ast.walk(code)
        if isinstance(node, ast.FunctionDef) and uses(node, function)
    ]
    assert {source for source, _ in callers} == only_in
    assert all(masks(node) for _, node in callers)
