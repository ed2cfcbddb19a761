"""Hosts with systemd boot after a power cut, with nobody there. The guard works in the sandbox of its unit."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.integration.data_safety.lab_project import KEYS, eventually, filled_cluster
from tests.kit.failures.aside import garble
from tests.kit.lab import Lab

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]


def test_a_damaged_primary_follows_its_replica_and_drops_its_files_after_three_days(lab: Lab, tmp_path: Path) -> None:
    project = filled_cluster(tmp_path, lab)
    damaged = project.primary()
    project.cut_power()
    garble(damaged.files)
    lab.start(*project.hosts)
    project.await_releases()
    eventually(lambda: project.keys_in_cluster() == len(KEYS), "all keys are served")
    assert not damaged.is_primary()

    copy = f"{damaged.data}/.shardwright-nodes"
    damaged.host.exec(f"touch -c -d '3 days ago' {copy}")
    eventually(lambda: damaged.host.exec(f"find {copy} -mtime -1").stdout, "the watcher vouches for its copy")

    watchers = ["pgrep", "-f", f"^/bin/sh .*guard start {damaged.port}"]
    for _ in range(8):  # systemd must not wait for the watcher
        assert damaged.host.exec(watchers).stdout
        damaged.host.exec(["timeout", "60", "systemctl", "stop", damaged.unit])
        assert damaged.host.exec(watchers, check=False).stdout == ""
        damaged.host.exec(f"systemctl reset-failed && systemctl start {damaged.unit}")

    assert (done := project.deploy()).proved, done  # the three days count from its report
    damaged.host.exec(f"touch -c -d '3 days ago' {damaged.data}/aside/*/facts {damaged.data}/aside/*/reported")
    eventually(lambda: "they are 3 days old" in damaged.journal(), "the watcher drops the set")
    assert damaged.host.exec(f"find {damaged.data} -name facts").stdout == ""
