"""A power cut on real hosts under systemd, after which a disk or some files are gone. redis-py counts the keys."""

from __future__ import annotations

import subprocess
import time
from pathlib import Path

import pytest
from tests.integration.data_safety.lab_project import (
    KEYS,
    Project,
    Server,
    eventually,
    filled_cluster,
)
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import ROOT, Result

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1800)]

RELEASE = "32e7ae387960752d88c3a5e5a87d83532df0d790"
"""0.3.0, whose guard holds no server."""
SENTINELS = """\
mode: sentinel
sentinel: {primary_name: cache, down_after: 3, failover_timeout: 5}
tls: true
users:
  admin: {role: operator, password: {env: ADMIN_PASSWORD}}
  copy: {role: replication, password: {env: COPY_PASSWORD}}
  watch: {role: sentinel, password: {env: WATCH_PASSWORD}}
"""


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


@pytest.mark.covers("`deploy` after a power cut and a lost disk")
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


@pytest.mark.long
def test_the_hints_repair_an_older_disk_and_an_emptied_one(lab: Lab, tmp_path: Path) -> None:
    project = filled_cluster(tmp_path, lab)
    older = project.primary()
    older.host.exec(f"cp -a {older.data} /root/older && rm /root/older/.shardwright-running")
    time.sleep(3)  # closer times count as the same writes
    later = {f"{{{older.client.randomkey()}}}{n}": "later" for n in range(20)}
    with project.cluster() as cluster:
        cluster.mset_nonatomic(later)
    assert project.type("shardwright stop cache.yml --allow stops-servers").code == 0
    older.host.exec(f"rm -r {older.data} && cp -a /root/older {older.data}")
    for server in (older, *project.servers):
        server.host.exec(f"systemctl start {server.unit}")
    eventually(lambda: sum(one.client.dbsize() for one in project.servers) == 2 * len(KEYS), "the older copy leads")

    line = advised("newer-files-aside", project.type("shardwright verify cache.yml").out, "shardwright import")
    assert project.type(line).code == 0

    older.host.exec("systemctl stop 'shardwright-cache@*' && rm -r /var/lib/shardwright/cache/*")
    consent = advised("data-dir-unmarked", project.deploy().out, "--")
    assert project.type(f"pyinfra -y inventory.py deploy.py {consent}").proved
    assert project.keys_in_cluster() == len(KEYS)
    with project.cluster() as cluster:
        assert cluster.mget_nonatomic([*later]) == [*later.values()]


@pytest.mark.long
@pytest.mark.parametrize("replicas", [0, 1])
def test_a_damaged_shard_beside_hosts_that_are_off_costs_only_its_own_writes(
    lab: Lab, tmp_path: Path, replicas: int
) -> None:
    """Without replicas, no copy of the other shards can be seen. With them, those shards get an offer of their own."""
    lab.fresh(3, file_system="ext4")
    project = Project(tmp_path, lab, instances=1 + replicas, more=f"replicas: {replicas}\n")
    spec = tmp_path / "cache.yml"
    spec.write_text(spec.read_text().replace("engine: redis", "engine: bundled"))  # the restore needs it here, too
    assert (done := project.deploy()).proved, done
    with project.cluster() as cluster:
        cluster.mset_nonatomic(dict.fromkeys(KEYS, "in the backup"))
        assert project.type("shardwright backup cache.yml --to backups").code == 0
        cluster.mset_nonatomic(KEYS)
    project.await_disks(copies=1 + replicas)
    primary = project.primary()
    shard = [project.replica_of(primary), primary] if replicas else [primary]
    lost = primary.client.keys()
    for server in shard:
        log = f"$(ls {server.data}/appendonlydir/*.incr.aof)"
        server.host.exec(f"printf damaged | dd of={log} conv=notrunc")
        server.host.exec(f"systemctl kill -s KILL {server.unit}; systemctl stop {server.unit}")
    hosts_of_shard = [server.host for server in shard]
    others = [host for host in project.hosts if host not in hosts_of_shard]
    lab.cut_power(*others)

    refused = project.deploy()
    hint = refused.out.rpartition("hint:")[2]
    assert "--into new" not in hint
    restore = advised("host-unreachable", refused.out, "shardwright restore")
    assert hint.rstrip().endswith(restore)
    if replicas:
        project.type(advised("host-unreachable", refused.out, "shardwright deploy"))
        survivors = [server for server in project.servers if server.host in hosts_of_shard and server not in shard]
        assert [server.is_primary() for server in survivors] == [True, True]
    assert project.type(restore).code == 3  # typed too early, it gives up nothing

    lab.start(*others)
    for _ in range(2):
        assert (done := project.type(restore)).proved, done
        assert project.keys_in_cluster() == len(KEYS) - len(lost)
    with project.cluster() as cluster:
        assert set(cluster.mget_nonatomic(lost)) == {"in the backup"}
