"""Hosts read snapshots from a folder that other users can change. Real shells; `nobody` is the other user."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

import pytest
from tests.kit.loopback.host_changes import sh
from tests.kit.privileges import OTHER_USERS, skip_unless_root_may
from tests.unit.hosts.other_users import PRIVATE, UID, Host, give, host

from shardwright.platforms.hosts.state.host_questions import script_text

__all__ = ["host", "sh"]
pytestmark = [pytest.mark.root, skip_unless_root_may(OTHER_USERS)]
CONTENT = "REDIS0011".ljust(len(PRIVATE), "x")


def read(host: Host, folder: Path, file: str = "shard-1.rdb", offset: int = 0) -> tuple[int, str]:
    library = shlex.quote(script_text("other_users.sh") + script_text("shared_backup.sh"))
    call = shlex.join(("shared_read", "60", str(folder), file, str(len(CONTENT)), str(offset)))
    return host.run(f'library={library}\neval "$library"\n{call}')


def set_in(directory: Path, name: str = "set") -> Path:
    (folder := directory / name).mkdir(mode=0o700)
    (folder / "shard-1.rdb").write_text(CONTENT)
    (folder / "shard-1.rdb").chmod(0o600)
    return folder


def their_set(host: Host) -> Path:
    folder = set_in(host.theirs)
    give(folder)
    give(folder / "shard-1.rdb")
    return folder


def test_a_private_set_is_read_from_any_offset_whatever_its_name(host: Host) -> None:
    assert read(host, set_in(host.base, "it's $(a) set"), offset=5) == (0, CONTENT[5:])
    assert read(host, their_set(host)) == (0, CONTENT)
    assert read(host, host.base / "none") == (3, "")


def test_the_directories_above_may_be_closed_to_the_owner(host: Host) -> None:
    folder = their_set(host)
    os.chown(host.theirs, 0, 0)
    host.theirs.chmod(0o700)
    assert read(host, folder) == (0, CONTENT)


def test_the_owner_of_the_folder_reads_and_not_root(host: Host) -> None:
    folder = their_set(host)
    (folder / "shard-2.rdb").hardlink_to(host.private)
    assert read(host, folder, "shard-2.rdb") == (1, f"user {UID} may not read it\n")


@pytest.mark.parametrize("owner", ["root", "nobody"])
def test_only_a_regular_file_of_the_right_size_is_read(host: Host, owner: str) -> None:
    folder = set_in(host.base) if owner == "root" else their_set(host)
    (folder / "link").symlink_to(host.private)
    os.mkfifo(folder / "pipe")
    (folder / "shard-1.rdb").write_text(CONTENT[:5])
    assert read(host, folder, "link") == (1, "it is a symbolic link, wanted a regular file\n")
    assert read(host, folder, "pipe") == (1, "it is a fifo, wanted a regular file\n")
    assert read(host, folder) == (1, f"it has 5 bytes, wanted {len(CONTENT)}\n")
    code, words = read(host, folder, "gone")
    assert (code, "No such file" in words) == (1, True)


def test_a_link_of_another_user_does_not_lead_root_to_its_own_folder(host: Host) -> None:
    (link := host.theirs / "set").symlink_to(set_in(host.base))
    os.lchown(link, UID, -1)
    code, words = read(host, link)
    assert (code, f"is a link of user {UID}" in words, CONTENT in words) == (1, True, False)


def test_root_does_not_read_in_a_folder_that_others_can_change(host: Host) -> None:
    (folder := set_in(host.base)).chmod(0o1777)
    assert read(host, folder) == (1, "other users can change its folder, so root does not read there\n")
