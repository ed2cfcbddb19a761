"""A cluster with TLS on this machine, deployed as a user deploys it; judged by openssl, valkey-cli and redis-py."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
import redis
from tests.kit.loopback.servers import bundled_binary
from tests.kit.monitoring.metrics import EXPORTER, alert_metrics, scrape
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.certificates import ONLY_TLS_1_3, Authority, openssl
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import Local, claimed, read_until
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.model.certificates import Leaf
from shardwright.model.secret import Secret
from shardwright.server.certificates import LEAF_DAYS, current_time, new_leaf

pytestmark = pytest.mark.engine
CLI = bundled_binary().with_name("valkey-cli")


@pytest.fixture
def local(tmp_path: Path) -> Iterator[Local]:
    with claimed(tmp_path) as made:
        yield made


def s_client(local: Local, port: int) -> str:
    """What openssl tells of a new connection without a certificate, which the server ends.

    The bus gets no command. It resets the connection after its alert, and if a write fails, openssl never reads that.
    """
    trust = ["-CAfile", "tls/ca.crt", "-verify_ip", "127.0.0.1", "-connect", f"127.0.0.1:{port}"]
    done = subprocess.run(
        ["openssl", "s_client", "-ign_eof", *trust],
        input="PING\r\nQUIT\r\n" if port in local.ports else "",
        capture_output=True,
        text=True,
        timeout=20,
        cwd=local.directory,
    )
    return done.stdout + done.stderr


def fingerprint(pem: str) -> str:
    return openssl("x509", "-noout", "-fingerprint", "-sha256", text=pem)


def cli(local: Local, port: int, *words: str, password: bool = True) -> str:
    """What valkey-cli says."""
    done = subprocess.run(
        [CLI, "-p", str(port), *words],
        capture_output=True,
        text=True,
        timeout=20,
        cwd=local.directory,
        env={"REDISCLI_AUTH": CANARY} if password else {},
    )
    return done.stdout + done.stderr


def cluster(local: Local) -> redis.RedisCluster:
    """A client that checks the servers' certificates, by a URL that `connect` printed."""
    url = local.shardwright("connect", ".", "--password").out.splitlines()[0]
    assert url.startswith("rediss://")
    return redis.RedisCluster.from_url(url, ssl_ca_certs=str(local.directory / "tls/ca.crt"), decode_responses=True)


@pytest.mark.covers("TLS")
def test_everything_is_encrypted_and_certificates_are_renewed_under_open_connections(local: Local) -> None:
    local.write(local.spec("tls: true"))
    first = local.run("cluster", "-vvv", "--diff")
    assert first.proved, first
    assert (
        f"[tls-new-ca] tls: a new CA was made for this cluster; its key is only in {local.directory}/tls/ca.key"
        in first.out
    )
    assert "PRIVATE KEY" not in first.out + first.err
    for port in local.ports:
        assert "Verify return code: 0 (ok)" in s_client(local, port)
        assert "certificate required" in s_client(local, port + 10), "the bus is only for members"
        assert "PONG" in cli(local, port, "--tls", "--cacert", "tls/ca.crt", "PING")
        assert "PONG" not in cli(local, port, "PING")
    config = local.base / f"config/{local.name}"
    assert [path.name for path in config.iterdir() if path.stat().st_mode & 0o077 and "KEY" in path.read_text()] == []
    assert local.run().changed_nothing

    before, pids = fingerprint(s_client(local, local.ports[0])), local.pids()
    with cluster(local) as client:
        client.set("kept", "yes")
        held = client.get_redis_connection(client.get_node_from_key("kept"))
        number = held.client_id()
        (local.directory / "tls/here.pem").unlink()
        told = local.shardwright("verify", ".")
        assert "tls-not-loaded" in told.out, told
        with local.start() as interrupted:
            read_until(interrupted, "load the certificate on one server: done")
            interrupted.kill()
        renewed = local.run()
        assert renewed.proved, renewed
        assert held.client_id() == number
    wanted = fingerprint((local.directory / "tls/here.pem").read_text())
    assert wanted != before
    assert {fingerprint(s_client(local, place)) for port in local.ports for place in (port, port + 10)} == {wanted}
    assert local.pids() == pids


