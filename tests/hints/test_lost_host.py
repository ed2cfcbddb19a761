"""A shard is lost, and nothing replaces its server. The hint leads to a smaller cluster with all keys."""

from __future__ import annotations

import os
import shutil
import signal
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import succeeds
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(600)]
KEYS = {f"key-{n}": f"value-{n}" for n in range(100)}


def test_the_keys_of_a_lost_shard_come_back_to_the_other_shards(tmp_path: Path) -> None:
    with claimed(tmp_path) as local:

        def wants(shards: int) -> None:
            local.ports = local.ports[:shards]
            spec = local.spec("settings: {cluster-node-timeout: 2000}")
            local.write(spec.replace("shards: 3\nreplicas: 1", f"shards: {shards}\nreplicas: 0"))

        def clients() -> redis.RedisCluster:
            return redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True)

        wants(4)
        succeeds("shardwright deploy .", local)
        clients().mset_nonatomic(KEYS)
        succeeds("shardwright backup create . --to sets", local)
        os.kill(int(local.pids()[3]), signal.SIGKILL)
        for left in [*local.base.glob(f"*/{local.name}/{local.ports[3]}*")]:
            shutil.rmtree(left) if left.is_dir() else left.unlink()
        wants(3)
        left_over = [client("127.0.0.1", port) for port in local.ports]
        wait_for(lambda: all(int(one.cluster("info")["cluster_slots_fail"]) for one in left_over))
        said = local.shardwright("restore", ".", "--from", "sets", "--into=lost-shards", "--allow=loses-shard").err
        succeeds(advised("no-server-for-shard", said, "shardwright deploy"), local)
        assert None in clients().mget_nonatomic([*KEYS])
        succeeds(advised("no-server-for-shard", said, "shardwright restore").replace("DIRECTORY", "sets"), local)
        assert clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]
