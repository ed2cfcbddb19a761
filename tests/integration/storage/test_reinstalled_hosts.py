"""Hosts are reinstalled, and their data is on a mount of the spec. No run judges that data before it has mounted it.

The mount binds a directory, which the tests carry over each reinstall like a separate disk.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, Environment, Result
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]

KEYS = {f"key-{number}": b"saved" for number in range(500)}
LATER = {f"later-{number}": b"written" for number in range(20)}
DISK = "/mnt/disk"
MOUNT = f"mkdir -p /srv/data && mount --bind {DISK} /srv/data"
SPEC = """\
name: trial
mode: {mode}
engine: bundled
ssh: {{user: deploy, key: {first.ssh_key}, known_hosts: {first.known_hosts}}}
hosts: [{hosts}]
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
settings: {{repl-diskless-sync-delay: 0}}
mounts: [{{source: {disk}, target: /srv/data, fstype: none, options: [bind]}}]
paths: {{data: /srv/data}}
backup: {{to: ./sets}}
"""
SHAPES = {"standalone": (1, 1), "sentinel": (3, 1), "cluster": (3, 2)}
"""For each mode, the number of hosts and of servers on each."""
LONG_MODES = [pytest.param(mode, marks=pytest.mark.long) for mode in ("sentinel", "cluster")]


class Deployment:
    """Servers with `KEYS`, and a backup of them."""

    def __init__(self, folder: Path, lab: Lab, mode: str, *, by_hand: bool = False) -> None:
        hosts, servers = SHAPES[mode]
        self.lab, self.mode, self.hosts = lab, mode, lab.fresh(hosts)
        self.addresses = [(host.address, 6379 + number) for host in self.hosts for number in range(servers)]
        rows = ", ".join(f"{{name: {one.name}, address: {one.address}, instances: {servers}}}" for one in self.hosts)
        spec = SPEC.format(mode=mode, first=self.hosts[0], hosts=rows, disk=DISK)
        self.project = Environment(folder, re.sub(r"(?m)^mounts: .*\n", "", spec) if by_hand else spec)
        for host in self.hosts:
            host.exec(["mkdir", DISK])
            if by_hand:
                host.exec(MOUNT)
        self.succeeds("shardwright deploy .")
        self.write(KEYS)
        self.succeeds("shardwright backup .")

    def type(self, line: str) -> Result:
        done = self.project.shardwright(*shlex.split(line)[1:], timeout=600)
        print(f"$ {line}\n{done.out}{done.err}exit {done.code}")
        return done

    def succeeds(self, line: str) -> str:
        done = self.type(line)
        assert done.code == 0, done
        return done.out + done.err

    def refusal(self, line: str) -> str:
        done = self.type(line)
        assert done.code == 4, done
        for host in self.hosts:
            assert host.exec("ss -Hltn 'sport = 6379'").stdout == ""
        return done.out + done.err

    def servers(self) -> list[redis.Redis]:
        return [redis.Redis(address, port, password=CANARY, socket_timeout=30) for address, port in self.addresses]

    def primaries(self) -> list[redis.Redis]:
        return [server for server in self.servers() if server.info()["role"] == "master"]

    def client(self) -> redis.Redis | redis.RedisCluster:
        if self.mode == "cluster":
            return redis.RedisCluster(*self.addresses[0], password=CANARY, socket_timeout=30)
        return self.primaries()[0]

    def write(self, keys: dict[str, bytes]) -> None:
        with self.client() as client:
            for key, value in keys.items():
                client.set(key, value)

    def keys(self) -> dict[str, bytes]:
        return {key.decode(): primary.get(key) for primary in self.primaries() for key in primary.scan_iter()}

    def reinstall(self, hosts: list[LabHost], *, keeps_disks: bool) -> None:
        copies = len(self.addresses) // len(self.primaries())
        total = copies * len(self.keys())
        wait_for(lambda: sum(server.dbsize() for server in self.servers()) == total, "the replicas have all keys")
        saved = self.project.directory / "disks"
        saved.mkdir(exist_ok=True)
        for host in hosts:
            host.exec("systemctl kill --signal=KILL 'shardwright-trial*'; systemctl stop 'shardwright-trial*'")
        for host in hosts:
            host.exec(f"tar --numeric-owner -C {DISK} -cf /disk.tar .")
            (saved / host.name).write_bytes((host.machine.files / "disk.tar").read_bytes())
        self.lab.reset(*hosts)
        for host in hosts:
            host.exec(["mkdir", DISK])
            if keeps_disks:
                unpack = [*host.ssh_words(), f"sudo tar --numeric-owner -C {DISK} -xpf -"]
                subprocess.run(unpack, input=(saved / host.name).read_bytes(), check=True, timeout=60)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["standalone", *LONG_MODES])
def test_a_rebuild_finds_the_data_that_has_survived_and_a_deploy_serves_it(lab: Lab, tmp_path: Path, mode: str) -> None:
    deployment = Deployment(tmp_path, lab, mode)
    for primary in deployment.primaries():
        primary.flushall()
    deployment.write(LATER)
    deployment.reinstall(deployment.hosts, keeps_disks=True)

    printed = deployment.refusal("shardwright deploy . --from-backup sets")
    assert "restore-not-empty" in printed
    assert "the storage still has data" in printed

    deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == LATER
    deployment.succeeds(advised("restore-not-empty", printed, "shardwright restore"))
    assert deployment.keys() == KEYS | LATER


@pytest.mark.long
@pytest.mark.parametrize("mode", SHAPES)
def test_a_deploy_asks_only_if_the_mount_is_empty(lab: Lab, tmp_path: Path, mode: str) -> None:
    deployment = Deployment(tmp_path, lab, mode)
    deployment.reinstall(deployment.hosts, keeps_disks=True)
    deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == KEYS

    deployment.reinstall(deployment.hosts, keeps_disks=False)
    assert "not mounted yet" in deployment.succeeds("shardwright deploy . --dry")
    printed = deployment.refusal("shardwright deploy .")
    assert "starts-empty" in printed
    deployment.succeeds(advised("hazard-not-allowed", printed, "shardwright"))
    assert deployment.keys() == KEYS


@pytest.mark.long
def test_the_hint_replaces_the_data_that_has_survived(lab: Lab, tmp_path: Path) -> None:
    deployment, rebuild = Deployment(tmp_path, lab, "standalone"), "shardwright deploy . --from-backup sets"
    deployment.primaries()[0].flushall()
    deployment.reinstall(deployment.hosts, keeps_disks=True)
    printed = deployment.refusal(rebuild)
    deployment.succeeds(advised("restore-not-empty", printed, "shardwright remove"))
    deployment.succeeds(rebuild)
    assert deployment.keys() == KEYS

    # Now the disk also has the record of a rebuild from this backup.
    deployment.primaries()[0].flushall()
    deployment.reinstall(deployment.hosts, keeps_disks=True)
    assert "restore-not-empty" in deployment.refusal(rebuild)


@pytest.mark.long
def test_a_rebuild_mounts_empty_storage_and_fills_it(lab: Lab, tmp_path: Path) -> None:
    deployment = Deployment(tmp_path, lab, "standalone")
    deployment.reinstall(deployment.hosts, keeps_disks=False)
    deployment.succeeds("shardwright deploy . --from-backup sets")
    assert deployment.keys() == KEYS
    assert "appendonlydir" in deployment.hosts[0].exec(f"ls {DISK}/trial/6379").stdout


@pytest.mark.long
def test_one_reinstalled_host_rejoins_with_or_without_its_data(lab: Lab, tmp_path: Path) -> None:
    deployment = Deployment(tmp_path, lab, "cluster")
    for keeps_disks in (True, False):
        deployment.reinstall(deployment.hosts[:1], keeps_disks=keeps_disks)
        deployment.succeeds("shardwright deploy .")
        assert deployment.keys() == KEYS


@pytest.mark.long
def test_a_standing_order_looks_into_the_storage_before_it_changes_anything(lab: Lab, tmp_path: Path) -> None:
    deployment = Deployment(tmp_path, lab, "standalone")
    (host,), spec = deployment.hosts, (tmp_path / "cluster.yml").read_text()
    deployment.write(LATER)
    deployment.project.write(f"{spec}restore: {{from: ./missing}}\n")
    deployment.reinstall(deployment.hosts, keeps_disks=True)
    assert "may have data" in deployment.succeeds("shardwright deploy . --dry")
    assert f"has survived on {DISK}, and is used again" in deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == KEYS | LATER

    deployment.reinstall(deployment.hosts, keeps_disks=False)
    assert "starts-empty" in deployment.refusal("shardwright deploy .")
    assert DISK not in host.exec("cat /etc/fstab").stdout
    deployment.project.write(f"{spec}restore: {{from: ./sets}}\n")
    assert "would rebuild from" in deployment.succeeds("shardwright deploy . --dry")
    deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == KEYS


@pytest.mark.long
def test_a_standing_order_waits_for_a_disk_that_the_spec_does_not_mount(lab: Lab, tmp_path: Path) -> None:
    deployment = Deployment(tmp_path, lab, "standalone", by_hand=True)
    deployment.write(LATER)
    deployment.project.write((tmp_path / "cluster.yml").read_text() + "restore: {from: ./sets}\n")
    deployment.reinstall(deployment.hosts, keeps_disks=True)
    for line in ("shardwright deploy . --dry", "shardwright deploy ."):
        assert "on the mount /srv/data" in deployment.refusal(line)
    deployment.hosts[0].exec(MOUNT)
    deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == KEYS | LATER

    deployment.reinstall(deployment.hosts, keeps_disks=False)
    deployment.succeeds(advised("data-dir-missing", deployment.refusal("shardwright deploy ."), "shardwright deploy"))
    assert deployment.keys() == KEYS


@pytest.mark.long
def test_a_standing_order_needs_all_hosts_and_leaves_one_new_host_to_the_others(lab: Lab, tmp_path: Path) -> None:
    deployment = Deployment(tmp_path, lab, "cluster")
    deployment.project.write((tmp_path / "cluster.yml").read_text() + "restore: {from: ./sets}\n")
    deployment.write(LATER)
    deployment.reinstall(deployment.hosts[:1], keeps_disks=False)
    assert "rebuild from" not in deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == KEYS | LATER

    deployment.reinstall(deployment.hosts, keeps_disks=False)
    printed = deployment.refusal("shardwright deploy . --limit h1")
    lab.faults.block_ssh(deployment.hosts[2])
    assert deployment.type("shardwright deploy . --allow starts-empty,skips-down-members").code == 3
    assert DISK not in deployment.hosts[0].exec("cat /etc/fstab").stdout
    lab.faults.heal(deployment.hosts[2])
    deployment.succeeds(advised("hazard-not-allowed", printed, "shardwright"))
    assert deployment.keys() == KEYS


@pytest.mark.long
def test_the_first_hint_gives_the_data_to_a_user_with_another_id(lab: Lab, tmp_path: Path) -> None:
    deployment = Deployment(tmp_path, lab, "standalone")
    deployment.reinstall(deployment.hosts, keeps_disks=True)
    deployment.hosts[0].exec("useradd --system monitoring")
    printed = deployment.refusal("shardwright deploy .")
    assert "belongs to monitoring" in printed
    for program in ("useradd", "chown"):
        deployment.hosts[0].exec(advised("user-changed", printed, program))
    deployment.succeeds("shardwright deploy .")
    assert deployment.keys() == KEYS
