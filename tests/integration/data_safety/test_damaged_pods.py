"""The guard of a pod, where nobody can move files by hand: what it heals by itself, and what it leaves alone."""

from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import NAMES, release_cases, releases
from tests.kit.failures.aside import garble, sets_of
from tests.kit.pods.loopback_pods import PASSWORD, LoopbackPods, Pod, loopback_pods
from tests.kit.waiting import await_files, wait_for

from shardwright.platforms.survey_script import DiskVerb, disk_command

pytestmark = [pytest.mark.engine, pytest.mark.independent]

KEYS = {f"key-{n}": str(n) for n in range(600)}
valkey = releases(long=NAMES[:1])
OWN_RIGHTS = f"user default on >{PASSWORD} ~* &* +@all -cluster|myshardid\n"
"""As the user of replicas has them, if `cluster.yml` names one."""


def client(made: LoopbackPods) -> redis.RedisCluster:
    return redis.RedisCluster(made.all[-1].address, made.port, password=PASSWORD, decode_responses=True)


def filled(made: LoopbackPods) -> LoopbackPods:
    made.form()
    with client(made) as writer:
        writer.mset_nonatomic(KEYS)
    wait_for(lambda: sum(pod.client.dbsize() for pod in made.all) == 2 * len(KEYS), "replicas with all keys")
    await_files(*(pod.client for pod in made.all))
    return made


@pytest.fixture
def made(tmp_path: Path, binary: Path) -> Iterator[LoopbackPods]:
    with loopback_pods(tmp_path, binary) as pods:
        yield filled(pods)


def has_all_keys(made: LoopbackPods) -> bool:
    wait_for(made.is_whole, "a whole cluster")
    with client(made) as reader:
        values = reader.mget_nonatomic([*KEYS])
    return values == [*KEYS.values()] and sum(pod.client.dbsize() for pod in made.all) == 2 * len(KEYS)


def files_of(pod: Pod) -> dict[Path, bytes]:
    return {file: file.read_bytes() for file in pod.data.rglob("[!.]*") if file.is_file()}


def cut_node_list(pod: Pod) -> None:
    pod.kill()
    (pod.data / "nodes.conf").write_bytes((pod.data / "nodes.conf").read_bytes()[:150])


@releases(NAMES[0], long=NAMES[1:])
def test_a_replica_with_a_damaged_node_list_comes_back_as_the_same_node(made: LoopbackPods) -> None:
    replica = made.all[1]
    node = replica.ask("CLUSTER", "MYID")
    cut_node_list(replica)
    made.start(replica)
    assert (has_all_keys(made), replica.ask("CLUSTER", "MYID")) == (True, node)
    assert (replica.data / "nodes.conf.damaged").stat().st_size == 150


@release_cases(
    "rights",
    long=[
        ("valkey-9.1", "all rights"),
        ("redis-7.0", "all rights"),
        ("redis-8.8", "all rights"),
        ("valkey-8.1", "no shard IDs"),
        ("redis-8.0", "no shard IDs"),
    ],
)
def test_primaries_without_a_node_list_come_back_before_and_after_a_failover(
    tmp_path: Path, binary: Path, rights: str
) -> None:
    with loopback_pods(tmp_path, binary, settings=OWN_RIGHTS * (rights == "no shard IDs")) as made:
        first, heir, second, its_replica, *_ = filled(made).all
        nodes = [pod.ask("CLUSTER", "MYID") for pod in made.all]
        cut_node_list(first)
        wait_for(lambda: heir.client.role()[0] == "master", "a failover")
        made.start(first)
        assert (has_all_keys(made), first.client.role()[0]) == (True, "slave")

        its_replica.client.config_set("cluster-replica-no-failover", "yes")
        second.kill()
        (second.data / "nodes.conf").write_text("")
        made.start(second)
        its_replica.client.config_set("cluster-replica-no-failover", "no")
        assert has_all_keys(made)

        for pod in made.all:  # each can read the file that it has saved since
            pod.kill()
        for pod in made.all:
            made.start(pod)
        assert (has_all_keys(made), [pod.ask("CLUSTER", "MYID") for pod in made.all]) == (True, nodes)


@releases(long=("valkey-9.1", "redis-7.0", "redis-8.8"))  # 8.8 counts only the keys of its own slots
def test_the_last_copy_keeps_its_slots_and_the_keys_of_a_move(made: LoopbackPods) -> None:
    target, replica, source, *_ = made.all
    key = source.client.randomkey()
    slot, ids = source.ask("CLUSTER", "KEYSLOT", key), [pod.ask("CLUSTER", "MYID") for pod in (source, target)]
    target.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[0])
    source.ask("CLUSTER", "SETSLOT", slot, "MIGRATING", ids[1])
    source.ask("MIGRATE", target.address, made.port, key, 0, 20000, "AUTH", PASSWORD)
    keys = target.client.dbsize()
    await_files(target.client)
    replica.kill()
    cut_node_list(target)
    made.start(target)
    own = next(line for line in target.ask("CLUSTER", "NODES").splitlines() if "myself" in line)
    assert (target.client.dbsize(), own.split()[8:]) == (keys, ["0-5460", f"[{slot}-<-{ids[0]}]"])


@valkey
def test_a_list_that_only_the_server_rejects_is_made_again_after_a_crash(made: LoopbackPods) -> None:
    replica, file = made.all[1], made.all[1].data / "nodes.conf"
    replica.kill()
    file.write_text(file.read_text().replace("tls-port=0", "tls-port"))
    assert "made again" in made.start(replica)
    assert has_all_keys(made)


