"""After a refusal while a host is down, no later play gives the application a password that the servers lack."""

import json
import socket

import pytest
from tests.kit.projects.ansible_project import Project, role
from tests.kit.projects.ansible_runs import BIN, SITE
from tests.kit.projects.local_cluster import claimed

long = pytest.mark.long
EARLIER_PLAY = {"hosts": "all", "tasks": [{"raw": "true"}]}
URLS = "{{ lookup('shardwright.deploy.connect', 'cache', password=true).client_urls }}"
APPLICATION = {"name": "Configure the application", "hosts": "web-1", "tasks": [{"debug": {"msg": URLS}}]}


@pytest.fixture
def project(tmp_path):
    with claimed(tmp_path) as local:
        yield Project(local, BIN)


def down(project):
    """The variables of a host whose port for ssh is closed."""
    return {"ansible_connection": "ssh", "ansible_host": "127.0.0.1", "ansible_port": project.local.ports[4]}


@pytest.fixture
def refusing(project):
    """The host `off` is down, and a deploy refuses because the server's port is taken."""
    project.others["off"] = down(project)
    with socket.create_server(("127.0.0.1", project.local.ports[0])):
        yield project


@pytest.mark.parametrize(
    ("name", "keywords"),
    [
        pytest.param("deploy", {}, id="deploy"),
        pytest.param("deploy", {"ignore_unreachable": True}, id="ignore_unreachable", marks=long),
        *(pytest.param(name, {}, id=name, marks=long) for name in ("host", "verify", "restart")),
    ],
)
def test_no_later_play_runs(project, name, keywords):
    project.hosts["h1"] |= down(project)
    project.spec |= {"transport": "ssh", "paths": {"base": str(project.local.base)}}
    done = project.play([{"hosts": "cache", "tasks": [role(name)]} | keywords, APPLICATION])
    assert "host-unreachable" in done.out, done
    assert APPLICATION["name"] not in done.out
    assert done.code == 2


@long
def test_our_playbook_ends_the_run_although_an_earlier_play_has_lost_a_host(refusing):
    refusing.write(EARLIER_PLAY, APPLICATION)
    playbook = refusing.directory / "site.yml"
    earlier, later = json.loads(playbook.read_text())
    playbook.write_text(json.dumps([earlier, {"import_playbook": SITE}, later]))
    done = refusing.run("ansible-playbook", "-i", "hosts.yml", "site.yml", "-e", "shardwright_hosts=cache:off")
    assert "port-taken" in done.out, done
    assert APPLICATION["name"] not in done.out
    assert done.code != 0


@pytest.mark.parametrize("name", ["deploy", pytest.param("host", marks=long)])
def test_if_ansible_goes_on_after_the_refusal_the_lookup_gives_no_password(refusing, name):
    done = refusing.play([EARLIER_PLAY, {"hosts": "cache:off", "tasks": [role(name)]}, APPLICATION])
    assert "port-taken" in done.out, done
    assert "redis://" not in done.out
    assert "may not have this password" in done.out + done.err, done
