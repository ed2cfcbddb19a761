"""The verdict of `scripts/test` on a machine that can't run a section."""

import subprocess
import sys

import pytest
from tests.kit.projects.environments import ROOT

PASSED = '<testcase classname="hosts" name="one"/>'
SKIPPED = '<testcase classname="hosts" name="two"><skipped message="it needs root"/></testcase>'


@pytest.mark.parametrize(
    ("cases", "notes", "counts"),
    [
        (SKIPPED, "", "0 passed, 0 failed, 1 skipped"),
        (SKIPPED, "strict\n", "0 passed, 1 failed, 1 skipped"),
        (PASSED + SKIPPED, "strict\n", "1 passed, 0 failed, 1 skipped"),
        (PASSED, "left out\tKubernetes tests\tit needs root\n", "1 passed, 0 failed, 1 skipped"),
        (PASSED, "strict\nleft out\tKubernetes tests\tit needs root\n", "1 passed, 1 failed, 1 skipped"),
    ],
)
def test_a_section_that_is_left_out_is_named_and_fails_only_a_strict_run(tmp_path, cases, notes, counts):
    (tmp_path / "lab.xml").write_text(f"<testsuite>{cases}</testsuite>")
    (tmp_path / "notes").write_text(f"{notes}section\tlab\t0\n")
    done = subprocess.run([sys.executable, ROOT / "scripts/summarise.py", tmp_path], capture_output=True, text=True)
    assert done.stdout.splitlines()[-1] == counts
    assert "it needs root" in done.stdout
    assert done.returncode == (0 if " 0 failed" in counts else 1)
