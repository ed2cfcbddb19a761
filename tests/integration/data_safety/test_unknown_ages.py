"""A copy whose age nothing shows is neither newer nor a rival. redis-py reads the keys."""

from __future__ import annotations

import os
import time

import pytest
from tests.integration.data_safety.copies import OLD, SNAPSHOTS, Cluster, frozen, pid_of, start_alone
from tests.integration.data_safety.outages import boot, made
from tests.kit.failures.aside import sets_of
from tests.kit.failures.bad_disks import at, await_disks, data_of, kill_all
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.waiting import await_replication, wait_for

__all__ = ["made"]

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.independent]


def is_linked(port):
    return at(port).info().get("master_link_status") == "up"


def test_a_replica_that_has_restarted_in_a_quiet_shard_has_no_newer_files(made):
    cluster = Cluster(made)
    (primary, replica), *_ = cluster.shards()
    for file in data_of(made, primary).glob("appendonlydir/*"):
        os.utime(file, (file.stat().st_mtime - 3600,) * 2)  # the last write was an hour ago
    Deployment.script(made, "service", "restart", replica)
    wait_for(lambda: is_linked(replica), "the replica has synced")
    wait_for(lambda: at(replica).info()["aof_rewrite_in_progress"] == 0, "its base is written")
    kill_all(made)
    start_alone(made, replica)
    boot(made)
    wait_for(lambda: is_linked(replica), "the replica has synced again")
    await_disks(made.ports)

    done = cluster.run("deploy")
    assert done.proved, done
    assert "[newer-files-aside]" not in done.out + done.err
    assert not (sets_of(data_of(made, replica))[-1] / "reported").exists()
    assert cluster.values() == OLD


@pytest.mark.parametrize("snapshot", ["none", "older than the heir"])
def test_a_replaced_primary_is_no_rival_while_it_syncs(made, snapshot):
    cluster = Cluster(made, SNAPSHOTS)
    (former, heir), (_, other_replica), _ = cluster.shards()
    with at(former).client() as client:
        key = client.randomkey()
        client.set(key, "old")
        await_replication(client, 1)
    if snapshot != "none":
        at(former).save()
        started = data_of(made, heir) / ".shardwright-started"
        time.sleep(1)
        started.touch()  # the heir has joined after that snapshot
    at(heir).config_set("repl-diskless-sync-max-replicas", 0)
    at(heir).config_set("repl-diskless-sync-delay", 20)
    at(heir).config_set("repl-backlog-size", "16kb")
    Deployment.script(made, "service", "stop", other_replica)  # only then does a run compare the copies
    with frozen([pid_of(made, former)]):
        wait_for(lambda: at(heir).info()["role"] == "master", "the replica takes over")
        for _ in range(100):  # more than a partial resync can send
            at(heir).set(key, "x" * 10_000)
        at(heir).set(key, "new")
    wait_for(lambda: at(former).info()["role"] == "slave", "the former primary follows")

    done = cluster.run("deploy")
    assert done.proved, done
    assert at(heir).info()["role"] == "master"
    assert cluster.values() == OLD | {key: "new"}
