"""Sentinels on a real host with systemd, with their storage on a mount."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.lab import Lab
from tests.kit.projects.environments import Environment

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1200)]

SPEC = """\
name: trial
mode: sentinel
engine: bundled
spread: none
ssh: {{user: deploy, key: {0.ssh_key}, known_hosts: {0.known_hosts}}}
hosts: [{{name: h1, address: {0.address}, instances: 3}}]
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
sentinel: {{down_after: 60}}
mounts: [{{source: tmpfs, target: /srv/data, fstype: tmpfs, options: [mode=755]}}]
paths: {{data: /srv/data}}
storage: [{{use: backup, path: /srv/backup}}]
"""


def test_servers_and_sentinels_need_their_mount(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    site = Environment(tmp_path, SPEC.format(host))
    done = site.run("cluster", "--data", "allow=keeps-data-on-slow-storage", timeout=800)
    assert done.code == 0, done
    host.exec("mountpoint /srv/data && ls /srv/backup /srv/data/trial/26379/started.conf")
    for unit in ("shardwright-trial@6379", "shardwright-trial-sentinel@26379"):
        assert "srv-data.mount" in host.exec(["systemctl", "show", "-p", "Requires", unit]).stdout
    done = site.shardwright("storage", "remount", ".")
    assert (done.code, done.out) == (0, "no mount is stale\n"), done
