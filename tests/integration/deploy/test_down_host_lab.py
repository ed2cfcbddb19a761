"""With a host really off, one consent lets a run change the living members."""

from __future__ import annotations

import json
import ssl

import pytest
from tests.kit.hosts.down_host import CONSENT, KEYS, RETIRED, ThreeHosts
from tests.kit.projects.environments import CANARY, NEXT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

USERS = "users:\n  metrics: {role: exporter, password: {file: metrics.secret}}"
NEW_USER = "  web: {role: app, password: {file: web.secret}}"
WEB_PASSWORD = "the-password-of-the-web-servers-0123"
SCRIPT = """\
from pyinfra.operations import server
from shardwright.deploys import cluster

cluster(allow="{consent}")
server.shell("{command}")
"""


@pytest.mark.parametrize(
    ("mode", "front_end"),
    [
        ("cluster", "command"),
        pytest.param("cluster", "ansible", marks=pytest.mark.long),
        pytest.param("sentinel", "alone", marks=pytest.mark.long),
    ],
)
@pytest.mark.covers("`deploy` while a host is off")
def test_a_leaked_password_is_retired_while_a_primarys_host_is_off(lab, tmp_path, mode, front_end):
    site = ThreeHosts(tmp_path, lab, mode)
    site.deploy_with_keys()
    shards = len(site.primaries())
    site.switch_off(site.hosts[0])
    wait_for(lambda: site.has_primaries(shards), "the failover", 180)
    site.write(site.spec(RETIRED, "slowlog-max-len: 77"))

    plain = site.deploy(by=front_end)
    assert site.report()["run"]["exit_code"] == 3, plain
    assert not site.report()["run"]["changed"], plain
    assert CONSENT in plain.out + plain.err, plain

    allowed = site.deploy(CONSENT, by=front_end)
    assert allowed.code == 0, allowed
    site.password = NEXT
    assert set(site.ask("PING", of=site.members(), password=CANARY)) == {None}
    assert {value for _, value in site.ask("CONFIG", "GET", "slowlog-max-len")} == {"77"}
    assert site.known_members() == {6}
    assert site.key_count() == KEYS

    missing = ["h1:6379", "h1:6380" if mode == "cluster" else "h1:6379/sentinel"]
    assert f"partial: down and behind: {', '.join(missing)};" in allowed.out
    assert site.report()["verdict"] == "partial"
    assert site.report()["cluster"]["missing"] == missing
    status = json.loads(site.shardwright("status", "cluster.yml", "--json").out)
    assert status["cluster"]["missing"] == missing
    assert "members-down" in [finding["code"] for finding in status["findings"]]


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_users_certificates_and_restarts_reach_the_living_members(lab, tmp_path, mode):
    for file, password in (("web.secret", WEB_PASSWORD), ("metrics.secret", WEB_PASSWORD[::-1])):
        (tmp_path / file).touch(0o600)
        (tmp_path / file).write_text(password)
    proxies = "haproxy: true" if mode == "sentinel" else ""
    site = ThreeHosts(tmp_path, lab, mode, f"tls: true\n{proxies}\n{USERS}")
    for host in site.hosts if proxies else ():
        host.exec("systemctl mask haproxy; apt-get update -qq && apt-get install -y -qq haproxy")
    site.deploy_with_keys()
    site.switch_off(site.hosts[2])
    doors = site.members() + [(host.address, 16379) for host in site.living if mode == "sentinel"]

    def certificates():
        return {ssl.get_server_certificate(door, timeout=30) for door in doors}

    old_certificates = certificates()
    for file in (tmp_path / "tls").rglob("h[123].*"):
        file.unlink()
    changed = f"{NEW_USER}\n{RETIRED}"
    site.write(site.spec(changed))
    renewal = site.deploy(CONSENT, by="pyinfra")
    assert renewal.code == 0, renewal
    site.password = NEXT
    assert certificates().isdisjoint(old_certificates)
    assert set(site.ask("PING", of=doors, password=CANARY)) == {None}
    assert set(site.ask("PING", of=doors, username="web", password=WEB_PASSWORD)) == {True}

    site.write(site.spec(changed, "tcp-backlog: 400"))
    hazard = "restarts-without-replica" if mode == "cluster" else "pauses-writes"
    refused = site.deploy(CONSENT)
    assert refused.code == 4, refused
    assert hazard in refused.err
    restarted = site.deploy(CONSENT, hazard)
    assert restarted.code == 0, restarted
    assert {value for _, value in site.ask("CONFIG", "GET", "tcp-backlog")} == {"400"}
    assert site.key_count() == KEYS
    assert site.known_members() == {6}
    again = site.deploy(CONSENT)
    assert again.changed_nothing, again


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_the_consent_covers_neither_running_servers_nor_a_lost_majority(lab, tmp_path, mode):
    site = ThreeHosts(tmp_path, lab, mode)
    site.deploy_with_keys()
    site.write(site.spec(RETIRED))
    lab.faults.block_ssh(site.hosts[2])
    running = site.deploy(CONSENT)
    assert running.code == 3, running
    assert "as running" in running.err

    site.switch_off(site.hosts[2])
    site.switch_off(site.hosts[1])
    minority = site.deploy(CONSENT)
    assert minority.code == 3, minority
    assert f"{CONSENT} does not apply: 1 of 3" in minority.err
    assert set(site.ask("PING", of=site.members(), password=NEXT)) == {None}


