"""The set-ups of public projects on real hosts. Debian's client libraries connect as each project's application does."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.kit.hosts.old_setups import install
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, Environment
from tests.kit.projects.public_setups import NAMES, host_count, on_lab_hosts

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1200)]

LIBRARIES = {
    "python3": (
        ("python3-redis",),
        "-c",
        "import json, sys, redis; host, password = json.load(sys.stdin); r = CONNECT; print(r.incr('visits'))",
    ),
    "php": (
        ("php-cli", "php-redis"),
        "-r",
        "[$host, $password] = json_decode(fgets(STDIN)); $r = new Redis(); CONNECT; echo $r->incr('visits');",
    ),
    "ruby": (("ruby", "ruby-redis"), "-e", "require 'redis'; puts CONNECT.incr('visits')"),
}
"""For each language: its packages, its flag for a program, and a program that counts a visit."""


@dataclass(frozen=True)
class Application:
    """How it connects; whether it runs beside the server; the server's log; a command that the project disables."""

    language: str
    connect: str
    is_beside: bool = False
    log: str = "/var/log/redis/redis-server.log"
    disabled: str = ""

    def visits(self, machine: LabHost, server: LabHost) -> str:
        _, flag, program = LIBRARIES[self.language]
        words = ["runuser", "-u", "www-data", "--", self.language, flag, program.replace("CONNECT", self.connect)]
        return machine.exec(words, stdin=json.dumps([server.address, CANARY])).stdout.strip()


APPLICATIONS = {
    "commcare": Application("python3", "redis.Redis(host, password=password)", log="/opt/data/redis/redis.log"),
    "debops": Application("python3", "redis.Redis('::1', password=password)", is_beside=True),
    "gitlab": Application(
        "ruby", "Redis.new(path: '/var/opt/gitlab/redis/redis.socket')", is_beside=True, log="", disabled="KEYS a"
    ),
    "kolla": Application(
        "python3",
        "redis.Sentinel([(host, 26379)]).master_for('kolla', username='default', password=password)",
        log="/var/log/kolla/valkey/valkey.log",
    ),
    "miraheze": Application("php", "$r->connect($host); $r->auth($password)"),
    "nextcloud": Application(
        "php",
        "$r->connect('/var/run/redis/redis-server.sock'); $r->auth($password)",
        is_beside=True,
        disabled="CONFIG GET dir",
    ),
    "pigsty": Application(
        "python3", "redis.RedisCluster(host, 6379, password=password)", log="/var/log/redis/redis-test-6381.log"
    ),
    "trellis": Application("php", "$r->connect('127.0.0.1')", is_beside=True, disabled="FLUSHALL"),
    "wikimedia": Application(
        "python3", "redis.Redis(host, 6378, password=password)", log="/var/log/redis/tcp_6378.log"
    ),
    "zulip": Application("python3", "redis.Redis('127.0.0.1', password=password)", is_beside=True),
}


@pytest.mark.parametrize("name", NAMES)
def test_it_deploys_and_serves_its_application(lab: Lab, tmp_path: Path, name: str) -> None:
    application, count = APPLICATIONS[name], host_count(name)
    hosts = lab.fresh(count if application.is_beside else count + 1)
    server, machine = hosts[0], hosts[-1]
    install(machine, "--no-install-recommends", *LIBRARIES[application.language][0])
    project = Environment(tmp_path, on_lab_hosts(name, hosts[:count]))

    done = project.run(timeout=600)
    assert done.code == 0, done
    assert application.visits(machine, server) == "1"
    if application.log:
        assert "eady to accept connections" in server.exec(["cat", application.log]).stdout
    if application.disabled:
        assert "NOPERM" in server.exec(["redis-cli", "-a", CANARY, *application.disabled.split()]).stdout
    if application.is_beside:
        assert "refused" in server.exec(["redis-cli", "-h", server.address, "PING"], check=False).stderr
