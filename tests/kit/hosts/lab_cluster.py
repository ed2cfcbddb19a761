"""A cluster on the hosts of the lab that is deployed as a user does it."""

from __future__ import annotations

from pathlib import Path

from tests.kit.lab import LabHost
from tests.kit.projects.environments import Environment

SPEC = """\
name: {name}
engine: {engine}
shards: 3
replicas: {replicas}
spread: {spread}
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
hosts:
{hosts}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{more}
"""


class Deployed(Environment):
    """A cluster over lab hosts: one server each."""

    def __init__(self, directory: Path, hosts: list[LabHost], engine: str, more: str = "") -> None:
        self.hosts = hosts
        super().__init__(directory, self.spec(engine, more))

    def spec(self, engine: str, more: str = "", known_hosts: Path | None = None) -> str:
        rows = "\n".join(f"  - {{name: {h.name}, address: {h.address}, zone: {h.zone}}}" for h in self.hosts)
        return SPEC.format(
            name="trial",
            engine=engine,
            replicas=1 if len(self.hosts) == 6 else 0,
            spread="zone" if len(self.hosts) == 6 else "none",
            key=self.hosts[0].ssh_key,
            known_hosts=known_hosts or self.hosts[0].known_hosts,
            hosts=rows,
            more=more,
        )

    def untouched(self, *but: LabHost) -> bool:
        """Whether nothing of ours lies on the hosts."""
        asked = ["sh", "-c", "ls -d /opt/shardwright /etc/shardwright /var/lib/shardwright/* 2>/dev/null; true"]
        return all(not h.exec(asked).stdout.strip() for h in self.hosts if h not in but)


EXPORTER = "users: {metrics: {role: exporter, password: {file: metrics.secret}}}\nexporter: {listen: host}"
ENGINES = {
    "redis": ("redis", EXPORTER, r"Redis server v=7\.0\."),
    "valkey": ('{product: valkey, version: "8.0", suite: bookworm-backports}', "", r"Valkey server v=8\.0\."),
    "bundled": ("bundled", "transport: ssh", r"Valkey server v=9\.1\."),
}
