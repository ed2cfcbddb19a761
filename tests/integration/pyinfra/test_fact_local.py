"""The fact `Cluster`, read with pyinfra from real servers on this machine, and judged by redis-py."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from contextlib import contextmanager

import pytest
import redis
from tests.kit.projects.environments import CANARY, PYINFRA, watched_arguments
from tests.kit.projects.local_cluster import claimed
from tests.kit.waiting import wait_for

pytestmark = pytest.mark.engine

LIMIT = 120
INVENTORY = 'web = [("@fake/web-1", {"fake_delay": 0})]\ncache = ["@local"]\n'
DEPLOY = """\
import json
from pathlib import Path

from pyinfra import host, inventory
from shardwright.facts import Cluster

if "web" in host.groups:
    fact = inventory.get_host("@local").get_fact(Cluster, **json.loads(Path("arguments.json").read_text()))
    Path("fact.json").write_text(json.dumps(fact))
"""
CLOSED = """\
tls: true
users:
  copy: {role: replication, password: {command: [printenv, NEXT_PASSWORD]}}
"""
SENTINELS = "mode: sentinel\nsentinel: {primary_name: shop, down_after: 4, failover_timeout: 5}\n"
FORMS = ["with a password", "with TLS and users"]


class Site:
    """A deployment with custom paths, and another project that reads the fact."""

    def __init__(self, local, closed):
        self.local, self.closed = local, closed
        self.project = local.directory / "other"
        self.project.mkdir()
        (self.project / "inventory.py").write_text(INVENTORY)
        (self.project / "deploy.py").write_text(DEPLOY)
        self.arguments = {"cluster": local.name, "prefix": str(local.base / "prefix")}

    def pyinfra(self, *words):
        """Runs without the passwords in its environment."""
        command = [PYINFRA, "-y", "inventory.py", *words]
        env = {"PATH": os.environ["PATH"], "HOME": str(self.project)}
        done = subprocess.run(command, cwd=self.project, env=env, capture_output=True, text=True, timeout=LIMIT)
        assert "can4ry" not in done.stdout + done.stderr
        return done

    def fact(self, **arguments):
        (self.project / "arguments.json").write_text(json.dumps(self.arguments | arguments))
        done = self.pyinfra("-vvv", "deploy.py")
        assert done.returncode == 0, done.stderr
        return json.loads((self.project / "fact.json").read_text())

    def client(self, port):
        tls = {"ssl": True, "ssl_ca_certs": str(self.local.directory / "tls/ca.crt")} if self.closed else {}
        return redis.Redis("127.0.0.1", port, password=CANARY, socket_timeout=5, decode_responses=True, **tls)

    def signal(self, port, number):
        os.kill(int((self.local.base / f"run/{self.local.name}/{port}/server.pid").read_text()), number)

    def roles(self, ports):
        """Each server's own word on its role and its primary."""
        infos = {port: self.client(port).info("replication") for port in ports}
        return {
            port: ("primary", None) if info["role"] == "master" else ("replica", f"127.0.0.1:{info['master_port']}")
            for port, info in infos.items()
        }


@contextmanager
def deployed(directory, form, *, sentinels=False):
    with claimed(directory) as local:
        closed = form == FORMS[1]
        spec = local.spec((SENTINELS if sentinels else "settings: {cluster-node-timeout: 5000}\n") + CLOSED * closed)
        if sentinels:
            spec = spec.replace("shards: 3\nreplicas: 1\n", "").replace("bus_offset: 10\n", "")
            spec = spec.replace(str(local.ports), str(local.ports[:3]))
            local.ports = local.ports[:3]
        local.write(spec)
        result = local.shardwright("deploy", ".")
        assert result.code == 0, result
        yield Site(local, closed)


def roles(fact):
    return {member["port"]: (member["role"], member["primary"]) for member in fact["members"] if member["up"]}


def lost(members):
    return [member["port"] for member in members if not member["up"]]


