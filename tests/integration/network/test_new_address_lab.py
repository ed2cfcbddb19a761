"""Hosts with Debian 13 and systemd get new addresses, by the steps of network.md. Judged by redis-py.

The servers listen on a second address of each host, so that ssh keeps its own.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import redis
from tests.kit.lab.lab import Lab
from tests.kit.loopback.clusters import nodes_of
from tests.kit.projects.environments import CANARY, Environment, Result, client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

KEYS = {f"key:{n}": f"value {n}" for n in range(200)}
PORTS = (6379, 6380)


class Project(Environment):
    """Three hosts with two servers each."""

    def __init__(self, directory: Path, lab: Lab) -> None:
        super().__init__(directory, "")
        self.hosts = {host.name: host for host in lab.fresh(3, "trixie")}
        self.network = self.hosts["h1"].address.rpartition(".")[0]
        self.addresses: dict[str, str] = {}

    def move(self, **numbers: int) -> None:
        """Give hosts other addresses, and write them into cluster.yml."""
        for name in numbers.keys() & self.addresses.keys():
            self.hosts[name].exec(f"ip address del {self.addresses[name]}/32 dev eth0")
        for name, number in numbers.items():
            self.addresses[name] = f"{self.network}.{number}"
            self.hosts[name].exec(f"ip address add {self.addresses[name]}/32 dev eth0")
        first = self.hosts["h1"]
        rows = (
            f"  - {{name: {name}, address: {self.addresses[name]}, connect: {host.address}, ports: {[*PORTS]}}}\n"
            for name, host in self.hosts.items()
        )
        self.write(
            "name: moving\nengine: bundled\nshards: 3\nreplicas: 1\nspread: host\ntransport: ssh\n"
            "security: {password: {env: SHARDWRIGHT_PASSWORD}}\nsettings: {cluster-node-timeout: 5000}\n"
            f"ssh: {{user: deploy, key: {first.ssh_key}, known_hosts: {first.known_hosts}}}\nhosts:\n{''.join(rows)}"
        )

    def deploy(self) -> Result:
        return self.shardwright("deploy", ".", timeout=600)

    def stop_as_advised(self, name: str) -> None:
        refused = self.deploy()
        printed = " ".join(f"{refused.out} {refused.err}".split())
        commands = sorted({*re.findall(r"systemctl stop [^\s)]+", printed)})
        assert (refused.code, "[address-changed]" in printed, len(commands)) == (4, True, len(PORTS)), refused
        for command in commands:
            self.hosts[name].exec(command, timeout=120)

    def deploy_as_advised(self) -> None:
        done = self.deploy()
        assert done.proved, done

    def cluster(self) -> redis.RedisCluster:
        return redis.RedisCluster(self.addresses["h1"], 6379, password=CANARY, decode_responses=True)

    def members(self) -> dict[str, str]:
        """The address of each node, by its ID."""
        with client(self.addresses["h1"], 6379) as server:
            return {node: row["address"] for node, row in nodes_of(server).items()}

    def is_whole(self, nodes: set[str]) -> bool:
        members = self.members()
        assert members.keys() == nodes
        assert {*members.values()} == {f"{address}:{port}" for address in self.addresses.values() for port in PORTS}
        with self.cluster() as cluster:
            return {key: cluster.get(key) for key in KEYS} == KEYS


@pytest.fixture(scope="module")
def project(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Project:
    made = Project(tmp_path_factory.mktemp("moving"), lab)
    made.move(h1=101, h2=102, h3=103)
    assert (done := made.deploy()).proved, done
    with made.cluster() as cluster:
        cluster.mset_nonatomic(KEYS)
    return made


def test_the_first_deploy_leaves_systemd_nothing_to_reload(project: Project) -> None:
    for host in project.hosts.values():
        assert host.exec("systemctl show -p NeedDaemonReload --value shardwright-moving@6379").stdout == "no\n"
    assert (done := project.shardwright("drift", ".", "--hosts")).code == 0, done
    assert (done := project.deploy()).changed_nothing, done


def test_a_host_gets_a_new_address(project: Project) -> None:
    nodes = {*project.members()}
    project.hosts["h1"].exec("chown root:root /etc/shardwright/moving/*.nodes.conf")  # as earlier releases did
    project.move(h1=111)
    project.stop_as_advised("h1")
    project.deploy_as_advised()
    assert project.is_whole(nodes)


def test_two_hosts_swap_their_addresses(project: Project) -> None:
    nodes = {*project.members()}
    for name in ("h2", "h3"):
        project.hosts[name].exec("systemctl stop 'shardwright-moving@*'", timeout=120)
    project.move(h2=103, h3=102)
    project.deploy_as_advised()
    assert project.is_whole(nodes)
