"""A cluster boots from what a power cut leaves of its files, with nobody there."""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from tests.integration.data_safety.data_files import SET, appended, call, part, survey
from tests.integration.data_safety.synced_keys import KEYS, write_to_disks
from tests.kit.engines.releases import releases
from tests.kit.failures.power import cut_power, disk_at
from tests.kit.lab.disk import Disk
from tests.kit.loopback.crash_cluster import EVERYSEC, PASSWORD, SNAPSHOTS, Cluster, cluster
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

from shardwright.server.appendonly import with_appendonly
from shardwright.server.disk_facts import parse_disk

pytestmark = [pytest.mark.engine, pytest.mark.independent]
LONG = pytest.mark.long


@contextmanager
def on_xfs(tmp_path: Path, binary: Path, persistence=EVERYSEC) -> Iterator[tuple[Cluster, Disk]]:
    """With a short node timeout, a replica would replace a primary that is slow to return."""
    timeout = ("cluster-node-timeout", "120000")
    with disk_at(tmp_path / "disk", "xfs") as disk, cluster(disk.path / "host", binary, persistence, timeout) as made:
        yield made, disk


def boot(made: Cluster) -> list[str]:
    """Start all members at once. Returns what their guards say."""
    with ThreadPoolExecutor(6) as pool:
        return list(pool.map(made.start, range(6)))


def copy_of(made: Cluster, number: int) -> Path:
    return made.data(number) / ".shardwright-nodes"


def await_copies(made: Cluster) -> None:
    def is_current(number: int) -> bool:
        copy = copy_of(made, number)
        return copy.exists() and copy.read_text().endswith((made.data(number) / "nodes.conf").read_text())

    wait_for(lambda: all(map(is_current, range(6))), "each nodes.conf is copied")


def empty_node_list(data: Path) -> None:
    """As a power cut does, right after the last look of the watcher."""
    (data / "nodes.conf").write_bytes(b"")
    shutil.copystat(data / ".shardwright-nodes", data / "nodes.conf")


def fail_over(made: Cluster) -> None:
    made.client(3).execute_command("CLUSTER FAILOVER TAKEOVER")
    wait_for(lambda: made.role(0) == "slave", "the roles have changed")
    made.settle()


@releases("valkey-9.1", "redis-7.0")
@pytest.mark.long
def test_all_members_boot_with_torn_files_and_without_their_node_lists(tmp_path: Path, binary: Path) -> None:
    """A cut does this only by chance, so the test completes it. A list from before the failover would undo that."""
    with on_xfs(tmp_path, binary) as (made, disk):
        write_to_disks(made)
        fail_over(made)
        await_copies(made)
        os.utime(copy_of(made, 1), (1, 1))
        wait_for(lambda: copy_of(made, 1).stat().st_mtime > 1, "the watcher vouches for its copy", limit=120)
        disk.sync()
        cut_power(disk)
        leftovers = ("temp-1.rdb", "temp-1798700000.1.rdb", "temp-rewriteaof-bg-1.aof")
        for data in map(made.data, range(6)):
            appended(SET[:-4] + bytes(300))(data)
            empty_node_list(data)
            for name in leftovers:
                (data / name).write_text("left over")
        assert made.made.guard("nodes", str(made.first)).stdout.split()[2] == "whole", "a deploy needs no consent"

        for words in boot(made):
            assert "restored from its synced copy" in words
            assert "bytes were moved to" in words
        made.settle()
        assert (made.lost(), made.role(3)) == (0, "master")
        assert not [name for name in leftovers for number in range(6) if (made.data(number) / name).exists()]


@LONG
@releases("valkey-9.1", "redis-7.0")
def test_a_copy_from_the_second_before_a_failover_neither_wins_nor_loses_slots(tmp_path, binary) -> None:
    with on_xfs(tmp_path, binary) as (made, _):
        write_to_disks(made)
        await_copies(made)
        earlier = {number: copy_of(made, number).read_text() for number in (0, 3)}
        fail_over(made)
        made.unlink(3, 0)
        later = made.write(3, 50, confirmed=False)
        made.wait_for_files(3)
        await_copies(made)
        made.kill(0, 3)
        for number, copy in earlier.items():
            copy_of(made, number).write_text(copy)
            (made.data(number) / "nodes.conf").write_bytes(bytes(500))
        made.start(0, 3)
        made.settle()
        assert (made.lost(), made.lost(later), made.role(3)) == (0, 0, "master")


@LONG
@releases("valkey-9.1", "redis-7.0")
@pytest.mark.parametrize("target", [0, 2], ids=["new-epoch", "same-epoch"])
def test_a_target_learns_from_the_others_which_slots_it_has_got_since_its_copy(tmp_path, binary, target) -> None:
    """Since then, one slot has arrived, and the key of another."""
    with on_xfs(tmp_path, binary) as (made, _):
        giver, taker = made.client(1), made.client(target)
        slots = {key: giver.cluster("KEYSLOT", key) for key in ("a1", "c")}

        def open_slot(key: str) -> None:
            giver.set(key, "moved")
            taker.execute_command("CLUSTER SETSLOT", slots[key], "IMPORTING", giver.cluster("MYID"))
            giver.execute_command("CLUSTER SETSLOT", slots[key], "MIGRATING", taker.cluster("MYID"))
            giver.migrate("127.0.0.1", made.first + target, key, 0, 10_000, auth=PASSWORD)
            await_copies(made)

        open_slot("a1")
        earlier = copy_of(made, target).read_text()
        for client in (taker, giver):
            client.execute_command("CLUSTER SETSLOT", slots["a1"], "NODE", taker.cluster("MYID"))
        open_slot("c")
        made.wait_for_files(target)
        made.kill(target, target + 3)
        copy_of(made, target).write_text(earlier)
        (made.data(target) / "nodes.conf").write_bytes(b"")
        made.start(target + 3, target)
        made.settle()
        assert made.client(target).get("a1") == b"moved"
        with made.everywhere() as client:
            assert client.get("c") == "moved"


