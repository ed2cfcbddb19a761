"""A deployed cluster loses files or all its hosts. The hint is typed as it was printed, and all keys are there."""

from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import Local, claimed, read_until
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long]
KEYS = {f"k{n}": b"saved" for n in range(100)}
DEPLOY, RESTORE = "shardwright deploy .", "shardwright restore . --from sets"


def clients(local: Local, password: str | None = CANARY) -> redis.RedisCluster:
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=password)


def has_all_keys(local: Local, password: str | None = CANARY) -> bool:
    return clients(local, password).mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        succeeds(DEPLOY, made)
        clients(made).mset_nonatomic(KEYS)
        yield made


@pytest.fixture
def lost(local: Local) -> Local:
    """Only a backup is left."""
    succeeds("shardwright backup create . --to sets", local)
    local.end()
    shutil.rmtree(local.base)
    return local


def test_a_deleted_data_directory(local: Local) -> None:
    port = next(port for port in local.ports if client("127.0.0.1", port).role()[0] == "master")
    data = local.base / f"data/{local.name}/{port}"
    wait_for(lambda: time.time() - (data / "nodes.conf").stat().st_mtime > 15, limit=120)  # it exits at its next write
    shutil.rmtree(data)
    printed = prints(DEPLOY, local)
    backup = advised("data-directory-deleted", printed, "shardwright").replace("DIR", "sets")
    assert "backed up 100 keys" in succeeds(backup, local)
    subprocess.run(["sh", "-c", advised("data-directory-deleted", printed, "kill")], check=True)
    succeeds(f"{DEPLOY} {advised('data-dir-unmarked', prints(DEPLOY, local), '--')}", local)
    assert has_all_keys(local)


def test_all_lists_of_nodes_are_lost(local: Local) -> None:
    for port in local.ports:
        client("127.0.0.1", port).shutdown()
    local.end()
    for file in (local.base / "data").rglob("nodes.conf"):
        file.unlink()
    succeeds(f"{DEPLOY} {advised('nodes-conf-lost', prints(DEPLOY, local), '--')}", local)
    assert has_all_keys(local)


def test_a_restore_of_lost_shards_when_none_is_left(lost: Local) -> None:
    succeeds(
        advised("no-shard-left", prints(f"{RESTORE} --into lost-shards --allow loses-shard", lost), "shardwright"), lost
    )
    succeeds(RESTORE, lost)
    assert has_all_keys(lost)


def test_a_restore_without_a_password(lost: Local) -> None:
    lost.write(lost.spec().replace("security:", "# security:"))
    restore = advised("restore-needs-password", prints(RESTORE, lost), "shardwright")
    succeeds(f"{DEPLOY} --allow starts-empty", lost)
    succeeds(restore.replace("FOLDER", "sets"), lost)
    assert has_all_keys(lost, None)


@pytest.mark.parametrize("verb", ["deploy", "remove"])
def test_a_deploy_after_a_killed_restore(lost: Local, verb: str) -> None:
    with lost.start_shardwright(*RESTORE.split()[1:]) as restore:
        read_until(restore, "B): done")
        restore.kill()
    typed = advised("restore-unfinished", prints(DEPLOY, lost), "shardwright deploy")
    if verb == "deploy":
        succeeds(typed.replace("DIRECTORY", "sets"), lost)
        assert has_all_keys(lost)
    else:
        succeeds(f"shardwright remove . --delete-data {lost.name}", lost)
        succeeds(DEPLOY, lost)
        assert clients(lost).mget_nonatomic([*KEYS]) == [None] * len(KEYS)
