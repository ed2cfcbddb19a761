"""Which hosts a role changes under `when` and `run_once`. The hosts and their servers judge."""

import json

import pytest
from tests.kit.projects.ansible_project import LOCAL, role
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import client

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]
long = pytest.mark.long
VERSIONS = ("oldest", "locked", "newest")
FIRST = "inventory_hostname == ansible_play_hosts[0]"
DECOMMISSION = "decommission | default(false)"
SPEC = {
    "name": "trial",
    "engine": "bundled",
    "replicas": 0,
    "hosts": {"group": "cache"},
    "settings": {"maxmemory": "64mb"},
    "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
}


class Fleet:
    """Three hosts with one server each. Only the first is marked. A web server comes before them."""

    def __init__(self, lab, directory, programs):
        self.hosts = lab.fresh(3)
        self.played = Played(directory, "")
        self.played.bin = programs
        members = {host.name: {"ansible_host": host.address} for host in self.hosts}
        members["h1"] |= {"decommission": True, "confirmation": "trial"}
        variables = {
            "ansible_user": "deploy",
            "ansible_become": True,
            "ansible_ssh_private_key_file": str(self.hosts[0].ssh_key),
            "ansible_ssh_extra_args": f"-oUserKnownHostsFile={self.hosts[0].known_hosts}",
            "shardwright_spec": SPEC,
            "shardwright_allow": ["stops-servers", "restarts-without-replica"],
        }
        groups = {"web": {"hosts": {"web-1": LOCAL}}, "cache": {"hosts": members, "vars": variables}}
        (directory / "hosts.yml").write_text(json.dumps(groups))
        self.play(role("deploy", when="'cache' in group_names"), hosts="all")

    def refuses(self, task, *words, hosts="cache"):
        output = self.play(task, hosts=hosts, code=2).out
        for word in words:
            assert word in output

    def play(self, task, hosts="cache", code=0):
        plays = [{"hosts": hosts, "gather_facts": False, "tasks": [task]}]
        (self.played.directory / "site.yml").write_text(json.dumps(plays))
        done = self.played.ansible(
            str(self.played.bin / "ansible-playbook"), "-i", "hosts.yml", "site.yml", timeout=900
        )
        assert done.code == code, done
        return done

    def run_ids(self):
        """The run ID of each host's server, if it has one."""
        running = self.hosts_where("grep -q '^valkey-server' /proc/[0-9]*/comm")
        return {host.name: client(host.address, 6379).info()["run_id"] for host in self.hosts if host.name in running}

    def hosts_where(self, command):
        return [host.name for host in self.hosts if host.exec(command, check=False).returncode == 0]


@pytest.mark.parametrize("version", ["locked", pytest.param("oldest", marks=long), pytest.param("newest", marks=long)])
def test_a_condition_for_the_first_host_removes_only_that_host(lab, tmp_path, bin_of, version):
    fleet = Fleet(lab, tmp_path, bin_of(version))
    before = fleet.run_ids()
    # The web server's connection is `local`, and this machine has no deployment: it would differ from the spec.
    fleet.play(role("drift"), hosts="all")
    done = fleet.play(role("remove", when=DECOMMISSION, vars={"shardwright_delete_data": "trial"}))
    assert fleet.run_ids() == {"h2": before["h2"], "h3": before["h3"]}
    assert fleet.hosts_where("find /var/lib/shardwright -name nodes.conf | grep -q .") == ["h2", "h3"]
    assert done.hosts_with("changed") == ["h1"]


@long
@pytest.mark.parametrize("version", VERSIONS)
def test_a_condition_chooses_hosts_or_is_refused_and_run_once_means_all(lab, tmp_path, bin_of, version):
    fleet = Fleet(lab, tmp_path, bin_of(version))
    before = fleet.run_ids()
    (tmp_path / "once.yml").write_text(json.dumps([role("remove", run_once=True)]))
    confirmed_by_one = {"shardwright_delete_data": "{{ confirmation | default('') }}"}
    fleet.refuses(role("stop", when=FIRST), "false for h2, h3", "run_once", "--limit")
    fleet.refuses(role("deploy", when=FIRST), "run_once", "--limit h1")
    fleet.refuses(role("deploy", "include_role", when="inventory_hostname != 'h1'"), "--limit h2,h3")
    fleet.refuses(role("cluster", when=FIRST), "false for h2, h3")
    fleet.refuses(role("restore", when=FIRST), "false for h2, h3")
    fleet.refuses(role("host", run_once=True), "run_once would")
    fleet.refuses(role("remove", when=DECOMMISSION, run_once=True), "run_once means all hosts")
    fleet.refuses(role("remove", "include_role", when=DECOMMISSION, run_once=True), "run_once means all hosts")
    fleet.refuses({"include_tasks": "once.yml", "when": DECOMMISSION}, "run_once means all hosts")
    fleet.refuses({"shardwright.deploy.remove_cluster": {}, "when": DECOMMISSION, "run_once": True}, "run_once means")
    fleet.refuses(role("remove", vars=confirmed_by_one), "h1 and h2", "delete_data")
    # The condition is now true only for the web server.
    fleet.refuses(role("deploy", when=FIRST), "false for h1, h2, h3", hosts="all")
    fleet.play(role("remove", when=FIRST), hosts="all")
    assert fleet.run_ids() == before

    fleet.play(role("restart", "include_role", when=DECOMMISSION))
    after = fleet.run_ids()
    assert [host for host in before if after[host] != before[host]] == ["h1"]

    fleet.play(role("restart", "include_role", run_once=True))
    assert [host for host, now in fleet.run_ids().items() if now != after[host]] == ["h1", "h2", "h3"]

    fleet.play(
        role("reboot", when=DECOMMISSION, vars={"shardwright_run": "touch /patched", "shardwright_if_needed": True})
    )
    assert fleet.hosts_where("test -e /patched") == ["h1"]

    fleet.play({"shardwright.deploy.remove_cluster": {}, "when": DECOMMISSION})
    assert [*fleet.run_ids()] == ["h2", "h3"]

    fleet.play(role("remove", run_once=True), hosts="all")
    assert fleet.run_ids() == {}
