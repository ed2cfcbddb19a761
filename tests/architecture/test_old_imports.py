"""The inventories and deploy scripts of version 0.1.0 still find what they import."""

from __future__ import annotations

import subprocess
import sys

IMPORTS = """
from shardwright.hosts.inventory import load_inventory, refuse_others
from shardwright.hosts.deploys import cluster, prune, remove, verify
from shardwright.hosts.drifting import drift
from shardwright.hosts.drilling import drill
"""


def test_old_imports_work_and_name_the_new_one() -> None:
    done = subprocess.run([sys.executable, "-c", IMPORTS], capture_output=True, text=True, check=False)
    assert (done.returncode, "from shardwright.inventory import" in done.stderr) == (0, True), done.stderr
