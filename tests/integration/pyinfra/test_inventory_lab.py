"""Deployments on real hosts that come from the user's inventory, which then changes. Judged by redis-py."""

import pytest
from tests.kit.loopback.clusters import nodes_of
from tests.kit.projects.environments import Environment, client
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

SPEC = """\
name: {name}
engine: bundled
hosts: {{inventory: {inventory}, group: cache}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{more}
"""


class Project(Environment):
    """cache.yml, and an inventory that the test writes."""

    def __init__(self, directory, name, inventory, more):
        super().__init__(directory, "")
        for file in ("cluster.yml", "inventory.py"):
            (directory / file).unlink()
        self.inventory = directory / inventory
        self.describe = lambda more: (directory / "cache.yml").write_text(
            SPEC.format(name=name, inventory=inventory, more=more)
        )
        self.describe(more)

    def ansible(self, *hosts):
        one = hosts[0]
        rows = "".join(f"{host.name} ansible_host={host.address}\n" for host in hosts)
        login = f"ansible_user=deploy\nansible_ssh_private_key_file={one.ssh_key}\n"
        options = f"ansible_ssh_common_args=-o UserKnownHostsFile={one.known_hosts}\n"
        self.inventory.write_text(
            f"[web]\nweb.invalid\n[cache]\n{rows}[cache:vars]\nshardwright_instances=2\n{login}{options}"
        )

    def pyinfra(self, *hosts, sentinels=()):
        one = hosts[0]
        rows = [(h.name, {"ssh_hostname": h.address, "shardwright_sentinel": h in sentinels}) for h in hosts]
        login = {"ssh_user": "deploy", "ssh_key": str(one.ssh_key), "ssh_known_hosts_file": str(one.known_hosts)}
        self.inventory.write_text(f"web = ['web.invalid']\ncache = ({rows!r}, {login!r})\n")

    def succeeds(self, verb, *words):
        done = self.shardwright(verb, "cache.yml", *words)
        assert done.code == 0, done
        return done

    def refuses(self, verb, code, *texts, words=()):
        done = self.shardwright(verb, "cache.yml", *words)
        assert done.code == code, done
        assert [text for text in texts if text not in done.out + done.err] == [], done


def picture(host):
    with client(host.address, 6379) as server:
        return {node_id: (row["role"], row["primary"], row["slots"]) for node_id, row in nodes_of(server).items()}


def has_files(host, cluster):
    return bool(host.exec(["sh", "-c", f"ls -d /etc/shardwright/{cluster} 2>/dev/null; true"]).stdout.strip())


@pytest.mark.long
def test_a_cluster_from_an_ansible_inventory(lab, tmp_path):
    first, *hosts = lab.fresh(4)
    project = Project(tmp_path, "cache", "hosts.ini", "settings: {cluster-node-timeout: 2000}")
    project.ansible(*hosts)
    project.succeeds("deploy")
    before = picture(hosts[0])
    project.succeeds("plan", "--out", "plan.json")

    project.ansible(*hosts[1:])
    project.refuses("deploy", 2, "not-enough-instances", f"{hosts[0].address}:6379")
    project.ansible(first, *hosts[1:])
    project.refuses(
        "deploy", 4, "host-vanished", f"{hosts[0].address}:6379", f"{hosts[0].address}:6380", "(replica, running)"
    )
    assert not has_files(first, "cache")

    project.ansible(*reversed(hosts), first)
    project.refuses("apply", 4, "stale-plan", words=("--plan", "plan.json"))
    project.succeeds("deploy")
    assert has_files(first, "cache")
    assert picture(hosts[0]) == before

    lab.stop(hosts[0])
    with client(hosts[1].address, 6379) as server:
        wait_for(lambda: sum("fail" in row["flags"] for row in nodes_of(server).values()) == 2, limit=60)
    project.ansible(first, *hosts[1:])
    for verb in ("plan", "deploy"):
        project.refuses(verb, 4, "forgets-host", f"{hosts[0].address}:6379", f"{hosts[0].address}:6380")
    assert picture(hosts[1]).keys() == before.keys()


@pytest.mark.long
def test_sentinels_from_a_pyinfra_inventory(lab, tmp_path):
    first, *hosts = lab.fresh(4)
    more = "mode: sentinel\nport: 6400\nsentinel: {down_after: 2}\nsettings: {repl-timeout: 25}\n"
    project = Project(tmp_path, "ha", "inventory.py", more)
    project.pyinfra(*reversed(hosts))
    project.succeeds("deploy")
    primary, replica, last = hosts
    sentinel = client(primary.address, 26400)
    assert sentinel.sentinel_get_master_addr_by_name("ha")[0] == primary.address

    project.pyinfra(first, primary, replica)
    project.refuses("deploy", 4, "host-vanished", f"{last.address}:6400 (replica, running)")
    project.describe(more + "replicas: 3")
    project.pyinfra(first, *hosts)
    project.refuses("deploy", 4, "sentinel-moves", f"from {last.name} to {first.name}")

    lab.stop(last)
    wait_for(lambda: "s_down" in str([row["flags"] for row in sentinel.sentinel_slaves("ha")]), limit=60)
    project.describe(more)
    project.pyinfra(first, primary, replica)
    project.refuses("deploy", 4, "forgets-host", f"{last.address}:6400 (replica, down)")
    assert not has_files(first, "ha")
    project.succeeds("deploy", "--allow", "forgets-host")
    assert {row["ip"] for row in sentinel.sentinel_slaves("ha")} == {first.address, replica.address}
