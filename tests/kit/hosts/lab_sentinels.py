"""A deployment with Sentinels on three hosts of the lab."""

from __future__ import annotations

from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError, Sentinel
from tests.kit.lab import LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Result, client
from tests.kit.waiting import await_replication

SPEC = """\
name: trial
mode: sentinel
engine: {engine}
spread: zone
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
hosts:
{hosts}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
sentinel: {{primary_name: cache, down_after: 3, failover_timeout: 5}}
users: {{metrics: {{role: exporter, password: {{env: NEXT_PASSWORD}}}}}}
haproxy: true
"""
SERVER, SENTINEL = "shardwright-trial@6379", "shardwright-trial-sentinel@26379"


def row(host: LabHost, more: str = "") -> str:
    return f"  - {{name: {host.name}, address: {host.address}, zone: {host.zone}{more}}}"


class Deployment(Played):
    """A server and a Sentinel on each of three hosts."""

    def __init__(self, directory: Path, hosts: list[LabHost], engine: str) -> None:
        self.hosts = {host.address: host for host in hosts}
        rows = "\n".join(map(row, hosts))
        key, known_hosts = hosts[0].ssh_key, hosts[0].known_hosts
        given = {"password": CANARY, "socket_timeout": 1, "retry": Retry(NoBackoff(), 0)}
        self.client = Sentinel([(address, 26379) for address in self.hosts], sentinel_kwargs=given, **given)
        super().__init__(directory, SPEC.format(engine=engine, key=key, known_hosts=known_hosts, hosts=rows))

    def write_everywhere(self, word: str) -> None:
        """Set a key, and wait until both replicas have it."""
        primary = self.primary()
        assert primary is not None
        with client(primary.address, 6379) as one:
            one.set("greeting", word)
            await_replication(one, 2)

    def primary(self) -> LabHost | None:
        """The host that the Sentinels name; None while they take its server for down."""
        try:
            return self.hosts[self.client.discover_master("cache")[0]]
        except MasterNotFoundError:
            return None

    def replicas(self) -> set[str]:
        """Addresses of the replicas that the Sentinels take for well."""
        return {address for address, _ in self.client.discover_slaves("cache")}


def through_haproxy(host: LabHost | None) -> str | None:
    """The greeting of the server that haproxy on this host leads to; None if it leads nowhere."""
    try:
        with redis.Redis(host.address if host else "", 16379, password=CANARY, retry=Retry(NoBackoff(), 0)) as one:
            return one.get("greeting").decode()
    except redis.ConnectionError:
        return None


def is_proved(result: Result) -> bool:
    return result.code == 0 and "proved: 1 primary, 2 replicas, 3 Sentinels" in result.out
