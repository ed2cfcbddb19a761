"""A power cut on real hosts under systemd, after which a disk or some files are gone. redis-py counts the keys."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, ROOT, Result
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1800)]

RELEASE = "32e7ae387960752d88c3a5e5a87d83532df0d790"
"""0.3.0, whose guard holds no server."""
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
SENTINELS = """\
mode: sentinel
sentinel: {primary_name: cache, down_after: 3, failover_timeout: 5}
tls: true
users:
  admin: {role: operator, password: {env: ADMIN_PASSWORD}}
  copy: {role: replication, password: {env: COPY_PASSWORD}}
  watch: {role: sentinel, password: {env: WATCH_PASSWORD}}
"""
USUAL = {
    "repl-diskless-sync-delay": lambda value: int(value) < 60,
    "replica-serve-stale-data": lambda value: value == "yes",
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
        except (redis.RedisError, redis.exceptions.RedisClusterException):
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


def reinstall_after_power_cut(project: Project, host: LabHost) -> None:
    project.cut_power()
    project.lab.reset(host)
    project.lab.start(*(other for other in project.hosts if other != host))


def delete_files_after_power_cut(project: Project, server: Server) -> None:
    project.cut_power()
    server.delete_files()
    project.lab.start(*project.hosts)


@pytest.fixture
def release(tmp_path: Path) -> Path:
    """The files of 0.3.0."""
    archive = subprocess.run(
        ["git", "archive", RELEASE, "src", "templates"], cwd=ROOT, capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip("this checkout lacks the history with 0.3.0")
    (directory := tmp_path / "0.3.0").mkdir()
    subprocess.run(["tar", "-x"], input=archive.stdout, cwd=directory, check=True)
    return directory


def test_a_deploy_after_a_power_cut_and_a_reinstalled_host_keeps_all_keys(lab: Lab, tmp_path: Path) -> None:
    """The last copy of the shard is on a replica that was held itself, and that the guard has released in its sandbox."""
    project = filled_cluster(tmp_path, lab)
    primary = project.primary()
    replica = project.replica_of(primary)
    replica.host.exec(["systemctl", "stop", replica.unit])
    replica.delete_files()
    replica.host.exec(["systemctl", "start", replica.unit])
    eventually(lambda: "this replica has no data: until" in replica.journal(), "the guard holds the replica")
    project.await_releases()
    project.await_disks(copies=2)

    reinstall_after_power_cut(project, primary.host)
    assert (done := project.deploy()).proved, done
    assert project.keys_in_cluster() == len(KEYS)
    project.await_releases()
    project.await_disks(copies=2)
    again = project.deploy()
    assert (again.proved, again.changed_nothing) == (True, True), again


@pytest.mark.long
def test_sentinels_with_tls_and_users_outlast_deleted_files_and_a_reinstalled_host(lab: Lab, tmp_path: Path) -> None:
    def deploy() -> Result:
        done = project.deploy()
        assert (done.code, "proved: 1 primary, 2 replicas, 3 Sentinels" in done.out) == (0, True), done
        return done

    lab.fresh(3, file_system="xfs")
    project = Project(tmp_path, lab, instances=1, more=SENTINELS)
    deploy()
    project.primary().client.mset(KEYS)
    project.await_disks(copies=3)

    emptied = project.primary()
    delete_files_after_power_cut(project, emptied)
    project.await_releases()
    assert project.keys_on_each() == [len(KEYS)] * 3
    assert [server.is_primary() for server in project.servers].count(True) == 1
    assert not emptied.is_primary()
    project.await_disks(copies=3)

    reinstall_after_power_cut(project, project.primary().host)
    deploy()
    assert project.keys_on_each() == [len(KEYS)] * 3
    project.await_releases()
    assert (again := deploy()).changed_nothing, again


@pytest.mark.long
def test_a_cluster_of_0_3_0_gets_the_guard_without_a_restart(lab: Lab, tmp_path: Path, release: Path) -> None:
    def guards_hold() -> set[bool]:
        guards = (host.exec("cat /opt/shardwright/cache/shardwright-guard").stdout for host in project.hosts)
        return {".shardwright-unsynced" in guard for guard in guards}

    def processes() -> list[tuple[str, bool]]:
        return [(server.client.info()["run_id"], server.is_primary()) for server in project.servers]

    project = filled_cluster(tmp_path, lab, release)
    imported = project.type("python -c 'import shardwright; print(shardwright.__file__)'", release)
    assert Path(imported.out.strip()).is_relative_to(release)
    assert guards_hold() == {False}

    before = processes()
    assert (done := project.deploy()).proved, done
    assert (guards_hold(), processes()) == ({True}, before)

    emptied = project.primary()
    delete_files_after_power_cut(project, emptied)
    project.await_releases()
    eventually(lambda: all(one.client.cluster("info")["cluster_state"] == "ok" for one in project.servers), "all serve")
    assert project.keys_in_cluster() == len(KEYS)
    assert not emptied.is_primary()
    project.await_disks(copies=2)
