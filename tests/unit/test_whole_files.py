"""A file is replaced whole or not at all, and with the rights that the caller asks for."""

import os

import pytest

from shardwright.whole_files import PRIVATE, PUBLIC, write_whole


@pytest.mark.parametrize(
    ("umask", "mode", "rights"), [(0o077, PUBLIC, 0o644), (0, PRIVATE, 0o600), (0o027, None, 0o640)]
)
def test_only_a_file_without_a_mode_follows_the_umask(tmp_path, umask, mode, rights):
    earlier = os.umask(umask)
    try:
        write_whole(tmp_path / "file", "Zürich\n", mode)
    finally:
        os.umask(earlier)
    assert (tmp_path / "file").stat().st_mode & 0o777 == rights
    assert (tmp_path / "file").read_bytes() == b"Z\xc3\xbcrich\n"


def test_a_file_that_does_not_reach_the_disk_replaces_nothing(tmp_path, monkeypatch):
    def full_disk(_descriptor):
        raise OSError(28, "No space left on device")

    (tmp_path / "file").write_text("old")
    monkeypatch.setattr(os, "fsync", full_disk)
    with pytest.raises(OSError, match="No space"):
        write_whole(tmp_path / "file", "new")
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"file": "old"}
