"""The alert rules: none fires for healthy deployments, and each fault fires the right ones. Judged by promtool."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest
from tests.docs.pages import ROOT
from tests.kit.monitoring.alerts import (
    CAUSES,
    FAULTS,
    require_alerts,
)

RULES = ROOT / "docs/prometheus/alerts.yml"


def test_faults_of_pods_fire_as_their_file_says() -> None:
    if shutil.which("promtool") is None:
        pytest.skip("no promtool here")
    words = ["promtool", "test", "rules", Path(__file__).with_name("alerts_test.yml")]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_each_rule_has_a_fault_that_fires_it() -> None:
    text = RULES.read_text("utf-8")
    rules = {line.split(": ")[1] for line in text.splitlines() if "- alert: " in line}
    assert rules == set().union(*(fired for _, fired in (FAULTS | CAUSES).values()))


def test_faults_fire_the_right_alerts_and_no_others(tmp_path: Path) -> None:
    require_alerts(tmp_path, [RULES], FAULTS | CAUSES)
