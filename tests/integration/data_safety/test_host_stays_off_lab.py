"""After a power cut, one of three hosts stays off. One deploy with the consent serves the keys; redis-py counts them."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.integration.data_safety.lab_project import KEYS, Project, count_right, eventually
from tests.kit.lab import Lab, LabHost

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

SNAPSHOTS = "persistence: {aof: false}\n"
SENTINELS = "mode: sentinel\nsentinel: {primary_name: cache, down_after: 3, failover_timeout: 5}\n"
WITH_CONSENT = "pyinfra -y inventory.py deploy.py --data allow=discards-writes"


def save_and_cut_power(project: Project, copies: int, off: LabHost) -> None:
    eventually(lambda: sum(one.client.dbsize() for one in project.servers) == copies * len(KEYS), "all have the keys")
    for server in project.servers:
        server.client.save()
    project.cut_power()
    project.lab.power_on(*(host for host in project.hosts if host != off))


def test_a_cluster_with_a_waiting_primary_and_an_absent_one(lab: Lab, tmp_path: Path) -> None:
    lab.fresh(3, file_system="ext4")
    project = Project(tmp_path, lab, instances=2, more=SNAPSHOTS)
    assert (done := project.deploy()).proved, done
    with project.cluster() as cluster:
        cluster.mset_nonatomic(KEYS)
    off = project.hosts[2]
    save_and_cut_power(project, 2, off)

    eventually(lambda: "the guard keeps" in project.type("shardwright status cache.yml").out, "status says why")
    refused = project.deploy()
    assert (refused.code, "to promote" in refused.out, " and start " in refused.out) == (3, True, True), refused
    assert project.type(WITH_CONSENT).code == 3
    eventually(lambda: project.keys_in_cluster() == len(KEYS), "all keys are served")

    with project.cluster() as cluster:
        cluster.mset_nonatomic({f"later-{n}": n for n in range(30)})
    lab.power_on(off)
    project.await_releases()
    assert (done := project.deploy()).proved, done
    assert sum(server.client.dbsize() for server in project.servers) == 2 * (len(KEYS) + 30)


def test_sentinels_without_the_host_of_a_replica_and_then_of_the_primary(lab: Lab, tmp_path: Path) -> None:
    lab.fresh(3, file_system="xfs")
    project = Project(tmp_path, lab, instances=1, more=SNAPSHOTS + SENTINELS)
    assert (done := project.deploy()).code == 0, done
    project.primary().client.mset(KEYS)

    def is_served(off: LabHost) -> bool:
        primaries = [server.client for server in project.servers if server.host != off and server.is_primary()]
        return [count_right(client.mget([*KEYS])) for client in primaries] == [len(KEYS)] and primaries[0].mset(KEYS)

    for loses_primary in (False, True):
        off = (project.primary() if loses_primary else project.replica_of(project.primary())).host
        save_and_cut_power(project, 3, off)
        eventually(lambda: "discards-writes" in project.deploy().out, "a deploy offers the way out")
        assert project.type(WITH_CONSENT).code == 3
        eventually(lambda off=off: is_served(off), "all keys are served")
        lab.power_on(off)
        project.await_releases()
    assert (done := project.deploy()).code == 0, done
