"""Which hosts a role changes under `when` and `run_once`. The hosts judge. `test_recap_lab.py` plays every role."""

import json

import pytest
from tests.kit.projects.ansible_fleet import DECOMMISSION, Fleet
from tests.kit.projects.ansible_project import role
from tests.kit.projects.ansible_runs import BIN

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1500)]
long = pytest.mark.long
FIRST = "inventory_hostname == ansible_play_hosts[0]"


@long
def test_a_condition_removes_only_its_host_and_run_once_the_rest(lab, tmp_path):
    fleet = Fleet(lab, tmp_path, BIN)
    before = fleet.run_ids()
    # The web server's connection is `local`, and this machine has no deployment: it would differ from the spec.
    fleet.play(role("drift"), hosts="all")
    done = fleet.play(role("remove", when=DECOMMISSION, vars={"shardwright_delete_data": "trial"}))
    assert fleet.run_ids() == {"h2": before["h2"], "h3": before["h3"]}
    assert fleet.hosts_where("find /var/lib/shardwright -name nodes.conf | grep -q .") == ["h2", "h3"]
    assert done.hosts_with("changed") == ["h1"]

    done = fleet.play(role("remove", run_once=True), hosts="all")
    assert fleet.run_ids() == {}
    assert done.hosts_with("changed") == ["h2", "h3"]


@long
def test_a_condition_chooses_hosts_or_is_refused_and_run_once_means_all(lab, tmp_path):
    fleet = Fleet(lab, tmp_path, BIN)
    before = fleet.run_ids()
    (tmp_path / "once.yml").write_text(json.dumps([role("remove", run_once=True)]))
    confirmed_by_one = {"shardwright_delete_data": "{{ confirmation | default('') }}"}
    fails_on_h2 = {"fail": {}, "when": "inventory_hostname == 'h2'"}
    passes_on = {"fail": {"msg": "{{ ansible_failed_result.msg }}"}}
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
    fleet.refuses(role("restart", "include_role", run_once=True), "could not show h2, h3", "remove run_once")
    fleet.refuses(
        {"block": [fails_on_h2, role("deploy")], "rescue": [passes_on]}, "has failed or ended the play for h2"
    )
    # The condition is now true only for the web server.
    fleet.refuses(role("deploy", when=FIRST), "false for h1, h2, h3", hosts="all")
    fleet.play(role("remove", when=FIRST), hosts="all")
    assert fleet.run_ids() == before

    fleet.play(role("restart", "include_role", when=DECOMMISSION))
    after = fleet.run_ids()
    assert [host for host in before if after[host] != before[host]] == ["h1"]

    done = fleet.run({"hosts": "all", "roles": [{"role": "shardwright.deploy.restart", "run_once": True}]})
    assert done.code == 0, done
    assert done.hosts_with("changed") == ["h1", "h2", "h3"]
    assert [host for host, now in fleet.run_ids().items() if now != after[host]] == ["h1", "h2", "h3"]

    fleet.play(
        role("reboot", when=DECOMMISSION, vars={"shardwright_run": "touch /patched", "shardwright_if_needed": True})
    )
    assert fleet.hosts_where("test -e /patched") == ["h1"]

    fleet.play({"shardwright.deploy.remove_cluster": {}, "when": DECOMMISSION})
    assert [*fleet.run_ids()] == ["h2", "h3"]

    fleet.play(role("remove", run_once=True), hosts="all")
    assert fleet.run_ids() == {}


@long
def test_the_role_storage_changes_a_used_mount_on_the_hosts_that_need_it(lab, tmp_path):
    mount = {"target": "/var/lib/shardwright", "source": "tmpfs", "fstype": "tmpfs", "options": ["size=300m"]}
    fleet = Fleet(lab, tmp_path, BIN, mounts=[mount])
    mount["options"] = ["size=400m"]

    first = fleet.play(role("storage", when=DECOMMISSION))
    assert fleet.hosts_where("grep -q size=400m /etc/fstab") == ["h1"]
    assert first.hosts_with("changed") == ["h1"]

    rest = fleet.play(role("storage"))
    assert fleet.hosts_where("grep -q size=400m /etc/fstab") == ["h1", "h2", "h3"]
    assert rest.hosts_with("changed") == ["h2", "h3"]
