"""The files of a release. SHARDWRIGHT_TEST_RELEASE names a directory that `scripts/release` has written; else it runs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from tests.kit.pods.helm import HELM
from tests.kit.projects.environments import ROOT


@pytest.fixture(scope="session")
def dist(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if given := os.environ.get("SHARDWRIGHT_TEST_RELEASE"):
        return ROOT / given
    if HELM is None:
        pytest.skip("there is no helm; scripts/test installs it")
    out = tmp_path_factory.mktemp("dist")
    # Mirrors for tests may stand still, so their signatures may have expired.
    words = ["--image=shardwright.invalid/owner/shardwright", f"--out={out}", "--allow-expired"]
    done = subprocess.run([sys.executable, "-m", "scripts.releasing", *words], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return out
