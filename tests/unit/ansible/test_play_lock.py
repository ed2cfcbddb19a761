"""The lock of a play, held by real processes on this machine, through commands that only take stdin and give stdout."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest
from tests.kit.projects.deploy_lock import break_lock
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for
from tests.unit.ansible.conftest import on

from shardwright.errors import PlanError
from shardwright.frontends.ansible import hosts
from shardwright.platforms.hosts.control import lock


def is_locked(name: str) -> bool:
    """As flock(1) sees it."""
    bases = ("/run", os.environ.get("XDG_RUNTIME_DIR", "/tmp"))
    files = [file for base in bases for file in Path(base).glob(f"shardwright-deploy-{name}.lock")]
    files = [file for file in files if file.stat().st_uid == os.getuid()]  # another user's run may have left one
    return any(subprocess.run(["flock", "-n", file, "true"], check=False).returncode for file in files)


def test_a_play_that_has_lost_its_lock_changes_no_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHARDWRIGHT_PASSWORD", "0123456789abcdef0123456789abcdef")
    monkeypatch.setattr(lock, "HEARTBEAT_SECONDS", 0.2)
    with claimed(tmp_path) as local, subprocess.Popen(["cat"], stdin=subprocess.PIPE) as play:
        cluster, host = on(str(tmp_path / "cluster.yml"), "here", pid=play.pid, directory=tmp_path)
        hosts.look(cluster, host, lock=True)
        assert (cluster.lock.is_held(), is_locked(local.name)) == (True, True)

        break_lock(local.name)
        wait_for(lambda: not cluster.lock.is_held(), "the play notices it")
        with pytest.raises(PlanError, match="lock-lost"):
            hosts.bring(cluster, host, stages=["files"])
        assert not local.base.exists()

        hosts.look(cluster, host, lock=True)  # the next role
        cluster.lock.require()
        assert is_locked(local.name)
        play.kill()
    wait_for(lambda: not is_locked(local.name), "the holder ends with the play")
