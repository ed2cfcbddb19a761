"""Hosts behind real NAT, with names from a real DNS server. Judged by redis-py, which reaches only public addresses."""

import re
import subprocess
from contextlib import suppress

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from redis.sentinel import MasterNotFoundError, Sentinel
from tests.kit.hints.advice import advised
from tests.kit.lab.dns import NameServer
from tests.kit.lab.nat import PRIVATE, Router
from tests.kit.loopback.clusters import nodes_of
from tests.kit.projects.ansible_runs import BIN, SITE, AnsibleResult, Played
from tests.kit.projects.environments import CANARY, ROOT, SHARDWRIGHT, Result
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]

SERVER, SENTINEL = "shardwright-nat@6379.service", "shardwright-nat-sentinel@26379.service"
COMMON = "name: nat\nsecurity: {password: {env: SHARDWRIGHT_PASSWORD}}\n"
LIMIT = 120


class Project(Played):
    """Hosts that are each behind a router, and have the names h1.lab.test and so on."""

    def __init__(self, directory, lab, count):
        super().__init__(directory, "")
        self.hosts = {host.name: host for host in lab.fresh(count)}
        self.routers = {name: Router(host) for name, host in self.hosts.items()}
        self.dns = NameServer(lab, directory)
        self.dns.records |= {f"{name}.lab.test": [host.address] for name, host in self.hosts.items()}
        self.key, self.known_hosts = self.hosts["h1"].ssh_key, directory / "known_hosts"
        keys = self.hosts["h1"].known_hosts.read_text()
        for name, host in self.hosts.items():
            keys = re.sub(rf"{re.escape(host.address)}\b", f"{host.address},{name}.lab.test", keys)
        self.known_hosts.write_text(keys)

    def types(self, *words):
        command = self.dns.command([*map(str, words)])
        given = {"cwd": self.directory, "env": self._ansible_environ(), "stdin": subprocess.DEVNULL, "timeout": 600}
        done = subprocess.run(command, capture_output=True, text=True, check=False, **given)
        kind = Result if words[0] == SHARDWRIGHT else AnsibleResult
        return kind(done.returncode, done.stdout, done.stderr)

    def succeeds(self, verb, *words):
        done = self.types(SHARDWRIGHT, verb, "cluster.yml", *words)
        assert done.code == 0, done
        return done

    def refuses(self, verb, code, *texts, words=()):
        done = self.types(SHARDWRIGHT, verb, "cluster.yml", *words)
        assert done.code == code, done
        assert [text for text in texts if text not in done.out + done.err] == [], done
        return done.out + done.err

    def address(self, name):
        return self.routers[name].public

    def named(self, address):
        return next(name for name in self.hosts if self.address(name) == address)

    def moves(self, name):
        """Give a host another public address, as a cloud does. Its name follows."""
        network, _, last = self.address(name).rpartition(".")
        self.routers[name].move(f"{network}.{int(last) + 100}")
        self.dns.records[f"{name}.lab.test"] = [self.address(name)]

    def guard_log(self, name):
        return self.hosts[name].exec(["journalctl", "--no-pager", "-o", "cat", "-g", "shardwright-guard"]).stdout

    def with_files(self):
        asked = ["sh", "-c", "ls -d /etc/shardwright/nat /opt/shardwright/nat 2>/dev/null; true"]
        return [name for name, host in self.hosts.items() if host.exec(asked).stdout]


class Cluster(Project):
    """A cluster with TLS, whose hosts are in cluster.yml."""

    def describe(self, count, *, shards=3, replicas=0, fields="address: {private}, announce: {name}.lab.test"):
        rows = (f"  - {{name: {n}, {fields.format(name=n, private=PRIVATE)}}}\n" for n in [*self.hosts][:count])
        self.write(
            f"{COMMON}engine: bundled\ntls: true\nshards: {shards}\nreplicas: {replicas}\nspread: none\n"
            f"ssh: {{user: deploy, key: {self.key}, known_hosts: {self.known_hosts}}}\n"
            f"settings: {{cluster-node-timeout: 5000}}\nhosts:\n{''.join(rows)}"
        )

    def client(self, kind=redis.Redis, name="h1"):
        tls = self.directory / "tls"
        files = {"ssl_ca_certs": str(tls / "ca.crt"), "ssl_certfile": str(tls / "client.pem")}
        given = {"password": CANARY, "socket_timeout": 20, "decode_responses": True, "ssl_check_hostname": True}
        return kind(self.address(name), 6379, ssl=True, **files, **given)

    def role(self, name):
        with suppress(redis.RedisError), self.client(name=name) as server:
            replication = server.info("replication")
            return replication["role"] if replication.get("master_link_status", "up") == "up" else None
        return None

    def nodes(self):
        with self.client() as server:
            return nodes_of(server)

    def values(self):
        with self.client(redis.RedisCluster) as cluster:
            return {key: cluster.get(key) for key in KEYS}


