"""From Redis 7.0 to Valkey 8.0 by one change of `engine:`, over ssh on hosts with systemd, while a client writes."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import redis
from tests.kit.hosts.lab_cluster import ENGINES, Deployed
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, client
from tests.kit.traffic.writer import writing

pytestmark = [pytest.mark.long, pytest.mark.lab, pytest.mark.timeout(900)]

UNIT = "shardwright-trial@6379"


def program(host: LabHost) -> str:
    """What the process of the unit says that it is."""
    pid = host.exec(["systemctl", "show", "-p", "MainPID", "--value", UNIT]).stdout.strip()
    return host.exec([f"/proc/{pid}/exe", "--version"]).stdout


def identities(cluster: Deployed) -> list[str]:
    return [str(client(host.address, 6379).execute_command("CLUSTER MYID")) for host in cluster.hosts]


def test_redis_becomes_valkey_under_a_writer(lab: Lab, tmp_path: Path) -> None:
    cluster = Deployed(tmp_path, lab.fresh(6), "redis")
    first = cluster.run()
    assert first.proved, first
    assert all("Redis server v=7.0." in program(host) for host in cluster.hosts)
    who = identities(cluster)
    cluster.write(cluster.spec(ENGINES["valkey"][0]))
    planned = cluster.shardwright("plan", ".", "--full")
    for words in ("install valkey-server", "with the new program", "switches-to-valkey"):
        assert words in planned.out + planned.err, planned
    assert "hazard-not-allowed" not in str(cluster.run("verify"))
    refused = cluster.run()
    assert refused.code == 4, refused
    assert [host.exec(["dpkg", "-s", "valkey-tools"], check=False).returncode for host in cluster.hosts] == [1] * 6
    assert "switches-to-valkey" in refused.err
    with writing(6379, CANARY, cluster.hosts[0].address) as told:
        changed = cluster.run("cluster", "--data", "allow=switches-to-valkey", timeout=600)
    assert changed.proved, changed
    assert all(re.search(r"Valkey server v=8\.0\.", program(host)) for host in cluster.hosts)
    assert identities(cluster) == who
    assert len(told.acknowledged) > 100
    assert told.misread == []
    with redis.RedisCluster(cluster.hosts[0].address, 6379, password=CANARY, decode_responses=True) as whole:
        assert [key for key, value in told.acknowledged.items() if whole.get(key) != value] == []
    for host in cluster.hosts:
        listeners = host.exec(["ss", "-Hltn"]).stdout.split("\n")
        ports = {line.split()[3].rpartition(":")[2] for line in listeners if line}
        assert ports - {"22"} == {"6379", "16379"}
        for unit in ("redis-server", "valkey-server"):
            assert host.exec(["systemctl", "is-active", unit], check=False).stdout.strip() != "active"
    second = cluster.run()
    assert second.proved, second
    assert second.changed_nothing, second
    cluster.write(cluster.spec("redis"))
    back = cluster.run()
    assert back.code == 4, back
    assert "[upgrade-path]" in back.err
    assert all("Valkey server" in program(host) for host in cluster.hosts)
