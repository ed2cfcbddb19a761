"""A cluster's primary is replaced while it takes writes that its replica does not get. There are no zones.

The client's own record says which keys were acknowledged, and a plain server loads the files aside.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path

import pytest
from tests.kit.engines.releases import releases
from tests.kit.failures.aside import await_links, await_verdict, names_in, sets_of
from tests.kit.loopback.crash_cluster import EVERYSEC, SNAPSHOTS, Cluster, cluster
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]

LONG = pytest.mark.long
engines = releases(long=("valkey-9.1", "redis-7.0", "redis-8.8"))


def fail_over(made: Cluster, replica: int, *how: str) -> None:
    """Promote the replica, and wait until its former primary has resynced and the watcher has judged that."""
    former = (replica + 3) % 6
    made.client(replica).execute_command("CLUSTER FAILOVER", *how)
    wait_for(lambda: made.role(former) == "slave" and made.in_step(former), "the old primary follows", limit=60)
    await_verdict(made.data(former))


def rewrite(made: Cluster, number: int) -> None:
    made.client(number).bgrewriteaof()
    wait_for(lambda: not made.client(number).info("persistence")["aof_rewrite_in_progress"], "the rewrite has ended")
    await_links(made.data(number))


@pytest.mark.long
def test_each_acknowledged_write_is_in_the_files_aside(tmp_path: Path) -> None:
    """The file is rewritten during the cut, and the full copy follows the last write at once."""
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        acknowledged = made.write(0)
        made.unlink(0, 3)
        acknowledged |= made.write(0, confirmed=False)
        rewrite(made, 0)
        acknowledged |= made.write(0, confirmed=False)
        fail_over(made, 3, "TAKEOVER")

        assert made.client(0).dbsize() == len(made.confirmed)
        (files,) = sets_of(made.data(0))
        assert names_in(files) == acknowledged.keys()
        assert (files / "replaced").exists()


@LONG
@engines
def test_a_cut_of_a_moment(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        acknowledged = made.write(0)
        await_links(made.data(0))
        made.unlink(0, 3)
        acknowledged |= made.write(0, 1, confirmed=False)
        fail_over(made, 3, "TAKEOVER")
        assert [names_in(files, binary) for files in sets_of(made.data(0))] == [{*acknowledged}]


@LONG
@engines
def test_routine_work_under_a_busy_writer_keeps_nothing(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made, made.written_to():
        for replica in (3, 0, 4):
            await_links(made.data((replica + 3) % 6))
            fail_over(made, replica)
            made.settle()
        rewrite(made, 0)
        for number in (5, 2, 0, 3):
            made.must("restart", number)
            made.settle()
        time.sleep(3)
        assert not [*made.made.root.glob("data/*/aside")]
        assert not [*made.made.root.glob("data/*/.shardwright-cut-off/alone")]


@LONG
@engines
def test_a_planned_failover_that_needs_a_full_copy_keeps_nothing(tmp_path: Path, binary: Path) -> None:
    """The old primary can't log in until the new one has written more than its backlog holds."""
    with cluster(tmp_path / "host", binary, EVERYSEC, ("repl-backlog-size", "16384")) as made:
        password = made.client(0).config_get("masterauth")["masterauth"]
        made.client(0).config_set("masterauth", "wrong")
        made.client(3).config_set("repl-diskless-sync-delay", 5)
        await_links(made.data(0))
        with made.written_to():
            time.sleep(2)
            made.client(3).execute_command("CLUSTER FAILOVER")
            wait_for(lambda: made.role(0) == "slave", "the failover")
            made.write(3, 20_000, confirmed=False)
            made.client(0).config_set("masterauth", password)
            await_verdict(made.data(0))
        assert made.client(3).info("stats")["sync_full"] == 1
        assert sets_of(made.data(0)) == []


@LONG
def test_persistence_that_was_switched_on_live_counts(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        acknowledged = made.write(0)
        made.switch(EVERYSEC)
        await_links(made.data(0))
        made.unlink(0, 3)
        acknowledged |= made.write(0, confirmed=False)
        fail_over(made, 3, "TAKEOVER")
        (files,) = sets_of(made.data(0))
        assert names_in(files) == acknowledged.keys()
        assert "\naof " in (files / "facts").read_text()


@LONG
def test_a_snapshot_from_the_cut_is_kept(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        made.unlink(0, 3)
        saved = made.write(0, confirmed=False)
        made.client(0).save()
        await_links(made.data(0))
        fail_over(made, 3, "TAKEOVER")
        assert [names_in(files) for files in sets_of(made.data(0))] == [{*saved}]


@LONG
def test_a_watcher_that_is_locked_out_tries_once_and_judges_by_the_files(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        with Path(made.made.instance(0).config).open("a") as config:
            config.write("masterauth outdated\n")
        acknowledged = made.write(0)
        await_links(made.data(0))
        made.unlink(0, 3)
        made.client(3).config_set("masterauth", "")  # its own attempts would be in the log, too
        made.client(0).execute_command("ACL LOG RESET")
        acknowledged |= made.write(0, confirmed=False)
        fail_over(made, 3, "TAKEOVER")
        assert [names_in(files) for files in sets_of(made.data(0))] == [{*acknowledged}]
        assert sum(entry["count"] for entry in made.client(0).acl_log()) <= 1


@LONG
def test_an_idle_server_gets_no_command_and_the_watcher_ends_with_it(tmp_path: Path) -> None:
    def watchers() -> int:
        lines = []
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                lines.append((process / "cmdline").read_bytes())
        return sum(os.fsencode(made.made.blueprint.guard) in line for line in lines)

    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        made.write(0)
        with made.client(0).client() as primary, made.client(3).client() as replica:

            def is_left_alone() -> bool:
                before = [one.info("stats")["total_connections_received"] for one in (primary, replica)]
                time.sleep(12)
                return before == [one.info("stats")["total_connections_received"] for one in (primary, replica)]

            wait_for(is_left_alone, "nothing connects", limit=60)
        assert watchers() >= 6
        made.must("stop", 3, 4, 5, 0, 1, 2)
        wait_for(lambda: watchers() == 0, "the watchers have ended")
        assert not [*made.made.root.glob("data/*/.shardwright-cut-off*")]