@pytest.mark.long
def test_after_a_crash_a_server_asks_its_replica_over_tls(local: Local) -> None:
    """Also where servers demand a certificate of every client."""
    users = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}"
    exporter = f"{users}\nexporter: {{port_offset: 20000}}" if EXPORTER.exists() else ""
    local.write(local.spec(f'tls: {{auth_clients: "yes"}}\npersistence: {{aof: false, save: ["3600 1"]}}\n{exporter}'))
    result = local.run()
    assert result.proved, result
    own = ("--cert", "tls/client.pem", "--key", "tls/client.pem")
    assert "PONG" not in cli(local, local.ports[0], "--tls", "--cacert", "tls/ca.crt", "PING")
    assert "PONG" in cli(local, local.ports[0], "--tls", "--cacert", "tls/ca.crt", *own, "PING")

    for port in local.ports if exporter else ():
        told = cli(local, port, "--tls", "--cacert", "tls/ca.crt", *own, "CLUSTER", "INFO")
        said, page = dict(line.split(":") for line in told.split()), scrape(port + 20_000)
        assert page["redis_cluster_slots_ok"] == int(said["cluster_slots_ok"]) == 16_384
        assert page["redis_cluster_known_nodes"] == int(said["cluster_known_nodes"]) == 6
        assert {name for name in alert_metrics() - page.keys() if name.startswith("redis_cluster_")} == set()

    assert local.shardwright("cli", ".", "here:" + str(local.ports[0]), "SET", "{06S}", "kept").code == 0
    pid = int(local.pids()[0])
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: not Path(f"/proc/{pid}").exists())
    service = local.base / f"prefix/{local.name}/shardwright-service"
    started = subprocess.run(
        [service, "start", str(local.ports[0])], capture_output=True, text=True, timeout=60, check=True
    )
    assert "has taken over: this server starts as its replica" in started.stderr
    assert local.shardwright("cli", ".", "here:" + str(local.ports[1]), "GET", "{06S}").out.strip().endswith("kept")


@pytest.mark.long
def test_a_running_cluster_refuses_another_ca_or_none_and_a_stopped_one_takes_it(local: Local) -> None:
    ca = Authority(local.directory)
    ca.leaf("here", "127.0.0.1")
    given = 'tls: {ca: ca.crt, cert: "{host}.crt", key: "{host}.key"}'
    local.write(local.spec(given))
    result = local.run()
    assert result.proved, result

    files = {path: path.read_bytes() for path in (local.base / "config").rglob("*") if path.is_file()}
    for more, code in (("", "tls-changed"), ("tls: true", "tls-other-ca")):
        local.write(local.spec(more))
        refused = local.run()
        assert refused.code == 4, refused
        assert f"[{code}]" in refused.err
    ca.leaf("here", "127.0.0.2")
    local.write(local.spec(given))
    refused = local.run()
    assert refused.code == 2, refused
    assert "[tls-name-mismatch]" in refused.err
    assert files == {path: path.read_bytes() for path in (local.base / "config").rglob("*") if path.is_file()}
    assert "PONG" in cli(local, local.ports[0], "--tls", "--cacert", "ca.crt", "PING")

    assert "OK" in cli(local, local.ports[0], "--tls", "--cacert", "ca.crt", "-c", "SET", "kept", "yes")
    ca.leaf("here", "127.0.0.1")
    for more, trust in (("tls: true", ("--tls", "--cacert", "tls/ca.crt")), ("", ())):
        shutil.rmtree(local.directory / "tls", ignore_errors=True)  # also with a CA that is lost
        removed = local.run("remove", "--data", "allow=stops-servers")
        assert removed.code == 0, removed
        local.write(local.spec(more))
        again = local.run()
        assert again.proved, again
        assert "yes" in cli(local, local.ports[0], *trust, "-c", "GET", "kept")


@pytest.mark.long
def test_ansible_deploys_users_with_tls_and_certificates_log_them_in(local: Local) -> None:
    """The CA's key is encrypted. An option that the servers do not know is refused before it is in their files."""
    for name in ("shop", "ca"):
        (local.directory / f"{name}.secret").touch(0o600)
        (local.directory / f"{name}.secret").write_text(f"the password of the {name}")

    def spec(option: str = "") -> str:
        users = "users: {shop: {role: app, password: {file: shop.secret}, rules: [+acl|whoami]}}"
        return local.spec(f"{users}\ntls: {{ca_key: vault.key, ca_password: {{file: ca.secret}}, {option}}}")

    def logged_in_as() -> set[str]:
        mine = ("--tls", "--cacert", "tls/ca.crt", "--cert", "tls/user_shop.pem", "--key", "tls/user_shop.pem")
        return {cli(local, port, *mine, "ACL", "WHOAMI", password=False).split()[0] for port in local.ports}

    played = Played(local.directory, spec("certificate_users: true")).play("--diff", "-vv")
    assert played.code == 0, played
    assert not [words for words in ("PRIVATE KEY", "the password of the shop") if words in played.out + played.err]
    assert "BEGIN ENCRYPTED PRIVATE KEY" in (local.directory / "vault.key").read_text()
    assert logged_in_as() == {"shop"}
    assert local.run().changed_nothing
    pids, file = local.pids(), local.config(local.ports[0])

    local.write(spec("peer_name: members.example"))
    refused = local.run()
    assert (refused.code, local.config(local.ports[0])) == (4, file), refused
    assert "[tls-unsupported] tls in cluster.yml needs tls-expected-peer-name" in refused.err

    for option, user in (("", "NOAUTH"), ("certificate_users: true", "shop")):
        local.write(spec(option))
        result = local.run()
        assert result.proved, result
        assert (logged_in_as(), local.pids()) == ({user}, pids)


