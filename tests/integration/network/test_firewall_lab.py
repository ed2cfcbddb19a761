"""`firewall:` with real firewalld (h1), ufw (h2) and neither (h3); judged by connections from members and from h4."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import redis
from tests.integration.network.walled import (
    BUS,
    CLIENT,
    INSTALL,
    TRUSTED,
    UFW,
    Walled,
    every,
    reached,
    rows,
    traces,
)
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, ROOT
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.long, pytest.mark.lab, pytest.mark.timeout(1800)]

FIREWALLD = (
    "systemctl mask user@.service && "  # firewalld brings pam_systemd, and a lab host waits 2 minutes for this unit to stop
    f"{INSTALL} firewalld && systemctl start dbus firewalld && firewall-cmd --permanent --add-port=8080/tcp"
)
THEIR_RULES = {
    "h1": "firewall-cmd --list-all-zones; firewall-cmd --permanent --list-all-zones",
    "h2": "ufw status verbose",
}
LOCK_OUT = ("--data", "allow=locks-out-clients")
EXPORTER = {"users": {"metrics": {"role": "exporter", "password": {"env": "NEXT_PASSWORD"}}}}
EXPORTER |= {"exporter": {"listen": "host"}}


def prepared(lab: Lab) -> list[LabHost]:
    hosts = lab.fresh(4)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host, script: host.exec(script, timeout=900), hosts, (FIREWALLD, UFW)))
    hosts[0].exec("firewall-cmd --reload")
    return hosts


def only_members_get_in(members: list[LabHost], stranger: LabHost, *ports: int) -> None:
    for member in members:
        assert reached(member, members, *ports) == every(members, *ports)
    assert reached(stranger, members, 22, *ports) == every(members, 22)


def their_rules(hosts: list[LabHost]) -> list[str]:
    return [host.exec(THEIR_RULES[host.name]).stdout for host in hosts[:2]]


def stay_connected(source: LabHost, target: LabHost, port: int) -> None:
    holder = f"exec 3<>/dev/tcp/{target.address}/{port}; sleep 1800"
    source.exec(["systemd-run", "--unit=holder", "--collect", "bash", "-c", holder])
    wait_for(lambda: source.address in target.exec(f"ss -Htn state established sport = :{port}").stdout, limit=60)


def test_one_server_behind_ufw(lab: Lab, tmp_path: Path) -> None:
    host, stranger = lab.fresh(2)
    host.exec(f"{UFW} && ufw allow from {stranger.address}", timeout=900)
    before = host.exec("ufw status verbose").stdout
    cluster = Walled(tmp_path, [host], mode="standalone", replicas=None)
    cluster.deploy()
    assert reached(stranger, [host], 22, CLIENT) == every([host], 22)

    host.exec("nft delete table inet shardwright-trial")
    assert reached(stranger, [host], CLIENT) == every([host], CLIENT)
    assert cluster.drift() == {("h1", "table inet shardwright-trial")}
    cluster.deploy()
    assert reached(stranger, [host], CLIENT) == set()

    assert cluster.run("remove", "--data", "allow=stops-servers", timeout=900).code == 0
    assert (host.exec("ufw status verbose").stdout, traces([host])) == (before, "")


def test_rules_are_made_kept_repaired_and_removed(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = prepared(lab)
    firewalld, ufw, plain = members
    firewalld.exec("firewall-cmd --add-port=8081/tcp")  # a reload would discard it
    ufw.exec(f"ufw allow {BUS}/tcp")
    before = their_rules(members)
    cluster = Walled(tmp_path, members, firewall={"clients": ["192.0.2.0/24"]})
    assert f"add {cluster.machine} to firewall.clients" in cluster.refuses("[firewall-cuts-off-run]")
    assert (their_rules(members), traces(members)) == (before, "")

    cluster.admit("192.0.2.0/25", "192.0.2.128/25", "192.0.2.9", "2001:db8::/32")
    cluster.deploy()
    only_members_get_in(members, stranger, CLIENT, BUS)
    assert firewalld.exec("firewall-cmd --list-ports").stdout.split() == ["8080/tcp", "8081/tcp"]
    firewalld.exec("firewall-cmd --reload && firewall-cmd --add-port=8081/tcp")
    ufw.exec("ufw reload")
    for verb in ("start", "reload", "restart", "stop"):
        plain.exec(f"systemctl {verb} nftables && nft list table inet shardwright-trial")
    only_members_get_in(members, stranger, CLIENT, BUS)
    assert cluster.deploy().changed_nothing

    rule = firewalld.exec("firewall-cmd --list-rich-rules | grep 192.0.2.9").stdout.strip()
    firewalld.exec(["firewall-cmd", "--permanent", f"--remove-rich-rule={rule}"])
    ufw.exec(f"ufw delete allow proto tcp from 192.0.2.9 to any port {CLIENT}")
    plain.exec(f"nft insert rule inet shardwright-trial members ip saddr {stranger.address} return")
    assert cluster.drift() == {
        ("h1", "firewalld, zone public, permanent"),
        ("h2", "ufw"),
        ("h3", "table inet shardwright-trial"),
    }
    cluster.admit(stranger.address)
    cluster.deploy()
    assert reached(stranger, members, CLIENT, BUS) == every(members, CLIENT)
    assert "192.0.2" not in "".join(their_rules(members))

    stay_connected(stranger, ufw, CLIENT)
    cluster.admit()
    assert f"from {stranger.address} to port {CLIENT}" in cluster.refuses("allow=locks-out-clients")
    assert reached(stranger, members, CLIENT) == every(members, CLIENT)

    assert cluster.run("remove", "--data", "allow=stops-servers", timeout=900).code == 0
    assert their_rules(members) == before
    assert traces(members) == ""


def test_rules_survive_a_reboot_and_go_with_the_field(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = prepared(lab)
    firewalld, ufw, plain = members
    firewalld.exec(f"firewall-cmd --permanent --zone=internal --add-source={ufw.address} && firewall-cmd --reload")
    ufw.exec(f"ufw allow proto tcp from {plain.address} to any port {BUS} comment theirs")
    before = their_rules(members)
    cluster = Walled(tmp_path, members)
    cluster.admit(stranger.address)
    cluster.deploy()
    stay_connected(stranger, plain, CLIENT)
    cluster.admit()
    cluster.deploy(*LOCK_OUT)
    lab.restart(*members)
    wait_for(lambda: reached(plain, members, CLIENT, BUS) == every(members, CLIENT, BUS), limit=300)
    only_members_get_in(members, stranger, CLIENT, BUS)
    assert cluster.drift() == set()

    cluster.change(firewall=None, security=TRUSTED)
    assert "unless your own rules open port 6379, 16379" in cluster.refuses("allow=locks-out-clients")
    firewalld.exec("systemctl stop firewalld")
    ufw.exec("ufw default allow")
    cluster.deploy(*LOCK_OUT)
    assert reached(stranger, members, CLIENT, BUS) == every(members, CLIENT, BUS)
    assert cluster.deploy().changed_nothing
    firewalld.exec("systemctl start firewalld")
    ufw.exec("ufw default deny")
    assert their_rules(members) == before
    assert traces(members) == ""


def test_a_host_is_replaced_beside_another_cluster_with_tls(lab: Lab, tmp_path: Path) -> None:
    firewalld, ufw, old, new = prepared(lab)
    first = [firewalld, ufw, old]
    cluster = Walled(tmp_path / "one", first)
    other = Walled(tmp_path / "two", first, name="other", port=7000, transport="ssh", firewall={"clients": []})
    other.change(tls={"port_offset": 100, "plain": True})
    cluster.deploy()
    other.deploy()
    only_members_get_in(first, new, 7000, 7100, 17000)
    with redis.RedisCluster(ufw.address, CLIENT, password=CANARY) as client:
        client.mset_nonatomic({f"key{n}": n for n in range(100)})

    cluster.change(hosts=rows([firewalld, ufw, new]))
    assert "[firewall-" not in cluster.refuses("ERROR")  # it still serves slots
    assert reached(old, [firewalld, ufw], CLIENT, BUS) == every([firewalld, ufw], CLIENT, BUS)
    cluster.change(hosts=[*rows([firewalld, ufw, new]), rows([old])[0] | {"leaving": True}])
    cluster.deploy()
    stay_connected(old, ufw, CLIENT)
    cluster.change(hosts=rows([firewalld, ufw, new]))
    assert "[firewall-member-kept]" in repr(cluster.deploy())
    assert reached(old, [firewalld, ufw, new], BUS) == {("h2", BUS)}
    old.exec("systemctl stop holder")
    cluster.deploy()
    only_members_get_in([firewalld, ufw, new], old, CLIENT, BUS)
    with redis.RedisCluster(ufw.address, CLIENT, password=CANARY) as client:
        assert client.mget_nonatomic([f"key{n}" for n in range(100)]) == [b"%d" % n for n in range(100)]

    assert cluster.run("remove", "--data", "allow=stops-servers", timeout=900).code == 0
    other.change(tls={"port_offset": 100})
    other.deploy()
    only_members_get_in(first, new, 7100, 17000)
    assert not any(f"{port}" in "".join(their_rules(first)).replace("17000", "") for port in (7000, BUS))


def test_ansible_opens_sentinels_proxies_and_exporters(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = prepared(lab)
    before = their_rules(members)
    cluster = Walled(tmp_path, members, mode="sentinel", replicas=2, haproxy=True, **EXPORTER)
    cluster.change(firewall={"clients": [cluster.machine], "metrics": [stranger.address]})
    members[1].exec(f"ufw deny proto tcp from {members[2].address} to any port 26379")
    in_parts = ("--tags", "host,cluster")
    blocked = cluster.play(*in_parts, timeout=900)
    assert "firewall-blocks-member" in blocked.out, blocked
    assert f"h3 to {members[1].address}:26379" in blocked.out

    members[1].exec(f"ufw delete deny proto tcp from {members[2].address} to any port 26379")
    played = cluster.play(*in_parts, timeout=900)
    assert played.code == 0, played
    ports = (CLIENT, 26379, 16379, 9121, 29121)
    assert reached(members[2], members, *ports) == every(members, *ports)
    assert reached(stranger, members, *ports) == every(members, 9121, 29121)
    assert cluster.play(timeout=900).changed_nothing

    playbook = ROOT / "ansible_collections/shardwright/deploy/playbooks/remove.yml"
    removed = cluster.play("-e", "shardwright_allow=stops-servers", playbook=playbook, timeout=900)
    assert removed.code == 0, removed
    assert their_rules(members) == before
    assert traces(members) == ""
