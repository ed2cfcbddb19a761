"""Root prepares the path of a log file or socket, and finds a server's last words there."""

from __future__ import annotations

import os

import pytest
from tests.kit.loopback.host_changes import sh
from tests.kit.privileges import OTHER_USERS, skip_unless_root_may
from tests.unit.hosts.other_users import PRIVATE, Host, host, their_link, with_library

pytestmark = [pytest.mark.root, skip_unless_root_may(OTHER_USERS)]
__all__ = ["host", "sh"]


def provide(host: Host, setting: str, path: object) -> tuple[int, str]:
    return host.run(f"{with_library('named_paths.sh')}\nprovide_path daemon {setting} {path}")


def test_a_missing_directory_and_the_log_are_made_for_the_servers(host: Host) -> None:
    log = host.base / "kolla/valkey/server.log"
    assert provide(host, "logfile", log) == (0, "")
    assert [path.owner() for path in (log.parent.parent, log.parent, log)] == ["root", "daemon", "daemon"]
    assert log.stat().st_mode & 0o777 == 0o640


def test_a_directory_of_root_keeps_its_owner(host: Host) -> None:
    assert provide(host, "logfile", host.base / "server.log") == (0, "")
    assert (host.base / "server.log").owner() == "daemon"
    assert host.base.owner() == "root"


@pytest.mark.parametrize(
    ("setting", "name", "code"),
    [
        ("logfile", "private", "not-permitted"),
        ("logfile", "theirs/server.log", "not-permitted"),
        ("unixsocket", "server.sock", "not-permitted"),
        ("logfile", "theirs/to-file", "path-in-the-way"),
        ("logfile", "theirs/to-directory/new/server.log", "path-in-the-way"),
    ],
)
def test_what_belongs_to_others_is_left_alone(host: Host, setting: str, name: str, code: str) -> None:
    their_link(host.theirs / "to-file", host.private)
    their_link(host.theirs / "to-directory", host.base)
    assert provide(host, setting, host.base / name)[1].startswith(f"[{code}]")
    assert sorted(path.name for path in host.base.iterdir()) == ["bin", "private", "script", "theirs"]
    assert host.private.owner() == "root"
    assert host.private.read_text() == PRIVATE


@pytest.mark.parametrize(
    ("written", "last"), [(1_700_000_100, "shardwright-guard: refused"), (1_700_000_300, "7:M # cannot bind")]
)
def test_the_last_words_are_those_of_the_newer_log(host: Host, written: int, last: str) -> None:
    log = host.theirs / "server.log"
    log.write_text("7:M # cannot bind\n")
    os.utime(log, (written, written))
    journal = "journalctl() { echo '1700000200.000001 h1 unit[5]: shardwright-guard: refused'; }"
    _, words = host.run(f"{with_library('reason.sh')}\n{journal}\nSW_LOGFILES=7000={log}\nreason u@7000.service")
    assert words.splitlines()[-1] == last