@pytest.mark.long
def test_a_limit_a_preview_a_restart_and_the_users_own_operations(lab, tmp_path):
    site = ThreeHosts(tmp_path, lab, "sentinel")
    site.deploy_with_keys()
    site.switch_off(site.hosts[2])
    site.write(site.spec(RETIRED))
    limit, allow = ("--limit", "h1", "--limit", "h2"), ("--allow", CONSENT)

    plain = site.shardwright("deploy", "cluster.yml", *limit)
    assert plain.code == 3, plain
    assert "nothing was changed" in plain.err
    assert CONSENT in plain.err
    preview = site.shardwright("deploy", "cluster.yml", "--dry", *allow)
    assert preview.code == 0, preview
    assert "down and behind, and not in this plan: h3:6379" in preview.out
    site.hosts[1].exec(["systemctl", "stop", "shardwright-trial@6379", "shardwright-trial-sentinel@26379"])
    limited = site.shardwright("deploy", "cluster.yml", *limit, *allow)
    assert limited.code == 0, limited
    assert set(site.ask("PING", of=site.members())) == {None}

    site.password = NEXT
    restart = site.shardwright("restart", "cluster.yml", "h2:6379/sentinel", *allow)
    assert restart.code == 0, restart
    assert site.known_members() == {6}
    site.write(site.spec(RETIRED, "slowlog-max-len: 77"))
    in_parts = site.play("--limit", "!h3", "--tags", "host,cluster", "-e", f"shardwright_allow={CONSENT}")
    assert in_parts.code == 0, in_parts
    assert {value for _, value in site.ask("CONFIG", "GET", "slowlog-max-len")} == {"77"}

    for command, code in (("touch /tmp/later", 0), ("test $(hostname) = h1", 1)):
        (tmp_path / "own.py").write_text(SCRIPT.format(consent=CONSENT, command=command))
        own = site.run(str(tmp_path / "own"))
        assert own.code == code, own
    assert site.hosts[1].exec(["ls", "/tmp/later"]).stdout.strip() == "/tmp/later"


@pytest.mark.long
def test_a_primary_whose_only_replica_is_down_restarts_with_consent(lab, tmp_path):
    site = ThreeHosts(tmp_path, lab, "sentinel", "replicas: 1")
    third = f"{site.hosts[2].address}, "

    def write(settings):
        site.write(site.spec(settings=settings).replace(f"{third}ports: [6379]", f"{third}instances: 0"))

    write("")
    first = site.deploy()
    assert first.code == 0, first
    site.switch_off(site.hosts[1])
    primary = site.servers()[:1]
    site.ask("SET", "greeting", "hello", of=primary)
    write("tcp-backlog: 400")
    refused = site.deploy(CONSENT)
    assert refused.code == 4, refused
    restarted = site.deploy(CONSENT, "restarts-without-replica")
    assert restarted.code == 0, restarted
    assert site.ask("CONFIG", "GET", "tcp-backlog", of=primary) == [["tcp-backlog", "400"]]
    assert site.ask("GET", "greeting", of=primary) == ["hello"]


@pytest.mark.long
def test_an_upgrade_goes_ahead_and_the_host_gets_it_when_it_is_back(lab, tmp_path):
    site = ThreeHosts(tmp_path, lab, "cluster")
    site.write(site.spec().replace("bundled", '{product: valkey, version: "8.0", suite: bookworm-backports}'))
    site.deploy_with_keys()
    site.switch_off(site.hosts[2])
    site.write(site.spec())
    upgrade = site.deploy(CONSENT, "restarts-without-replica")
    assert upgrade.code == 0, upgrade
    assert {info["valkey_version"][:2] for info in site.ask("INFO")} == {"9."}

    lab.start(site.hosts[2])
    site.living = [*site.hosts]
    whole = site.deploy(CONSENT)
    assert site.report()["verdict"] == "proved", whole
    assert {info["valkey_version"][:2] for info in site.ask("INFO")} == {"9."}
    assert sum(site.ask("DBSIZE")) == 2 * KEYS
