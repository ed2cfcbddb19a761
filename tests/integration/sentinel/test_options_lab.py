"""Open Sentinels, a share of memory and the proxies' timeout, added by Ansible and taken out again.

Only clients on other hosts meet a Sentinel's protected mode. One host has two servers, and so another limit.
"""

from __future__ import annotations

import socket
from pathlib import Path

import pytest
from redis.exceptions import NoPermissionError
from redis.sentinel import Sentinel
from tests.kit.hosts.lab_sentinels import Deployment, row
from tests.kit.lab import Lab
from tests.kit.projects.environments import CANARY, client, logs_in

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1200)]
CONSENT = ("-e", '{"shardwright_allow": ["disconnects-clients"]}')


def test_they_come_and_go_without_a_restart_of_a_server(lab: Lab, tmp_path: Path) -> None:
    one, two = lab.fresh(2)
    made = Deployment(tmp_path, [one, two], "redis")
    plain = (tmp_path / "cluster.yml").read_text().replace("spread: zone", "spread: none")
    plain = plain.replace(row(two), row(two, ", instances: 2")).replace("down_after: 3", "down_after: 20")
    made.write(plain)
    assert (result := made.run(timeout=500)).code == 0, result
    servers = [client(one.address, 6379), client(two.address, 6379), client(two.address, 6380)]
    runs = [server.info()["run_id"] for server in servers]

    edited = plain.replace("sentinel: {", "sentinel: {open: true, ").replace("haproxy: true", "haproxy: {timeout: 5}")
    made.write(edited + "settings: {maxmemory: 50%}\n")
    assert (result := made.play(*CONSENT, timeout=600)).code == 0, result
    total = servers[0].info()["total_system_memory"]
    limits = [server.info()["maxmemory"] for server in servers]
    assert limits == pytest.approx([total / 2, total / 4, total / 4], abs=1 << 20)
    for address in made.hosts:
        assert Sentinel([(address, 26379)]).master_for("cache", password=CANARY).set("greeting", "hello")
    with socket.create_connection((one.address, 16379), 60) as idle:
        idle.sendall(b"PING\r\n")
        assert idle.recv(100).startswith(b"-NOAUTH")
        assert idle.recv(100) == b""
    assert (result := made.run()).changed_nothing, result
    assert "fits all hosts" in (tmp_path / "reports/latest.json").read_text()

    made.write(plain)
    assert (result := made.play(*CONSENT, timeout=600)).code == 0, result
    assert not any(logs_in(address, 26379, None) for address in made.hosts)
    assert [server.info()["maxmemory"] for server in servers] == [0, 0, 0]
    assert [server.info()["run_id"] for server in servers] == runs


def test_the_verbs_work_with_all_options_of_hosts_at_once(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    made = Deployment(tmp_path, hosts, "redis")
    opened = (tmp_path / "cluster.yml").read_text().replace("sentinel: {", "sentinel: {open: true, ")
    paths = "logfile: /var/log/cache/server.log, unixsocket: /run/cache/server.sock"
    made.write(f"{opened}settings: {{bind: '*', maxmemory: 10%, rename-command: FLUSHALL '', {paths}}}\n")

    def succeeds(verb, *words):
        done = made.shardwright(verb, ".", *words, timeout=600)
        assert done.code == 0, done
        return done

    def primary():
        return Sentinel([(address, 26379) for address in made.hosts]).master_for("cache", password=CANARY)

    succeeds("deploy")
    primary().set("greeting", "hello")
    assert "Ready to accept" in succeeds("logs").out
    succeeds("drill", "--confirm-drill", "trial")
    succeeds("reboot")
    succeeds("backup", "--to", "sets")
    succeeds("remove", "--allow", "stops-servers", "--data", "delete_data=trial")
    succeeds("restore", "--from", "sets")
    assert (again := succeeds("deploy")).changed_nothing, again
    with pytest.raises(NoPermissionError):
        primary().flushall()
    assert primary().get("greeting") == b"hello"
    for host in hosts:
        assert host.exec("stat -c %F /run/cache/server.sock").stdout.strip() == "socket"
        assert "Ready to accept" in host.exec("cat /var/log/cache/server.log").stdout
