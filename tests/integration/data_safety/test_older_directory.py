"""A primary crashes, and starts from an older directory. Neither an old consent nor `fsync: always` lets that one lead."""

import os
import shutil
import signal
import time
from dataclasses import replace

import pytest
from tests.kit.engines.releases import releases
from tests.kit.failures.aside import keys_in, put_back, sets_of
from tests.kit.loopback.crash_cluster import EVERYSEC, SNAPSHOTS, cluster
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.independent]

ALWAYS = replace(EVERYSEC, fsync="always")
NO_FAILOVER = ("cluster-node-timeout", "60000")
MARGIN = 5  # the guard allows for 2 s, and times are rounded to whole seconds
each_engine = releases("valkey-9.1", long=("redis-7.0",))


def copy_data(made, target):
    made.wait_for_files(0)
    shutil.copytree(made.data(0), target, ignore=shutil.ignore_patterns("*.new*", "*.tmp-*", "temp-*"))
    return target


def assert_replica_has_taken_over(made):
    made.settle()
    assert made.lost() == 0
    assert made.role(3) == "master"
    assert [keys_in(files) for files in sets_of(made.data(0))] == [100]


@each_engine
def test_a_consent_for_a_running_server_is_not_kept_for_its_next_crash(tmp_path, binary):
    with cluster(tmp_path / "host", binary, EVERYSEC, NO_FAILOVER) as made:
        made.write(0, 100)
        reply = made.made.guard("allow", str(made.first))
        older = copy_data(made, tmp_path / "older")
        made.write(0, 1000)
        made.kill(0)
        put_back(older, made.data(0))
        made.start(0)
        assert_replica_has_taken_over(made)
        assert reply.returncode == 0
        assert "nothing to allow" in reply.stderr


@pytest.mark.long
@each_engine
def test_a_used_consent_does_not_return_with_an_older_directory(tmp_path, binary):
    with cluster(tmp_path / "host", binary, EVERYSEC, NO_FAILOVER) as made:
        made.write(0, 100)
        made.wait_for_files(0)
        made.kill(0)
        made.made.guard("allow", str(made.first))
        older = shutil.copytree(made.data(0), tmp_path / "older")
        assert "allowed by the operator" in made.start(0)
        time.sleep(MARGIN)
        made.settle()
        made.write(0, 1000)
        made.kill(0)
        put_back(older, made.data(0))
        made.start(0)
        assert_replica_has_taken_over(made)


@pytest.mark.long
def test_an_unused_consent_expires_and_can_be_given_again(tmp_path):
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS, NO_FAILOVER) as made:
        os.kill(made.pid(3), signal.SIGSTOP)
        made.kill(0)
        made.made.guard("allow", str(made.first))
        for age in (660, -3600):  # the second: the clock was set back
            os.utime(made.data(0) / ".shardwright-allowed", (time.time() - age,) * 2)
            assert "[shard-silent]" in made.control("start", 0, SHARDWRIGHT_ASK_SECONDS="1").stderr
        made.made.guard("allow", str(made.first))
        assert "allowed by the operator" in made.start(0)


@each_engine
def test_a_synced_primary_yields_after_its_disk_was_rolled_back(tmp_path, binary):
    """As after a snapshot of the whole disk, nothing about the files shows it."""
    with cluster(tmp_path / "host", binary, ALWAYS, NO_FAILOVER) as made:
        made.write(0, 100)
        (file,) = made.data(0).glob("appendonlydir/*.incr.aof")
        older = file.stat()
        time.sleep(MARGIN)
        made.write(0, 1000)
        made.kill(0)
        os.truncate(file, older.st_size)
        os.utime(file, ns=(older.st_atime_ns, older.st_mtime_ns))
        made.start(0)
        assert_replica_has_taken_over(made)


@pytest.mark.long
def test_a_synced_primary_yields_if_its_files_are_a_copy_from_the_last_second(tmp_path):
    """It needs a file system that knows when a file was created."""
    with cluster(tmp_path / "host", bundled_binary(), ALWAYS, NO_FAILOVER) as made:
        made.write(0, 100)
        older = copy_data(made, tmp_path / "older")
        made.write(0, 1000)
        made.kill(0)
        put_back(older, made.data(0))
        made.start(0)
        assert_replica_has_taken_over(made)


@each_engine
def test_a_synced_primary_keeps_the_last_writes_that_its_replica_has_missed(tmp_path, binary):
    with cluster(tmp_path / "host", binary, ALWAYS, NO_FAILOVER) as made:
        made.unlink(0, 3)
        last = made.write(0, 100, confirmed=False)
        made.kill(0)
        made.start(0)
        wait_for(lambda: made.role(0), "it answers")
        assert made.lost(last) == 0
