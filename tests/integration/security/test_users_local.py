"""Users of a cluster on this machine, deployed as a user deploys them; judged by other clients, and by what was printed."""

from __future__ import annotations

import hashlib
import os
import signal
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.projects.environments import CANARY, Result, logs_in, watched_arguments
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.traffic.login_writer import knocking
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.long, pytest.mark.engine]

WORDS = {name: f"can4ry-{name}-{CANARY[7:]}" for name in ("admin", "replica", "shop")}
USERS = """\
users:
  admin: {role: operator, password: {file: admin.secret}}
  replica: {role: replication, password: {file: replica.secret}}
  shop: {role: app, password: {file: shop.secret}, keys: ["k:*"]}
"""


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        for name, word in WORDS.items():
            file = tmp_path / f"{name}.secret"
            file.touch(0o600)
            file.write_text(word, encoding="utf-8")
        yield made


def at(port: int, user: str) -> redis.Redis:
    return redis.Redis(
        "127.0.0.1", port, username=user, password=WORDS[user], retry=Retry(NoBackoff(), 0), decode_responses=True
    )


def cluster(port: int) -> redis.RedisCluster:
    return redis.RedisCluster("127.0.0.1", port, username="shop", password=WORDS["shop"])


def test_users_take_over_from_the_one_password_and_outlive_a_restart(local: Local) -> None:
    said: list[Result] = []

    def run(more: str, *options: str) -> Result:
        local.write(local.spec(more))
        said.append(local.run("cluster", *options))
        assert said[-1].proved, said[-1]
        return said[-1]

    run("")
    before = local.pids()
    with watched_arguments("can4ry-") as seen, knocking(local.ports, [CANARY]) as told:
        run(USERS, "-vvv", "--diff")
    assert told.refused == seen == []
    assert told.logins[0] > 0
    with knocking(local.ports, users={"shop": WORDS["shop"]}) as told:
        run(f"{USERS}  default: {{role: none}}\n", "-vvv", "--diff")
    assert told.refused == []
    assert local.pids() == before
    assert run(f"{USERS}  default: {{role: none}}\n").changed_nothing

    replica = next(n for n, port in enumerate(local.ports) if at(port, "admin").info("replication")["role"] == "slave")
    os.kill(int(before[replica]), signal.SIGKILL)
    wait_for(lambda: subprocess.run(["kill", "-0", before[replica]], check=False).returncode != 0)
    run(f"{USERS}  default: {{role: none}}\n")
    for port in local.ports:
        assert not logs_in("127.0.0.1", port, CANARY)
        assert at(port, "shop").ping()
        with pytest.raises(redis.exceptions.NoPermissionError):
            at(port, "shop").config_get("requirepass")
        assert at(port, "admin").config_get("masteruser") == {"masteruser": "replica"}

    for pid in local.pids():
        assert b"can4ry-" not in Path(f"/proc/{pid}/environ").read_bytes()
    texts = [r.out + r.err for r in said] + [p.read_text() for p in (local.directory / "reports").iterdir()]
    hashes = [hashlib.sha256(word.encode()).hexdigest() for word in (CANARY, *WORDS.values())]
    assert not [word for text in texts for word in ("can4ry-", *hashes) if word in text]

    shown = local.shardwright("connect", ".", "--user", "shop", "--password")
    url = shown.out.splitlines()[0]
    with redis.Redis.from_url(url) as one:
        assert one.acl_whoami() == "shop"
    assert "can4ry-" not in local.shardwright("connect", ".", "--user", "shop").out


def test_a_new_shard_has_the_users_before_it_gets_slots(local: Local) -> None:
    """The servers move keys as their replication user; clients of the new shard log in as before."""

    def spec() -> str:
        return local.spec(f"{USERS}  default: {{role: none}}\n").replace("password: {env: SHARDWRIGHT_PASSWORD}", "")

    local.write(spec())
    result = local.run()
    assert result.proved, result

    with cluster(local.ports[0]) as shop:
        for number in range(3000):
            shop.set(f"k:{number}", number)
    first = local.ports[0]
    local.ports += [first + 6, first + 7]
    local.write(spec().replace("shards: 3", "shards: 4"))
    over = threading.Event()

    def write() -> int:
        with cluster(first) as shop:
            for number in count():
                if over.is_set():
                    return number
                shop.set(f"k:new:{number % 3000}", number)

    with ThreadPoolExecutor(1) as pool:
        written = pool.submit(write)
        try:
            result = local.run()
        finally:
            over.set()
    assert result.proved, result
    assert written.result() > 0
    assert [at(port, "admin").info("stats")["acl_access_denied_auth"] for port in local.ports[6:]] == [0, 0]
    assert all(at(port, "admin").dbsize() > 500 for port in local.ports)
    with cluster(local.ports[-1]) as shop:
        assert [int(shop.get(f"k:{number}")) for number in range(3000)] == [*range(3000)]
    assert not any(logs_in("127.0.0.1", port, CANARY) for port in local.ports)
    assert local.run("verify").code == local.run("drift").code == 0
