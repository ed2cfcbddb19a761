"""Folders in the user's cache, which outlast a run. They may hold programs, so no other user may control their path."""

from __future__ import annotations

import os
import shutil
import stat
import time
from contextlib import suppress
from pathlib import Path

UNUSED_SECONDS = 30 * 86_400


def cache_folder(kind: str, name: str) -> Path | None:
    """Return ``shardwright/KIND/NAME`` in the user's cache; None if it can't be made, or is not private.

    Deletes the other folders of this kind that were not asked for in `UNUSED_SECONDS`.
    """
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    if not os.path.isabs(cache):
        return None
    top = Path(os.path.realpath(cache))
    folder = top / "shardwright" / kind / name
    try:
        for directory in (*reversed(folder.parents), folder):
            is_above = top.parent.is_relative_to(directory)  # a service may have no home, and must not get one
            if not is_above and not directory.exists():
                directory.mkdir(mode=0o700, exist_ok=True)
            if not _is_trusted(directory, may_be_shared=top.is_relative_to(directory)):
                return None
        os.utime(folder)
    except OSError:
        return None
    _delete_unused(folder.parent)
    return folder


def _is_trusted(directory: Path, *, may_be_shared: bool) -> bool:
    """Whether only this user and root can replace what is in it. Others may add to a shared directory, such as /tmp."""
    status = directory.lstat()
    if not stat.S_ISDIR(status.st_mode) or status.st_uid not in (0, os.geteuid()):
        return False
    others_write = status.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return not others_write or (may_be_shared and bool(status.st_mode & stat.S_ISVTX))


def _delete_unused(directory: Path) -> None:
    with suppress(OSError):  # another run does the same
        for folder in directory.iterdir():
            if time.time() - folder.lstat().st_mtime > UNUSED_SECONDS:
                shutil.rmtree(folder)
