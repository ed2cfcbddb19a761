"""The hints about NFS are followed on a real host, which has its own kernel, systemd and three servers."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.guest import NfsServer, own_kernel
from tests.kit.projects.environments import Environment

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(2400)]

SPEC = """\
name: trial
engine: bundled
replicas: 0
spread: none
security: {{open: true}}
settings: {{cluster-node-timeout: 600000}}
ssh: {{user: deploy, key: {0.ssh_key}, known_hosts: {0.known_hosts}}}
hosts: [{{name: h1, address: {0.address}, instances: 3}}]
storage: [{{use: data, path: /srv/data, server: {1}, export: "/export/{2}-{{host}}"}}]
"""
KEYS = {f"key-{n}": f"value-{n}" for n in range(30)}
STOP = "sudo systemctl stop 'shardwright-trial@*'"


class Site(Environment):
    """The cluster. Its data is on the export with the name `export`."""

    def __init__(self, directory: Path, host: LabHost, nfs: NfsServer) -> None:
        self.host, self.nfs, self.export = host, nfs, "first"
        super().__init__(directory, SPEC.format(host, nfs.address, self.export))

    def types(self, line: str, *, works: bool = True) -> str:
        done = self.shardwright(*shlex.split(line)[1:], timeout=900)
        assert (done.code == 0) is works, f"{line}\n{done}"
        return done.out + done.err

    def copy_to(self, export: str) -> None:
        """Copy the data to another export, as the administrator of the NFS server."""
        subprocess.run(["cp", "-aT", f"{self.export}-h1", f"{export}-h1"], cwd=self.nfs.directory, check=True)

    def wants(self, export: str) -> None:
        self.write(SPEC.format(self.host, self.nfs.address, export))

    def clients(self) -> redis.RedisCluster:
        return redis.RedisCluster(self.host.address, 6379, socket_timeout=120, decode_responses=True)

    def assert_serves_from(self, export: str) -> None:
        self.export = export
        assert self.host.ssh("findmnt -no SOURCE /srv/data").stdout.strip() == f"{self.nfs.address}:/export/{export}-h1"
        assert self.clients().mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.fixture(scope="module")
def site(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    (host,) = lab.fresh(1)
    host.exec("useradd --system --uid 900 --user-group --no-create-home --shell /usr/sbin/nologin shardwright")
    group = host.exec("id -g shardwright").stdout.strip()
    with NfsServer(lab.home / "nfs", host.machine.network.gateway) as nfs, own_kernel(host, "nfs-common"):
        subprocess.run(["install", "-d", "-o", "900", "-g", group, nfs.directory / "first-h1"], check=True)
        made = Site(tmp_path_factory.mktemp("nfs"), host, nfs)
        made.types("shardwright deploy . --data allow=keeps-data-on-nfs,keeps-data-on-slow-storage")
        made.clients().mset_nonatomic(KEYS)
        yield made


def test_data_moves_to_another_export(site: Site) -> None:
    site.wants("second")
    said = site.types("shardwright deploy .", works=False)
    units = re.search(r"stop the servers of this host alone \((.*?)\)", said)
    assert units, said
    site.host.ssh(f"sudo systemctl stop {units[1].replace(',', '')}", timeout=300)
    site.copy_to("second")
    site.types(f"shardwright deploy . {advised('mount-in-use', said, '--allow')}")
    site.assert_serves_from("second")


def test_data_that_was_moved_by_hand_is_accepted(site: Site) -> None:
    site.host.ssh(f"{STOP} && sudo umount /srv/data", timeout=300)
    site.copy_to("third")
    site.host.ssh(f"sudo sed -i s/{site.export}-h1/third-h1/ /etc/fstab && sudo systemctl daemon-reload", timeout=300)
    site.host.ssh("sudo systemctl start shardwright-trial@6379", check=False, timeout=300)
    said = site.host.ssh("sudo journalctl -q -o cat -u shardwright-trial@6379 -n 30").stdout
    site.wants("third")
    site.types(f"shardwright deploy . {advised('data-dir-moved', said, '--data')}")
    site.assert_serves_from("third")


def test_a_stale_export_is_mounted_again(site: Site) -> None:
    there = site.nfs.directory / f"{site.export}-h1"
    site.nfs.stop()
    site.copy_to("restored")
    shutil.rmtree(there)
    (site.nfs.directory / "restored-h1").rename(there)
    site.nfs.start()
    site.host.ssh("! stat -f /srv/data", timeout=300)
    remount = advised("storage-stale", site.types("shardwright storage check .", works=False), "shardwright")
    said = site.types(f"{remount} {advised('hazard-not-allowed', site.types(remount, works=False), '--allow')}")
    site.types(said[said.index("shardwright deploy") :].splitlines()[0])
    site.assert_serves_from(site.export)
