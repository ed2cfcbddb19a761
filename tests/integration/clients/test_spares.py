"""A new spare serves no client. Which server is the spare depends on the cluster's past, not on the spec."""

import json
import re

import pytest
from tests.kit.loopback.servers import Servers
from tests.kit.projects.environments import SHARDWRIGHT, client
from tests.kit.projects.local_cluster import claimed
from tests.kit.projects.own_script import command, pyinfra

pytestmark = [pytest.mark.engine, pytest.mark.long, pytest.mark.timeout(900)]
SCRIPT = """\
from pathlib import Path
from shardwright.deploys import cluster
Path("urls").write_text(" ".join(cluster("cluster.yml").client_urls))
"""
WITH_WEB_HOST = 'web = ["@local"]\ncache = [("cache.invalid", {"shardwright_host": "here"})]\n'
SOCKETS = "settings: {unixsocket: '/run/cache/{port}.sock'}\n"


def ports_in(text):
    return sorted(map(int, re.findall(r"redis://127.0.0.1:(\d+)", text)))


def test_clients_get_only_members_when_a_spare_sorts_first(tmp_path):
    with claimed(tmp_path) as local:
        spare, *members = local.ports[:4]
        spec = local.spec().replace("replicas: 1", "replicas: 0")
        local.write(spec.replace(str(local.ports), str(members)))
        assert local.shardwright("deploy", ".").proved

        local.write(spec.replace(str(local.ports), str([spare, *members])))
        (tmp_path / "deploy.py").write_text(SCRIPT)
        deploy = pyinfra(local, "deploy.py")
        assert deploy.proved, deploy
        assert client("127.0.0.1", spare).execute_command("CLUSTER SLOTS") == []
        assert ports_in(local.shardwright("connect", ".").out) == members
        assert ports_in((tmp_path / "urls").read_text()) == members
        assert ports_in(deploy.out) == members

        (tmp_path / "both.py").write_text(WITH_WEB_HOST)
        web_job = ("deploy.py", "--limit", "web")
        (tmp_path / "urls").unlink()
        assert pyinfra(local, *web_job, inventory="both.py").code == 0
        assert ports_in((tmp_path / "urls").read_text()) == members
        assert "may be spares" in pyinfra(local, *web_job, inventory="both.py", SHARDWRIGHT_PASSWORD="").err

        with Servers(tmp_path / "source", local.ports[4:5], settings={"cluster-enabled": "no"}) as (source,):
            url = f"redis://localhost:{source.port}"
            imported = local.shardwright("import", ".", "--from", url, "--cut-over", "--allow", "fences-source")
        assert imported.code == 0, imported
        assert set(ports_in(imported.out + imported.err)) == set(members)

        local.write(spec.replace(str(local.ports), str([spare, *members])) + SOCKETS)
        sockets = json.loads(local.shardwright("connect", ".", "--json").out)["sockets"]
        assert sorted(socket["path"] for socket in sockets) == [f"/run/cache/{port}.sock" for port in members]

        assert "may be spares" in command(local, SHARDWRIGHT, "connect", ".", SHARDWRIGHT_PASSWORD="").err
        local.end()
        assert "may be spares" in local.shardwright("connect", ".").err
