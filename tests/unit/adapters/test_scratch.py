"""Directories with users' data: those of a killed process are deleted, and no others."""

import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from shardwright.adapters.scratch import ScratchDirectory, delete_abandoned

HOLDER = """
import sys
from shardwright.adapters.scratch import ScratchDirectory
with (scratch := ScratchDirectory(sys.argv[1])) as directory:
    (directory / "lifted").mkdir()
    scratch.lift(directory / "lifted")
    (directory / "set").mkdir()
    (directory / "set/shard-1.rdb").write_text("REDIS")
    print(directory, flush=True)
    input()
"""


@pytest.fixture(autouse=True)
def own_tmpdir(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))


def test_a_directory_is_deleted_only_once_its_process_is_gone(tmp_path):
    words = [sys.executable, "-c", HOLDER, tmp_path]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        snapshot = Path(holder.stdout.readline().strip(), "set/shard-1.rdb")
        delete_abandoned()
        holder.kill()
    assert snapshot.exists()
    delete_abandoned()
    assert [*tmp_path.iterdir()] == []


def test_a_process_keeps_its_own_directories(tmp_path):
    with ScratchDirectory() as first, ScratchDirectory():
        assert first.exists()
    assert [*tmp_path.iterdir()] == []


def test_a_similar_name_or_a_link_is_left_alone(tmp_path):
    for name in ("shardwright-backups", "linked"):
        (tmp_path / name).mkdir(mode=0o700)
        (tmp_path / name / "dump.rdb").touch()
    (tmp_path / "linked/.shardwright-scratch").touch()
    (tmp_path / "shardwright-link").symlink_to("linked")
    before = sorted(tmp_path.rglob("*"))
    delete_abandoned()
    assert sorted(tmp_path.rglob("*")) == before


def test_a_lifted_folder_takes_nobody_elses_place(tmp_path):
    (tmp_path / "set").mkdir()
    with (scratch := ScratchDirectory()) as directory:
        (directory / "set").mkdir()
        with pytest.raises(FileExistsError):
            scratch.lift(directory / "set")
    assert [*tmp_path.iterdir()] == [tmp_path / "set"]
