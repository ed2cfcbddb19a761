"""The source files of the package, parsed."""

from __future__ import annotations

import ast
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SRC = ROOT / "src"
SOURCES = sorted(str(p.relative_to(SRC)) for p in SRC.rglob("*.py"))


@cache
def tree(source: str) -> ast.Module:
    return ast.parse((SRC / source).read_text(encoding="utf-8"), source)
