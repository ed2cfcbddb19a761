"""The project that `init` writes, for different ways to install shardwright."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from shardwright.app import new_project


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


def test_ci_installs_from_an_index_if_the_package_came_from_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    installed = tmp_path / "site" / "shardwright-1.2.3.dist-info"
    installed.mkdir(parents=True)
    (installed / "METADATA").write_text("Name: shardwright\nVersion: 1.2.3\n")
    monkeypatch.syspath_prepend(installed.parent)
    new_project.write_project(tmp_path, "staging")
    example = (tmp_path / "ci" / "gitlab-ci.yml").read_text()
    assert ("pip install --no-deps shardwright==1.2.3\n" in example, "wheels" in example) == (True, False)
