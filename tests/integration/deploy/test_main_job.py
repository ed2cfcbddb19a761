"""The main job, with nothing but the bundled engine. It is the one test with real servers in `scripts/test --quick`."""

import json
import shutil

import pytest
import redis
from tests.kit.projects.environments import CANARY, client
from tests.kit.projects.local_cluster import claimed

pytestmark = [pytest.mark.engine, pytest.mark.quick]
KEYS = {f"key-{number}": f"value-{number}" for number in range(1000)}


def cluster_client(local):
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, decode_responses=True)


def served_slots(local):
    return [int(client("127.0.0.1", port).cluster("INFO")["cluster_slots_ok"]) for port in local.ports]


@pytest.mark.covers("`deploy`, `verify`, `backup` and a rebuild")
def test_a_cluster_is_deployed_verified_backed_up_and_rebuilt(tmp_path):
    with claimed(tmp_path) as local:
        deploy = local.run()
        assert deploy.proved, deploy
        assert served_slots(local) == [16_384] * 6
        with cluster_client(local) as cluster:
            cluster.mset_nonatomic(KEYS)

        verification = local.shardwright("verify", ".", "--json")
        assert (verification.code, json.loads(verification.out)["verdict"]) == (0, "proved"), verification
        backup = local.shardwright("backup", ".", "--to", "backups")
        assert backup.code == 0, backup

        local.end()
        shutil.rmtree(local.base)
        rebuild = local.run("cluster", "--data", "from_backup=backups")
        assert rebuild.proved, rebuild
        assert served_slots(local) == [16_384] * 6
        with cluster_client(local) as cluster:
            assert cluster.mget_nonatomic(list(KEYS)) == list(KEYS.values())
        assert sum(client("127.0.0.1", port).dbsize() for port in local.ports) == 2 * len(KEYS)

        second_run = local.run()
        assert second_run.proved, second_run
        assert second_run.changed_nothing, second_run
