"""Sentinels without a password under systemd, and other open servers at a lost member's address."""

from __future__ import annotations

from pathlib import Path

import pytest
import redis
from tests.kit.hosts.lab_sentinels import SENTINEL, SERVER, row
from tests.kit.hosts.strangers import await_refused_greetings
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import Environment
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]


def deploy(directory: Path, head: str, hosts: list[LabHost]) -> None:
    ssh = f"{{user: deploy, key: {hosts[0].ssh_key}, known_hosts: {hosts[0].known_hosts}}}"
    rows = "\n".join(map(row, hosts))
    project = Environment(directory, f"{head}\nengine: redis\nsecurity: {{open: true}}\nssh: {ssh}\nhosts:\n{rows}\n")
    result = project.shardwright("deploy", ".", timeout=600)
    assert result.code == 0, result


def test_a_stranger_refuses_the_sentinels_or_is_forgotten_at_their_start(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    deploy(tmp_path / "own", "name: trial\nmode: sentinel\nsentinel: {down_after: 5, failover_timeout: 10}", hosts)
    lost, *others = sorted(hosts, key=lambda host: redis.Redis(host.address).role()[0] != b"master")
    sentinels = [redis.Redis(host.address, 26379, decode_responses=True) for host in others]
    lost.exec(f"systemctl disable --now {SERVER} {SENTINEL} && rm -r /etc/shardwright/trial")
    wait_for(lambda: all(one.sentinel_master("trial")["ip"] != lost.address for one in sentinels), "a failover", 180)

    deploy(tmp_path / "other", "name: other\nmode: standalone", [lost])
    stranger = redis.Redis(lost.address, decode_responses=True)
    assert stranger.set("other", 1)
    others[0].exec(f"systemctl restart {SENTINEL}")
    await_refused_greetings(stranger)
    assert lost.address in {one["ip"] for one in sentinels[0].sentinel_slaves("trial")}

    for host in others:
        host.exec(f"systemctl stop {SENTINEL}")
    assert stranger.acl_deluser("shardwright:member:stranger")  # now it is like any open server
    for host, sentinel in zip(others, sentinels, strict=True):
        host.exec(f"systemctl start {SENTINEL}")
        members = [sentinel.sentinel_master("trial"), *sentinel.sentinel_slaves("trial")]
        assert {one["ip"] for one in members} == {one.address for one in others}
    assert "cmdstat_slaveof" not in stranger.info("commandstats")
    assert stranger.get("other") == "1"
