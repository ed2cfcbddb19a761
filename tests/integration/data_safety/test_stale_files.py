"""Files that nobody has kept current must not pass for the state of a server."""

from __future__ import annotations

import os
import signal
import time
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from tests.integration.data_safety.copies import NEW, QUICK, SNAPSHOTS, Cluster
from tests.integration.data_safety.outages import boot, made
from tests.kit.failures.bad_disks import at, data_of, kill_all
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

__all__ = ["made"]
pytestmark = pytest.mark.engine


def kill_watchers(local, port):
    (guard,) = local.base.rglob("shardwright-guard")
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            words = (process / "cmdline").read_bytes().split(b"\0")
            if bytes(guard) in words and b"%d" % port in words:
                os.kill(int(process.name), signal.SIGKILL)


@pytest.mark.long
@pytest.mark.parametrize("ending", ["restart", "power cut"])
def test_a_failover_after_the_watcher_of_the_node_list_has_died(ending):
    # On tmpfs, the guard keeps no copy.
    with TemporaryDirectory(dir="/var/tmp") as directory, claimed(Path(directory)) as local:
        cluster = Cluster(local)
        (primary, replica), *_ = cluster.shards()
        kill_watchers(local, replica)
        time.sleep(22)  # longer than a copy may be behind
        at(replica).execute_command("CLUSTER FAILOVER TAKEOVER")
        wait_for(lambda: at(primary).info().get("master_link_status") == "up", limit=120)
        cluster.write(NEW)

        report = " ".join(cluster.run("verify").out.split())
        assert "nodes-conf-unwatched" in report
        (hint,) = (part for part in report.split("shardwright ") if part.startswith("restart "))
        verb, environment, server = hint.split()[:3]
        assert server.endswith(f":{replica}")

        if ending == "restart":
            done = local.shardwright(verb, environment, server)
            assert done.code == 0, done
        else:
            kill_all(local)
            (data_of(local, replica) / "nodes.conf").write_bytes(b"")
        cluster.recovers()
        assert "nodes-conf-unwatched" not in cluster.run("verify").out


@pytest.mark.long
@pytest.mark.parametrize("start", ["boot", "deploy"])
@pytest.mark.parametrize("snapshot", ["empty", "deleted"])
def test_an_append_only_file_that_was_switched_off_does_not_replace_a_lost_snapshot(made, snapshot, start):
    cluster = Cluster(made)
    made.write(made.spec(f"{QUICK}\n{SNAPSHOTS}"))
    assert (done := cluster.run("deploy --allow shortens-durability")).proved, done
    time.sleep(2)  # snapshots have whole seconds
    cluster.client().mset_nonatomic(NEW)
    shards = cluster.shards()
    wait_for(lambda: all(at(one).dbsize() == at(other).dbsize() for one, other in shards), limit=120)
    for port in made.ports:
        at(port).save()
    kill_all(made)
    file = data_of(made, shards[0][0]) / "dump.rdb"
    file.unlink()
    if snapshot == "empty":
        file.touch()

    if start == "boot":
        boot(made)
        assert cluster.values() == NEW
    cluster.recovers()
