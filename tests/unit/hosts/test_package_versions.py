"""Which version of a package a host installs. A script stands in for apt-cache, with the output of the real one."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from shardwright.platforms.hosts.state.host_questions import script_text

pytestmark = pytest.mark.skipif(not shutil.which("dpkg"), reason="it needs dpkg to compare versions")

NEWER, FIXED, RELEASED = "5:8.0.2-3", "5:7.0.15-1~deb12u6", "5:7.0.15-1~deb12u5"
SEVEN = "ge 7.0.0 lt 7.1.0"
APT_CACHE = f"""#!/bin/sh
shift 2
suite=; [ "$1" != -t ] || {{ suite=$2; shift 2; }}
if [ $# = 1 ]; then printf '     release v=12,o=Debian,n=%s,l=Debian\\n' trixie bookworm bookworm-security; exit; fi
row() {{
  priority=500; [ "$2" != "$suite" ] || priority=990; [ "$1" != "$PINNED" ] || priority=-1
  printf '     %s %s\\n        500 http://mirror.example/debian %s/main amd64 Packages\\n' "$1" $priority "$2"
}}
printf '%s:\\n  Installed: (none)\\n  Candidate: {NEWER}\\n  Version table:\\n' "$2"
row {NEWER} trixie; row {FIXED} bookworm-security; row {RELEASED} bookworm
"""


@pytest.mark.parametrize(
    ("suite", "bounds", "pinned", "chosen"),
    [
        ("", "ge 7.0.0", "", NEWER),
        ("", SEVEN, "", FIXED),
        ("", SEVEN, FIXED, RELEASED),
        ("bookworm", "ge 7.0.0", "", FIXED),
        ("trixie", SEVEN, "", ""),
        ("sid", "ge 7.0.0", "", ""),
    ],
)
def test_the_newest_fitting_version_is_chosen(
    tmp_path: Path, suite: str, bounds: str, pinned: str, chosen: str
) -> None:
    (tmp_path / "apt-cache").write_text(APT_CACHE)
    (tmp_path / "apt-cache").chmod(0o755)
    words = ["sh", "-c", f'{script_text("versions.sh")}\nchoose "$@"', "sh", suite, bounds, "redis-server"]
    environ = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "PINNED": pinned}
    done = subprocess.run(words, env=environ, capture_output=True, text=True, timeout=30, check=False)
    assert (done.stdout.strip(), done.stderr) == (chosen, "")
