"""A deploy meets shards whose data is gone. It starts none of them unasked, and its hint brings the keys back."""

from __future__ import annotations

import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.failures.bad_disks import at, data_of, delete_files, kill_all
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import STANDALONE, Local, claimed
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
KEYS = {f"k{n}": b"saved" for n in range(300)}
DEPLOY, BACK_UP = "shardwright deploy .", "shardwright backup . --to sets"
QUICK = "settings: {repl-diskless-sync-delay: 0, cluster-node-timeout: 3000}"


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


@pytest.fixture
def cluster(local: Local) -> Local:
    local.write(local.spec(QUICK))
    succeeds(DEPLOY, local)
    clients(local).mset_nonatomic(KEYS)
    succeeds(BACK_UP, local)
    return local


def single(local: Local, more: str = "") -> None:
    local.write(STANDALONE.format(name=local.name, port=local.ports[0]) + more)
    succeeds(DEPLOY, local)
    at(local.ports[0]).mset(KEYS)


def clients(local: Local) -> redis.RedisCluster:
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)


def reinstall_all(local: Local) -> None:
    kill_all(local)
    shutil.rmtree(local.base)


def kill(ports: list[int]) -> None:
    pids = [at(port).info()["process_id"] for port in ports]
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    wait_for(lambda: not any(Path(f"/proc/{pid}/cwd").exists() for pid in pids), "all have ended")


def refusal(made: Local | Deployment, *words: str) -> str:
    done = made.shardwright(*(words or ("deploy", ".")))
    assert done.code == 4, done
    assert "starts-empty" in done.out + done.err
    return done.out + done.err


def follow(made: Local | Deployment, printed: str) -> None:
    succeeds(advised("hazard-not-allowed", printed, "shardwright"), made)


@pytest.mark.covers("`deploy` after the loss of data")
def test_a_shard_without_files_and_then_bare_hosts_come_back_by_the_hints(cluster: Local) -> None:
    ports = [node.port for node in clients(cluster).nodes_manager.slots_cache[8_000]]
    kill(ports)
    for port in ports:
        delete_files(cluster, port)
    printed = refusal(cluster)
    assert not any((data_of(cluster, port) / "appendonlydir").exists() for port in ports)
    follow(cluster, printed)
    assert clients(cluster).mget_nonatomic([*KEYS]) == [*KEYS.values()]

    reinstall_all(cluster)
    printed = refusal(cluster)
    assert "has 300 keys" in " ".join(printed.split())
    assert not cluster.base.exists()
    follow(cluster, printed)
    assert clients(cluster).mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.mark.long
def test_a_cluster_that_has_only_its_node_lists_is_rebuilt(cluster: Local) -> None:
    kill_all(cluster)
    for port in cluster.ports:
        delete_files(cluster, port)
    printed = refusal(cluster)
    rebuild = advised("hazard-not-allowed", printed, "shardwright")
    assert advised("hazard-not-allowed", refusal(cluster, "deploy", ".", "--dry"), "shardwright") == rebuild
    assert advised("hazard-not-allowed", refusal(cluster, "start", "."), "shardwright") == rebuild
    assert cluster.servers() == []
    succeeds(f"{rebuild} --dry", cluster)
    succeeds(rebuild, cluster)
    assert clients(cluster).mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.mark.long
@pytest.mark.parametrize("sentinels", ["run", "are down"])
def test_servers_under_sentinels_are_rebuilt(tmp_path: Path, sentinels: str) -> None:
    with block(3) as ports:
        made = Deployment(tmp_path, ports)
        made.write(made.spec("settings: {repl-diskless-sync-delay: 0}"))
        try:
            succeeds(DEPLOY, made)
            made.at(made.primary()).mset(KEYS)
            succeeds(BACK_UP, made)
            kill(made.ports) if sentinels == "run" else kill_all(made)
            for port in ports:
                delete_files(made, port)
            follow(made, refusal(made))
            assert made.client.master_for("cache").mget([*KEYS]) == [*KEYS.values()]
        finally:
            made.end()


@pytest.mark.long
def test_the_record_of_the_last_deploy_is_enough_and_the_consent_starts_empty(local: Local) -> None:
    single(local)
    succeeds(DEPLOY, local)
    kill_all(local)
    delete_files(local, local.ports[0])
    printed = refusal(local)
    assert "the last deploy found 300 keys" in " ".join(printed.split())
    succeeds(f"{DEPLOY} {advised('hazard-not-allowed', printed, '--allow')}", local)
    assert at(local.ports[0]).dbsize() == 0


@pytest.mark.long
def test_a_deliberate_removal_is_no_loss_until_the_data_is_back(local: Local) -> None:
    single(local)
    succeeds(BACK_UP, local)
    removal = f"shardwright remove . --delete-data {local.name}"
    succeeds(removal, local)
    succeeds(DEPLOY, local)
    assert at(local.ports[0]).dbsize() == 0

    succeeds(removal, local)
    succeeds(f"{DEPLOY} --from-backup sets", local)
    reinstall_all(local)
    refusal(local)


@pytest.mark.long
def test_a_flush_a_cache_and_an_unreadable_destination_block_nothing(local: Local) -> None:
    single(local, "backup: {to: ./sets}\n")
    succeeds(BACK_UP, local)
    at(local.ports[0]).flushall()
    at(local.ports[0]).bgrewriteaof()
    succeeds("shardwright stop . --allow stops-servers", local)
    succeeds(DEPLOY, local)

    reinstall_all(local)
    assert "starts-empty" in prints(DEPLOY, local)
    single(local, "backup: {to: ./sets}\npersistence: {aof: false, save: []}\n")

    reinstall_all(local)
    shutil.rmtree(local.directory / "sets")
    local.write(STANDALONE.format(name=local.name, port=local.ports[0]) + "backup: {to: ./sets}\n")
    assert "there may be a backup" not in prints(f"{DEPLOY} --dry", local)
    (local.directory / "sets").write_text("no directory")
    assert "there may be a backup" in prints(f"{DEPLOY} --dry", local)
    single(local, "backup: {to: ./sets}\n")
