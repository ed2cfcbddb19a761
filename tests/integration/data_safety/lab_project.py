"""A user's project on three hosts of the lab, with keys to count after a loss."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, ROOT, Result
from tests.kit.waiting import wait_for

KEYS = {f"key-{n}": str(n) for n in range(3000)}
LIMIT = 240
"""Seconds for servers to recover on a busy machine."""
INVENTORY = 'cache = ({hosts}, {{"ssh_config_file": "ssh_config", "shardwright_instances": {instances}}})\n'
DEPLOY = 'from shardwright.deploys import cluster\n\ncluster("cache.yml")\n'
SPEC = """\
name: cache
engine: redis
hosts: {inventory: inventory.py, group: cache}
security: {password: {env: CACHE_PASSWORD}}
"""
USUAL = {
    "repl-diskless-sync-delay": lambda value: int(value) < 60,
    "replica-serve-stale-data": lambda value: value == "yes",
    "replica-announced": lambda value: value == "yes",
    "replica-priority": lambda value: value != "0",
    "cluster-replica-no-failover": lambda value: value == "no",
}
"""Settings by which a server is held, each with a test for a value that does not hold it."""


class Server:
    """A server on a host of the lab, and a client for it."""

    def __init__(self, host: LabHost, port: int, options: dict[str, object]) -> None:
        self.host, self.port = host, port
        self.unit, self.data = f"shardwright-cache@{port}", f"/var/lib/shardwright/cache/{port}"
        self.files = host.machine.files / self.data.lstrip("/")
        self.client = redis.Redis(host.address, port, retry=Retry(NoBackoff(), 0), **options)

    def is_primary(self) -> bool:
        return self.client.info()["role"] == "master"

    def delete_files(self) -> None:
        """Delete the data files, whether the host runs or not. Its own files are in the upper layer of its disk."""
        if self.host.machine.alive():
            self.host.exec(f"rm -r {self.data}/appendonlydir && rm -f {self.data}/dump.rdb")
        else:
            shutil.rmtree(self.files / "appendonlydir")
            (self.files / "dump.rdb").unlink(missing_ok=True)

    def is_released(self) -> bool:
        """Whether it is a primary or a linked replica, and nothing is left of a hold."""
        settings = self.client.config_get(*USUAL)
        return (
            self.client.info().get("master_link_status", "up") == "up"
            and all(usual(settings[name]) for name, usual in USUAL.items())
            and "shardwright:guard" not in self.client.acl_users()
            and self.host.exec(["test", "-e", f"{self.data}/.shardwright-unsynced"], check=False).returncode == 1
        )

    def has_saved(self) -> bool:
        info = self.client.info()
        return not (info["aof_buffer_length"] or info["aof_rewrite_in_progress"] or info["aof_rewrite_scheduled"])

    def sync(self) -> None:
        """Do what the server does within a second. Redis 7.0 has no WAITAOF."""
        self.host.exec(f"sync -d {self.data}/appendonlydir/*.incr.aof")

    def journal(self) -> str:
        return self.host.exec(["journalctl", "-q", "-b", "-o", "cat", "-u", self.unit]).stdout


class Project:
    """A user's own pyinfra project, and its three hosts."""

    def __init__(self, folder: Path, lab: Lab, instances: int, more: str = "") -> None:
        self.folder, self.lab, self.hosts = folder, lab, lab.ensure(3)
        self.options: dict[str, object] = {"password": CANARY, "socket_timeout": 30, "decode_responses": True}
        if "tls: true" in more:
            self.options |= {"ssl": True, "ssl_ca_certs": str(folder / "tls-cache/ca.crt")}
        self.servers = [Server(host, 6379 + n, self.options) for host in self.hosts for n in range(instances)]
        aliases = "".join(f"Host {host.name}\n  HostName {host.address}\n" for host in self.hosts)
        login = (
            f"Host *\n  User deploy\n  IdentityFile {self.hosts[0].ssh_key}\n  UserKnownHostsFile {lab.known_hosts}\n"
        )
        rows = [(host.name, {"zone": host.zone}) for host in self.hosts]
        (folder / "ssh_config").write_text(aliases + login)
        (folder / "inventory.py").write_text(INVENTORY.format(hosts=rows, instances=instances))
        (folder / "deploy.py").write_text(DEPLOY)
        (folder / "cache.yml").write_text(SPEC + more)

    def environ(self, source: Path = ROOT) -> dict[str, str]:
        return {
            "HOME": str(self.folder),
            "PATH": f"{Path(sys.executable).parent}:{os.defpath}",
            "PYTHONPATH": str(source / "src"),
            "LANG": "C.UTF-8",
            "CACHE_PASSWORD": CANARY,
            **{f"{user}_PASSWORD": f"{user} {CANARY}" for user in ("ADMIN", "COPY", "WATCH")},
        }

    def type(self, line: str, source: Path = ROOT) -> Result:
        """Run a command with the shardwright whose files are in `source`."""
        done = subprocess.run(
            shlex.split(line),
            cwd=self.folder,
            env=self.environ(source),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=900,
            check=False,
        )
        print(f"$ {line}\n{done.stdout}exit {done.returncode}")
        return Result(done.returncode, done.stdout, "")

    def deploy(self, source: Path = ROOT) -> Result:
        return self.type("pyinfra -y inventory.py deploy.py", source)

    def cut_power(self) -> None:
        self.lab.cut_power(*self.hosts)
        for server in self.servers:  # no host has closed its connections, so their next use would fail
            server.client.connection_pool.disconnect()

    def primary(self) -> Server:
        return next(server for server in self.servers if server.is_primary())

    def replica_of(self, primary: Server) -> Server:
        wanted = ["slave", primary.host.address, primary.port]
        return next(server for server in self.servers if server.client.role()[:3] == wanted)

    def cluster(self) -> redis.RedisCluster:
        return redis.RedisCluster(self.hosts[0].address, 6379, **self.options)

    def keys_in_cluster(self) -> int:
        """How many keys a client finds with their values."""
        with self.cluster() as cluster:
            return count_right(cluster.mget_nonatomic([*KEYS]))

    def keys_on_each(self) -> list[int]:
        return [count_right(server.client.mget([*KEYS])) for server in self.servers]

    def await_disks(self, copies: int) -> None:
        """Wait until there are so many copies of each key, and each is in an append-only file."""
        eventually(lambda: sum(one.client.dbsize() for one in self.servers) == copies * len(KEYS), "all have the keys")
        eventually(lambda: all(server.has_saved() for server in self.servers), "all have saved the keys")
        for server in self.servers:
            server.sync()

    def await_releases(self) -> None:
        for server in self.servers:
            eventually(server.is_released, f"{server.host.name}:{server.port} is released")


def count_right(values: list[str | None]) -> int:
    return sum(found == wanted for found, wanted in zip(values, KEYS.values(), strict=True))


def eventually(condition: Callable[[], object], what: str) -> None:
    """Wait for a condition on servers that may not answer yet."""

    def holds() -> object:
        try:
            return condition()
        except redis.RedisError, redis.exceptions.RedisClusterException:
            return False

    wait_for(holds, what, LIMIT)


def filled_cluster(folder: Path, lab: Lab, source: Path = ROOT) -> Project:
    """Three shards with a replica each, on three hosts."""
    lab.fresh(3, file_system="ext4")
    project = Project(folder, lab, instances=2)
    assert (done := project.deploy(source)).proved, done
    with project.cluster() as cluster:
        cluster.mset_nonatomic(KEYS)
    project.await_disks(copies=2)
    return project
