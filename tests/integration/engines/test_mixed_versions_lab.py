"""Hosts get Debian 13's Redis 8.0 one by one, and a crash makes the first of them the primary of Redis 7.0."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.hosts.lab_sentinels import SERVER, Deployment, is_proved
from tests.kit.hosts.reboots import primaries
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, Environment, Result, client
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(900)]

KEYS = {f"key:{n}": n for n in range(1000)}
UPGRADE = (
    "find /etc/apt/sources.list* -type f -exec sed -i s/bookworm/trixie/g {} +; apt-get update; "
    "apt-get -y -o Dpkg::Options::=--force-confold install --no-install-recommends redis-server"
)


def upgrade(made: Environment, host: LabHost) -> Result:
    return made.shardwright("reboot", ".", "--limit", host.name, "--run", UPGRADE, timeout=400)


def await_stranded(host: LabHost) -> None:
    logs = "journalctl -b; cat /var/log/shardwright/*/* 2>/dev/null; true"
    wait_for(lambda: "Can't handle RDB format" in host.exec(logs).stdout, f"{host.name} fails to sync", 90)


def follow_hint(made: Environment) -> Result:
    status = made.shardwright("status", ".")
    command = advised("engine-older", status.out + status.err, "shardwright reboot")
    return made.shardwright(*shlex.split(command.replace("COMMAND", UPGRADE))[1:], timeout=600)


@pytest.mark.parametrize("one_by_one", [False, True], ids=["together", "one_by_one"])
def test_a_reboot_upgrades_two_stranded_replicas(lab: Lab, tmp_path: Path, one_by_one: bool) -> None:
    hosts = first, newer, last = lab.fresh(3)
    made = Deployment(tmp_path, hosts, "redis")
    assert is_proved(done := made.run(timeout=600)), done
    client(first.address, 6379).mset(KEYS)
    assert is_proved(done := upgrade(made, newer)), done
    assert "can't read the snapshots of redis 8.0" in done.out

    # The Sentinels would choose the newer server, but the guard steers a planned stop.
    client(newer.address, 6379).config_set("replica-priority", 50)
    first.exec(f"systemctl stop {SERVER}")
    assert made.primary() == last
    client(newer.address, 6379).config_set("replica-priority", 100)

    lab.stop(last)
    wait_for(lambda: made.primary() == newer, "the newer server is elected", 120)
    lab.start(last)
    first.exec(f"systemctl start {SERVER}")
    await_stranded(first)
    await_stranded(last)
    refused = upgrade(made, newer)
    assert refused.code == 4, refused
    assert "[engine-older]" in refused.err

    if one_by_one:
        assert (done := upgrade(made, first)).code == 1, done
        assert client(first.address, 6379).dbsize() == len(KEYS)
    assert is_proved(done := follow_hint(made)), done
    assert [client(host.address, 6379).dbsize() for host in hosts] == [len(KEYS)] * 3


def test_a_reboot_upgrades_the_stranded_replica_of_a_cluster(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(6)
    made = Deployed(tmp_path, hosts, "redis")
    assert (done := made.run(timeout=600)).proved, done
    with redis.RedisCluster(hosts[0].address, 6379, password=CANARY) as cluster:
        cluster.mset_nonatomic(KEYS)
    older = primaries(hosts)[0]
    (newer,) = [host for host in hosts if client(host.address, 6379).info().get("master_host") == older.address]
    assert (done := upgrade(made, newer)).proved, done
    for words in (("restart", ".", older.name), ("reboot", ".", "--limit", older.name)):
        refused = made.shardwright(*words)
        assert "[engine-older]" in refused.err, refused
        assert primaries([older])

    lab.stop(older)
    wait_for(lambda: primaries([newer]), "the newer server is elected", 120)
    lab.start(older)
    await_stranded(older)

    assert (done := follow_hint(made)).proved, done
    assert sum(client(host.address, 6379).dbsize() for host in hosts) == 2 * len(KEYS)
