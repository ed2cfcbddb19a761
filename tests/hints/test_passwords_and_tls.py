"""Hints on passwords, exporters and TLS are typed as they are printed. redis-py and openssl judge the result."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.backups.killed_backup import listener
from tests.kit.hints.advice import advised
from tests.kit.hints.typed_lines import prints, succeeds
from tests.kit.monitoring.metrics import EXPORTER, scrape
from tests.kit.projects.certificates import Authority, openssl, served_certificate
from tests.kit.projects.environments import CANARY, NEXT, client, logs_in
from tests.kit.projects.local_cluster import Local, claimed

pytestmark = [pytest.mark.engine, pytest.mark.long]
DEPLOY, VERIFY = "shardwright deploy .", "shardwright verify ."
OWN = 'ca: ca.crt, cert: "{host}.crt", key: "{host}.key"'


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


def deploy(local: Local, more: str = "") -> None:
    local.write(local.spec(more))
    succeeds(DEPLOY, local)


def encrypted(local: Local, offset: int = 0, ca: str = "ca.crt") -> redis.Redis:
    trust = str(local.directory / ca)
    port = local.ports[0] + offset
    return redis.Redis("127.0.0.1", port, password=CANARY, ssl=True, ssl_ca_certs=trust, decode_responses=True)


def test_a_password_that_is_not_in_the_files(local: Local) -> None:
    deploy(local)
    both = "{env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
    local.write(local.spec().replace("{env: SHARDWRIGHT_PASSWORD}", both))
    succeeds(advised("password-files", succeeds("shardwright apply .", local), "shardwright"), local)
    local.end()
    service = local.base / f"prefix/{local.name}/shardwright-service"
    subprocess.run([service, "start", str(local.ports[0])], check=True)
    assert logs_in("127.0.0.1", local.ports[0], NEXT)


def test_a_user_without_a_right(local: Local) -> None:
    deploy(local)
    servers = [client("127.0.0.1", port) for port in local.ports]
    for server in servers:
        server.execute_command("ACL", "SETUSER", "default", "-cluster|myid")
    grant = advised("user-lacks-rights", prints(VERIFY, local), "ACL")
    assert advised("nodes-silent", prints("shardwright apply .", local), "ACL") == grant
    for server in servers:
        server.execute_command(*grant.split())
    succeeds(VERIFY, local)


def test_a_user_of_the_file_without_a_right(local: Local) -> None:
    deploy(local, "users: {root: {role: operator, password: {env: NEXT_PASSWORD}}}")
    servers = [redis.Redis("127.0.0.1", port, username="root", password=NEXT) for port in local.ports]
    for server in servers:
        server.execute_command("ACL", "SETUSER", "root", "-cluster|myid")
    succeeds(advised("user-lacks-rights", prints(VERIFY, local), "shardwright"), local)
    assert all(server.execute_command("CLUSTER", "MYID") for server in servers)


@pytest.mark.skipif(not EXPORTER.exists(), reason="prometheus-redis-exporter is not installed")
def test_an_exporter_that_does_not_run(local: Local) -> None:
    deploy(local, "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}\nexporter: {port_offset: 20000}")
    port = local.ports[0] + 20_000
    os.kill(listener(f":{port}"), signal.SIGKILL)
    succeeds(advised("sidecar-stopped", prints(VERIFY, local), "shardwright"), local)
    assert scrape(port)["redis_up"] == 1


def test_the_way_to_tls_past_a_server_that_refuses(local: Local) -> None:
    Authority(local.directory).leaf("here", "127.0.0.1")
    deploy(local)
    wanted = f"tls: {{port_offset: 20000, {OWN}}}"
    local.write(local.spec(wanted))
    printed = prints(DEPLOY, local)
    between = re.findall(r"write  (tls: \{.*?)\}  with any other fields", printed)[0]
    local.write(local.spec(f"{between}, {OWN}}}"))

    with client("127.0.0.1", local.ports[-1]) as odd:
        odd.config_set("tls-dh-params-file", "/missing.pem")
        again = advised("tls-not-changed", prints(DEPLOY, local), "shardwright")
        assert "/missing.pem" in next((local.base / "log").rglob(f"{local.ports[-1]}*.log")).read_text()
        odd.config_set("tls-dh-params-file", "")
    succeeds(again, local)
    assert logs_in("127.0.0.1", local.ports[0], CANARY)
    deploy(local, wanted)
    assert encrypted(local, 20_000).config_get("port") == {"port": "0"}


def test_certificates_and_settings_of_tls(local: Local) -> None:
    ca, port = Authority(local.directory), local.ports[0]
    ca.leaf("here", "127.0.0.1", days=20)
    deploy(local, f"tls: {{{OWN}}}")

    renew = advised("tls-expires-soon", prints(VERIFY, local), "shardwright")
    cert, _ = ca.leaf("here", "127.0.0.1")
    assert advised("tls-not-loaded", prints(VERIFY, local), "shardwright") == renew
    assert "[tls-" not in succeeds(renew, local).replace("[tls-served]", "")
    assert served_certificate(port, ca.cert) == openssl("x509", "-in", cert)

    encrypted(local).config_set("tls-auth-clients", "no")
    succeeds(advised("tls-settings", prints(VERIFY, local), "shardwright"), local)
    assert encrypted(local).config_get("tls-auth-clients") == {"tls-auth-clients": "optional"}


def test_another_ca_and_no_tls(local: Local) -> None:
    Authority(local.directory).leaf("here", "127.0.0.1")
    deploy(local, f"tls: {{{OWN}}}")
    assert "OK" in succeeds(f"shardwright cli . here:{local.ports[0]} SET {{06S}} kept", local)

    local.write(local.spec("tls: true"))
    printed = prints(DEPLOY, local)
    assert "# Change the CA" in succeeds(
        advised("tls-other-ca", printed, "shardwright explain").partition(":")[0], local
    )
    succeeds(advised("tls-other-ca", printed, "shardwright remove"), local)
    succeeds(DEPLOY, local)
    assert encrypted(local, ca="tls/ca.crt").ping()

    local.write(local.spec())
    succeeds(advised("tls-changed", prints(DEPLOY, local), "shardwright"), local)
    succeeds(DEPLOY, local)
    assert redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY).get("{06S}") == b"kept"
