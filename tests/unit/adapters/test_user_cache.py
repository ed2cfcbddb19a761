"""Programs are kept only where no other user can replace them."""

import os
import stat
import time
from pathlib import Path

import pytest
from tests.kit.privileges import OTHER_USERS, needs_root

from shardwright.adapters.user_cache import cache_folder


@pytest.fixture
def home(tmp_path, monkeypatch):
    home = tmp_path / "home"
    home.mkdir(mode=0o755)
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    return home


def test_a_folder_is_private_and_lasts(home):
    folder = cache_folder("engines", "a")
    assert folder == home / ".cache/shardwright/engines/a"
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    (folder / "file").touch()
    assert (cache_folder("engines", "a") / "file").exists()


def test_the_variable_names_another_cache(home, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(home / "other"))
    assert cache_folder("engines", "a") == home / "other/shardwright/engines/a"
    monkeypatch.setenv("XDG_CACHE_HOME", "relative")
    assert cache_folder("engines", "a") is None


@pytest.mark.parametrize("mode", [0o770, 0o707])
@pytest.mark.parametrize("directory", [".", ".cache", ".cache/shardwright/engines", ".cache/shardwright/engines/a"])
def test_a_path_that_others_may_write_is_not_used(home, directory, mode):
    cache_folder("engines", "a")
    (home / directory).chmod(mode)
    assert cache_folder("engines", "a") is None


def test_only_the_directories_above_ours_may_be_shared(home):
    home.chmod(0o1777)
    folder = cache_folder("engines", "a")
    assert folder is not None
    folder.chmod(0o1777)
    assert cache_folder("engines", "a") is None


def test_a_link_is_followed_only_to_the_cache_itself(home):
    (home / "disk").mkdir(mode=0o700)
    (home / ".cache").symlink_to("disk")
    assert cache_folder("engines", "a") == home / "disk/shardwright/engines/a"
    (home / "disk/shardwright/engines/b").symlink_to("a")
    assert cache_folder("engines", "b") is None


@needs_root(OTHER_USERS)
def test_root_leaves_the_home_of_another_user_alone(home):
    os.chown(home, 65534, 65534)
    assert cache_folder("engines", "a") is None
    assert list(home.iterdir()) == []


def test_a_home_that_does_not_exist_is_not_made(home, monkeypatch):
    monkeypatch.setenv("HOME", str(home / "nonexistent"))
    assert cache_folder("engines", "a") is None
    assert list(home.iterdir()) == []


@pytest.mark.usefixtures("home")
def test_folders_are_deleted_after_a_month_without_use():
    folders: dict[int, Path] = {days: cache_folder("engines", str(days)) for days in (29, 31, 400)}
    for days, folder in folders.items():
        (folder / "file").touch()
        os.utime(folder, (0, time.time() - days * 86_400))
    cache_folder("engines", "400")
    assert [days for days, folder in folders.items() if (folder / "file").exists()] == [29, 400]
