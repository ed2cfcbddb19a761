"""The shape of the tests' kit: the fake cluster's modules import in one direction."""

from __future__ import annotations

import ast
from graphlib import TopologicalSorter
from pathlib import Path

KIT = Path(__file__).resolve().parents[1] / "kit"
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
