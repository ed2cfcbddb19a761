"""Writes the files around a project's environments: deploy scripts, config.py, .gitignore, locks and CI examples.

They are the files of the checkout. The wheel has them in `_project`, under the same paths. Existing files are kept.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from shardwright.adapters.run_metadata import tool_version

IGNORED = "__pycache__/\n.venv/\n/reports/\n/.shardwright/\npyinfra-debug.log\n"
_FROM_CHECKOUT = "--no-deps --no-build-isolation -e ."
_BUILD_WHEEL = """\
# First build the wheel of shardwright, and commit it:  pip wheel --no-deps --wheel-dir wheels PATH_OF_ITS_CHECKOUT
#
"""


def write_project(root: Path, environment: str) -> tuple[Path, ...]:
    """Write the files that a project lacks; none if it already has deploy scripts.

    Args:
        root: directory of the project.
        environment: the environment that the CI examples deploy.

    Returns:
        The files that were written.
    """
    if (root / "deploy" / "cluster.py").is_file():
        return ()
    missing = [(root / path, text) for path, text in _files(environment) if not (root / path).exists()]
    for path, text in missing:
        path.parent.mkdir(parents=True, exist_ok=True)
        unfinished = path.with_name(f".{path.name}.new")
        unfinished.write_text(text, "utf-8")
        os.replace(unfinished, path)
    return tuple(path for path, _ in missing)


def script(root: Path, name: str) -> Path:
    """Return the path of the deploy script `name`: the project's own, or else the package's."""
    own = root / "deploy" / f"{name}.py"
    return own if own.is_file() else source_directory() / "deploy" / f"{name}.py"


def _files(environment: str) -> Iterator[tuple[str, str]]:
    """Return the path in the project and the text of each file."""
    source = source_directory()
    for file in (source / "config.py", source / "requirements" / "run.txt", *sorted((source / "deploy").glob("*.py"))):
        yield str(file.relative_to(source)), file.read_text("utf-8")
    for file in sorted((source / "docs" / "ci").glob("*.yml")):
        yield f"ci/{file.name}", _for(environment, file.read_text("utf-8"))
    yield ".gitignore", IGNORED


def _for(environment: str, example: str) -> str:
    """Change a CI example: deploy `environment` instead of staging, and install a release instead of a checkout.

    It asks no package index. We have not published the package, so the name there could be a stranger's.
    """
    own_wheel = f"--no-deps --no-index --find-links wheels shardwright=={tool_version()}"
    text = _BUILD_WHEEL + example.replace(_FROM_CHECKOUT, own_wheel)
    variable = environment.upper().replace("-", "_")
    return text.replace("staging", environment).replace("STAGING", variable).replace("Staging", environment)


def source_directory() -> Path:
    """Return the directory that these files are read from: in the package, or else the checkout."""
    package = Path(__file__).resolve().parents[2]
    carried = package / "_project"
    return carried if carried.is_dir() else package.parents[1]
