"""Backups on storage that only the host can reach: the runner keeps none of them."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.backups.lab_rebuilds import ONE_HOST, clients, succeed
from tests.kit.hosts.nfs import nfs
from tests.kit.lab import Lab
from tests.kit.lab.guest import NfsServer, own_kernel
from tests.kit.lab.guest_kernel import fastest_kernel
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import Environment

__all__ = ["nfs"]
pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

BACKUPS = """\
storage: [{{use: backup, path: /srv/backup, server: {0}, export: /export/h1}}]
backup: {{to: "hosts:/srv/backup", keep: 2}}
"""
ON_DISK = "mounts: [{source: /var/disk, target: /srv/backup, fstype: none, options: [bind]}]\n"
PLAY = "- {{hosts: all, gather_facts: false, become: true, roles: [shardwright.deploy.{0}], vars: {{{1}}}}}"
KEYS = {f"key-{n}": str(n**999) for n in range(2_000)}
REBUILD = "deploy . --from-backup hosts:/srv/backup"
CLIENT = "/usr/sbin/mount.nfs4"


def fresh_clone(directory: Path, spec: str) -> Environment:
    directory.mkdir()
    return Environment(directory, spec)


def test_fresh_clones_back_up_to_the_export_and_rebuild_from_it(lab: Lab, nfs: NfsServer, tmp_path: Path) -> None:
    (host,), export = lab.fresh(1), nfs.directory / "h1"
    spec = ONE_HOST.format(host) + BACKUPS.format(nfs.address)
    host.exec("useradd --system --uid 900 --user-group shardwright")
    subprocess.run(["install", "-d", "-m", "700", "-o", "900", "-g", "900", export], check=True)
    with own_kernel(host, "nfs-common", kernel=fastest_kernel()):
        nightly = fresh_clone(tmp_path / "job", spec)
        succeed(nightly, "deploy .")
        clients(host).mset_nonatomic(KEYS)
        succeed(nightly, "backup .")
        (oldest,) = export.glob("trial-*")
        succeed(nightly, "backup .")
        assert nightly.run("backup", "--data", "to=hosts:/srv/backup", "--data", "keep=2").code == 0
        _, newest = sorted(export.glob("trial-*"))
        assert not oldest.exists()
        assert not [*tmp_path.rglob("*.rdb")]

        succeed(nightly, "backup drill .")
        assert '"keys": 2000, "failure": ""' in " ".join((export / "trial.drill.json").read_text().split())
        assert newest.name in succeed(nightly, "verify .")

        # The host is bare again: it has no data, no mount, and no NFS client.
        succeed(nightly, "remove . --delete-data trial")
        shutil.rmtree(nightly.directory)
        host.ssh(f"sudo umount /srv/backup; sudo sed -i /export/d /etc/fstab; sudo mv {CLIENT} /root/")
        merge = fresh_clone(tmp_path / "job", spec)
        assert f"would restore hosts:/srv/backup/{newest.name}" in succeed(merge, f"{REBUILD} --dry")
        assert " nfs4 " not in host.ssh("cat /proc/mounts").stdout

        plain = merge.shardwright("deploy", ".", "--dry")
        assert plain.code == 4, plain
        assert f"hosts:/srv/backup/{newest.name}" in plain.err

        nfs.stop()
        unreadable = merge.shardwright(*REBUILD.split(), timeout=300)
        assert unreadable.code == 3, unreadable
        assert "[backups-unreadable]" in unreadable.err
        assert "there may be a backup" in merge.shardwright("deploy", ".", "--dry", timeout=300).err
        merge.write(f'{spec}restore: {{from: "hosts:/srv/backup"}}\n')
        ordered = merge.shardwright("deploy", ".", "--allow", "starts-empty", timeout=300)
        assert ordered.code == 3, ordered
        assert f"{host.address}(rw,sync," in ordered.err
        nfs.start()
        (merge.directory / "earlier").mkdir()
        merge.write(f"{spec}restore: {{from: ./earlier}}\n")
        assert f"would rebuild from hosts:/srv/backup/{newest.name}" in succeed(merge, "deploy . --dry")
        merge.write(spec)

        host.ssh(f"sudo mv /root/mount.nfs4 {CLIENT}")
        assert "the hosts read 3 snapshots" in succeed(merge, REBUILD)
        assert clients(host).mget_nonatomic([*KEYS]) == [*KEYS.values()]


def test_ansible_backs_up_to_a_disk_of_the_host_and_brings_keys_back_from_it(lab: Lab, tmp_path: Path) -> None:
    """Its connections carry only whole commands and text. Bringing keys back reads the snapshots on this machine."""
    (host,) = lab.fresh(1)
    host.exec("mkdir /var/disk")
    site = Played(tmp_path, ONE_HOST.format(host) + ON_DISK)
    succeed(site, "deploy .")
    clients(host).mset_nonatomic(KEYS)
    (tmp_path / "backup.yml").write_text(PLAY.format("backup", 'shardwright_to: "hosts:/srv/backup"'))
    assert (backup := site.play(playbook="backup.yml")).code == 0, backup
    assert len(host.exec("ls /var/disk/trial-*/*.rdb").stdout.split()) == 3

    clients(host).delete("key-7")
    options = 'shardwright_from_backup: "hosts:/srv/backup", shardwright_keys: key-7'
    (tmp_path / "restore.yml").write_text(PLAY.format("restore", options))
    assert (restore := site.play(playbook="restore.yml")).code == 0, restore
    assert clients(host).get("key-7") == KEYS["key-7"]
