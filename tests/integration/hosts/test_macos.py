"""A control machine without what only Linux has, as a Mac is, deploys the bundled engine to a Linux host."""

import subprocess

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.environments import CANARY, SHARDWRIGHT

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]

AS_MACOS = """
import os, platform, signal, socket

platform.system, platform.machine = lambda: "Darwin", lambda: "arm64"
for module, names in {
    os: "pidfd_open memfd_create eventfd fdatasync posix_fadvise posix_fallocate sched_getaffinity pipe2 splice "
    "copy_file_range getxattr getrandom O_TMPFILE O_PATH O_DIRECT O_NOATIME",
    signal: "pidfd_send_signal sigtimedwait sigwaitinfo",
    socket: "TCP_USER_TIMEOUT TCP_KEEPIDLE TCP_QUICKACK TCP_CORK SO_PEERCRED",
}.items():
    for name in names.split():
        vars(module).pop(name, None)
        if name in getattr(module, "__all__", ()):
            module.__all__.remove(name)
"""
PROGRAMS = ("sh", "ssh", "git")
"""All that is on the PATH: macOS has no flock, timeout, setsid or sha256sum."""


@pytest.mark.long
def test_deploy_verify_and_backup(lab, tmp_path):
    hosts = lab.fresh(3)
    Deployed(tmp_path / "inventories/trial", hosts, "bundled")
    mac = tmp_path / "mac"
    mac.mkdir()
    (mac / "sitecustomize.py").write_text(AS_MACOS)
    for name in PROGRAMS:
        (mac / name).symlink_to(f"/usr/bin/{name}")

    def shardwright(line, code=0):
        env = {"PATH": str(mac), "PYTHONPATH": str(mac), "HOME": str(mac), "SHARDWRIGHT_PASSWORD": CANARY}
        words = [SHARDWRIGHT, *line.split()]
        done = subprocess.run(words, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=240, check=False)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    assert "servers need Linux" in shardwright("init here")
    assert "[os-unsupported]" in shardwright("deploy here", 4)
    shardwright("deploy trial")
    assert redis.RedisCluster(hosts[0].address, password=CANARY).set("kept", "yes")
    shardwright("verify trial")
    option = advised("local-engine-failed", shardwright("backup trial --to backups", 5), "--server")
    shardwright(f"backup trial --to backups {option.replace('FILE', str(bundled_binary()))}")
    assert len([*tmp_path.glob("backups/*/manifest.json")]) == 1
