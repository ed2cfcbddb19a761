"""With the README's project, a host is cut off while a client writes to it. The hint of the next run is typed as printed."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.integration.data_safety.lab_project import INVENTORY, KEYS, Project, eventually
from tests.kit.failures.lost_writes import Record
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]


@pytest.mark.parametrize(("mode", "replicas"), [("cluster", 1), ("sentinel", 1), ("sentinel", 2)])
def test_each_acknowledged_key_comes_back_by_the_hint(lab: Lab, tmp_path: Path, mode: str, replicas: int) -> None:
    lab.fresh(3)
    instances = 2 if mode == "cluster" else 1
    project = Project(tmp_path, lab, instances, "" if mode == "cluster" else f"mode: sentinel\nreplicas: {replicas}\n")
    names: list[object] = [host.name for host in project.hosts]
    if (mode, replicas) == ("sentinel", 1):  # the third host has only a Sentinel
        names[2] = (names[2], {"shardwright_instances": 0})
        project.servers.pop()
    (tmp_path / "inventory.py").write_text(INVENTORY.format(hosts=names, instances=instances))  # no zones
    done = project.deploy()
    assert done.code == 0, done
    old = project.primary()
    if mode == "cluster":
        with project.cluster() as cluster:
            cluster.mset_nonatomic(KEYS)
    record = Record(old.client.randomkey() or "any")
    record.before_the_cut(old.client)
    heirs = [one for one in project.servers if one.client.role()[:3] == ["slave", old.host.address, old.port]]

    lab.faults.partition(old.host)
    try:
        record.during_the_cut(old.client, writes=1000, pause=0.05)
        eventually(lambda: any(one.is_primary() for one in heirs), "a replica takes over")
    finally:
        lab.faults.heal()
    eventually(lambda: old.client.info().get("master_link_status") == "up", "the old primary follows")
    new = next(one for one in heirs if one.is_primary())
    record.after_the_failover(new.client)
    print(f"{len(record.late)} keys were acknowledged during the cut")

    done = project.deploy()
    assert done.code == 0, done
    line = advised("newer-files-aside", done.out, "shardwright import")
    assert advised("newer-files-aside", project.type("shardwright verify cache.yml").out, "shardwright import") == line
    primary = next(one for one in (old, *heirs) if one.is_primary())  # the deploy may have moved it back
    with record.racing(primary.client):
        assert project.type(line).code == 0
    record.assert_served(primary.client)
    if mode == "cluster":
        assert project.keys_in_cluster() == len(KEYS)
    done = project.deploy()
    assert done.code == 0, done
    assert "/aside/" not in done.out
