"""The tutorial runs as written.

Each line of a `text` block must begin a line of what the commands before it print. These commands fail exactly if that
block shows an error.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from tests.docs.pages import ROOT
from tests.docs.tutorial import play

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(1500)]


def test_the_tutorial_runs_as_written(tmp_path: Path) -> None:
    for typed, shown, printed in play((ROOT / "docs/start/tutorial.md").read_text(), tmp_path):
        lines = [" ".join(line.split()) for line in printed.splitlines()]
        for wanted in (" ".join(line.split()) for line in shown.splitlines()):
            assert any(line.startswith(wanted) for line in lines), f"{typed}\nlacks {wanted!r}:\n{printed}"
        failures = [line for line in lines if re.fullmatch(r"FAILED \d+", line)]
        assert bool(failures) == ("error" in shown.lower()), f"{typed}\n{printed}"
        if "nothing was changed" in shown:
            assert failures == ["FAILED 4"], f"{typed}\n{printed}"
