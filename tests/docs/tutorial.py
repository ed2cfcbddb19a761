"""Types a tutorial into one shell, block by block. Only the ports differ."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

from tests.kit.ports import block

STEP = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```$)?", re.MULTILINE | re.DOTALL)


def play(page: str, tmp_path: Path) -> list[tuple[str, str, str]]:
    """For each block: its commands, the output that the page shows, and what they printed, with `FAILED N` for a failure."""
    with block(10) as ports:
        steps = STEP.findall(re.sub(r"(?<!\d)700([0-9])\b", lambda found: str(ports[int(found[1])]), page))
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
    assert not (tmp_path / "tutorial").exists()
    return [(typed, shown, (tmp_path / f"{n}.out").read_text()) for n, (typed, shown) in enumerate(steps)]
