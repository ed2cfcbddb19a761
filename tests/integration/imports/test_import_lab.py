"""`shardwright import` into real hosts with Sentinels and TLS, reached through ssh. Judged by redis-py."""

from __future__ import annotations

from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import release_or_skip
from tests.kit.imports.importing import contents, fill, old_server, saved
from tests.kit.lab import Lab
from tests.kit.projects.environments import CANARY, Environment

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

SPEC = """\
name: trial
engine: bundled
mode: sentinel
transport: ssh
tls: true
ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
hosts:
"""


def test_a_file_of_redis_8_reaches_each_host(lab: Lab, tmp_path: Path) -> None:
    hosts, program = lab.fresh(3), release_or_skip("redis", "8.8")
    rows = "".join(f"  - {{name: {host.name}, address: {host.address}}}\n" for host in hosts)
    made = Environment(tmp_path / "trial", SPEC.format(host=hosts[0]) + rows)
    done = made.shardwright("deploy", ".", timeout=900)
    assert done.code == 0, done
    with old_server(tmp_path, program) as old:
        fill(old, large=20 << 20)
        wanted, file = contents([old]), saved(old, tmp_path / "dump.rdb")

    done = made.shardwright("import", ".", "--from", str(file), "--server", str(program))
    assert (done.code, "imported and compared" in done.out) == (0, True), done
    tls = {"ssl": True, "ssl_ca_certs": str(made.directory / "tls/ca.crt")}
    for host in hosts:
        server = redis.Redis(host.address, password=CANARY, socket_timeout=120, protocol=2, **tls)
        server.response_callbacks.clear()
        assert contents([server]) == wanted
    done = made.shardwright("verify", ".", "--deep")
    assert done.code == 0, done
