"""The record of loaded backups, as it is stored."""

from shardwright.app.backup.loaded_sets import loaded_names
from shardwright.backups.control.store import open_store

FORMAT_1 = '{"format": 1, "loaded": {"5e5e5e5e": ["cache-20261231T070000Z"], "c0c0c0c0": ["cache-20261230T070000Z"]}}\n'


def test_format_1_is_read(tmp_path):
    (tmp_path / "cache.loaded.json").write_text(FORMAT_1)
    assert loaded_names(open_store(tmp_path), "cache") == {"cache-20261231T070000Z", "cache-20261230T070000Z"}
