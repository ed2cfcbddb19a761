"""The lock of a play, held by a real process on this machine."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from tests.kit.deploy_lock import break_lock
from tests.kit.local_cluster import claimed
from tests.kit.waiting import wait_for

from shardwright.errors import PlanError
from shardwright.frontends.ansible import hosts, play_lock


def enter(command: str, stdin: bytes) -> tuple[int, str, str]:
    done = subprocess.run(["sh", "-c", command], input=stdin, capture_output=True, timeout=60, check=False)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def is_lost(spec: Path, play: int) -> bool:
    try:
        play_lock.require(spec, play)
    except PlanError:
        return True
    return False


def test_a_play_that_has_lost_its_lock_changes_no_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHARDWRIGHT_PASSWORD", "0123456789abcdef0123456789abcdef")
    spec = tmp_path / "cluster.yml"
    with claimed(tmp_path) as local, subprocess.Popen(["cat"], stdin=subprocess.PIPE) as play:
        with play_lock.taken(spec, play.pid):
            pass
        assert (play_lock.is_held(spec, play.pid), is_lost(spec, play.pid)) == (True, False)

        break_lock(local.name)
        wait_for(lambda: is_lost(spec, play.pid), "the play notices it")
        assert not play_lock.is_held(spec, play.pid)
        with pytest.raises(PlanError, match="lock-lost"):
            hosts.bring(str(spec), "here", enter, stages=["files"], play=play.pid)
        assert not local.base.exists()

        with play_lock.taken(spec, play.pid):  # the next role
            pass
        assert (play_lock.is_held(spec, play.pid), is_lost(spec, play.pid)) == (True, False)
    wait_for(lambda: not play_lock.is_held(spec, play.pid), "the holder ends with the play")
