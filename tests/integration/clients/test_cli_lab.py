"""`shardwright status | connect | cli` for servers that only their hosts reach: `transport: ssh`."""

from __future__ import annotations

from pathlib import Path

import pytest
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.lab import Lab
from tests.kit.projects.environments import CANARY

pytestmark = [pytest.mark.long, pytest.mark.lab, pytest.mark.timeout(600)]


def test_commands_reach_servers_through_ssh(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    cluster = Deployed(tmp_path, hosts, "bundled", "transport: ssh")
    for host in hosts:
        gateway = host.machine.network.gateway
        host.machine.inside_network(
            "iptables", "-w", "-I", "INPUT", "-s", gateway, "-p", "tcp", "--dport", "6379", "-j", "DROP"
        )
    assert cluster.run().proved

    status = cluster.shardwright("status", ".")
    assert (status.code, "16,384 of 16,384 slots served" in status.out) == (0, True), status
    assert {line.split()[2] for line in status.out.splitlines()[1:4]} == {f"{host.name}:6379" for host in hosts}
    connect = cluster.shardwright("connect", ".")
    assert connect.out.split() == [f"redis://{host.address}:6379" for host in hosts], connect
    for command, answer in (("SET greeting hello", "OK"), ("GET greeting", "hello")):
        for host in hosts:
            done = cluster.shardwright("cli", ".", f"{host.name}:6379", *command.split())
            assert (done.code, done.out.strip()) == (0, answer), done
            assert CANARY not in done.out + done.err

    hosts[1].exec(["systemctl", "stop", "shardwright-trial@6379"])
    status = cluster.shardwright("status", ".")
    assert status.code == 1, status
    assert "nothing listens on that port" in status.out, status
    silent = cluster.shardwright("cli", ".", hosts[1].name, "PING")
    assert silent.code == 3, silent
    assert "[server-unreachable]" in silent.err, silent
    assert "Traceback" not in silent.err
