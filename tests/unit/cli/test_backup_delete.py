"""`shardwright backup delete` keeps the newest good backup and folders of others, however they are named."""

from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from shardwright.backups.control.store import open_store
from shardwright.backups.manifest import to_json
from shardwright.backups.retention import Expiry
from shardwright.frontends.cli import main
from shardwright.model.backup import BackupSet, ShardSnapshot, SnapshotCounts
from shardwright.model.slots import ALL_SLOTS

EMPTY = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
"""The SHA-256 of an empty file."""


@pytest.mark.parametrize("named", [".", "../cache", "{}"])
def test_the_only_good_backup_stays(named: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = tmp_path / "cache"
    folder.mkdir()
    (folder / "shard-1.rdb").touch()
    shard = ShardSnapshot("shard-1", ALL_SLOTS, "h1:7000", "shard-1.rdb", 0, EMPTY, SnapshotCounts(0, 0, 0))
    backup = BackupSet("cache", "cache", "2026-12-23T02:17:35Z", "valkey", "9.1.0", "1", (shard,), {}, ())
    (folder / "manifest.json").write_text(to_json(backup))
    monkeypatch.chdir(folder)
    refused = CliRunner().invoke(main, ["backup", "delete", named.format(folder)])
    assert (refused.exit_code, "[backup-newest]" in refused.stderr) == (4, True), refused.output
    assert {file.name for file in folder.iterdir()} == {"shard-1.rdb", "manifest.json"}


def test_a_folder_with_a_manifest_of_another_program_stays(tmp_path: Path) -> None:
    (tmp_path / "manifest.json").write_text('{"name": "web application"}')
    refused = CliRunner().invoke(main, ["backup", "delete", str(tmp_path)])
    assert (refused.exit_code, "[backup-not-deleted]" in refused.stderr) == (5, True), refused.output
    assert (tmp_path / "manifest.json").exists()


def test_retention_keeps_a_backup_whose_manifest_it_cannot_read(tmp_path: Path) -> None:
    interrupted, unreadable, newest = (tmp_path / f"cache-2026122{day}T021717Z-432d" for day in range(3))
    for folder in (interrupted, unreadable, newest):
        folder.mkdir()
    (unreadable / "manifest.json").write_text('{"format": "of a later version"}')
    backup = BackupSet(newest.name, "cache", "2026-12-22T02:17:35Z", "valkey", "9.1.0", "1", (), {}, ())
    others = [listed for listed in open_store(tmp_path).newest_first() if listed.folder != newest]
    assert [listed.folder for listed in filter(Expiry(backup, 1).ends, others)] == [interrupted]
