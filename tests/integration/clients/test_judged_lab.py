"""All client libraries judge planned work on real hosts. A client may only fail for good if the run has said so."""

import json

import pytest
import redis
from tests.docs.pages import blocks
from tests.kit.clients.judge import judging
from tests.kit.hosts.lab_sentinels import Deployment, is_proved, row
from tests.kit.hosts.own_project import INVENTORY, Project
from tests.kit.hosts.reboots import boot_ids, rebooted
from tests.kit.projects.environments import CANARY, ROOT, client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

VALKEY = '{product: valkey, version: "8.0", suite: bookworm-backports}'
"""Servers with this version learn the names of libraries, and Debian has haproxy beside it."""
KEYS = {f"key-{number}": str(number) for number in range(1000)}


def output_of(result):
    assert result.code == 0, result
    return result.out + result.err


def cluster_at(host):
    return redis.RedisCluster(host.address, 6379, password=CANARY, decode_responses=True)


def shards_of(host):
    return int(client(host.address, 6379).cluster("INFO")["cluster_size"])


def run_ids(hosts):
    return {client(host.address, port).info("server")["run_id"] for host in hosts for port in (6379, 6380)}


def test_the_readmes_project_grows_restarts_and_shrinks(lab, tmp_path):
    readme = (ROOT / "README.md").read_text()
    (script,), (template,), (spec,) = (blocks(readme, language) for language in ("python", "jinja", "yaml"))
    # These hosts run Debian 12, which has no package of Valkey.
    spec = spec.replace("engine: valkey", "engine: bundled")
    project = Project(tmp_path, lab)
    project.write("deploy.py", script)
    project.write("app.env.j2", template)

    def deploy(more=""):
        project.write("cache.yml", f"{spec}\n{more}\n")
        result = project.type("pyinfra -y inventory.py deploy.py")
        assert result.proved, result
        return result.out

    deploy()
    with cluster_at(project.cache[0]) as cluster:
        cluster.mset_nonatomic(KEYS)
    connection = json.loads(project.type("shardwright connect cache.yml --json").out) | {"password": CANARY}

    with judging(json.dumps(connection)) as judge:
        project.write("inventory.py", INVENTORY.replace('"shardwright_instances": 2', '"shardwright_instances": 3'))
        growth = judge.run(lambda: deploy("shards: 4"))
        assert shards_of(project.cache[0]) == 4
        assert not growth.unannounced, growth

        before = run_ids(project.cache)
        restart = judge.run(lambda: deploy("shards: 4\nsettings: {tcp-backlog: 1024}"))
        assert not before & run_ids(project.cache)
        assert not restart.unannounced, restart

        shrink = judge.run(lambda: deploy("shards: 3\nsettings: {tcp-backlog: 1024}"))
        assert shards_of(project.cache[0]) == 3
        assert not shrink.unannounced, shrink

    with cluster_at(project.cache[0]) as cluster:
        assert cluster.mget_nonatomic(list(KEYS)) == list(KEYS.values())


def test_a_host_leaves_the_sentinels(lab, tmp_path):
    leaving, *staying, new = lab.fresh(4)  # the first and the last share a zone
    # The judge uses the haproxy of the first host in the spec.
    project = Deployment(tmp_path, [*staying, leaving], VALKEY)
    assert is_proved(first := project.run(timeout=600)), first
    assert leaving.address in project.replicas()
    spec = (tmp_path / "cluster.yml").read_text()
    with judging(project.shardwright("connect", ".", "--json", "--password").out) as judge:
        project.write(spec.replace(row(leaving), f"{row(leaving, ', leaving: true')}\n{row(new)}"))
        verdict = judge.run(
            lambda: output_of(project.run(timeout=600)), first_addresses=lambda: [(leaving.address, 26379)]
        )
    assert new.address in project.replicas()
    assert leaving.address not in project.replicas()
    assert not verdict.unannounced, verdict


def test_hosts_with_sentinels_and_haproxy_reboot(lab, tmp_path):
    hosts = lab.fresh(3)
    project = Deployment(tmp_path, hosts, VALKEY)
    assert is_proved(first := project.run(timeout=600)), first
    booted = boot_ids(hosts)
    with judging(project.shardwright("connect", ".", "--json", "--password").out) as judge:
        verdict = judge.run(lambda: output_of(project.shardwright("reboot", ".", timeout=900)))
    assert rebooted(hosts, booted) == booted.keys()
    assert not verdict.unannounced, verdict
