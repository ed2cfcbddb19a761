"""Real exporters and proxies beside servers whose `cluster.yml` has a password, and no users."""

from __future__ import annotations

import os
import re
import shutil
import subprocess

import pytest
import redis
from tests.kit.monitoring.metrics import EXPORTER, scrape
from tests.kit.monitoring.sidecar_login import SIDECAR, password_in
from tests.kit.ports import block
from tests.kit.projects.edits import DEPLOY, Edited, reasons
from tests.kit.projects.environments import CANARY, NEXT, logs_in
from tests.kit.projects.local_cluster import STANDALONE, claimed
from tests.kit.projects.ways_back import HERE, document, env
from tests.kit.waiting import wait_for

from shardwright.platforms.hosts.control import member_logins

CLI = shutil.which("valkey-cli") or shutil.which("redis-cli")
pytestmark = [
    pytest.mark.engine,
    pytest.mark.timeout(900),
    pytest.mark.skipif(
        not (EXPORTER.exists() and shutil.which("haproxy") and CLI), reason="no exporter, haproxy or CLI"
    ),
]
PASSWORD = "password: {env: SHARDWRIGHT_PASSWORD}"
CHANGING = "password: {env: NEXT_PASSWORD}, previous: {env: SHARDWRIGHT_PASSWORD}"
CHANGED = "password: {env: NEXT_PASSWORD}, retired: {env: SHARDWRIGHT_PASSWORD}"
OWN_USER = "users: {metrics: {role: exporter, password: {env: NEXT_PASSWORD}}}\n"
EXPORTERS, PROXIES, SENTINELS = 5, 10, 20_000
FORBIDDEN = (
    "GET a",
    "SET a 1",
    "SCAN 0",
    "CONFIG GET requirepass",
    "ACL LIST",
    "CLIENT TRACKING on BCAST",
    "PUBLISH a b",
)


@pytest.fixture
def local(tmp_path):
    with claimed(tmp_path) as local:
        yield local


def standalone(local):
    return STANDALONE.format(name=local.name, port=local.ports[0]) + f"exporter: {{port_offset: {EXPORTERS}}}\n"


def sentinels(local):
    spec = standalone(local).replace("standalone", "sentinel\nspread: none")
    return spec.replace(str(local.ports[:1]), str(local.ports[:3])) + f"haproxy: {{port_offset: {PROXIES}}}\n"


def run(local, spec, *words, code=0):
    local.write(spec)
    result = local.shardwright(*words, ".")
    assert result.code == code, result
    return result.out + result.err


def cli(port, password, command):
    words = [CLI, "-p", str(port), "--user", SIDECAR, *command.split()]
    done = subprocess.run(
        words, env=os.environ | {"REDISCLI_AUTH": password}, capture_output=True, text=True, check=False
    )
    return done.stdout + done.stderr


def pids(local):
    return {path.relative_to(local.base): path.read_text() for path in local.base.glob("run/*/*/*.pid")}


def assert_scraped(*ports):
    for port in ports:
        wait_for(lambda port=port: is_up(port))


def is_up(port):
    try:
        return scrape(port)["redis_up"] == 1
    except OSError:
        return False


def assert_routed(ports, password):
    for port in ports:
        with redis.Redis(port=port + PROXIES, password=password) as client:
            assert client.set("through", port)


@pytest.mark.long
def test_sidecars_work_may_only_watch_and_outlast_a_new_password(local):
    spec, ports = sentinels(local), local.ports[:3]
    exporters = [port + EXPORTERS + distance for port in ports for distance in (0, SENTINELS)]
    output = run(local, spec, "deploy")
    secret = password_in(local.config(exporters[0]))
    assert_scraped(*exporters)
    assert_routed(ports, CANARY)
    assert secret not in output
    assert secret not in local.config(ports[0])

    with redis.Redis(port=ports[0], password=CANARY) as admin:
        denied = {entry["object"] for entry in admin.acl_log() if entry["username"] == SIDECAR}
    assert denied <= {"slowlog|get", "slowlog|len"}
    assert "redis_version" in cli(ports[0], secret, "INFO server")
    for command in FORBIDDEN:
        assert "NOPERM" in cli(ports[0], secret, command), command
    assert "127.0.0.1" in cli(ports[0] + SENTINELS, secret, f"SENTINEL GET-MASTER-ADDR-BY-NAME {local.name}")
    for command in (f"SENTINEL FAILOVER {local.name}", f"SENTINEL SET {local.name} quorum 1", "ACL LIST"):
        assert "NOPERM" in cli(ports[0] + SENTINELS, secret, command), command

    before = pids(local)
    assert "nothing was changed" in run(local, spec, "deploy")
    run(local, spec.replace(PASSWORD, CHANGING), "apply")  # it reads no file
    run(local, spec.replace(PASSWORD, CHANGED), "deploy")
    assert pids(local) == before
    assert not logs_in("127.0.0.1", ports[0], CANARY)
    assert_scraped(*exporters)
    assert_routed(ports, NEXT)
    run(local, spec.replace(PASSWORD, "password: {env: NEXT_PASSWORD}"), "drift")


