"""Each real host gets its own result, over ssh and become."""

import json

import pytest
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import client

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]
SPEC = {
    "name": "trial",
    "engine": "bundled",
    "replicas": 0,
    "hosts": {"group": "cache"},
    "transport": "ssh",
    "settings": {"maxmemory": "64mb"},
    "security": {"password": {"env": "SHARDWRIGHT_PASSWORD"}},
}
PLAY = {
    "hosts": "all",
    "gather_facts": False,
    "become": True,
    "remote_user": "{{ login }}",
    "roles": ["shardwright.deploy.deploy"],
    "post_tasks": [{"debug": {"msg": "the play goes on"}}],
}
LATER_PLAY = {"hosts": "localhost", "gather_facts": False, "tasks": PLAY["post_tasks"]}


def test_the_recap_marks_the_host_that_is_off_or_changed_and_an_error_is_printed_once(lab, tmp_path):
    hosts = lab.fresh(3)
    project = Played(tmp_path, "")
    login = {
        "login": "deploy",
        "ansible_ssh_private_key_file": str(hosts[0].ssh_key),
        "ansible_ssh_extra_args": f"-oUserKnownHostsFile={hosts[0].known_hosts}",
        "ansible_ssh_timeout": 5,
    }
    (tmp_path / "site.yml").write_text(json.dumps([PLAY, LATER_PLAY]))

    def play(*options, spec=SPEC):
        members = {host.name: {"ansible_host": host.address} for host in hosts}
        inventory = {"cache": {"hosts": members, "vars": login | {"shardwright_spec": spec}}}
        (tmp_path / "hosts.yml").write_text(json.dumps(inventory))
        return project.ansible(str(project.bin / "ansible-playbook"), "-i", "hosts.yml", "site.yml", *options)

    lab.stop("h3")
    off = play()
    assert off.code == 2, off
    assert off.hosts_with("failed") == ["h3"], off
    assert (off.out + off.err).count("check that the host is up") == 1, off
    assert "the play goes on" not in off.out

    lab.start("h3")
    assert (first := play()).code == 0, first
    assert first.hosts_with("changed") == ["h1", "h2", "h3"]
    assert client(hosts[2].address, 6379).cluster("info")["cluster_slots_ok"] == "16384"

    hosts[1].exec("echo '# by hand' >>/etc/sysctl.d/0-shardwright-trial.conf")
    repaired = play("--diff")
    assert repaired.hosts_with("changed") == ["h2"], repaired
    assert repaired.out.count("-# by hand") == 1

    refused = play(spec=SPEC | {"settings": {"maxmemory": "1mb"}})
    assert refused.code == 2, refused
    assert refused.hosts_with("failed") == ["h1", "h2", "h3"], refused
    assert (refused.out + refused.err).count("shardwright_allow=") == 1, refused
    assert "the play goes on" not in refused.out
