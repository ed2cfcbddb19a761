"""The README's project on three hosts with Debian's Redis, through a history of edits, a cut link and a power cut."""

from __future__ import annotations

import time

import pytest
from tests.integration.data_safety.lab_project import KEYS, Server, eventually
from tests.integration.data_safety.readme_project import SPEC, deploy, missing_keys, readme_project, writing

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

ROOM_FOR_MORE = SPEC.replace("instances: 2", "instances: 3")


def running_servers(project) -> list[Server]:
    return [one for one in project.servers if one.host.exec(["ss", "-Hltn", f"sport = :{one.port}"]).stdout]


def shard_count(project):
    return int(project.servers[0].client.cluster("INFO")["cluster_size"])


def cut_link(project, primary, replica):
    """Only the replication is cut. The cluster bus works, so nobody fails over."""
    project.lab.faults.block_port(replica.host, primary.port, primary.host)
    replica.client.client_kill_filter(_type="master")
    assert replica.client.info()["master_link_status"] == "down"


def rewrite(server):
    server.client.bgrewriteaof()
    eventually(server.has_saved, f"{server.host.name}:{server.port} has rewritten its append-only file")


@pytest.mark.parametrize("starter", ["boot", "deploy"])
def test_every_key_survives_growth_a_shrink_a_stale_replica_rewrites_and_a_power_cut(lab, tmp_path, starter):
    """At a boot, the guards choose the copy that leads. If no server starts then, the deploy does."""
    project, keys = readme_project(tmp_path, lab), dict(KEYS)
    deploy(project, SPEC)
    with project.cluster() as cluster:
        cluster.mset_nonatomic(KEYS)

    with writing(project, keys):
        (project.folder / "cache.yml").write_text(f"{ROOM_FOR_MORE}shards: 4\n")
        refused = project.deploy()
        assert "a fourth host" in refused.out + refused.err, refused
        assert len(running_servers(project)) == 6
        grown = project.type("pyinfra -y inventory.py deploy.py --data allow=ends-fault-tolerance")
        assert grown.proved, grown
        assert shard_count(project) == 4
        deploy(project, f"{ROOM_FOR_MORE}shards: 3\n")
        assert shard_count(project) == 3
    assert len(keys) > len(KEYS) + 100
    assert missing_keys(project, keys) == []
    members = running_servers(project)
    assert len(members) == 6, "on Redis, a spare that runs would vote for a failover"

    primary = next(server for server in members if server.is_primary())
    stale = next(one for one in members if one.client.role()[:3] == ["slave", primary.host.address, primary.port])
    cut_link(project, primary, stale)
    late_keys = {f"late-{number}": str(number) for number in range(600)}
    with project.cluster() as cluster:
        cluster.mset_nonatomic(late_keys)
    keys |= late_keys
    assert stale.client.dbsize() < primary.client.dbsize()

    for server in members:
        if server is not stale:
            rewrite(server)
    time.sleep(3)  # the stale replica's files must be the youngest, also by whole seconds
    rewrite(stale)

    if starter == "deploy":
        for server in members:
            server.host.exec(f"systemctl disable {server.unit} && sync /etc/systemd/system/*.wants")
    project.cut_power()
    lab.power_on(*project.hosts)
    for host in project.hosts:
        eventually(lambda host=host: host.ssh("true", check=False).returncode == 0, f"ssh to {host.name}")
    deploy(project, f"{ROOM_FOR_MORE}shards: 3\n")

    assert missing_keys(project, keys) == []
    members = running_servers(project)
    assert len(members) == 6
    eventually(lambda: sum(one.client.dbsize() for one in members) >= 2 * len(keys), "each key has two copies")
    assert "nothing was changed" in deploy(project, f"{ROOM_FOR_MORE}shards: 3\n").out