@pytest.mark.long
def test_the_password_outlasts_a_reverted_change_of_the_password(local):
    spec, ports = sentinels(local), local.ports[:3]
    spec = spec.replace(f"exporter: {{port_offset: {EXPORTERS}}}\n", "")
    run(local, spec, "deploy")
    script = local.config(ports[0] + PROXIES)
    secret = bytes.fromhex(re.search(r"send-binary (\w+)", script)[1]).split()[-1].decode()
    run(local, spec.replace(PASSWORD, CHANGING), "deploy")

    for verb in ("apply", "deploy"):
        assert secret not in run(local, spec, verb)
        assert local.config(ports[0] + PROXIES) == script
        for port in ports:
            assert logs_in("127.0.0.1", port, secret, SIDECAR), verb
            assert "redis_version" in cli(port + SENTINELS, secret, "INFO server"), verb
    assert_routed(ports, CANARY)


@pytest.mark.long
def test_a_host_that_misses_the_question_about_the_password_gets_no_new_one(tmp_path, monkeypatch):
    first = document(HERE, {"mode": "standalone", "hosts.0.instances": 1, "exporter": {"port_offset": EXPORTERS}})
    with block(20) as ports:
        edited = Edited(tmp_path, ports[0])
        try:
            edited.begin(first)
            (script,) = tmp_path.glob(f"base/config/*/{ports[0] + EXPORTERS}.conf")
            secret = password_in(script.read_text())
            edited.deploy(document(first, {"security.password": env("B"), "security.previous": env("A")}))
            with monkeypatch.context() as patch:
                patch.setattr(member_logins, "script_text", lambda _name: "exit 1")
                assert reasons(edited.attempt(first)) == {"password-untold"}
            edited.deploy(first, f"{DEPLOY} --allow locks-out-clients")
            assert password_in(script.read_text()) == secret
            assert_scraped(ports[0] + EXPORTERS)
        finally:
            edited.end()


@pytest.mark.long
def test_the_password_outlasts_a_config_rewrite_and_a_leak(local):
    spec, port = standalone(local), local.ports[0]
    run(local, spec, "deploy")
    secret = password_in(local.config(port + EXPORTERS))
    for fields, password in ((CHANGED, CANARY), ("password: {env: NEXT_PASSWORD}", NEXT)):
        with redis.Redis(port=port, password=password) as admin:
            admin.config_rewrite()
        run(local, spec.replace(PASSWORD, fields), "deploy")
        assert password_in(local.config(port + EXPORTERS)) == secret
        assert logs_in("127.0.0.1", port, secret, SIDECAR)


@pytest.mark.long
def test_proxies_route_while_a_user_is_declared_and_removed(local):
    spec, ports = sentinels(local), local.ports[:3]
    run(local, spec, "deploy")
    first = password_in(local.config(ports[0] + EXPORTERS))

    run(local, spec + OWN_USER, "apply")  # the sidecars keep their files
    assert logs_in("127.0.0.1", ports[0], first, SIDECAR)
    run(local, spec + OWN_USER, "deploy")
    assert password_in(local.config(ports[0] + EXPORTERS)) == NEXT
    assert not logs_in("127.0.0.1", ports[0], first, SIDECAR)
    assert_routed(ports, CANARY)

    run(local, spec, "deploy")
    assert password_in(local.config(ports[0] + EXPORTERS)) not in (first, NEXT)
    assert_scraped(ports[0] + EXPORTERS, ports[0] + EXPORTERS + SENTINELS)
    assert_routed(ports, CANARY)


@pytest.mark.long
def test_the_password_outlasts_a_crash_and_a_deleted_user(local):
    spec, port = standalone(local), local.ports[0]
    run(local, spec, "deploy")
    secret = password_in(local.config(port + EXPORTERS))
    local.end()
    run(local, spec, "deploy")
    assert logs_in("127.0.0.1", port, secret, SIDECAR)

    with redis.Redis(port=port, password=CANARY) as admin:
        admin.acl_deluser(SIDECAR)
    assert SIDECAR in run(local, spec, "verify", code=1)
    run(local, spec, "apply")  # a password that it invented would be of no use to the exporter
    with redis.Redis(port=port, password=CANARY, decode_responses=True) as admin:
        assert SIDECAR not in admin.acl_users()
    run(local, spec, "deploy")
    assert password_in(local.config(port + EXPORTERS)) == secret
    assert_scraped(port + EXPORTERS)


@pytest.mark.long
def test_a_cluster_gets_exporters_and_is_rebuilt_with_them(local):
    spec = local.spec(f"exporter: {{port_offset: {SENTINELS}}}")
    exporters = [port + SENTINELS for port in local.ports]
    run(local, local.spec(), "deploy")
    servers = local.pids()
    run(local, spec, "deploy")
    assert local.pids() == servers
    assert_scraped(*exporters)

    run(local, spec, "backup", "create", "--to", "sets")
    run(local, spec, "remove", "--delete-data", local.name)
    assert "user-" not in run(local, spec, "deploy", "--from-backup", "sets")
    assert_scraped(*exporters)
    assert "nothing was changed" in run(local, spec, "deploy")
