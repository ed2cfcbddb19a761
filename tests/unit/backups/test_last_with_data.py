"""Which backup a message about lost data names."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from tests.kit.backups.written_sets import THIRDS, hanging, write_set

from shardwright.app.backup.last_with_data import BackupWithData, last_with_data
from shardwright.backups.control.backup_directory import read_set
from shardwright.backups.retention import keys_in
from shardwright.model.backup import SnapshotCounts
from shardwright.model.backup_owner import Owner
from shardwright.model.slots import SlotSet


def test_empty_torn_and_foreign_backups_are_passed_over(tmp_path: Path) -> None:
    directory = tmp_path / "backups"
    full = write_set(directory, 1, (10, 20, 30))
    holed = write_set(directory, 2, (11, 0, 31))
    (write_set(directory, 3, (12, 22, 32)) / "shard-1.rdb").unlink()
    write_set(directory, 4, (0, 0, 0))
    write_set(directory, 5, (1, 1, 1), cluster="other")
    assert last_with_data(directory, Owner("cache")) == BackupWithData(
        holed.name, "2026-01-02T00:00:00Z", 42, str(holed)
    )
    assert last_with_data(directory, Owner("cache"), THIRDS[1]) == BackupWithData(
        full.name, "2026-01-01T00:00:00Z", 20, str(full)
    )
    assert [last_with_data(directory, Owner("cache"), fewest=keys).name for keys in (60, 61)] == [full.name, holed.name]


def test_without_a_backup_that_has_keys_there_is_none(tmp_path: Path) -> None:
    write_set(tmp_path, 1, (0, 0, 0))
    assert [last_with_data(place, Owner("cache")) for place in (tmp_path, tmp_path / "missing")] == [None] * 2


def test_a_place_that_does_not_answer_is_given_up(tmp_path: Path) -> None:
    write_set(tmp_path, 1, (1, 1, 1))
    manifest = write_set(tmp_path, 2, (1, 1, 1)) / "manifest.json"
    with hanging(manifest):
        assert last_with_data(tmp_path, Owner("cache"), seconds=0.2) is None


def test_a_part_of_a_snapshot_is_counted_by_its_slots(tmp_path: Path) -> None:
    backup = read_set(write_set(tmp_path, 1, (7, 0, 0)))
    counted = replace(backup.shards[0], slot_counts="7" + " 0" * 5461)
    lasting = replace(backup, shards=(counted,))
    expiring = replace(backup, shards=(replace(counted, counts=SnapshotCounts(8, 1, 0)),))
    first, second = SlotSet.parse("0"), SlotSet.parse("1")
    assert (keys_in(lasting, first), keys_in(lasting, second), keys_in(expiring, second)) == (7, 0, 1)
