"""A cluster on lab hosts in three zones, with one replica in each shard. Each full sync takes as long as you like."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path

import redis
from tests.kit.conditions.slow_shards import slow_settings
from tests.kit.lab import LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Result, client
from tests.kit.waiting import wait_for

KEYS = 4000
"""Keys of each shard."""
LIMIT = 1800
"""Seconds for one command."""


class SlowFleet(Played):
    """Change `spec` as you like: `save` and `must` write it to `cluster.yml`."""

    def __init__(self, directory: Path, hosts: Sequence[LabHost], sync: float, instances: int = 1) -> None:
        self.hosts = hosts
        self.servers = {
            (host, port): client(host.address, port) for host in hosts for port in range(6379, 6379 + instances)
        }
        self.spec = {
            "name": "fleet",
            "engine": "bundled",
            "shards": len(self.servers) // 2,
            "replicas": 1,
            "spread": "zone",
            "max_unavailable": "34%",
            "ssh": {"user": "deploy", "key": str(hosts[0].ssh_key), "known_hosts": str(hosts[0].known_hosts)},
            "hosts": [
                {"name": one.name, "address": one.address, "zone": one.zone, "instances": instances} for one in hosts
            ],
            "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
            "settings": slow_settings(KEYS, save=sync),
        }
        super().__init__(directory, "")

    def save(self) -> None:
        self.write(json.dumps(self.spec, indent=1))

    def must(self, *words: str) -> Result:
        """Run a command that must succeed."""
        self.save()
        result = self.shardwright(*words, timeout=LIMIT)
        assert result.code == 0, result
        return result

    def deploy_and_fill(self) -> None:
        """Each server also saves a snapshot, as one that has run for an hour has."""
        self.must("deploy", ".")
        with self._cluster(self.hosts[0]) as cluster:
            cluster.mset_nonatomic(
                {f"{{{n % 4096}}}{n}": os.urandom(20).hex() for n in range(KEYS * self.spec["shards"])}
            )
        servers = self.servers.values()
        for server in servers:
            server.bgsave()
        wait_for(
            lambda: not any(one.info("persistence")["rdb_bgsave_in_progress"] for one in servers), "saves end", 600
        )

    def run_ids(self) -> set[str]:
        """Each start of a server gives it another."""
        return {server.info("server")["run_id"] for server in self.servers.values()}

    def lost_writes(self, acknowledged: Mapping[str, str], through: LabHost) -> list[str]:
        """The keys that don't have their value."""
        with self._cluster(through) as cluster:
            values = cluster.mget_nonatomic([*acknowledged])
        return [key for key, value in zip(acknowledged, values, strict=True) if value != acknowledged[key]]

    def _cluster(self, host: LabHost) -> redis.RedisCluster:
        return redis.RedisCluster(host.address, 6379, password=CANARY, decode_responses=True, socket_timeout=30)
