"""Checks and writes the files of an adopted environment. Nothing is written unless its cluster.yml loads."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping
from pathlib import Path

from shardwright.app.adopt.users import SECRETS
from shardwright.errors import PlanError, SpecError
from shardwright.model.auth_state import OPERATOR, REPLICA
from shardwright.model.secret import Secret
from shardwright.spec.load import loads
from shardwright.spec.local_files.file_access import reading_project
from shardwright.spec.model import ClusterSpec
from shardwright.spec.writing.scaffold import write_pair
from shardwright.whole_files import PRIVATE, exists, write_whole

Files = Mapping[str, Secret]
"""The content of the files that cluster.yml names, by their paths from its directory."""


def loaded(text: str, files: Files, env: Mapping[str, str]) -> ClusterSpec:
    """Load the text as every other command will, with its files in a private temporary directory.

    Raises:
        PlanError: ``adopt-not-sayable``.
    """
    with tempfile.TemporaryDirectory(prefix="shardwright-adopt-") as directory:
        home = Path(directory, "inventories", "adopted")
        _write_private(home, files)
        try:
            return loads(text, directory=home, env=env)[0]
        except SpecError as error:
            problems = error.problems
    lines = [f"- {p.path}: {p.found}; wanted {p.wanted}" + (f" ({p.hint})" if p.hint else "") for p in problems]
    raise PlanError(
        "adopt-not-sayable",
        f"{len(lines)} things in this cluster can't be written to a cluster.yml:\n" + "\n".join(lines),
        hint="change them on the running cluster, then adopt again",
    )


def write_environment(home: Path, text: str, files: Files) -> tuple[Path, ...]:
    """Write the environment, and return its files. cluster.yml is written last, and listed first."""
    _write_private(home, files)
    return (*write_pair(home, text), *(home / name for name in files))


def earlier_passwords(home: Path) -> dict[str, Secret]:
    """The passwords that an earlier `adopt` has made for this environment.

    Raises:
        SpecError: ``spec-unreadable``.
    """
    names = (f"{SECRETS}/{user}.password" for user in (OPERATOR, REPLICA))
    with reading_project():
        return {name: Secret((home / name).read_text("utf-8").strip()) for name in names if exists(home / name)}


def _write_private(home: Path, files: Files) -> None:
    """Write files that only their owner can read, into directories that git ignores."""
    for name, content in files.items():
        path = home / name
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        (path.parent / ".gitignore").write_text("# Secrets: never into a repository.\n*\n", "utf-8")
        write_whole(path, content.reveal().removesuffix("\n") + "\n", PRIVATE)
