"""A cluster or Sentinels on three hosts of the lab, one of which goes down. Plain clients judge the others."""

from __future__ import annotations

import json
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Result
from tests.kit.waiting import wait_for

CONSENT = "skips-down-members"
KEYS = 300
OLD = "security: {password: {env: SHARDWRIGHT_PASSWORD}}"
RETIRED = "security: {password: {env: NEXT_PASSWORD}, retired: {env: SHARDWRIGHT_PASSWORD}}"
SPEC = """\
name: trial
engine: bundled
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
hosts:
{hosts}
settings: {{{settings}}}
{more}
"""
MODES = {
    "cluster": "shards: 3\nreplicas: 1",
    "sentinel": "mode: sentinel\nsentinel: {primary_name: cache, down_after: 3, failover_timeout: 10}",
}


class ThreeHosts(Played):
    """Each host has two servers of a cluster, or a server and a Sentinel. `always` is in every spec."""

    def __init__(self, directory: Path, lab: Lab, mode: str, always: str = "") -> None:
        self.lab, self.mode, self.always = lab, mode, always
        self.hosts = lab.fresh(3)
        self.living = [*self.hosts]
        self.ports = [6379, 6380] if mode == "cluster" else [6379]
        self.password = CANARY
        super().__init__(directory, self.spec())

    def spec(self, more: str = OLD, settings: str = "") -> str:
        rows = [f"  - {{name: {host.name}, address: {host.address}, ports: {self.ports}}}" for host in self.hosts]
        return SPEC.format(
            key=self.hosts[0].ssh_key,
            known_hosts=self.hosts[0].known_hosts,
            hosts="\n".join(rows),
            settings=f"cluster-node-timeout: 4000, {settings}" if self.mode == "cluster" else settings,
            more="\n".join((MODES[self.mode], self.always, more)),
        )

    def deploy(self, *consents: str, by: str = "command") -> Result:
        """Deploy by the `command`, by the command `alone` without pyinfra, or by `pyinfra` or `ansible`."""
        allow = ",".join(consents)
        if by == "pyinfra":
            return self.run("cluster", *(["--data", f"allow={allow}"] if allow else []), timeout=400)
        if by == "ansible":
            return self.play(*(["-e", f"shardwright_allow={allow}"] if allow else []), timeout=400)
        if by == "alone":
            (self.directory / "inventory.py").unlink(missing_ok=True)
        return self.shardwright("deploy", "cluster.yml", *(["--allow", allow] if allow else []), timeout=400)

    def deploy_with_keys(self) -> None:
        """Returns when each replica has them."""
        result = self.deploy()
        assert result.code == 0, result
        kind = redis.RedisCluster if self.mode == "cluster" else redis.Redis
        with kind(*self.primaries()[0], **self._login()) as client:
            for number in range(KEYS):
                client.set(f"key:{number}", number)
        copies = 2 if self.mode == "cluster" else 3
        wait_for(lambda: sum(self.ask("DBSIZE")) == copies * KEYS, "all copies", 120)

    def switch_off(self, host: LabHost) -> None:
        self.lab.stop(host)
        self.living.remove(host)

    def servers(self) -> list[tuple[str, int]]:
        return [(host.address, port) for host in self.living for port in self.ports]

    def members(self) -> list[tuple[str, int]]:
        return self.servers() + [(host.address, 26379) for host in self.living if self.mode == "sentinel"]

    def primaries(self) -> list[tuple[str, int]]:
        return [place for place, role in zip(self.servers(), self.ask("ROLE"), strict=True) if role[0] == "master"]

    def has_primaries(self, count: int) -> bool:
        """For waits. In a failover, Sentinels close the connections of clients."""
        try:
            return len(self.primaries()) == count
        except redis.ConnectionError:
            return False

    def ask(self, *command: object, of: list[tuple[str, int]] | None = None, **login: str) -> list:
        """The replies of all living servers, or `of` others. None stands for a refused login."""
        replies = []
        for address, port in of or self.servers():
            try:
                with redis.Redis(address, port, retry=Retry(NoBackoff(), 0), **self._login() | login) as client:
                    replies.append(client.execute_command(*command))
            except redis.AuthenticationError:
                replies.append(None)
        return replies

    def key_count(self) -> int:
        return sum(self.ask("DBSIZE", of=self.primaries()))

    def known_members(self) -> set[int]:
        """How many servers and Sentinels each living node or Sentinel knows, including itself."""
        if self.mode == "cluster":
            return {len(nodes.splitlines()) for nodes in self.ask("CLUSTER", "NODES")}
        infos = self.ask("INFO", of=[(host.address, 26379) for host in self.living])
        return {1 + info["master0"]["slaves"] + info["master0"]["sentinels"] for info in infos}

    def report(self) -> dict:
        return json.loads((self.directory / "reports" / "latest.json").read_text())

    def _login(self) -> dict:
        login = {"password": self.password, "socket_timeout": 30, "decode_responses": True, "protocol": 2}
        ca = self.directory / "tls" / "ca.crt"
        return login | {"ssl": True, "ssl_ca_certs": str(ca)} if ca.exists() else login
