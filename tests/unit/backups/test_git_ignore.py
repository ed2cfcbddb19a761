"""Git does not offer to commit a backup that lies in a project."""

import subprocess

import pytest

from shardwright.backups.control.backup_directory import create_set, delete_set


@pytest.mark.parametrize("directory", [".", "backups/nightly"])
def test_git_ignores_a_set_and_nothing_else(tmp_path, directory):
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    (tmp_path / "cache.yml").touch()
    folder = create_set(tmp_path / directory, "cache-20270104T120000Z-0a1b")
    (folder / "shard-1.rdb").touch()

    status = ["git", "status", "--porcelain", "--untracked-files=all"]
    assert subprocess.run(status, cwd=tmp_path, capture_output=True, text=True, check=True).stdout == "?? cache.yml\n"

    delete_set(folder)
    assert not folder.exists()
