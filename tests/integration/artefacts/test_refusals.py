"""`scripts/release` refuses before it builds anything."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from scripts.releasing import version
from tests.kit.projects.environments import ROOT

IMAGE = "--image=shardwright.invalid/owner/shardwright"


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--image=shardwright.invalid/Owner/shardwright"], "in lower case"),
        ([f"{IMAGE}:1.0"], "without a tag"),
        ([IMAGE, "--tag=v0.0.1"], "the tag is v0.0.1; wanted v"),
        ([IMAGE, "--out=docs"], "docs has files"),
    ],
)
def test_wrong_options_are_named(words: list[str], said: str, tmp_path: Path) -> None:
    command = [sys.executable, "-m", "scripts.releasing", f"--out={tmp_path}", *words]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=300)
    assert (done.returncode != 0, said in done.stderr, list(tmp_path.iterdir())) == (True, True, []), done.stderr


def test_all_files_have_the_same_version_and_the_changelog_has_its_notes() -> None:
    number = version.checked(None)
    notes = version.notes(number)
    assert notes in (ROOT / "CHANGELOG.md").read_text().partition(f"\n## {number}")[2]
    assert len(notes) > 100
    assert "\n## " not in notes
