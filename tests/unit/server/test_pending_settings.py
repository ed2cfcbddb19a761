"""Which changed settings a configuration file gets before a server has taken them."""

import pytest

from shardwright.engines import Version, engine_of
from shardwright.server.appendonly import saves_nothing
from shardwright.server.pending_settings import VETTED, FileChange, added_settings, assumed_file


def change(old, new, *, running=True):
    before, wanted = (f"appendonly yes\n{line}".strip() + "\n" for line in (old, new))
    return FileChange(before, wanted, engine_of("valkey"), Version(8, 1), running)


def settings(text):
    return "\n".join(line for line in text.splitlines()[1:] if not line.startswith("#"))


@pytest.mark.parametrize(
    ("old", "new", "running_gets", "stopped_gets"),
    [
        ("maxmemory 1gb", "maxmemory 900mb", "old", "old"),
        ("", "maxmemory 1gb", "old", "old"),
        ("maxmemory 900mb", "maxmemory 1gb", "new", "new"),
        ("maxmemory 1gb", "", "new", "new"),
        ("", "maxclients 20000", "new", "new"),
        ("", "maxclients 100", "old", "new"),
        ("", "maxmemory-policy allkeys-lru", "old", "old"),
        ("", "slave-ignore-maxmemory no", "old", "old"),
        ("save 60 1", 'save ""', "old", "old"),
        ("appendfsync always", "appendfsync no", "old", "old"),
        ("hz 20", "", "old", "new"),
        ("databases 32", "databases 8", "old", "new"),
        ("save often", "save 60 1", "new", "new"),
        ("no-such-directive 1", "", "new", "new"),
        ("requirepass", "requirepass secret", "new", "new"),
        ("loadmodule a.so\na.size 1", "loadmodule b.so\nb.size 1", "new", "new"),
    ],
)
def test_the_first_write(old, new, running_gets, stopped_gets):
    lines = {"old": old, "new": new}
    assert settings(change(old, new).text()) == lines[running_gets]
    assert settings(change(old, new, running=False).text()) == lines[stopped_gets]
    assert settings(change(old, new).text(None)) == new


def test_a_taken_setting_goes_ahead_of_the_others_in_any_spelling():
    text = change("", "replica-priority 5\ntcp-backlog 100").text(["slave-priority"])
    assert settings(text) == "replica-priority 5"
    assert added_settings(text) == ["tcp-backlog"]


def test_without_a_restart_files_get_only_what_is_known_to_start():
    text = change("hz 20", "tcp-backlog 100\nmptcp yes\nof-a-newer-series 1").text([VETTED])
    assert settings(text) == "tcp-backlog 100"


@pytest.mark.parametrize(
    ("old_limit", "new", "evicts"),
    [(0, "8mb", False), (2**30, "8mb", False), (2**30, "1gb", True), (2**30, "2gb", True), (2**30, "0", True)],
)
def test_data_without_a_file_meets_no_lower_limit_for_evictions(old_limit, new, evicts):
    wanted = f"appendonly yes\nmaxmemory {new}\nmaxmemory-policy allkeys-lru\n"
    edit = FileChange(assumed_file(wanted, old_limit), wanted, engine_of("valkey"), Version(8, 1), running=False)
    assert ("allkeys-lru" in edit.text()) == evicts
    assert f"maxmemory {new}" in edit.text()


CACHE = 'appendonly no\nsave ""\n'


@pytest.mark.parametrize(
    "before",
    [assumed_file(CACHE, 0, had_snapshots=True), f"{CACHE}shutdown-on-sigterm save\n"],
    ids=["removed", "saved-on-exit"],
)
def test_a_stopped_server_with_a_current_snapshot_does_not_start_as_a_cache(before):
    edit = FileChange(before, CACHE, engine_of("valkey"), Version(8, 1), running=False)
    assert not saves_nothing(edit.text())
    assert edit.text(None) == CACHE
