"""Real servers that start from older or damaged disks, with nobody there: no copy is lost, and disks do not fill up."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import time
from dataclasses import replace
from pathlib import Path

import pytest
from tests.integration.data_safety.synced_keys import KEYS, write_to_disks
from tests.kit.engines.releases import release_cases, releases
from tests.kit.failures.aside import garble, keys_in, put_back, sets_of
from tests.kit.loopback.crash_cluster import EVERYSEC, PASSWORD, SNAPSHOTS, Cluster, cluster
from tests.kit.loopback.servers import bundled_binary
from tests.kit.privileges import MOUNT, skip_unless_root_may
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]

DAY = 86_400
LONG = pytest.mark.long
each_persistence = pytest.mark.parametrize("kept", [EVERYSEC, SNAPSHOTS], ids=["aof", "snapshots"])
two_engines = releases(long=("valkey-9.1", "redis-7.0"))


def log_of(made: Cluster, number: int) -> str:
    return Path(made.made.instance(number).log).read_text()


def earlier_set(made: Cluster, name: str, days: float, size: int = 1) -> Path:
    """A set of member 3, as a full copy has left it and a run has reported it that many days ago."""
    folder = made.data(3) / "aside" / name
    folder.mkdir(parents=True)
    (folder / "dump.rdb").write_bytes(b"x" * size)
    (folder / "facts").write_text("format 1\n")
    (folder / "reported").touch()
    for mark in ("facts", "reported"):
        os.utime(folder / mark, (time.time() - days * DAY,) * 2)
    return folder


def test_after_a_crash_of_both_a_replica_keeps_what_an_older_primary_lacks(tmp_path: Path) -> None:
    """The replica crashes again before its full copy, and restarts after it."""
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        shutil.copytree(made.data(0), tmp_path / "snapshot")
        write_to_disks(made)
        made.kill(0, 3)
        put_back(tmp_path / "snapshot", made.data(0))
        assert "keeping its data files" in made.start(3)
        made.kill(3)
        made.start(3)
        made.start(0)
        made.settle()
        assert made.lost() == KEYS

        made.must("restart", 3)
        assert [keys_in(files) for files in sets_of(made.data(3))] == [2 * KEYS]


@LONG
@each_persistence
def test_a_rolling_restart_of_an_idle_shard_keeps_nothing(tmp_path: Path, kept) -> None:
    with cluster(tmp_path / "host", bundled_binary(), kept) as made:
        write_to_disks(made)
        time.sleep(3)
        for number in (3, 0, 3):
            assert "keeping" not in made.must("restart", number)
            made.settle()
        made.write(0)
        made.kill(3)
        assert "keeping" not in made.start(3)
        assert not [*made.made.root.glob("data/*/aside")]


@LONG
@each_persistence
def test_a_stop_and_a_start_keep_the_roles_and_drop_what_is_not_needed(tmp_path: Path, kept) -> None:
    """Only a replica with an append-only file takes a full copy."""
    with cluster(tmp_path / "host", bundled_binary(), kept) as made:
        write_to_disks(made)
        made.must("stop", 3)
        made.must("stop", 0)
        assert "may have replaced this primary" in made.start(0)
        made.start(3)
        wait_for(lambda: not (made.data(0) / "aside").exists(), "the primary has dropped its set")
        assert "all replicas follow this primary" in log_of(made, 0)
        wait_for(lambda: len(sets_of(made.data(3))) == kept.aof, "the replica has judged its set")
        assert (made.lost(), made.role(0)) == (0, "master")


@LONG
@release_cases("kept", ("valkey-9.1", EVERYSEC), ("redis-7.0", replace(EVERYSEC, fsync="always")))
def test_a_replaced_primary_keeps_its_last_writes_and_follows(tmp_path: Path, binary: Path, kept) -> None:
    with cluster(tmp_path / "host", binary, kept) as made:
        write_to_disks(made)
        made.unlink(0, 3)
        made.write(0, 50, confirmed=False)
        made.wait_for_files(0)
        made.kill(0)
        made.client(3).execute_command("CLUSTER FAILOVER TAKEOVER")
        made.start(0)
        wait_for(lambda: made.role(0) == "slave" and made.in_step(0), "it follows")
        time.sleep(3)  # the watcher looks every 2 s
        assert [keys_in(files) for files in sets_of(made.data(0))] == [KEYS + 50]
        assert made.lost() == 0


@LONG
@release_cases("kept", ("valkey-9.1", SNAPSHOTS), ("redis-7.0", EVERYSEC))
def test_a_running_replica_takes_over_from_a_snapshot_of_a_stopped_primary(tmp_path, binary, kept) -> None:
    """Without a snapshot, the same start keeps the roles, although the replica has heard of it after its last write."""
    # After a start from an append-only file, the replica's offset is 0 until a write or a ping.
    settings = ("cluster-node-timeout", "60000"), ("repl-ping-replica-period", "50")
    with cluster(tmp_path / "host", binary, kept, *settings) as made:
        write_to_disks(made)
        made.must("stop", 3)
        made.must("stop", 0)
        shutil.copytree(made.data(0), tmp_path / "snapshot")
        made.start(0, 3)
        made.settle()
        write_to_disks(made)
        time.sleep(4)  # the guard allows for 2 s, and times are rounded to whole seconds
        os.kill(made.pid(0), signal.SIGTERM)
        wait_for(lambda: made.control("status", 0).returncode == 3, "it has ended")
        made.client(3).config_set("masterauth", "wrong")
        assert "newer" not in made.start(0)
        wait_for(lambda: made.client(0).info()["uptime_in_seconds"] > 2, "the replica has missed the first ping")
        made.client(3).config_set("masterauth", PASSWORD)
        made.settle()

        made.kill(0)
        assert (made.client(3).info()["slave_repl_offset"] == 0) == kept.aof
        put_back(tmp_path / "snapshot", made.data(0))
        assert "has taken over" in made.start(0)
        wait_for(lambda: made.role(0) == "slave" and made.in_step(0), "it follows")
        assert made.lost() == 0


@LONG
def test_a_primary_that_has_ended_in_order_starts_beside_a_silent_replica(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        made.must("stop", 3)
        made.must("stop", 0)
        made.start(3)
        os.kill(made.pid(3), signal.SIGSTOP)
        assert "waiting" not in made.start(0)
        assert made.client(0).dbsize() == KEYS


@LONG
def test_sets_stay_within_their_limit_but_not_while_the_server_is_held(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        made.must("stop", 3)
        made.must("stop", 0)
        made.delete_files(3)
        sets = [earlier_set(made, f"2020{n}", days) for n, days in enumerate((3.1, 2.9, 2, 1))]
        made.start(3)
        time.sleep(5)
        assert sets_of(made.data(3)) == sets

        made.start(0)
        wait_for(lambda: sets_of(made.data(3)) == [sets[1], sets[3]], "two are left", limit=60)
        for files in sets_of(made.data(3)):
            os.utime(files / "facts", (0, 0))
            os.utime(files / "reported", (0, 0))
        wait_for(lambda: not (made.data(3) / "aside").exists(), "none is left", limit=60)
        assert log_of(made, 3).count("they are 3 days old") == 3
        wait_for(lambda: made.client(3).acl_users() == ["default"], "it is released")
        made.must("stop", 3)
        watcher = f"become {made.first + 3}".encode()
        wait_for(lambda: watcher not in subprocess.check_output(["ps", "-eww", "-o", "args"]), "no watcher is left")


@LONG
def test_sets_that_no_run_has_reported_do_not_expire(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        *unreported, reported = (earlier_set(made, f"2020{n}", 30) for n in range(4))
        for files in unreported:
            (files / "reported").unlink()
        made.must("restart", 3)
        wait_for(lambda: not reported.exists(), "the reported set is dropped", limit=60)
        assert sets_of(made.data(3))[:3] == unreported


@LONG
@skip_unless_root_may(MOUNT)
def test_a_set_makes_room_for_a_rewrite(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        made.write(0, 20_000)
        made.must("stop", 3)
        shutil.copytree(made.data(3), tmp_path / "data")
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m", "none", made.data(3)], check=True)
        try:
            shutil.copytree(tmp_path / "data", made.data(3), dirs_exist_ok=True)
            oldest, newest = earlier_set(made, "20200", 2), earlier_set(made, "20201", 1, size=3_000_000)
            made.start(3)
            made.settle()
            time.sleep(3)
            assert sets_of(made.data(3)) == [oldest, newest]
            (made.data(3) / "other").write_bytes(b"x" * (shutil.disk_usage(made.data(3)).free - 20_000))
            wait_for(lambda: sets_of(made.data(3)) == [oldest], "the newest set is dropped", limit=60)
            wait_for(lambda: "a rewrite may need" in log_of(made, 3), "the log says why")
        finally:
            if Path(made.made.instance(3).pidfile).exists():  # without its disk, the kit would not recognize it
                made.kill(3)
            subprocess.run(["umount", "-l", made.data(3)], check=True)


@LONG
def test_a_server_starts_although_it_can_keep_nothing(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        made.kill(0, 3)
        (made.data(3) / "aside").touch()
        assert "can't be linked" in made.start(3)
        made.start(0)
        assert made.lost() == 0


@release_cases(
    "victim, kept",
    ("valkey-9.1", 0, EVERYSEC),
    long=[("valkey-9.1", 3, SNAPSHOTS), ("redis-7.0", 3, EVERYSEC), ("redis-7.0", 0, SNAPSHOTS)],
)
def test_a_damaged_server_waits_for_a_member_with_data_and_copies_it(tmp_path, binary, victim, kept) -> None:
    """After a crash of both, it starts first. It loses its run directory between its starts, as a pod does."""
    with cluster(tmp_path / "host", binary, kept) as made:
        write_to_disks(made)
        made.kill(0, 3)
        garble(made.data(victim))
        made.control("start", victim)
        wait_for(lambda: made.control("status", victim).returncode == 3, "it has failed")
        shutil.rmtree(Path(made.made.instance(victim).pidfile).parent)

        words = [made.made.blueprint.control, "start", str(made.first + victim)]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as waiting:
            assert "the data files are damaged" in waiting.stderr.readline()
            made.start(3 - victim)
            assert "they were moved to" in waiting.stderr.read()
        made.settle()
        assert (made.lost(), made.role(victim), made.client(victim).dbsize()) == (0, "slave", KEYS)
        assert len(sets_of(made.data(victim))) == 1


@LONG
def test_the_only_copy_stays_in_place_although_it_is_damaged(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        made.kill(0, 3)
        garble(made.data(0))
        made.delete_files(3)
        before = {file: file.read_bytes() for file in made.data(0).glob("appendonlydir/*")}
        made.start(3)
        for _ in range(3):
            said = made.control("start", 0).stderr
            wait_for(lambda: made.control("status", 0).returncode == 3, "it has failed")
        assert "nothing is changed" in said
        assert {file: file.read_bytes() for file in made.data(0).glob("appendonlydir/*")} == before
