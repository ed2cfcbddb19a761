"""Keys go missing during a run, between runs, and with all hosts. Each hint is typed, and redis-py counts the keys."""

from __future__ import annotations

import json
import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hints.incidents import on_page
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]
KEYS = {f"k{n}": b"saved" for n in range(300)}
DEPLOY, VERIFY, BACK_UP = "shardwright deploy .", "shardwright verify .", "shardwright backup create . --to sets"
RESTART = "shardwright restart . --allow restarts-without-replica"
SPEC = """\
name: {name}
engine: bundled
spread: none
hosts:
  - {{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}
ssh: {{sudo: false}}
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
settings: {{repl-diskless-sync-delay: 0}}
"""
ONLY_AOF = "persistence: {aof: true, save: []}"
SENTINELS = "mode: sentinel\nreplicas: 2\nsentinel: {primary_name: cache, down_after: 5, failover_timeout: 5}"


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


def alone(local: Local, persistence: str = ONLY_AOF) -> redis.Redis:
    local.write(SPEC.format(name=local.name, ports=local.ports[:1]) + f"mode: standalone\n{persistence}")
    succeeds(DEPLOY, local)
    server = at(local.ports[0])
    server.mset(KEYS)
    return server


def at(port: int) -> redis.Redis:
    return client("127.0.0.1", port)


def clients(local: Local) -> redis.RedisCluster:
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)


def cluster(local: Local) -> None:
    local.write(local.spec("settings: {repl-diskless-sync-delay: 0, cluster-node-timeout: 3000}"))
    succeeds(DEPLOY, local)
    clients(local).mset_nonatomic(KEYS)


def has_all_keys(local: Local) -> bool:
    return clients(local).mget_nonatomic([*KEYS]) == [*KEYS.values()]


def data(local: Local, port: int) -> Path:
    return local.base / f"data/{local.name}/{port}"


def record(local: Local) -> Path:
    return local.base / f"config/{local.name}/key-counts.json"


def recorded(local: Local) -> int:
    return sum(shard["keys"] for shard in json.loads(record(local).read_text())["shards"])


def backed_up(local: Local) -> str:
    """Make a backup, and return its name."""
    succeeds(BACK_UP, local)
    return max(folder.name for folder in (local.directory / "sets").glob(f"{local.name}-*"))


def flat(text: str) -> str:
    return " ".join(text.split())


def test_a_restart_that_loses_the_keys_is_not_proved(local: Local) -> None:
    alone(local)
    backup = backed_up(local)
    (writes,) = data(local, local.ports[0]).glob("appendonlydir/*.incr.aof")
    writes.write_bytes(b"")  # as somebody does to free a disk; no check before the restart finds that
    done = local.shardwright(*RESTART.split()[1:])
    assert (done.code, at(local.ports[0]).dbsize()) == (1, 0), done
    assert "this run found 300 keys" in flat(done.out + done.err)
    restore = advised("keys-lost", done.out + done.err, "shardwright restore")
    assert backup in restore
    succeeds(restore, local)
    assert at(local.ports[0]).dbsize() == len(KEYS)


@pytest.mark.long
def test_the_record_is_no_change_and_warns_of_a_flush(local: Local) -> None:
    server = alone(local)
    assert local.run().changed_nothing
    assert recorded(local) == len(KEYS)
    written = record(local).stat()
    assert local.run().changed_nothing
    assert record(local).stat().st_mtime_ns == written.st_mtime_ns
    succeeds("shardwright drift .", local)

    full = backed_up(local)
    server.flushall()
    server.set("newer", 1)
    succeeds(BACK_UP, local)
    for line in (VERIFY, DEPLOY, DEPLOY):
        restore = advised("keys-missing", succeeds(line, local), "shardwright restore")
        assert full in restore
    succeeds(restore, local)
    assert server.dbsize() == len(KEYS) + 1
    assert "keys-missing" not in succeeds(DEPLOY, local)

    record(local).unlink()
    record(local).mkdir()
    printed = succeeds(DEPLOY, local)
    record(local).rmdir()
    assert "keys-not-recorded" not in succeeds(advised("keys-not-recorded", printed, "shardwright"), local)
    succeeds(f"shardwright remove . --delete-data {local.name}", local)
    assert not record(local).parent.exists()


@pytest.mark.long
def test_a_loss_that_was_allowed_is_proved(local: Local) -> None:
    server = alone(local)
    shutil.rmtree(data(local, local.ports[0]) / "appendonlydir")
    assert "[keys-lost]" not in succeeds(f"{RESTART},restart-loses-keys", local)
    assert server.dbsize() == 0


