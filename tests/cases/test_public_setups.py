"""The set-ups of public projects load, and their servers get the lines that the projects depend on."""

from __future__ import annotations

import pytest
from click.testing import CliRunner
from tests.kit.projects.public_setups import DIRECTORY, NAMES

from shardwright.frontends.cli import main

LINES = {
    "commcare": ("bind 0.0.0.0", "logfile /opt/data/redis/redis.log", "syslog-ident redis_6379"),
    "debops": ("bind 127.0.0.1 ::1", "unixsocket /var/run/redis/redis-server.sock", "syslog-enabled yes"),
    "gitlab": ("bind 127.0.0.1", "unixsocket /var/opt/gitlab/redis/redis.socket", "unixsocketperm 777"),
    "kolla": ("bind 192.0.2.1", "logfile /var/log/kolla/valkey/valkey.log", "port 26379"),
    "miraheze": ("bind 0.0.0.0 -::", "syslog-ident redis-server", "appendonly no"),
    "nextcloud": ("unixsocket /var/run/redis/redis-server.sock", "unixsocketperm 777"),
    "pigsty": ("bind 0.0.0.0", "logfile /var/log/redis/redis-test-6381.log", "cluster-enabled yes"),
    "trellis": ("bind 127.0.0.1", "unixsocket /var/run/redis/redis.sock", "unixsocketperm 770"),
    "wikimedia": ("bind 0.0.0.0", "port 6378", "logfile /var/log/redis/tcp_6378.log"),
    "zulip": ("bind 127.0.0.1 -::1", "logfile /var/log/redis/redis-server.log"),
}


@pytest.mark.parametrize("name", sorted({*NAMES, *LINES}))
def test_it_loads_and_renders(name: str) -> None:
    done = CliRunner().invoke(main, ["render", str(DIRECTORY / f"{name}.yml")])
    assert done.exit_code == 0, done.output
    rendered = done.stdout.replace('"', "").splitlines()
    assert [line for line in LINES[name] if line not in rendered] == []
