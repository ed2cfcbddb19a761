"""What the main operations write to the Kubernetes API, in order. To change that on purpose: SHARDWRIGHT_UPDATE_GOLDEN=1.

Each line is one request. An apply shows the fields that it has changed, and the new lines of configuration files.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from tests.kit.fake_kubernetes.operations import OPERATIONS, in_short, play
from tests.kit.fake_kubernetes.runs import MODES

GOLDEN = Path(__file__).parent / "kubernetes"


@pytest.mark.parametrize("mode", MODES)
def test_writes_are_as_recorded(mode):
    lines = []
    for name, operation in OPERATIONS.items():
        if mode in operation.modes:
            deployment, end = play(operation, mode)
            lines += [f"== {name}: {end}", *in_short(deployment.api.writes), ""]
    file = GOLDEN / f"writes-{mode}.txt"
    if os.environ.get("SHARDWRIGHT_UPDATE_GOLDEN"):
        file.write_text("\n".join(lines), "utf-8")
    assert "\n".join(lines) == file.read_text("utf-8")
