"""The estimate for servers that don't run yet, compared with what real servers have after the deploy."""

import json
import re
from contextlib import closing

import pytest
import redis
from tests.integration.clients.shrinking import ask, deploy, kill, run, write_spec
from tests.kit.engines.releases import release_or_skip
from tests.kit.failures.bad_disks import reinstall
from tests.kit.ports import block
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.local_sentinels import Deployment
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]

KEYS = {f"key-{number}": f"{number:x>2000}" for number in range(2_000)}
QUICK = "settings: {cluster-node-timeout: 3000}"
MOST_LINES = 12


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as local:
        yield local


def fill(local):
    with closing(redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY)) as cluster:
        cluster.mset_nonatomic(KEYS)


def preview_of(deployment, *options):
    preview = json.loads(run(deployment, "plan", "--json", *options).out)
    assert preview["phases"] == []
    assert preview["fingerprint"] == ""
    return preview


def changes_of(preview, name):
    return [change for change in preview["changes"] if change["name"].startswith(name)]


def port_of(server):
    return int(server.rpartition(":")[2])


def is_primary(port):
    return ask(port, "INFO")["role"] == "master"


def slots_of(port):
    ranges = ask(port, "CLUSTER NODES")[f"127.0.0.1:{port}"]["slots"]
    return sum(int(ends[-1]) - int(ends[0]) + 1 for ends in ranges)


def assert_new_shard(preview, ports):
    """The servers with these ports have what the estimate has said."""
    (shard,) = changes_of(preview, "shard")
    (primary,) = filter(is_primary, ports)
    assert sorted(map(port_of, shard["only_on"])) == sorted(ports)
    assert shard["cost"]["slots"] == slots_of(primary)
    assert shard["cost"]["keys"] == ask(primary, "DBSIZE")
    used = sum(ask(primary, "MEMORY USAGE", key) for key in ask(primary, "KEYS", "*"))
    assert shard["cost"]["bytes"] == pytest.approx(used, rel=0.25)


@pytest.mark.long
def test_a_new_shard_gets_what_its_estimate_says(local):
    local.ports, new_port = local.ports[:3], local.ports[3]
    deploy(local, 3, 0)
    fill(local)
    local.ports.append(new_port)
    write_spec(local, 4, 0)

    preview = preview_of(local)
    unsaved = local.shardwright("plan", ".", "--out", "plan.json")
    assert "only an estimate, and no plan to save" in unsaved.err
    assert not (local.directory / "plan.json").exists()
    assert len(local.servers()) == 3

    assert run(local, "deploy").proved
    assert_new_shard(preview, [new_port])


@pytest.mark.long
def test_each_front_end_prints_the_estimate_for_stopped_spares(local):
    binary = release_or_skip("redis", "7.0")
    local.ports = list(range(local.ports[0], local.ports[0] + 8))
    deploy(local, 3, 1, binary=binary)
    fill(local)
    members = [port_of(address) for address in ask(local.ports[0], "CLUSTER NODES")]
    write_spec(local, 4, 1, binary=binary)

    preview, text = preview_of(local), run(local, "plan").out
    assert "as an estimate" in text
    assert len(text.splitlines()) <= MOST_LINES, text
    (moves,) = re.findall(r"4,096 slots move, with [\d,]+ keys", text)
    under_pyinfra = local.run("cluster", "--dry")
    assert under_pyinfra.code == 0, under_pyinfra
    assert moves in under_pyinfra.out + under_pyinfra.err
    under_ansible = Played(local.directory, (local.directory / "cluster.yml").read_text()).play("--check")
    assert under_ansible.code == 0, under_ansible
    assert moves in under_ansible.out

    assert run(local, "deploy").proved
    assert_new_shard(preview, [port for port in local.ports if port not in members])


def assert_new_replicas(preview, ports):
    """Each of the servers with these ports has copied the primary that the estimate has named."""
    foreseen = {}
    for change in changes_of(preview, "replicas"):
        foreseen |= {port_of(server): port_of(change["new"].rstrip(")")) for server in change["only_on"]}
    assert foreseen == {port: ask(port, "INFO")["master_port"] for port in ports}
    primaries = set(foreseen.values())
    assert preview["estimate"]["price"]["full_copies"] == len(ports)
    assert preview["estimate"]["price"]["copied_bytes"] > sum(ask(port, "DBSIZE") for port in primaries) * 2_000


@pytest.mark.long
def test_new_replicas_and_a_reinstalled_server_copy_what_their_estimates_say(local):
    local.ports, new_ports = local.ports[:3], local.ports[3:]
    deploy(local, 3, 0, more=QUICK)
    fill(local)
    local.ports += new_ports
    write_spec(local, 3, 1, more=QUICK)
    preview = preview_of(local)
    assert run(local, "deploy").proved
    assert_new_replicas(preview, new_ports)

    lost = local.ports[0]
    heir = ask(lost, "INFO")["slave0"]["port"]
    kill([lost])
    wait_for(lambda: is_primary(heir), "the failover", 60)
    reinstall(local, lost)
    preview = preview_of(local)
    assert run(local, "deploy").proved
    assert_new_replicas(preview, [lost])


@pytest.mark.long
def test_a_shard_without_a_copy_is_asked_for_before_its_server_is_installed(local):
    local.ports = local.ports[:3]
    deploy(local, 3, 0, more=QUICK)
    fill(local)
    kill([local.ports[0]])
    wait_for(lambda: len(local.servers()) == 2)
    reinstall(local, local.ports[0])

    for verb in ("plan", "deploy"):
        refused = local.shardwright(verb, ".")
        assert refused.code == 4, refused
        assert "loses-shard" in refused.err
        assert "shardwright restore" in refused.err
        assert len(local.servers()) == 2
    assert run(local, "deploy", "--allow", "loses-shard").proved


@pytest.mark.long
def test_a_new_replica_under_sentinels_copies_what_its_estimate_says(tmp_path):
    with block(4) as ports:
        deployment = Deployment(tmp_path, ports[:3])
        try:
            run(deployment, "deploy")
            deployment.at(deployment.primary()).mset(KEYS)
            deployment.ports = list(ports)
            deployment.write(deployment.spec("replicas: 3"))
            preview = preview_of(deployment)
            assert "proved: 1 primary, 3 replicas" in run(deployment, "deploy").out
            assert_new_replicas(preview, [ports[3]])
        finally:
            deployment.end()
