"""Servers with Sentinels start from older or damaged disks, with nobody there. redis-py counts the keys."""

from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Iterator

import pytest
from tests.kit.failures.aside import garble, keys_in, put_back, sets_of
from tests.kit.failures.bad_disks import at, await_disks, data_of, kill_all
from tests.kit.failures.lost_data import KEYS, STOP, USERS
from tests.kit.hints.advice import advised
from tests.kit.ports import block
from tests.kit.projects.local_sentinels import LIMIT, Deployment, is_proved
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long]

LATER = {f"later{n}": str(n) for n in range(500)}


@pytest.fixture
def made(tmp_path) -> Iterator[Deployment]:
    with block(3) as ports:
        made = Deployment(tmp_path, ports)
        made.write(made.spec(USERS))
        try:
            assert is_proved(done := made.shardwright("deploy", ".")), done
            at(made.primary()).mset(KEYS)
            await_disks(made.ports)
            yield made
        finally:
            made.end()


def service(made: Deployment, *words: object) -> str:
    """What `shardwright-service` prints, whether it succeeds or not."""
    command = [made.base / f"prefix/{made.name}/shardwright-service", *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
    return done.stdout + done.stderr


def await_keys(made: Deployment, count: int) -> None:
    def counts() -> set[int]:
        return {at(port).info("keyspace").get("db0", {}).get("keys", 0) for port in made.ports}

    wait_for(lambda: counts() == {count} and made.primary(), "all servers have all keys", limit=LIMIT)


def test_a_rolling_restart_keeps_nothing(made: Deployment) -> None:
    for port in (*made.replicas(), made.primary()):
        time.sleep(3)
        assert "keeping" not in made.script("service", "restart", port)
        wait_for(lambda port=port: at(port).info().get("master_link_status") == "up", "it follows", limit=LIMIT)
    await_keys(made, len(KEYS))


def test_a_running_replica_takes_over_from_a_snapshot_of_a_stopped_primary(made: Deployment, tmp_path) -> None:
    primary = made.primary()
    assert made.shardwright(*STOP).code == 0
    shutil.copytree(data_of(made, primary), tmp_path / "snapshot")
    assert "older data" not in service(made, "start", "all")
    wait_for(lambda: at(primary).info()["connected_slaves"] == 2, "the roles are as before", limit=LIMIT)
    wait_for(lambda: not sets_of(data_of(made, primary)), "the primary has dropped its set", limit=LIMIT)
    at(primary).mset(LATER)
    await_keys(made, len(KEYS | LATER))
    time.sleep(4)  # the guard allows for 2 s, and times are rounded to whole seconds

    made.kill(primary)
    put_back(tmp_path / "snapshot", data_of(made, primary))
    assert "has older data than" in made.script("service", "start", primary)
    await_keys(made, len(KEYS | LATER))
    assert at(primary).info()["role"] == "slave"
    assert [keys_in(files) for files in sets_of(data_of(made, primary))] == [len(KEYS)]


@pytest.mark.parametrize("fsync", ["everysec", "always"])
def test_a_running_replica_takes_over_from_a_copy_of_a_running_primary(made: Deployment, tmp_path, fsync) -> None:
    """The consent comes at a time when no start waits for it."""
    made.write(made.spec(USERS) + f"\npersistence: {{fsync: {fsync}}}\n")
    assert is_proved(done := made.shardwright("deploy", ".")), done
    primary = made.primary()
    made.script("guard", "allow", primary)
    shutil.copytree(data_of(made, primary), tmp_path / "snapshot")
    at(primary).mset(LATER)
    await_keys(made, len(KEYS | LATER))

    made.kill(primary)
    put_back(tmp_path / "snapshot", data_of(made, primary))
    assert "has older data than" in made.script("service", "start", primary)
    await_keys(made, len(KEYS | LATER))
    assert [keys_in(files) for files in sets_of(data_of(made, primary))] == [len(KEYS)]


def test_a_deploy_helps_a_crashed_primary_that_too_few_sentinels_replace(made: Deployment, monkeypatch) -> None:
    primary = made.primary()
    kill_all(made)
    service(made, "start", primary + 20_000)
    with monkeypatch.context() as patch:
        patch.setenv("SHARDWRIGHT_ASK_SECONDS", "2")
        advised("primary-not-replaced", service(made, "start", primary), "deploy again")
    assert is_proved(done := made.shardwright("deploy", ".")), done
    await_keys(made, len(KEYS))


def test_a_damaged_primary_and_a_damaged_replica_copy_the_whole_one(made: Deployment) -> None:
    primary, (replica, whole) = made.primary(), made.replicas()
    kill_all(made)
    for port in (primary, replica):
        garble(data_of(made, port))
    said = "".join(service(made, "start", "all") for _ in range(2))
    assert said.count("they were moved to") == 2, said
    await_keys(made, len(KEYS))
    assert made.primary() == whole
