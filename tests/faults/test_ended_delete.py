"""`backup delete` may end at any change of the disk: no damaged backup looks whole, and the same command finishes.

It talks to no server and handles no signal. So SIGINT, and a disk that hangs until the job is killed, are like a kill.
"""

import errno
import os
import shutil
from itertools import count

import pytest
from tests.kit.backups.written_sets import write_set
from tests.kit.fake_cluster.transport import Killed

from shardwright.backups.control.remote_stores import RemoteStore
from shardwright.backups.control.store import delete_backup, open_store
from shardwright.errors import ApplyError
from shardwright.model.backup_place import Remote

NAMES = ("cache-20260101T000000Z-0000", "before-the-upgrade")


def files_of(folder):
    return {file.name: file.read_bytes() for file in folder.glob("*")}


def delete_until(folder, last, failure):
    """From the change with this number on, all fail. Returns whether the deletion came that far."""
    changes = []

    def counted(change):
        def call(*given, **named):
            changes.append(change)
            if len(changes) >= last:
                raise failure
            return change(*given, **named)

        return call

    with pytest.MonkeyPatch.context() as patch:
        for name in ("unlink", "remove", "rmdir", "rename", "replace", "fsync"):
            patch.setattr(os, name, counted(getattr(os, name)))
        try:
            delete_backup(folder)
        except Killed, ApplyError:
            return True
    return False


@pytest.mark.parametrize("failure", [Killed(), OSError(errno.EIO, "Input/output error")], ids=["kill", "error"])
@pytest.mark.parametrize("name", NAMES)
def test_every_end(tmp_path, name, failure):
    for last in count(1):
        place = tmp_path / str(last)
        old, new = write_set(place, 1, (1, 1, 1)).rename(place / name), write_set(place, 2, (1, 1, 1))
        whole = {folder: files_of(folder) for folder in (old, new)}
        if not delete_until(old, last, failure):
            break
        listed = {row.folder for row in open_store(place).newest_first() if row.backup}
        assert listed == {folder for folder, files in whole.items() if files_of(folder) == files}
        assert new in listed
        if files_of(old):
            delete_backup(old)
            assert [*place.iterdir()] == [new]
    assert last > len(whole[old])


@pytest.mark.engine
@pytest.mark.long
@pytest.mark.skipif(not shutil.which("rclone"), reason="rclone is not installed")
@pytest.mark.parametrize("name", NAMES)
@pytest.mark.parametrize("last", ["deletefile", "delete"])
def test_a_kill_between_the_calls_of_rclone(tmp_path, monkeypatch, name, last):
    old, new = (write_set(tmp_path, day, (1, 1, 1)) for day in (1, 2))
    old, run = old.rename(tmp_path / name), RemoteStore._run

    def run_until_last(store, *words, **options):
        if words[0] == last:
            raise Killed
        return run(store, *words, **options)

    with monkeypatch.context() as patch:
        patch.setattr(RemoteStore, "_run", run_until_last)
        with pytest.raises(Killed):
            delete_backup(Remote("rclone", str(old)))
    delete_backup(Remote("rclone", str(old)))
    assert [*tmp_path.iterdir()] == [new]
