"""The README's project on three hosts with Debian's Redis, through a history of edits, a cut link and a power cut."""

from __future__ import annotations

import time
from contextlib import contextmanager, suppress
from itertools import count

import pytest
import redis
from redis.exceptions import RedisClusterException
from tests.docs.pages import ROOT, blocks
from tests.integration.data_safety.lab_project import KEYS, Project, Server, eventually
from tests.kit.repeating import repeating
from tests.kit.traffic.cluster_client import ClusterClient

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

README = (ROOT / "README.md").read_text()
(SPEC,) = blocks(README, "yaml")
ROOM_FOR_MORE = SPEC.replace("instances: 2", "instances: 3")


def readme_project(folder, lab):
    """Only the ssh configuration is not the README's. Its inventory has no zones."""
    lab.fresh(3, file_system="ext4")
    project = Project(folder, lab, instances=3)
    names = [host.name for host in project.hosts]
    (folder / "inventory.py").write_text(f'cache = ({names}, {{"ssh_config_file": "ssh_config"}})\n')
    (folder / "deploy.py").write_text(*blocks(README, "python"))
    return project


def deploy(project, spec):
    (project.folder / "cache.yml").write_text(spec)
    result = project.deploy()
    assert result.proved, result
    return result


@contextmanager
def writing(project, acknowledged):
    """A client writes new keys. Those that a server has acknowledged go into `acknowledged`."""
    numbers = count()

    def write():
        number = next(numbers)
        with suppress(redis.RedisError, RedisClusterException):
            cluster.set(f"written-{number}", number)
            acknowledged[f"written-{number}"] = str(number)

    with (
        ClusterClient(project.hosts[0].address, 6379, **project.options) as cluster,
        repeating(write, pause=0.01, limit=120),
    ):
        yield


def running_servers(project) -> list[Server]:
    return [one for one in project.servers if one.host.exec(["ss", "-Hltn", f"sport = :{one.port}"]).stdout]


def shard_count(project):
    return int(project.servers[0].client.cluster("INFO")["cluster_size"])


def missing_keys(project, keys):
    with project.cluster() as cluster:
        values = cluster.mget_nonatomic([*keys])
    return [key for key, value in zip(keys, values, strict=True) if value != keys[key]]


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
        deploy(project, f"{ROOM_FOR_MORE}shards: 4\n")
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