@valkey
def test_without_most_primaries_nobody_is_believed(made: LoopbackPods) -> None:
    victim = made.all[1]
    for pod in made.all[2:]:
        pod.kill()
    cut_node_list(victim)
    before = files_of(victim)
    assert made.launch(victim, SHARDWRIGHT_ASK_SECONDS="1").wait(60) == 78
    assert ("[nodes-conf-damaged]" in victim.log.read_text(), files_of(victim)) == (True, before)


@valkey
def test_a_node_that_the_cluster_has_forgotten_starts_as_a_new_one_and_keeps_its_files(made: LoopbackPods) -> None:
    victim, node = made.all[1], made.all[1].ask("CLUSTER", "MYID")
    cut_node_list(victim)
    for pod in (pod for pod in made.all if pod is not victim):
        if node in pod.ask("CLUSTER", "NODES"):
            pod.client.pipeline(transaction=False).execute_command("CLUSTER", "FORGET", node).execute(False)
    made.start(victim)
    assert (victim.client.dbsize(), victim.ask("CLUSTER", "MYID") != node) == (0, True)
    assert any(b"key-" in file.read_bytes() for file in sets_of(victim.data)[-1].glob("appendonlydir/*"))


@valkey
@pytest.mark.parametrize("lost", ["appendonlydir/appendonly.aof.manifest", "appendonlydir"])
def test_files_that_the_server_would_ignore_go_aside_only_beside_a_primary(made: LoopbackPods, lost: str) -> None:
    primary, replica = made.all[:2]
    replica.client.save()
    replica.kill()
    primary.kill()
    shutil.move(replica.data / lost, replica.home / "lost")
    before = files_of(replica)
    assert (made.launch(replica).wait(60), files_of(replica)) == (78, before)
    made.start(primary)
    made.start(replica)
    assert (has_all_keys(made), len(sets_of(replica.data))) == (True, 1)


@valkey
def test_a_crash_loop_costs_files_only_if_they_are_damaged(made: LoopbackPods) -> None:
    replica = made.all[1]
    replica.kill()
    before = files_of(replica)
    for mistake in ("no-such-setting yes\n", "loadmodule /no/such/module.so\n"):
        made.settings = mistake
        assert [made.launch(replica).wait(60) for _ in range(3)] == [1, 1, 1]
    assert files_of(replica).items() >= before.items()

    made.settings = ""
    garble(replica.data)
    made.launch(replica).wait(60)
    assert "they were moved to" in made.start(replica)
    assert has_all_keys(made)


@valkey
def test_a_damaged_primary_keeps_its_files_if_its_replica_is_far_behind(made: LoopbackPods) -> None:
    primary, replica = made.all[:2]
    replica.client.config_set("masterauth", "wrong", "cluster-replica-no-failover", "yes")
    replica.client.client_kill_filter(_type="master")
    time.sleep(33)  # the guard asks for 30 s
    primary.client.set(primary.client.randomkey(), "later")
    primary.kill()
    garble(primary.data)
    before = {file: file.read_bytes() for file in primary.data.glob("appendonlydir/*")}
    for _ in range(2):
        made.launch(primary, SHARDWRIGHT_ASK_SECONDS="1").wait(60)
    assert b"nothing is changed" in primary.log.read_bytes()
    assert {file: file.read_bytes() for file in primary.data.glob("appendonlydir/*")} == before
    assert replica.client.role()[0] == "slave"


@releases(long=NAMES[:2])
def test_a_run_takes_the_file_of_a_newer_engine_for_whole(tmp_path: Path, binary: Path) -> None:
    def damage(content: bytes) -> list[str]:
        (tmp_path / "dump.rdb").write_bytes(content)
        lines = subprocess.check_output(disk_command(DiskVerb.CHECK, str(tmp_path), str(binary)), text=True)
        return [line for line in lines.splitlines() if line.startswith("damage ")]

    assert (damage(b"REDIS0999\xff" + bytes(8)), len(damage(b"REDIS0009\xf0\xf0"))) == ([], 1)


@releases(long=NAMES[:2])
def test_with_sentinels_a_file_that_was_cut_short_is_learned_again(tmp_path: Path, binary: Path) -> None:
    with loopback_pods(tmp_path, binary, "sentinel") as made:
        primary, replica, _ = made.all
        sentinel = Pod(primary.name, primary.address, made.port + 2, primary.home)
        conf = f"bind {sentinel.address}\nport {sentinel.port}\ndir {sentinel.data}\nrequirepass {PASSWORD}\n"
        words, env = made.command(sentinel, "prepare", conf)
        file, monitor = sentinel.data / "started.conf", f"sentinel monitor cache {primary.address} {made.port} 2\n"
        for text, kept in ((f"{monitor}sentinel known-repl", False), (monitor, True)):
            file.write_text(text)
            subprocess.run(words, env=env, check=True, timeout=60)
            assert file.read_text() == monitor * kept + conf

        sentinel.process = subprocess.Popen([binary, file, "--sentinel"], stdout=subprocess.DEVNULL, process_group=0)
        try:
            wait_for(lambda: "myid" in file.read_text(), "the Sentinel")
            replica.data.mkdir(parents=True)
            (replica.data / "started.conf").write_text(f"replicaof {primary.address[:-1]}")
            made.start(replica)
            assert replica.client.role()[:3] == ["slave", primary.address, made.port]
        finally:
            sentinel.kill()