KEYS = {f"key:{n}": f"value {n}" for n in range(200)}


def formed(project, count, replicas=0):
    project.describe(count, replicas=replicas)
    assert project.succeeds("deploy").proved
    with project.client(redis.RedisCluster) as cluster:
        for key, value in KEYS.items():
            cluster.set(key, value)


@pytest.mark.long
def test_a_cluster_behind_nat_forms_grows_and_follows_a_name(lab, tmp_path):
    project = Cluster(tmp_path, lab, 4)
    with project.dns:
        project.describe(3, fields="address: {name}.lab.test")
        project.refuses("deploy", 4, "address-not-there", f"address: {PRIVATE}, announce: {project.address('h2')}")
        assert project.with_files() == []

        formed(project, 3)
        assert project.succeeds("deploy").changed_nothing
        project.describe(4, shards=4)
        assert project.succeeds("deploy").proved
        assert {row["address"] for row in project.nodes().values()} == {
            f"{project.address(name)}:6379" for name in project.hosts
        }
        with project.client(name="h4") as server:
            assert server.dbsize() > 0
        assert project.values() == KEYS

        old = project.address("h2")
        project.moves("h2")
        printed = project.refuses("deploy", 4, f"h2.lab.test (host h2) resolves to {project.address('h2')}", old)
        consent = advised("address-resolves-differently", printed, "--").split()
        printed = project.refuses("deploy", 4, f"announces {old}", words=consent)
        project.hosts["h2"].exec(advised("address-changed", printed, "systemctl").split())
        assert project.succeeds("deploy", *consent).proved
        assert project.values() == KEYS

        project.succeeds("remove", "--data", "delete_data=nat")
        assert project.with_files() == []


@pytest.mark.long
def test_a_cluster_fails_over_without_hairpin_nat(lab, tmp_path):
    project = Cluster(tmp_path, lab, 6)
    with project.dns:
        formed(project, 6, replicas=1)
        project.succeeds("drift")
        nodes = project.nodes()
        replica = next(row for row in nodes.values() if row["role"] == "slave")
        second, first = (project.named(row["address"].split(":")[0]) for row in (replica, nodes[replica["primary"]]))

        project.hosts[first].exec(["systemctl", "restart", SERVER])
        assert f"{project.address(second)}:6379 takes over before this server stops" in project.guard_log(first)
        wait_for(lambda: (project.role(first), project.role(second)) == ("slave", "master"), limit=LIMIT)

        project.hosts[second].exec(["systemctl", "kill", "--signal=KILL", SERVER])
        wait_for(lambda: (project.role(first), project.role(second)) == ("master", "slave"), limit=LIMIT)
        assert "asking its replicas for newer data" in project.guard_log(second)
        assert project.succeeds("deploy").proved
        assert project.values() == KEYS

        records = project.dns.records
        records["h3.lab.test"] = [project.address("h3").rpartition(".")[0] + ".200"]
        for verb, code in (("plan", 4), ("verify", 1)):
            project.refuses(verb, code, "address-resolves-differently", f"was {project.address('h3')}")
        project.refuses("drift", 4, "address-resolves-differently", words=("--hosts",))
        project.refuses("remove", 3, "host-unreachable", words=("--data", "delete_data=nat"))
        records |= {"h3.lab.test": [], "h4.lab.test": ["127.0.1.1"], "h5.lab.test": [PRIVATE, project.address("h5")]}
        project.refuses("deploy", 2, "address-unresolved", "address-loopback", "address-ambiguous")
        assert project.with_files() == [*project.hosts]


