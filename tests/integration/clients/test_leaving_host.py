"""The servers of a leaving host redirect real client libraries, stop, and stay stopped through all verbs."""

import json
import socket
from contextlib import closing

import pytest
import redis
from tests.kit.clients.judge import judging
from tests.kit.projects.environments import CANARY, Environment, client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]
PORTS = (6379, 6380)
KEYS = {f"key-{number}": str(number) for number in range(100)}


class Hosts(Environment):
    """Three shards with a replica each, on two ports of each host."""

    def __init__(self, directory, hosts):
        super().__init__(directory, "")
        self.hosts = hosts

    def declare(self, hosts, leaving=None, more="", password="password: {env: SHARDWRIGHT_PASSWORD}"):
        lines = ["name: trial", "engine: bundled", "shards: 3", "replicas: 1", f"security: {{{password}}}", more]
        lines += [f"ssh: {{user: deploy, key: {hosts[0].ssh_key}, known_hosts: {hosts[0].known_hosts}}}", "hosts:"]
        for host in hosts:
            lines.append(
                f"  - {{name: {host.name}, address: {host.address}, instances: 2, leaving: {host == leaving}}}".lower()
            )
        self.write("\n".join(lines))

    def succeed(self, verb, *options):
        """Returns all output."""
        result = self.shardwright(verb, ".", *options, timeout=600)
        assert result.code == 0, result
        return result.out + result.err


def listening(host):
    ports = []
    for port in PORTS:
        with socket.socket() as probe:
            probe.settimeout(5)
            if probe.connect_ex((host.address, port)) == 0:
                ports.append(port)
    return ports


def members(host):
    with closing(client(host.address, PORTS[0])) as server:
        return {address.partition(":")[0] for address in server.execute_command("CLUSTER NODES")}


def cluster_client(host):
    return closing(redis.RedisCluster(host.address, PORTS[0], password=CANARY, decode_responses=True))


def assert_keys(host):
    with cluster_client(host) as cluster:
        assert cluster.mget_nonatomic([*KEYS]) == [*KEYS.values()]


@pytest.fixture
def made(lab, tmp_path):
    """A cluster with keys on the first three of four hosts."""
    made = Hosts(tmp_path, lab.fresh(4))
    made.declare(made.hosts[:3])
    made.succeed("deploy")
    with cluster_client(made.hosts[0]) as cluster:
        cluster.mset_nonatomic(KEYS)
    return made


def test_clients_outlive_a_host(made):
    old, *staying = made.hosts
    connection = made.shardwright("connect", ".", "--json", "--password").out
    made.declare(made.hosts, leaving=old)
    with judging(connection) as judge:
        verdict = judge.run(
            lambda: made.succeed("deploy"), first_addresses=lambda: [(old.address, port) for port in PORTS]
        )
    assert not verdict.unannounced, verdict
    assert listening(old) == []
    assert members(staying[0]) == {host.address for host in staying}
    assert_keys(staying[0])


def test_servers_stay_stopped_until_their_host_is_taken_back_or_removed(lab, made):
    old, second, _, new = made.hosts
    made.declare(made.hosts, leaving=old)
    output = made.succeed("deploy")
    assert "[node-silent]" not in output
    assert "[spare-refuses-clients]" not in output
    assert listening(old) == []

    lab.restart(old)
    assert "nothing was changed" in made.succeed("deploy")
    for words in (["verify"], ["drift", "--hosts"], ["restart"], ["stop", "--allow", "stops-servers"], ["start"]):
        made.succeed(*words)
        assert listening(old) == [], words
    status = json.loads(made.shardwright("status", ".", "--json").out)
    assert [row["node"] for row in status["spares"]] == [f"{old.name}:{port}" for port in PORTS]

    # Its files must follow a new password, which its servers do not hear of.
    passwords = "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
    made.declare(made.hosts, leaving=old, more="settings: {hz: 20}", password=passwords)
    made.succeed("deploy")
    assert listening(old) == []

    passwords = "password: {env: SHARDWRIGHT_PASSWORD}, previous: {env: NEXT_PASSWORD}"
    made.declare(made.hosts, leaving=new, password=passwords)
    made.succeed("deploy")
    assert listening(new) == []
    assert old.address in members(second)
    assert_keys(old)

    made.succeed("remove", "--limit", new.name)
    made.declare(made.hosts[:3], password=passwords)
    made.succeed("deploy")
    assert_keys(old)


def test_apply_stops_servers_without_a_login_and_a_deploy_keeps_them_down(lab, made):
    old, second, *_ = made.hosts
    made.declare(made.hosts)
    made.succeed("deploy")
    made.declare(made.hosts, leaving=old)
    spec = (made.directory / "cluster.yml").read_text()
    made.write(spec.replace("user: deploy", "user: nobody"))
    made.succeed("apply")
    assert listening(old) == []
    assert old.address not in members(second)
    assert "nothing was changed" in made.succeed("apply")

    made.write(spec)
    made.succeed("deploy")
    lab.restart(old)
    made.succeed("reboot")
    assert listening(old) == []
    assert_keys(second)
