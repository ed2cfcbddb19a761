"""The hint for one standalone spec with many hosts leads to an example that works."""

import re

import pytest
from tests.kit.projects.environments import Environment
from tests.kit.projects.own_script import pyinfra

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(600)]
SPEC = "name: cache\nmode: standalone\nengine: bundled\nhosts: {inventory: hosts.py, group: web}\n"
COUNT_UP = r"exec 3<>/dev/tcp/127.0.0.1/6379; printf 'INCR visits\r\n' >&3; head -n 1 <&3"


def test_each_web_host_gets_its_own_server(lab, tmp_path):
    hosts = lab.fresh(2)
    group = []
    for number, host in enumerate(hosts):
        login = {"ssh_user": "deploy", "ssh_key": str(host.ssh_key), "ssh_known_hosts_file": str(host.known_hosts)}
        group.append((f"web-{number}.test", {"ssh_hostname": host.address, **login}))
    (tmp_path / "hosts.py").write_text(f"web = {group}\n")
    project = Environment(tmp_path, SPEC)

    refusal = project.shardwright("deploy", ".")
    topic = re.search(r"own spec: +shardwright explain (\S+)", refusal.err)[1]
    page = project.shardwright("explain", topic).out
    (tmp_path / "deploy.py").write_text(re.search(r"```python\n(.*?)```", page, re.DOTALL)[1])
    first = pyinfra(project, "deploy.py", inventory="hosts.py")
    assert first.code == 0, first
    assert [host.exec(["bash", "-c", COUNT_UP]).stdout.strip() for host in hosts] == [":1", ":1"]
    second = pyinfra(project, "deploy.py", inventory="hosts.py")
    assert second.changed_nothing, second