@pytest.mark.long
@pytest.mark.parametrize("form", FORMS)
def test_a_cluster_from_healthy_to_down(tmp_path, form):
    with deployed(tmp_path, form) as site:
        ports = site.local.ports
        with watched_arguments("-long-enough-for-all") as seen:
            fact = site.fact()
        assert seen == []
        assert (fact["state"], fact["reason"], fact["mode"], fact["tls"]) == ("healthy", "", "cluster", site.closed)
        assert roles(fact) == site.roles(ports)
        ranges = site.client(ports[0]).execute_command("CLUSTER", "SLOTS")
        slots = sorted([*part, member["port"]] for member in fact["members"] for part in member["slots"])
        assert slots == sorted([first, last, primary[1]] for first, last, primary, *_ in ranges)

        words = [f"{name}={value}" for name, value in site.arguments.items()]
        printed = site.pyinfra("--limit", "cache", "fact", "shardwright.facts.Cluster", *words)
        assert printed.returncode == 0, printed.stderr
        output = printed.stdout + printed.stderr
        assert json.JSONDecoder().raw_decode(output, output.index("{"))[0] == {"@local": fact}

        absent = site.fact(cluster="another")
        assert (absent["state"], absent["members"]) == ("absent", [])

        victim = next(port for port, (role, _) in roles(fact).items() if role == "primary")
        heir = next(port for port, (_, primary) in roles(fact).items() if primary == f"127.0.0.1:{victim}")
        others = [port for port in ports if port != victim]
        site.signal(victim, signal.SIGKILL)
        wait_for(lambda: all(has_failed_over(site.client(port), heir) for port in others), limit=LIMIT)
        fact = site.fact()
        assert (fact["state"], fact["reason"]) == ("degraded", f"down: 127.0.0.1:{victim}")
        assert (roles(fact), lost(fact["members"])) == (site.roles(others), [victim])
        assert roles(fact)[heir] == ("primary", None)

        # As if the only server of this host were the dead one.
        for port in others:
            config = site.local.base / f"config/{site.local.name}/{port}.conf"
            config.rename(config.with_suffix(".elsewhere"))
        assert site.fact() == fact

        site.signal(heir, signal.SIGKILL)
        others.remove(heir)
        wait_for(
            lambda: all(cluster_info(site.client(port))["cluster_state"] == "fail" for port in others), limit=LIMIT
        )
        fact = site.fact()
        assert (fact["state"], lost(fact["members"])) == ("down", sorted([victim, heir]))

        for port in others:
            site.signal(port, signal.SIGSTOP)
        fact = site.fact(timeout=1)
        assert (fact["state"], fact["members"]) == ("down", [])
        assert sum(f":{port}" in fact["reason"] for port in others) <= 1, "it went on after its time limit"


def cluster_info(client):
    return client.execute_command("CLUSTER INFO")


def has_failed_over(client, heir):
    owners = {primary[1] for _, _, primary, *_ in client.execute_command("CLUSTER", "SLOTS")}
    return heir in owners and cluster_info(client)["cluster_state"] == "ok"


@pytest.mark.long
@pytest.mark.parametrize("form", FORMS)
def test_sentinels_before_and_after_a_failover(tmp_path, form):
    with deployed(tmp_path, form, sentinels=True) as site:
        ports = site.local.ports
        watchers = [port + 20_000 for port in ports]
        with watched_arguments("-long-enough-for-all") as seen:
            fact = site.fact()
        assert seen == []
        assert (fact["state"], fact["mode"], fact["primary_name"]) == ("healthy", "sentinel", "shop")
        assert fact["tls"] == site.closed
        assert roles(fact) == site.roles(ports)
        assert [(one["port"], one["up"]) for one in fact["sentinels"]] == [(port, True) for port in watchers]

        victim = next(port for port, (role, _) in roles(fact).items() if role == "primary")
        others = [port for port in ports if port != victim]
        site.signal(victim, signal.SIGKILL)

        def replaced():
            primaries = [site.client(port).sentinel_master("shop") for port in watchers]
            return all(primary["port"] != victim and primary["flags"] == "master" for primary in primaries)

        wait_for(replaced, limit=LIMIT)
        site.signal(watchers[0], signal.SIGKILL)
        fact = site.fact()
        assert (fact["state"], lost(fact["members"]), lost(fact["sentinels"])) == ("degraded", [victim], watchers[:1])
        assert roles(fact) == site.roles(others)

        for login in (site.local.base / f"config/{site.local.name}").glob("*.login"):
            login.write_text("masterauth another-password\n")
        fact = site.fact()
        assert (fact["state"], "WRONGPASS" in fact["reason"]) == ("unknown", True)


def test_name_is_not_mistaken_for_the_argument(tmp_path):
    command = [PYINFRA, "@local", "fact", "shardwright.facts.Cluster", "name=cache"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=LIMIT)
    assert done.returncode != 0
    assert "needs cluster=NAME" in done.stderr
