"""Types docs/operate/os-upgrade.md: three hosts go from Debian 12 to 13, and from Redis 7.0 to 8.0, under a writer."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path

import pytest
import redis
from redis.cluster import ClusterNode
from redis.exceptions import RedisClusterException
from redis.sentinel import Sentinel
from tests.docs.pages import ROOT, blocks, section
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, SHARDWRIGHT, Environment, Result, client
from tests.kit.repeating import repeating
from tests.kit.waiting import await_replication, wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1800)]

PAGE = (ROOT / "docs/operate/os-upgrade.md").read_text()
SPEC = """\
name: trial
engine: {{product: redis, version: "7.0"}}
ssh: {{user: deploy, key: {key}, known_hosts: {known_hosts}}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{mode}
hosts:
{hosts}
"""
SENTINELS = """\
mode: sentinel
sentinel: {primary_name: cache, down_after: 5, failover_timeout: 10}
users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}
haproxy: true
"""
LOGIN = {"password": CANARY, "socket_timeout": 5}


class Operator(Environment):
    """Has deployed the environment `prod` of the page, and types in the directory above it."""

    def __init__(self, project: Path, hosts: list[LabHost], mode: str, instances: int) -> None:
        rows = [
            f"  - {{name: cache-{number}, address: {host.address}, instances: {instances}}}"
            for number, host in enumerate(hosts, 1)
        ]
        spec = SPEC.format(key=hosts[0].ssh_key, known_hosts=hosts[0].known_hosts, mode=mode, hosts="\n".join(rows))
        super().__init__(project / "prod", spec)
        self.servers = [client(host.address, 6379 + number) for host in hosts for number in range(instances)]
        self.does("shardwright deploy prod")

    def types(self, text: str) -> Result:
        environ = self.environ()
        environ["PATH"] = f"{SHARDWRIGHT.parent}:{environ['PATH']}"
        done = subprocess.run(
            ["sh", "-e", "-c", f"exec 2>&1\n{text}"],
            cwd=self.directory.parent,
            env=environ,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=900,
            check=False,
        )
        print(f"$ {text}\n{done.stdout}")
        return Result(done.returncode, done.stdout, "")

    def does(self, text: str) -> str:
        done = self.types(text)
        assert done.code == 0, done
        return done.out

    def follows(self, title: str) -> str:
        """Make the edit of a section, and type its commands. Returns what they print."""
        text = section(PAGE, title)
        for engine in blocks(text, "yaml"):
            self.write(re.sub(r"(?m)^engine: .*\n", engine, (self.directory / "cluster.yml").read_text()))
        return self.does("".join(blocks(text, "sh")))

    def versions(self, role: str) -> set[str]:
        return {server.info("server")["redis_version"][:3] for server in self.servers if server.role()[0] == role}


class Application:
    """Gives each write a key of its own."""

    def __init__(self, connection) -> None:
        self.connection, self.acknowledged, self._numbers = connection, [], count()

    @contextmanager
    def writing(self) -> Iterator[None]:
        with repeating(self._write, pause=0.02, limit=120):
            yield
            so_far = len(self.acknowledged)
            wait_for(lambda: len(self.acknowledged) > so_far, "the application still writes", 60)

    def _write(self) -> None:
        key = f"key:{next(self._numbers)}"
        with suppress(redis.RedisError, RedisClusterException):
            self.connection.set(key, key)
            self.acknowledged.append(key)


def assert_upgraded(operator: Operator, hosts: list[LabHost], application: Application, replicas: int) -> None:
    assert {host.exec("cat /etc/debian_version").stdout[:3] for host in hosts} == {"13."}
    assert operator.versions("master") == {"8.0"}
    assert operator.versions("slave") == {"8.0"}
    assert [host.exec("systemctl --failed --no-legend").stdout for host in hosts] == [""] * 3
    keys = []
    for server in operator.servers:
        if server.role()[0] == "master":
            await_replication(server, replicas)
            keys += server.keys()
    print(f"{len(application.acknowledged)} acknowledged writes, {len(keys)} keys")
    assert set(application.acknowledged) - set(keys) == set()
    assert sum(server.dbsize() for server in operator.servers) == (1 + replicas) * len(keys)
    assert "nothing was changed" in operator.does("shardwright deploy prod")


def test_a_cluster_follows_the_page(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    operator = Operator(tmp_path, hosts, "shards: 3\nreplicas: 1", instances=2)
    application = Application(redis.RedisCluster(startup_nodes=[ClusterNode(h.address, 6379) for h in hosts], **LOGIN))

    with application.writing():
        operator.follows("Prepare")
        assert "[versions-mixed]" in operator.follows("Upgrade the first host")
        assert operator.versions("master") == {"7.0"}
        assert "[versions-mixed]" in operator.does("shardwright plan prod")
        followed = operator.servers[-1].info("replication")
        (number,) = [n for n, host in enumerate(hosts, 1) if host.address == followed["master_host"]]
        drill = f"shardwright drill prod --confirm-drill trial --drill-target cache-{number}:{followed['master_port']}"
        assert "ERROR [engine-older]" in operator.types(drill).out
        operator.follows("Upgrade the other hosts")
        assert "[versions-mixed]" not in operator.follows("Finish")

    assert_upgraded(operator, hosts, application, replicas=1)


def test_sentinels_follow_the_page_on_a_bad_day(lab: Lab, tmp_path: Path) -> None:
    hosts = first, second, third = lab.fresh(3)
    operator = Operator(tmp_path, hosts, SENTINELS, instances=1)
    sentinels = Sentinel([(host.address, 26379) for host in hosts], sentinel_kwargs=LOGIN, **LOGIN)
    application = Application(sentinels.master_for("cache"))
    primary, _, newer = operator.servers

    with application.writing():
        operator.follows("Prepare")
        operator.follows("Upgrade the first host")
        assert "ERROR [engine-older]" in operator.types("shardwright drill prod --confirm-drill trial").out
        # Both replicas will have all writes, so the Sentinels could elect either.
        newer.config_set("replica-priority", 50)
        for host in (second, third):
            wait_for(lambda host=host: 50 in priorities(host), "the Sentinels prefer the newer server", 60)

    await_replication(primary, 2)  # any crash loses the writes that no replica has yet
    lab.stop(first)
    with application.writing():
        wait_for(lambda: newer.role()[0] == "master", "the newer server is elected", 120)
        newer.config_set("replica-priority", 100)
        lab.start(first)
        wait_for(lambda: "Can't handle RDB format" in first.exec("journalctl -b").stdout, "a full sync fails", 120)
        status = operator.types("shardwright status prod")
        assert status.code == 1
        (command,) = blocks(section(PAGE, "If a newer server becomes the primary"), "sh")
        hint = advised("engine-older", status.out, "shardwright reboot")
        assert hint.replace("'COMMAND'", '"$(cat upgrade.sh)"') == command.strip()

        first.exec("apt-mark hold redis-server")
        assert "apt-mark unhold NAME" in operator.types(command).out
        # The script does not see a pin.
        first.exec("apt-mark unhold redis-server")
        first.exec(
            "cat >/etc/apt/preferences.d/redis", stdin="Package: redis-*\nPin: version 5:7.0*\nPin-Priority: 1001\n"
        )
        assert "ERROR [engine-older] cache-1 has redis 7.0" in operator.types(command).out
        first.exec("rm /etc/apt/preferences.d/redis")
        operator.follows("If a newer server becomes the primary")

        operator.follows("Upgrade the other hosts")  # for cache-1, that is the second time
        operator.follows("Finish")

    assert_upgraded(operator, hosts, application, replicas=2)
    last = application.acknowledged[-1]
    assert [client(host.address, 16379).get(last) for host in hosts] == [last] * 3  # through haproxy


def priorities(host: LabHost) -> list[int]:
    """Those of the replicas, as the Sentinel of this host knows them."""
    return [replica["slave-priority"] for replica in client(host.address, 26379).sentinel_slaves("cache")]
