"""A cache with replicas and no persistence, on this machine. redis-py reads the keys."""

from __future__ import annotations

import subprocess

import pytest
from tests.integration.data_safety.copies import OLD, QUICK, Keys, frozen, pid_of, start_alone
from tests.integration.data_safety.outages import boot, deploy_with_keys, made, watched
from tests.kit.failures.bad_disks import at, data_of, kill_all
from tests.kit.hints.advice import advised
from tests.kit.projects.local_cluster import Local
from tests.kit.projects.local_sentinels import LIMIT, Deployment, is_proved
from tests.kit.waiting import wait_for

__all__ = ["made", "watched"]
pytestmark = pytest.mark.engine

NOTHING = "persistence: {aof: false, save: []}"


def await_copies(ports: list[int], keys: int) -> None:
    """Wait until the servers have so many keys together, and each replica is linked and can be elected."""

    def is_ready(port: int) -> bool:
        delay = int(at(port).config_get("repl-diskless-sync-delay")["repl-diskless-sync-delay"])
        return delay < 60 and at(port).info().get("master_link_status", "up") == "up"

    wait_for(lambda: all(map(is_ready, ports)), "all replicas have synced", LIMIT)
    wait_for(lambda: sum(len(at(port).keys("k*")) for port in ports) == keys, f"there are {keys} keys")


def cluster_with_keys(made: Local, persistence: str = NOTHING) -> Keys:
    made.write(made.spec(f"{QUICK}\n{persistence}"))
    cluster = Keys(made)
    assert (done := cluster.run("deploy")).proved, done
    cluster.write(OLD)
    await_copies(made.ports, 2 * len(OLD))
    return cluster


@pytest.mark.covers("a cache without persistence")
def test_a_primary_that_restarts_is_replaced_and_a_shard_that_restarts_is_empty(made: Local) -> None:
    cluster = cluster_with_keys(made)
    (primary, replica), *_ = cluster.shards()
    Deployment.kill(made, primary)
    start_alone(made, primary)
    await_copies(made.ports, 2 * len(OLD))
    assert (replica, primary) in cluster.shards()

    kill_all(made)
    boot(made)
    await_copies(made.ports, 0)
    assert [*made.base.glob("data/**/*.rdb")] == []


@pytest.mark.long
def test_persistence_is_turned_off_and_the_old_files_never_come_back(made: Local) -> None:
    cluster = cluster_with_keys(made, "")
    for port in made.ports:
        at(port).save()
    made.write(made.spec(f"{QUICK}\n{NOTHING}"))
    assert (done := cluster.run("deploy --allow shortens-durability")).proved, done
    assert cluster.values() == OLD
    kill_all(made)
    assert (done := cluster.run("deploy")).proved, done
    assert cluster.values() == {}
    assert made.run().changed_nothing


@pytest.mark.long
def test_a_roll_and_a_rebuild_keep_the_keys(made: Local) -> None:
    cluster = cluster_with_keys(made)
    assert (done := cluster.run("restart")).proved, done
    assert (done := made.shardwright("backup", "create", ".", "--to", "backups")).code == 0, done
    for line in (f"remove --delete-data {made.name}", "restore --from backups", "drift"):
        assert (done := cluster.run(line)).code == 0, done
    assert cluster.values() == OLD


@pytest.mark.long
def test_a_primary_waits_for_its_silent_replica_until_the_consent(made: Local) -> None:
    cluster = cluster_with_keys(made)
    (primary, replica), *_ = cluster.shards()
    with frozen([pid_of(made, replica)]):
        Deployment.kill(made, primary)
        with subprocess.Popen([made.base / f"prefix/{made.name}/shardwright-service", "start", str(primary)]):
            wait_for((data_of(made, primary) / ".shardwright-waiting").exists, limit=LIMIT)
            refused = cluster.run("deploy")
            assert (refused.code, "would start with no keys" in refused.err) == (4, True), refused
            cluster.run(f"deploy {advised('hazard-not-allowed', refused.err, '--')}")
        assert at(primary).info()["role"] == "master"


@pytest.mark.long
def test_with_sentinels(watched: Deployment) -> None:
    deploy_with_keys(watched, NOTHING)
    primary = watched.primary()
    watched.kill(primary)
    start_alone(watched, primary)
    await_copies(watched.ports, 3 * len(OLD))
    assert at(primary).info()["role"] == "slave"
    assert is_proved(done := watched.shardwright("restart", ".")), done
    await_copies(watched.ports, 3 * len(OLD))

    kill_all(watched)
    start_alone(watched, "all")
    await_copies(watched.ports, 0)
    wait_for(watched.primary, "the Sentinels name a primary", LIMIT)
    assert is_proved(done := watched.shardwright("deploy", ".")), done
