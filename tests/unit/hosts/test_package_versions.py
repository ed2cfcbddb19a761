"""Which version of a package a host installs. A script stands in for apt-cache, with the output of the real one."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.engines.apt_cache import APT_CACHE, FIXED, NEWER, RELEASED

from shardwright.platforms.hosts.state.host_questions import script_text

pytestmark = pytest.mark.skipif(not shutil.which("dpkg"), reason="it needs dpkg to compare versions")

SEVEN = "ge 7.0.0 lt 7.1.0"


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
