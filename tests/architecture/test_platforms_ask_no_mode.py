"""Platforms learn what a mode needs from its `Process` values. They do not ask which mode it is."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[2] / "src" / "shardwright"
ROOMS = ("platforms", "app/hosts", "app/kubernetes")
ALLOWED = {
    "platforms/kubernetes/pod_names.py: shards_of": "a mode is made from the seats, so they precede its processes",
    "platforms/kubernetes/pod_names.py: wanted_members": "the seat with only a Sentinel precedes the processes, too",
    "platforms/kubernetes/edit.py: _mode": "it finds a change of that field by the names of volumes",
    "platforms/kubernetes/refused_changes.py: _other_mode": "it words that change",
    "platforms/hosts/blueprint/template_values.py: layout": "hosts store the name of the mode, to notice a change of it",
    "platforms/hosts/state/edit.py: _layout": "it finds a change from that stored name to another",
    "platforms/hosts/state/refused_changes.py: _layout": "it words that change",
    "platforms/hosts/state/saved_layout.py: _mode": "it finds that change by the data of stopped servers",
    "platforms/hosts/state/saved_layout.py: _primary_name": "it compares a field of cluster.yml with saved files",
    "app/kubernetes/survival.py: survival_change": "it reads the deployed numbers of shards and replicas from StatefulSets",
    "app/kubernetes/optional_roll.py: pod_roll": "some security fixes are only for cluster mode",
}
"""The functions that ask, each with its reason."""


def asks(node: ast.AST) -> bool:
    """Whether this is `spec.mode`, `spec.sentinel`, a member of `Mode`, `.sharded` or `.standalone`."""
    if not isinstance(node, ast.Attribute):
        return False
    owner = ast.unparse(node.value).rpartition(".")[2]
    of_spec = owner.endswith("spec") and node.attr in ("mode", "sentinel")
    return of_spec or owner == "Mode" or node.attr in ("sharded", "standalone")


def asking_functions(node: ast.AST, function: str = "") -> Iterator[str]:
    if isinstance(node, ast.FunctionDef):
        function = node.name
    if asks(node):
        yield function
    for child in ast.iter_child_nodes(node):
        yield from asking_functions(child, function)


def test_only_the_listed_functions_ask_for_the_mode() -> None:
    found = set()
    for path in (path for room in ROOMS for path in (PACKAGE / room).rglob("*.py")):
        functions = asking_functions(ast.parse(path.read_text(encoding="utf-8")))
        found |= {f"{path.relative_to(PACKAGE)}: {function}" for function in functions}
    assert found == ALLOWED.keys()


@pytest.mark.parametrize(
    ("code", "is_question"),
    [
        ("self._spec.mode", True),
        ("environment.spec.sentinel", True),
        ("spec_model.Mode.CLUSTER", True),
        ("mode.sharded", True),
        ("file.mode", False),
        ("environment.mode.processes", False),
    ],
)
def test_a_question_is_told_from_other_uses_of_the_word(code: str, is_question: bool) -> None:
    assert any(map(asks, ast.walk(ast.parse(code)))) is is_question
