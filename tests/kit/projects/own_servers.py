"""A deployment on this machine in any mode. Each of its servers can have a wrong clock."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.loopback.servers import bundled_binary
from tests.kit.ports import block
from tests.kit.projects.environments import Result, client
from tests.kit.projects.local_cluster import Local

PATCHELF = Path(sys.executable).with_name("patchelf")
SPEC = """\
name: {name}
engine: {engine}
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: {ports}}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
settings: {{repl-diskless-sync-delay: 0, repl-ping-replica-period: 1, {settings}}}
{fields}
"""
CLUSTER = "shards: 3\nreplicas: 1\nspread: none\nbus_offset: 10"
SENTINELS = "mode: sentinel\nspread: none\nsentinel: {down_after: 3, failover_timeout: 5}"
SINGLE = "mode: standalone"


class OwnServers(Local):
    """Call `describe` before the first deploy."""

    engine = "bundled"

    def allow_fast_clocks(self) -> None:
        """Use a copy of the bundled server for which `fast_clock` works."""
        compiler = shutil.which("cc") or pytest.skip("no C compiler: install gcc")
        source, library = Path(__file__).parents[1] / "failures/fast_clock.c", self.directory / "clock.so"
        options = ["-std=gnu23", "-shared", "-fPIC", f'-DMARKS="{self.directory}"']
        subprocess.run([compiler, *options, "-o", library, source], check=True, timeout=120)
        program = self.directory / "bin/valkey-server"
        program.parent.mkdir()
        shutil.copy(bundled_binary(), program)
        (self.directory / "lib").symlink_to(bundled_binary().parent.with_name("lib"))
        subprocess.run([PATCHELF, "--add-needed", library, program], check=True, timeout=120)
        self.engine = f"{{product: valkey, program: {program}}}"

    def fast_clock(self, port: int) -> Path:
        """While this file exists, the clock of that server is ten minutes ahead."""
        return self.directory / f"fast-{port}"

    def describe(self, servers: int, fields: str, settings: str = "") -> None:
        """Write `cluster.yml`."""
        self.ports = [self.ports[0] + number for number in range(servers)]
        values = {"name": self.name, "engine": self.engine, "ports": self.ports}
        self.write(SPEC.format(fields=fields, settings=settings, **values))

    def verb(self, verb: str, *options: str) -> Result:
        """Run a verb of the command line for this deployment."""
        return self.shardwright(*verb.split(), str(self.directory), *options, timeout=600)

    def at(self, port: int) -> redis.Redis:
        """A plain client of one server."""
        return client("127.0.0.1", port)

    def log(self, port: int) -> str:
        """What one server has logged."""
        return (self.base / f"log/{self.name}/{port}.log").read_text()

    def primary_ports(self) -> list[int]:
        """The ports of the servers that call themselves primaries."""
        return [port for port in self.ports if self.at(port).role()[0] == "master"]


@contextmanager
def own_servers(directory: Path) -> Iterator[OwnServers]:
    """One on ports that no other test has."""
    with block(20) as ports:
        deployment = OwnServers(directory, ports[0])
        try:
            yield deployment
        finally:
            deployment.end_runs()
            deployment.end()