@LONG
def test_a_copy_is_not_used_unconfirmed_while_slots_move_nor_from_an_earlier_start(tmp_path: Path) -> None:
    with on_xfs(tmp_path, bundled_binary()) as (made, _):
        made.client(0).execute_command("CLUSTER SETSLOT", 6000, "IMPORTING", made.client(1).cluster("MYID"))
        await_copies(made)
        made.kill(*range(6))
        copy_of(made, 2).write_text("1" + copy_of(made, 2).read_text())
        for number in (0, 2):
            empty_node_list(made.data(number))
            assert "[nodes-conf-lost]" in made.control("start", number).stderr
        assert made.made.guard("allow", str(made.first)).returncode == 0
        assert "restored from its synced copy" in made.start(0)


@pytest.mark.long
def test_a_copy_that_nobody_has_kept_current_is_used_only_as_the_others_correct_it(tmp_path: Path) -> None:
    with on_xfs(tmp_path, bundled_binary()) as (made, disk):
        await_copies(made)
        earlier = copy_of(made, 3).read_text()
        fail_over(made)
        made.unlink(3, 0)
        later = made.write(3, 50, confirmed=False)
        made.wait_for_files(3)
        await_copies(made)
        disk.sync()
        cut_power(disk)
        empty_node_list(made.data(3))
        copy_of(made, 3).write_text(earlier)
        os.utime(copy_of(made, 3), (1, 1))
        assert not [line for line in survey(bundled_binary(), made.data(3)) if line.startswith("node ")]
        assert "[nodes-conf-lost]" in made.control("start", 3, SHARDWRIGHT_ASK_SECONDS="1").stderr

        made.start(0, 1, 2, 4, 5, 3)
        made.settle()
        assert made.lost(later) == 0


@pytest.mark.long
def test_a_primary_with_an_empty_base_waits_for_its_replica_and_follows_it(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        write_to_disks(made)
        made.client(0).bgrewriteaof()
        write_to_disks(made)
        made.kill(0, 3)
        part(made.data(0), "base").write_bytes(b"")
        assert "[data-damaged]" in made.control("start", 0, SHARDWRIGHT_ASK_SECONDS="1").stderr

        assert made.made.guard("allow", str(made.first)).returncode == 0
        assert made.made.guard("ready", str(made.first)).returncode == 0, "the hint's other way"
        (made.data(0) / ".shardwright-allowed").unlink()

        made.start(3, 0)
        made.settle()
        assert (made.lost(), made.role(3), made.client(3).dbsize()) == (0, "master", 2 * KEYS)


@LONG
@releases("valkey-9.1", "redis-7.0")
def test_a_power_cut_while_the_append_only_file_is_switched_on_keeps_the_snapshots(tmp_path, binary) -> None:
    """The first shard is in its first rewrite; its primary has just named the base. The second has not begun."""
    with on_xfs(tmp_path, binary, SNAPSHOTS) as (made, disk):
        for number in range(3):
            made.write(number, KEYS)
        made.made.keep(aof=True)
        for number in range(6):
            made.client(number).save()
            config = Path(made.made.instance(number).config)
            config.write_text(with_appendonly(config.read_text("utf-8"), "no"), "utf-8")
        for number, delay in ((0, 1_000_000), (3, 1_000_000), (2, 0), (5, 0)):
            made.client(number).config_set("rdb-key-save-delay", delay, "appendonly", "yes")
        shutil.copy(made.data(0) / "dump.rdb", made.data(0) / "appendonlydir/appendonly.aof.1.base.rdb")
        disk.sync()
        cut_power(disk)
        boot(made)
        assert made.lost() == 0


@LONG
@releases("redis-7.0")
def test_a_stale_append_only_file_does_not_get_the_time_of_the_copy_beside_it(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC, ("rdb-key-save-delay", "1000000")) as made:
        made.client(0).config_set("rdb-key-save-delay", 0)
        write_to_disks(made)
        made.must("stop", 3)
        stopped = time.time()
        made.write(0, KEYS, confirmed=False)
        time.sleep(2)  # snapshots have whole seconds
        made.start(3)
        made.settle()
        made.client(3).execute_command("CLUSTER FAILOVER TAKEOVER")
        wait_for(lambda: "myself,master" in (made.data(3) / "nodes.conf").read_text(), "it leads")
        sent = time.time()
        disk = parse_disk(survey(binary, made.data(3)), "", sent=sent, received=time.time())
        made.client(3).config_set("appendonly", "no")  # ends its child
        assert 0 < disk.position.complete <= stopped


def test_a_written_file_is_whole_after_a_power_cut(tmp_path: Path) -> None:
    with disk_at(tmp_path / "disk", "xfs") as disk:
        call("write_file", disk.path / "ours", "text")
        cut_power(disk)
        assert (disk.path / "ours").read_text() == "text\n"
