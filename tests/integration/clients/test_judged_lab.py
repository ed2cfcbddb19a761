"""All client libraries judge planned work on real hosts. A client may only fail for good if the run has said so."""

import json

import pytest
import redis
from tests.kit.clients.judge import judging
from tests.kit.hosts.lab_sentinels import SENTINEL, Deployment, is_proved, row
from tests.kit.hosts.own_project import INVENTORY, MANUAL_DEPLOY, MANUAL_TEMPLATE, SPEC, VALKEY_SPEC, Project
from tests.kit.hosts.reboots import boot_ids, rebooted
from tests.kit.projects.environments import CANARY, client
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

VALKEY = '{product: valkey, version: "8.0", suite: bookworm-backports}'
"""Servers with this version learn the names of libraries, and Debian has haproxy beside it."""
KEYS = {f"key-{number}": str(number) for number in range(1000)}


def output_of(result):
    assert result.code == 0, result
    return result.out + result.err


def connection_of(project):
    """A project fails any command that prints its password."""
    return json.dumps(json.loads(project.type("shardwright connect cache.yml --json").out) | {"password": CANARY})


def cluster_at(host):
    return redis.RedisCluster(host.address, 6379, password=CANARY, decode_responses=True)


def shards_of(host):
    return int(client(host.address, 6379).cluster("INFO")["cluster_size"])


def runs_sentinel(host):
    return host.exec(["systemctl", "is-active", SENTINEL], check=False).returncode == 0


def run_ids(hosts):
    return {client(host.address, port).info("server")["run_id"] for host in hosts for port in (6379, 6380)}


def test_the_manuals_project_grows_restarts_and_shrinks(lab, tmp_path):
    # These hosts run Debian 12, which has no package of Valkey.
    spec = VALKEY_SPEC.replace("engine: valkey", "engine: bundled")
    project = Project(tmp_path, lab)
    project.write("deploy.py", MANUAL_DEPLOY)
    project.write("app.env.j2", MANUAL_TEMPLATE)

    def deploy(more="", options=""):
        project.write("cache.yml", f"{spec}\n{more}\n")
        result = project.type(f"pyinfra -y inventory.py deploy.py {options}")
        assert result.proved, result
        return result.out

    deploy()
    with cluster_at(project.cache[0]) as cluster:
        cluster.mset_nonatomic(KEYS)

    with judging(connection_of(project)) as judge:
        project.write("inventory.py", INVENTORY.replace('"shardwright_instances": 2', '"shardwright_instances": 3'))
        growth = judge.run(lambda: deploy("shards: 4", "--data allow=ends-fault-tolerance"))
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


def test_a_cluster_spreads_its_primaries_again(lab, tmp_path):
    project = Project(tmp_path, lab)
    project.write("cache.yml", SPEC.replace("engine: redis", "engine: bundled"))
    assert project.type("shardwright deploy cache.yml").proved

    def primaries_by_host():
        roles = [server.role()[0] for server in project.servers()]
        return [roles[first : first + 2].count("master") for first in (0, 2, 4)]

    replica = next(server for server in project.servers() if server.role()[0] == "slave")
    replica.execute_command("CLUSTER FAILOVER")
    wait_for(lambda: sorted(primaries_by_host()) == [0, 1, 2])
    with judging(connection_of(project)) as judge:
        verdict = judge.run(lambda: output_of(project.type("shardwright deploy cache.yml --rebalance-primaries")))
    assert primaries_by_host() == [1, 1, 1]
    assert not verdict.unannounced, verdict


def test_a_host_leaves_the_sentinels(lab, tmp_path):
    leaving, *staying, new = lab.fresh(4)  # the first and the last share a zone
    # The judge uses the haproxy of the first host in the spec.
    project = Deployment(tmp_path, [*staying, leaving], VALKEY)
    assert is_proved(first := project.run(timeout=600)), first
    assert leaving.address in project.replicas()
    spec = (tmp_path / "cluster.yml").read_text()
    with_new_host = spec.replace(row(leaving), f"{row(leaving, ', leaving: true')}\n{row(new)}")
    with judging(project.shardwright("connect", ".", "--json", "--password").out) as judge:
        project.write(with_new_host)
        verdict = judge.run(
            lambda: output_of(project.run(timeout=600)), first_addresses=lambda: [(leaving.address, 26379)]
        )
    assert new.address in project.replicas()
    assert leaving.address not in project.replicas()
    assert not verdict.unannounced, verdict
    assert {failure.library for failure in verdict.failures} <= {"node-redis"}, verdict

    # Its Sentinel stays stopped through the other verbs, and starts when the host is taken back.
    assert "nothing was changed" in output_of(project.shardwright("deploy", "."))
    lab.restart(leaving)
    assert not runs_sentinel(leaving)
    for words in (
        ["deploy"],
        ["verify"],
        ["drift", "--hosts"],
        ["restart"],
        ["stop", "--allow", "stops-servers"],
        ["start"],
    ):
        output_of(project.shardwright(words[0], ".", *words[1:]))
        assert not runs_sentinel(leaving), words
    (tmp_path / "next.secret").touch(0o600)
    (tmp_path / "next.secret").write_text("the-next-password-of-the-applications")
    old_password = "{password: {env: SHARDWRIGHT_PASSWORD}}"
    project.write(
        with_new_host.replace(old_password, "{password: {file: next.secret}, previous: {env: SHARDWRIGHT_PASSWORD}}")
    )
    output_of(project.shardwright("deploy", "."))
    assert not runs_sentinel(leaving)

    taken_back = spec.replace(row(leaving), f"{row(leaving)}\n{row(new, ', leaving: true')}")
    project.write(
        taken_back.replace(old_password, "{password: {env: SHARDWRIGHT_PASSWORD}, previous: {file: next.secret}}")
    )
    # Its server has restarted alone, so no run can tell whether it has writes of its own.
    output_of(project.shardwright("deploy", ".", "--allow", "discards-writes"))
    assert client(leaving.address, 26379).sentinel_master("cache")["num-other-sentinels"] == 2
    assert not runs_sentinel(new)


def test_hosts_with_sentinels_and_haproxy_reboot(lab, tmp_path):
    hosts = lab.fresh(3)
    project = Deployment(tmp_path, hosts, VALKEY)
    assert is_proved(first := project.run(timeout=600)), first
    booted = boot_ids(hosts)
    with judging(project.shardwright("connect", ".", "--json", "--password").out) as judge:
        verdict = judge.run(lambda: output_of(project.shardwright("reboot", ".", timeout=900)))
    assert rebooted(hosts, booted) == booted.keys()
    assert not verdict.unannounced, verdict
