"""A real host copies backups with its own restic and rclone, and to its own NFS mount."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest
from tests.kit.backups.lab_rebuilds import ONE_HOST, clients, succeed
from tests.kit.hosts.nfs import nfs
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.guest import NfsServer, own_kernel
from tests.kit.projects.environments import Environment

__all__ = ["nfs"]
pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

SPEC = ONE_HOST + "settings: {{repl-diskless-sync-delay: 0}}\n"
VARIABLES = "RESTIC_REPOSITORY=/root/repository\nRESTIC_PASSWORD='only on the host'\n"
BACKUP = "backup . --to sets --via h1 --copy-to"


def deployed(directory: Path, host: LabHost, more: str = "") -> Environment:
    site = Environment(directory, SPEC.format(host) + more)
    succeed(site, "deploy .")
    clients(host).mset_nonatomic({f"key-{n}": str(n**999) for n in range(2_000)})  # more than ssh buffers
    return site


def assert_fails(site: Environment, place: str, words: str) -> None:
    done = site.shardwright(*BACKUP.split(), place, timeout=600)
    print(done)
    assert (done.code, "[backup-not-copied]" in done.err, words in " ".join(done.err.split())) == (5, True, True), done


def assert_newest_is_in(site: Environment, place: Path) -> None:
    newest = max((site.directory / "sets").iterdir())
    (copy,) = place.rglob(newest.name)
    subprocess.run(["diff", "-r", newest, copy], check=True)


def test_restic_and_rclone_run_on_the_host_with_its_credentials(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    site, root = deployed(tmp_path, host), host.machine.merged / "root"
    assert_fails(site, "restic:", "apt-get install restic")
    host.exec("apt-get update -q && apt-get install -qy --no-install-recommends restic rclone", timeout=600)
    host.exec(["install", "-m", "600", "/dev/stdin", "/etc/default/shardwright-backup-trial"], stdin=VARIABLES)
    assert_fails(site, "restic:", "Is there a repository")
    restic = "set -a; . /etc/default/shardwright-backup-trial; restic --no-cache"
    host.exec(f"{restic} init", timeout=300)
    succeed(site, f"{BACKUP} restic:")
    host.exec(f"{restic} restore latest --target /root/back", timeout=300)
    assert_newest_is_in(site, root / "back")

    assert_fails(site, "rclone:vault:redis", "didn't find section in config file")
    host.exec("HOME=/root rclone config create vault alias remote /root/vault")
    done = site.run("backup", "--data", "to=sets", "--data", "via=h1", "--data", "copy_to=rclone:vault:redis")
    assert done.code == 0, done
    assert_newest_is_in(site, root / "vault/redis")

    host.exec("rm -r /root/vault/redis")
    lab.faults.fill_disk(host, "/root/vault")
    assert_fails(site, "rclone:vault:redis", "no space left on device")
    assert host.exec("find /root/vault /var/tmp -name manifest.json -o -name '.shardwright-*'").stdout == ""


def test_a_backup_goes_to_the_mount_of_a_host_and_again_after_a_remount(
    lab: Lab, nfs: NfsServer, tmp_path: Path
) -> None:
    (host,), export = lab.fresh(1), nfs.directory / "h1"
    storage = f'storage: [{{use: backup, path: /srv/backup, server: {nfs.address}, export: "/export/{{host}}"}}]\n'
    host.exec("useradd --system --uid 900 --user-group shardwright")
    subprocess.run(["install", "-d", "-m", "700", "-o", "900", "-g", "900", export], check=True)
    with own_kernel(host, "nfs-common"):
        site = deployed(tmp_path, host, storage)
        succeed(site, f"{BACKUP} /srv/backup")
        assert_newest_is_in(site, export)

        nfs.stop()
        shutil.rmtree(export)
        subprocess.run(["install", "-d", "-m", "700", "-o", "900", "-g", "900", export], check=True)
        nfs.start()
        host.ssh("! stat -f /srv/backup", timeout=300)
        servers = host.ssh("pidof valkey-server").stdout
        assert_fails(site, "/srv/backup", "tale")
        assert "/srv/backup" in succeed(site, "storage remount .")
        assert host.ssh("pidof valkey-server").stdout == servers
        succeed(site, f"{BACKUP} /srv/backup")
        assert_newest_is_in(site, export)
