"""`init` in a directory that holds the virtual environment with shardwright itself."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from shardwright.app.project import files as new_project


def test_a_venv_inside_the_directory_is_not_taken_for_the_project(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    checkout, installed = new_project.source_directory(), tmp_path / ".venv" / "_project"
    for part in ("deploy", "requirements", "docs/ci"):
        shutil.copytree(checkout / part, installed / part)
    shutil.copy(checkout / "config.py", installed)
    monkeypatch.setattr(new_project, "source_directory", lambda: installed)
    assert tmp_path / "deploy" / "cluster.py" in new_project.write_project(tmp_path, "staging")
    assert new_project.write_project(tmp_path, "staging") == ()