class Sentinels(Project):
    """Sentinels and haproxy, whose hosts are in an Ansible inventory."""

    def describe(self, count):
        rows = "".join(
            f"{name} ansible_host={name}.lab.test shardwright_announce={name}.lab.test\n"
            for name in [*self.hosts][:count]
        )
        (self.directory / "hosts.ini").write_text(
            f"[cache]\n{rows}[cache:vars]\nshardwright_address={PRIVATE}\nshardwright_spec={self.directory}/cluster.yml\n"
            f"ansible_user=deploy\nansible_become=true\nansible_ssh_private_key_file={self.key}\n"
            f"ansible_ssh_common_args=-o UserKnownHostsFile={self.known_hosts}\n"
        )
        self.write(
            f"{COMMON}mode: sentinel\nengine: redis\nreplicas: {count - 1}\ntransport: ssh\nhaproxy: {{listen: host}}\n"
            "hosts: {inventory: hosts.ini, group: cache}\nsentinel: {down_after: 5, failover_timeout: 10}\n"
            "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}\n"
        )

    def plays(self, *words):
        return self.types(BIN / "ansible-playbook", "-i", "hosts.ini", SITE, "-e", "shardwright_hosts=cache", *words)

    def translates_itself(self, name):
        """Type the rule of the documentation."""
        rule = re.search(r"iptables -t .*", (ROOT / "docs/hosts/network.md").read_text())[0]
        rule = rule.replace("203.0.113.11", self.address(name)).replace("10.0.0.11", PRIVATE)
        self.routers[name].on_host(*rule.split())

    def client(self):
        given = {"password": CANARY, "socket_timeout": 10, "retry": Retry(NoBackoff(), 0), "decode_responses": True}
        return Sentinel([(self.address(name), 26379) for name in ("h1", "h2", "h3")], sentinel_kwargs=given, **given)

    def primary(self):
        with suppress(MasterNotFoundError):
            return self.named(self.client().discover_master("nat")[0])
        return None

    def replicas(self):
        return {address for address, _ in self.client().discover_slaves("nat")}

    def all_route(self):
        """Whether haproxy on each host leads to a server that has the key and accepts writes."""
        for name in self.hosts:
            try:
                with redis.Redis(self.address(name), 16379, password=CANARY, retry=Retry(NoBackoff(), 0)) as proxy:
                    if proxy.set("greeting", "hello", get=True) != b"hello":
                        return False
            except redis.RedisError:
                return False
        return True

    def is_led_by_another(self, former):
        return self.primary() not in (None, former) and self.address(former) in self.replicas() and self.all_route()


@pytest.mark.long
def test_sentinels_behind_nat_from_an_ansible_inventory(lab, tmp_path):
    project = Sentinels(tmp_path, lab, 4)
    with project.dns:
        project.describe(3)
        project.routers["h1"].hairpin()
        project.routers["h2"].hairpin()
        refused = project.plays()
        assert "announce-unreachable" in refused.out, refused
        assert f"h3:6379/sentinel -> h3:6379 ({project.address('h3')}:6379)" in refused.out
        project.translates_itself("h3")
        assert (done := project.plays()).code == 0, done
        assert (done := project.plays()).changed_nothing, done
        project.client().master_for("nat").set("greeting", "hello")

        project.describe(4)
        project.succeeds("deploy", "--allow", "disconnects-clients")
        project.succeeds("drift")
        first = project.primary()
        assert project.replicas() == {project.address(name) for name in project.hosts if name != first}
        wait_for(project.all_route, limit=LIMIT)

        project.hosts[first].exec(["systemctl", "restart", SERVER])
        assert "has taken over before this server stops" in project.guard_log(first)
        wait_for(lambda: project.is_led_by_another(first), limit=LIMIT)
        second = project.primary()
        project.hosts[second].exec(["systemctl", "kill", "--signal=KILL", SERVER])
        wait_for(lambda: project.is_led_by_another(second), limit=LIMIT)
        assert "the Sentinels replace it before it starts" in project.guard_log(second)

        moving = next(name for name in ("h2", "h1") if name != project.primary())
        project.hosts[moving].exec(["systemctl", "stop", SERVER, SENTINEL])
        project.moves(moving)
        project.routers[moving].hairpin()
        for refused in (
            project.plays(),
            project.plays("--tags", "host", "-e", "shardwright_allow=disconnects-clients"),
        ):
            assert "address-resolves-differently" in refused.out, refused
        project.succeeds("deploy", "--allow", "changes-address,forgets-host,disconnects-clients")
        assert project.replicas() == {project.address(name) for name in project.hosts if name != project.primary()}
        wait_for(project.all_route, limit=LIMIT)

        project.succeeds("remove", "--data", "delete_data=nat")
        assert project.with_files() == []
