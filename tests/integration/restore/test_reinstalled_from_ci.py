"""Three hosts with their backups on real NFS are reinstalled, and the merge job of the example workflow brings all back.

Each host has a kernel of its own, and no NFS client at first. Each job runs in a fresh clone, and keeps no backup.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.guest import NfsServer, own_kernel
from tests.kit.lab.guest_kernel import fastest_kernel
from tests.kit.projects.ci_jobs import GitHub, Repository
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(2400)]

SPEC = """\
name: cache
engine: bundled
hosts: {{inventory: inventory.py, group: cache, instances: 2}}
security: {{password: {{env: CACHE_PASSWORD}}, trusted_network: true}}  # these kernels have no nftables
settings: {{cluster-node-timeout: 60000, repl-diskless-sync-delay: 0}}
user_id: 700
storage: [{{use: backup, path: /srv/backup, server: {0}, export: /export/backup}}]
backup: {{to: "hosts:/srv/backup"}}
restore: {{from: "hosts:/srv/backup"}}
"""
KEYS = {f"key-{number}": f"value-{number}" for number in range(2_000)}


@contextmanager
def booted(hosts: Sequence[LabHost]) -> Iterator[None]:
    with ExitStack() as kernels:
        for host in hosts:
            kernels.enter_context(own_kernel(host, "kmod", kernel=fastest_kernel()))
        yield


def clients(host: LabHost) -> redis.RedisCluster:
    return redis.RedisCluster(host.address, 6379, password=CANARY, socket_timeout=120, decode_responses=True)


def servers(hosts: Sequence[LabHost]) -> list[redis.Redis]:
    return [
        redis.Redis(host.address, port, password=CANARY, socket_timeout=120) for host in hosts for port in (6379, 6380)
    ]


def test_the_unchanged_merge_job_brings_every_key_back_and_then_changes_nothing(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    with NfsServer(lab.home / "nfs", hosts[0].machine.network.gateway) as nfs:
        export = nfs.directory / "backup"
        export.mkdir(mode=0o700)
        os.chown(export, 700, 700)
        repository = Repository(tmp_path / "repository")
        inventory = f"cache = ({[host.address for host in hosts]}, {{'ssh_user': 'deploy'}})\n"
        repository.add_project("staging", inventory, SPEC.format(nfs.address))
        old_keys = Path(lab.known_hosts).read_text()
        secrets = {"CACHE_PASSWORD": CANARY, "SSH_KEY": Path(hosts[0].ssh_key).read_text(), "KNOWN_HOSTS": old_keys}
        github = GitHub(repository, tmp_path / "runner", {"staging": secrets}, only="staging")

        with booted(hosts):
            first = github.by_hand(environment="staging", allow="starts-empty")["by-hand"]
            assert first.proved, first
            with clients(hosts[0]) as cluster:
                cluster.mset_nonatomic(KEYS)
            nightly = github.night()["nightly staging"]
            assert nightly.code == 0, nightly
        (backup,) = export.glob("cache-*")
        assert not [*tmp_path.rglob("*.rdb")]

        lab.reset(*hosts, rekey=True)
        lab.trust()
        for host in hosts:
            host.exec("useradd --system --user-group monitoring")
        with booted(hosts):
            with_old_keys = github.merge()["staging"]
            assert with_old_keys.code != 0
            assert "host key" in with_old_keys.out.lower()

            secrets["KNOWN_HOSTS"] = Path(lab.known_hosts).read_text()
            rebuild = github.merge()["staging"]
            assert rebuild.proved, rebuild
            assert "storage-unfit" not in first.out + rebuild.out  # all hosts try the export at the same time
            assert f"hosts:/srv/backup/{backup.name}, which has 2,000 keys" in rebuild.out
            with clients(hosts[0]) as cluster:
                assert cluster.mget_nonatomic([*KEYS]) == [*KEYS.values()]
            assert sum(server.dbsize() for server in servers(hosts)) == 2 * len(KEYS)

            started = [server.info()["run_id"] for server in servers(hosts)]
            second = github.merge()["staging"]
            assert second.proved, second
            # Each job deploys twice, and the second deploy of the rebuild has changed nothing, too.
            assert second.out.count("nothing was changed") > rebuild.out.count("nothing was changed")
            assert [server.info()["run_id"] for server in servers(hosts)] == started
