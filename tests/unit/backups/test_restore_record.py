"""The record that a rebuild leaves beside the data."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from tests.kit.backups.written_sets import write_set

from shardwright.backups.control.backup_directory import read_set
from shardwright.backups.restore_record import RestoreRecord, newest_record

STORED = Path(__file__).with_name("restore-record-format-1.json").read_text().strip()
RECORD = RestoreRecord("cache-20260101T000000Z-0000", ("shard-1", "shard-2"), "2026-01-05T10:00:00Z")


def test_format_1_keeps_its_bytes_and_may_get_more_fields() -> None:
    assert RECORD.to_json() == STORED
    assert newest_record([STORED]) == newest_record([STORED.replace("{", '{"more": 1, ')]) == RECORD


@pytest.mark.parametrize("text", ["", "[]", "7", STORED[:-9], STORED.replace('"format": 1', '"format": 2'), "[" * 9999])
def test_a_record_that_cannot_be_read_counts_as_none(text: str) -> None:
    assert (newest_record([text]), newest_record([text, STORED])) == (None, RECORD)


def test_a_disk_that_returns_with_an_older_record_does_not_count() -> None:
    older = replace(RECORD, backup="another", ended="2026-01-04T10:00:00Z")
    assert newest_record([older.to_json(), STORED, older.to_json()]) == RECORD


def test_it_covers_only_its_own_backup_and_only_the_shards_that_were_restored(tmp_path: Path) -> None:
    whole, other = (read_set(write_set(tmp_path, day, (1, 1, 1))) for day in (1, 2))
    assert RECORD.covers(replace(whole, shards=whole.shards[:2]))
    assert not RECORD.covers(whole)
    assert not RECORD.covers(replace(other, shards=other.shards[:2]))
