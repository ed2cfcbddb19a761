"""Two runs of the tests never get the same ports, whatever their temporary directories."""

import subprocess
import sys

from tests.kit.ports import block
from tests.kit.projects.environments import ROOT


def test_another_run_does_not_get_a_reserved_block(tmp_path):
    with block(20) as ports:
        program = f"from tests.kit.ports import block\nwith block(1, [{ports[10]}]): pass"
        words = [sys.executable, "-B", "-c", program]
        done = subprocess.run(words, cwd=ROOT, env={"TMPDIR": str(tmp_path)}, capture_output=True, text=True)
    assert "no free block of ports" in done.stderr