@pytest.mark.long
def test_ansible_deletes_the_key_after_it_has_switched_tls_off(local: Local) -> None:
    local.write(local.spec("tls: {port_offset: 6, plain: true}").replace("bus_offset: 10", "bus_offset: 12"))
    assert (first := local.run()).proved, first
    assert [*local.base.rglob("*.pem")]
    played = Played(local.directory, local.spec().replace("bus_offset: 10", "bus_offset: 12"))
    assert (off := played.play()).code == 0, off
    assert [*local.base.rglob("*.pem"), *local.base.rglob("*.crt")] == []
    assert {cli(local, port, "CONFIG", "GET", "tls-port").split()[1] for port in local.ports} == {"0"}
    assert (again := played.play()).changed_nothing, again


@pytest.mark.long
def test_a_new_ca_replaces_the_old_one_under_a_client(local: Local) -> None:
    """After it, the old one is worth nothing."""
    tls = local.directory / "tls"
    local.write(local.spec("tls: true"))
    result = local.run()
    assert result.proved, result
    pids, old = local.pids(), shutil.copy(tls / "client.pem", local.directory / "old.pem")

    (tls / "ca.crt").rename(tls / "previous.crt")
    (tls / "ca.key").unlink()
    result = local.run()
    assert result.proved, result
    with writing(local.ports[0], CANARY, ca=tls / "both.crt") as told:
        for path in tls.glob("*.pem"):
            path.unlink()
        both = local.run()
        (tls / "previous.crt").unlink()
        alone = local.run()
    assert both.proved, both
    assert alone.proved, alone
    assert told.failed == told.misread == []
    assert told.acknowledged
    assert local.run().changed_nothing
    assert local.pids() == pids
    for port in local.ports:
        assert "Verify return code: 0 (ok)" in s_client(local, port)
        trust = ("--tls", "--cacert", "tls/ca.crt")
        assert "PONG" in cli(local, port, *trust, "PING")
        assert "PONG" not in cli(local, port, *trust, "--cert", str(old), "--key", str(old), "PING")


@pytest.mark.long
def test_expired_certificates_are_named_and_a_deploy_replaces_them(local: Local) -> None:
    """Replicas have lost their primaries, as no server accepts another one any more."""
    local.write(local.spec("tls: true"))
    result = local.run()
    assert result.proved, result
    ca = Leaf((local.directory / "tls/ca.crt").read_text(), Secret((local.directory / "tls/ca.key").read_text()))
    ends = current_time() + timedelta(seconds=8)
    pem = local.base / f"config/{local.name}/server.pem"
    pem.write_text(new_leaf(ca, ("127.0.0.1",), ends - timedelta(days=LEAF_DAYS)).pem)
    trust = ("--tls", "--cacert", "tls/ca.crt")
    for port in local.ports:
        assert "OK" in cli(local, port, *trust, "CONFIG", "SET", "tls-cert-file", str(pem), "tls-key-file", str(pem))
    wait_for(lambda: current_time() > ends)
    for port in local.ports:
        cli(local, port, *trust, "--insecure", "CLIENT", "KILL", "TYPE", "replica")

    told = local.shardwright("verify", ".")
    assert told.code == 1, told
    assert "[tls-expired]" in told.out
    assert "[replica-link-down]" in told.out
    renewed = local.run()
    assert renewed.proved, renewed
    assert "Verify return code: 0 (ok)" in s_client(local, local.ports[0])


@pytest.mark.long
@pytest.mark.parametrize("limited_by", ["servers", "host"])
def test_a_cluster_forms_and_grows_with_only_tls_1_3(local: Local, limited_by: str, monkeypatch) -> None:
    spec = local.spec("tls: true").replace("replicas: 1", "replicas: 0")
    if limited_by == "servers":
        spec += "settings: {tls-protocols: TLSv1.3}\n"
    else:
        (local.directory / "openssl.cnf").write_text(ONLY_TLS_1_3)
        variables = local.environ() | {"OPENSSL_CONF": str(local.directory / "openssl.cnf")}
        monkeypatch.setattr(local, "environ", lambda: variables)
    for shards in (3, 4):
        local.write(spec.replace("shards: 3", f"shards: {shards}"))
        result = local.shardwright("deploy", ".")
        assert result.code == 0, result
        info = cli(local, local.ports[0], "--tls", "--cacert", "tls/ca.crt", "CLUSTER", "INFO")
        assert f"cluster_size:{shards}" in info
