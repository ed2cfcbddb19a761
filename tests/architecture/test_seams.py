"""The seams of a run may only get narrower.

If a number has grown, hand the value on as an argument or a result; don't move it into another field. Give an error a
class or an attribute, instead of testing its code. If a number has fallen, lower it here.
"""

from __future__ import annotations

import ast

import pytest
from tests.architecture.seams import measure
from tests.architecture.sources import SOURCES, tree

WIDTHS = {
    "fields of Session": 28,
    "fields of RunContext": 25,
    "files that assign to Session": 29,
    "methods of Deploy that subclasses override": 12,
    "lines that branch on a code": 140,
}
EXAMPLE = {
    "classes.py": """
class Session:
    found: tuple
    notes: list

class RunContext:
    clock: Clock

class Deploy:
    rescues: bool = True
    def inspect(self): ...
    def prepare(self): ...
    def finish(self): ...

class Rebuild(Deploy):
    rescues = False
    def inspect(self): ...
    def restore(self): ...

class LaterRebuild(Rebuild):
    def prepare(self): ...
""",
    "adds.py": "self.session.found += (finding,)",
    "sets.py": "first, session.notes = 1, []",
    "reads.py": "other.notes = session.notes",
    "codes.py": """\
error.code == "locked"
finding.code.endswith("-fatal")
match error.code:
    case "locked": ...
hazard.code in allowed
print(error.code)
""",
}


@pytest.fixture(scope="module")
def seams():
    return measure({source: tree(source) for source in SOURCES})


@pytest.mark.parametrize("seam", WIDTHS)
def test_a_seam_only_gets_narrower(seams, seam):
    width = len(seams[seam])
    assert width <= WIDTHS[seam], f"more {seam} than before: {', '.join(seams[seam])}"
    assert width == WIDTHS[seam], f"fewer {seam} than before: write {width} into WIDTHS"


def test_each_way_to_widen_a_seam_is_counted():
    assert measure({path: ast.parse(text) for path, text in EXAMPLE.items()}) == {
        "fields of Session": ["found", "notes"],
        "fields of RunContext": ["clock"],
        "files that assign to Session": ["adds.py", "sets.py"],
        "methods of Deploy that subclasses override": ["inspect", "prepare", "rescues"],
        "lines that branch on a code": ["codes.py:1", "codes.py:2", "codes.py:3"],
    }