@pytest.mark.long
def test_a_cache_that_restarts_empty_is_proved(local: Local) -> None:
    server = alone(local, "persistence: {aof: false, save: []}")
    succeeds(DEPLOY, local)
    assert "[keys-" not in succeeds(f"{RESTART},restart-loses-keys", local)
    assert server.dbsize() == 0


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_a_flush_during_a_rolling_restart_is_proved(local: Local, mode: str) -> None:
    ports = local.ports if mode == "cluster" else local.ports[:3]
    if mode == "cluster":
        cluster(local)
    else:
        local.write(SPEC.format(name=local.name, ports=ports) + SENTINELS)
        succeeds(DEPLOY, local)
        next(at(port) for port in ports if at(port).role()[0] == "master").mset(KEYS)
    pidfiles = {
        local.base / f"run/{local.name}/{port}/server.pid": str(at(port).info()["process_id"]) for port in ports
    }

    def flushed() -> bool:
        try:
            for server in map(at, ports):
                if server.role()[0] == "master":
                    server.flushall()
            return not any(at(port).dbsize() for port in ports)
        except redis.RedisError:
            return False

    with local.start_shardwright("restart", ".") as restart:
        wait_for(lambda: not all(Path(f"/proc/{pid}/cwd").exists() for pid in pidfiles.values()), limit=120)
        wait_for(flushed, limit=60)
        assert restart.poll() is None
        printed = restart.communicate(timeout=300)
    assert restart.returncode == 0, printed
    assert sum(at(port).dbsize() for port in ports) == 0


@pytest.mark.long
def test_an_empty_deploy_on_reinstalled_hosts_names_the_backup(local: Local) -> None:
    cluster(local)
    full = backed_up(local)
    local.end()
    shutil.rmtree(local.base)
    first = succeeds(f"{DEPLOY} --allow starts-empty", local)
    assert "an earlier deploy or backup found 300" in flat(first)
    assert "backed up 0 keys" in succeeds(BACK_UP, local)
    restore = advised("keys-missing", succeeds(DEPLOY, local), "shardwright restore")
    assert (full in restore, restore) == (True, advised("keys-missing", first, "shardwright restore"))
    succeeds(restore, local)
    assert has_all_keys(local)
    assert "keys-missing" not in succeeds(DEPLOY, local)


@pytest.mark.long
def test_an_emptied_shard_comes_back_but_moved_slots_are_no_loss(local: Local) -> None:
    cluster(local)
    succeeds(DEPLOY, local)
    succeeds(BACK_UP, local)
    at(clients(local).get_node_from_key("k0").port).flushall()
    printed = succeeds(VERIFY, local)
    assert printed.count("[keys-missing]") == 1
    succeeds(advised("keys-missing", printed, "shardwright restore"), local)
    assert has_all_keys(local)

    spec = local.spec("settings: {repl-diskless-sync-delay: 0, cluster-node-timeout: 3000}")
    more = [port + 6 for port in local.ports[:2]]
    local.write(
        spec.replace("shards: 3", "shards: 4").replace(
            f"{local.ports[-1]}]", f"{local.ports[-1]}, {more[0]}, {more[1]}]"
        )
    )
    assert "[keys-" not in succeeds(DEPLOY, local) + succeeds(VERIFY, local)
    assert (has_all_keys(local), recorded(local)) == (True, len(KEYS))


@pytest.mark.long
def test_a_shard_without_a_copy_comes_from_the_backup_that_the_refusal_names(local: Local) -> None:
    cluster(local)
    backup = backed_up(local)
    ports = [node.port for node in clients(local).nodes_manager.slots_cache[8_000]]
    keys = at(ports[0]).dbsize()
    for pid in [at(port).info()["process_id"] for port in ports]:
        os.kill(pid, signal.SIGKILL)
    for port in ports:
        shutil.rmtree(data(local, port))
        for note in record(local).parent.glob(f"{port}.*"):
            note.unlink()
    wait_for(lambda: "[loses-shard]" in prints("shardwright status .", local), limit=60)
    of_status = advised("loses-shard", prints("shardwright status .", local), "shardwright restore")
    assert of_status.replace("=", " ") == on_page("Shard lost", "restore", {"/backups": of_status.split()[4]})

    refusal = prints(DEPLOY, local)
    restore = advised("hazard-not-allowed", refusal, "shardwright restore")
    assert f"- restore the backup {backup}, which has {keys} keys in these slots" in refusal
    assert refusal.index(restore) < refusal.index("as a last resort, go on without these keys")
    assert restore == of_status == advised("loses-shard", prints(VERIFY, local), "shardwright restore")
    for line in ("shardwright plan .", f"{DEPLOY} --dry"):
        assert advised("hazard-not-allowed", prints(line, local), "shardwright restore") == restore
    unknown = prints(f"{DEPLOY} --reports other", local)
    assert "- if you have a backup, restore it:  shardwright restore . --from DIRECTORY --into lost-shards" in unknown

    assert "[keys-" not in succeeds(restore, local)
    assert has_all_keys(local)
