"""Grafana's schema of dashboards, a package of TypeScript types, with the compiler. Installed once, in the user's cache."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.engines.releases import CACHE
from tests.kit.lab.common import locked

PACKAGES = ("@grafana/schema@13.2.3", "typescript@5.9.3")


def grafana_schema() -> Path:
    """The directory `node_modules`. If npm is missing or can't download, the test is skipped with the reason."""
    if not shutil.which("npm"):
        pytest.skip("Grafana's schema needs npm")
    directory = CACHE / "grafana-schema" / "-".join(package.rpartition("@")[2] for package in PACKAGES)
    with locked(directory / "lock"):
        if not (directory / "installed").exists():
            command = ["npm", "install", "--prefix", ".", "--ignore-scripts", "--no-audit", *PACKAGES]
            done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=300, check=False)
            if done.returncode:
                pytest.skip(f"npm could not download Grafana's schema: {done.stderr[-300:]}")
            (directory / "installed").touch()
    return directory / "node_modules"
