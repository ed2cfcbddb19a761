"""Writes the files around a project's environments: the deploy script, config.py and .gitignore.

They are the files of the checkout. The wheel has them in `_project`, under the same paths. Existing files are never
edited: `kept_files` says what to add to them.
"""

from __future__ import annotations

import ast
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from shardwright.whole_files import exists, write_whole

IGNORED = "__pycache__/\n.venv/\n/reports/\n/.shardwright/\npyinfra-debug.log\n"


@dataclass(frozen=True, slots=True)
class KeptFile:
    """A file of the user's, in the place of one that `init` would write.

    Attributes:
        path: the file.
        advice: what to do about it; empty if nothing.
        lines: the lines that the advice is about.
    """

    path: Path
    advice: str = ""
    lines: tuple[str, ...] = ()


def kept_files(root: Path) -> tuple[KeptFile, ...]:
    """Return the files that `write_project` will not write over. In a finished project, only those that lack something."""
    kept = []
    for name, text in _files():
        obstacle = _obstacle(root, name)
        if obstacle is None or _text_of(obstacle) == text:
            continue
        if obstacle == root / name:
            kept.append(KeptFile(obstacle, *_advice(name, text, _text_of(obstacle))))
        else:
            kept.append(KeptFile(obstacle, f"it is no directory, so nothing was written to {obstacle.name}/"))
    finished = _is_finished(root)
    return tuple(file for file in dict.fromkeys(kept) if file.advice or not finished)


def _obstacle(root: Path, name: str) -> Path | None:
    """Return what is in the place of the file `name`, or in the place of its directory; None if nothing is."""
    path = root / name
    if os.path.lexists(path):
        return path
    return path.parent if os.path.lexists(path.parent) and not path.parent.is_dir() else None


def _is_finished(root: Path) -> bool:
    """Whether `init` has run here before. Files that are missing then were deleted on purpose."""
    return "shardwright" in _text_of(root / "deploy" / "cluster.py")


def _advice(name: str, ours: str, theirs: str) -> tuple[str, tuple[str, ...]]:
    """Return what to do about a kept file, and with which lines."""
    active = [line.strip() for line in theirs.splitlines() if not line.lstrip().startswith("#")]
    if name == ".gitignore":
        patterns = {line.strip("/") for line in active}
        lacking = tuple(line for line in ours.splitlines() if line.strip("/") not in patterns)
        return "to keep reports and local data out of git, add" if lacking else "", lacking
    if name == "config.py" and not any("refuse_others(" in line for line in active):
        return "pyinfra exits with 0 on a mistyped inventory, unless you add", _code_of(ours)
    if name == "deploy/cluster.py" and "shardwright" not in theirs:
        return "deploys of the cluster run this file, so rename it, or add", _code_of(ours)
    return "", ()


def _code_of(source: str) -> tuple[str, ...]:
    """Return the lines of a Python file after its docstring, without the empty ones."""
    return tuple(line for line in source.split('"""', 2)[-1].splitlines() if line)


def _text_of(path: Path) -> str:
    """Return the text of a file; empty if it can't be read."""
    try:
        return path.read_text("utf-8-sig", "replace") if path.is_file() else ""
    except OSError:
        return ""


def write_project(root: Path) -> tuple[Path, ...]:
    """Write the files that a project lacks; none if it already has shardwright's deploy script. Returns them."""
    if _is_finished(root):
        return ()
    missing = [(root / path, text) for path, text in _files() if not _obstacle(root, path)]
    for path, text in missing:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_whole(path, text)
    return tuple(path for path, _ in missing)


def script(root: Path, name: str) -> Path:
    """Return the path of the deploy script `name`: the project's own, or else the package's.

    Raises:
        OSError: the system can't tell whether the project has one.
    """
    own = root / "deploy" / f"{name}.py"
    return own if exists(own) and own.is_file() else source_directory() / "deploy" / f"{name}.py"


def is_edited(script: Path) -> bool:
    """Return whether a deploy script does more than import one function and call it without arguments."""
    try:
        module = ast.parse(script.read_bytes())
    except SyntaxError, ValueError:
        return True
    statements = module.body[1:] if ast.get_docstring(module) else module.body
    text = "\n".join(map(ast.unparse, statements))
    return re.fullmatch(r"from shardwright[\w.]* import (\w+)\n\1\(\)", text) is None


def _files() -> Iterator[tuple[str, str]]:
    """Return the path in the project and the text of each file. Other verbs use the scripts in the package."""
    for name in ("config.py", "deploy/cluster.py"):
        yield name, (source_directory() / name).read_text("utf-8")
    yield ".gitignore", IGNORED


def source_directory() -> Path:
    """Return the directory that these files are read from: in the package, or else the checkout."""
    package = Path(__file__).resolve().parents[2]
    carried = package / "_project"
    return carried if carried.is_dir() else package.parents[1]
