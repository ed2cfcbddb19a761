"""Types the tutorial into one shell, block by block. Only the ports differ.

Each line of a `text` block must begin a line of what the commands before it print. These commands fail exactly if that
block shows an error.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from tests.docs.pages import ROOT
from tests.kit.ports import block

pytestmark = [pytest.mark.long, pytest.mark.engine, pytest.mark.timeout(1500)]
STEP = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)


def test_the_tutorial_runs_as_written(tmp_path: Path) -> None:
    with block(8) as ports:
        page = (ROOT / "docs/start/tutorial.md").read_text()
        steps = STEP.findall(re.sub(r"(?<!\d)700([0-7])\b", lambda found: str(ports[int(found[1])]), page))
        assert len(steps) == page.count("```sh")
        assert sum(bool(shown) for _, shown in steps) == page.count("```text")
        script = "".join(f"{{\n{typed}}} >{tmp_path}/{n}.out 2>&1\n" for n, (typed, _) in enumerate(steps))
        # A run that has gone wrong still reaches the removal at the end.
        script = f"trap 'echo FAILED $?' ERR\n{script}"
        variables = {
            "HOME": os.environ["HOME"],
            "PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin",
            "LANG": "C.UTF-8",
        }
        subprocess.run(["bash", "-c", script], cwd=tmp_path, env=variables, stdin=subprocess.DEVNULL, timeout=1400)

    for number, (typed, shown) in enumerate(steps):
        printed = (tmp_path / f"{number}.out").read_text()
        lines = [" ".join(line.split()) for line in printed.splitlines()]
        for wanted in (" ".join(line.split()) for line in shown.splitlines()):
            assert any(line.startswith(wanted) for line in lines), f"{typed}\nlacks {wanted!r}:\n{printed}"
        failures = [line for line in lines if re.fullmatch(r"FAILED \d+", line)]
        assert bool(failures) == ("error" in shown.lower()), f"{typed}\n{printed}"
        if "nothing was changed" in shown:
            assert failures == ["FAILED 4"], f"{typed}\n{printed}"
    assert not (tmp_path / "tutorial").exists()
