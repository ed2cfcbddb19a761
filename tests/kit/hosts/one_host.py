"""A deployment with three servers on one lab host, which tests reach by ssh alone, so that it may be a guest."""

from __future__ import annotations

from pathlib import Path

import redis
from tests.kit.lab import LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Result, client

SPEC = """\
name: trial
engine: {engine}
spread: none
ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}{ssh}}}
hosts: [{{name: h1, address: {host.address}, instances: 3}}]
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{more}
"""
CLUSTER = "replicas: 0\nsettings: {cluster-node-timeout: 60000}\n"
KEYS = {f"key-{n}": f"value-{n}" for n in range(30)}
PORTS = (6379, 6380, 6381)


class OneHost(Played):
    """The deployment. `ssh` are further fields of that section, each after a comma."""

    def __init__(self, directory: Path, host: LabHost, engine: str, more: str = CLUSTER, ssh: str = "") -> None:
        self.host = host
        super().__init__(directory, "")
        self.wants(engine, more, ssh)

    def wants(self, engine: str, more: str = CLUSTER, ssh: str = "") -> None:
        self.write(SPEC.format(host=self.host, engine=engine, more=more, ssh=ssh))

    def types(self, line: str) -> Result:
        return self.shardwright(*line.split(), timeout=1200)

    def does(self, line: str) -> Result:
        done = self.types(line)
        assert done.code == 0, done
        return done

    def clients(self) -> redis.RedisCluster:
        return redis.RedisCluster(self.host.address, 6379, password=CANARY, socket_timeout=60, decode_responses=True)

    def engines(self) -> set[str]:
        """The products that the servers report."""
        return {client(self.host.address, port).info("server").get("server_name", "redis") for port in PORTS}

    def leftovers(self) -> list[str]:
        """The paths on the host that have our name."""
        found = self.host.ssh("find /etc /opt /srv /var/lib -name 'shardwright*' 2>/dev/null; true", user="root")
        return found.stdout.split()
