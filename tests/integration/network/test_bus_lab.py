"""The default filter of the cluster bus; judged by a stock server on another host, and by the servers' own links."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import redis
from tests.integration.network.walled import (
    BUS,
    CLIENT,
    INSTALL,
    PASSWORD,
    TABLE,
    TRUSTED,
    UFW,
    Walled,
    connect_from_second_interface,
    every,
    reached,
    second_address,
    traces,
)
from tests.kit.lab import Lab, LabHost
from tests.kit.lab.common import LabError, run
from tests.kit.lab.nat import GATEWAY, PRIVATE, Router
from tests.kit.projects.environments import CANARY, SHARDWRIGHT, client
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for
from tests.released.record import check_out

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

BROKEN_NFT = """\
cat >/usr/local/sbin/nft <<'END'
#!/bin/sh
[ "$1" != -f ] || { echo 'Error: Could not process rule: Out of memory' >&2; exit 1; }
exec /usr/sbin/nft "$@"
END
chmod 755 /usr/local/sbin/nft"""


def plain(directory: Path, hosts: list[LabHost], **fields: object) -> Walled:
    return Walled(directory, hosts, **{"firewall": None} | fields)


def inbound_links(host: LabHost) -> set[str]:
    """Address and port of the far end of each connection to its bus."""
    lines = host.exec(f"ss -Htn state established sport = :{BUS}").stdout.splitlines()
    return {line.split()[-1] for line in lines}


def known_nodes(address: str) -> int:
    return int(client(address, CLIENT).cluster("info")["cluster_known_nodes"])


def has_servers(hosts: list[LabHost]) -> bool:
    return any(host.exec(f"ss -Hltn sport = :{BUS}").stdout for host in hosts)


def start_stock_server(host: LabHost) -> redis.Redis:
    host.exec(f"systemctl mask redis-server && {INSTALL} redis-server", timeout=300)
    server = "redis-server --dir /tmp --cluster-enabled yes --cluster-node-timeout 2000 --protected-mode no"
    host.exec(f"systemd-run --unit=stock-server {server}")
    wait_for(lambda: reached(host, [host], CLIENT), limit=60)
    return redis.Redis(host.address, CLIENT)


@pytest.mark.covers("the filter of the cluster bus")
def test_a_foreign_server_can_not_join(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = lab.fresh(4)
    members[0].exec("dpkg --purge nftables")
    cluster = plain(tmp_path, members)
    cluster.deploy()
    assert reached(stranger, members, CLIENT, BUS) == every(members, CLIENT)

    foreign = start_stock_server(stranger)
    for member in members:
        foreign.cluster("meet", member.address, CLIENT)
    wait_for(lambda: len(foreign.cluster("nodes")) == 1, "the end of its handshakes", 60)
    assert [known_nodes(member.address) for member in members] == [3, 3, 3]

    # Only the table has kept it out.
    members[0].exec(f"nft delete table {TABLE}")
    foreign.cluster("meet", members[0].address, CLIENT)
    wait_for(lambda: known_nodes(members[0].address) > 3, limit=60)


@pytest.mark.long
def test_the_filter_follows_the_spec_and_survives_a_reboot(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = lab.fresh(4)
    members[1].exec(f"{UFW} && ufw default allow", timeout=900)
    their_rules = members[1].exec("ufw status verbose").stdout
    cluster = plain(tmp_path, members)
    cluster.deploy()
    assert members[1].exec("ufw status verbose").stdout == their_rules
    assert cluster.deploy().changed_nothing
    lab.restart(members[0])
    wait_for(lambda: reached(members[2], members, BUS) == every(members, BUS), limit=300)
    assert reached(stranger, members, CLIENT, BUS) == every(members, CLIENT)
    assert cluster.drift() == set()

    members[0].exec(BROKEN_NFT)
    with pytest.raises(LabError, match="degraded: shardwright-trial-firewall"):
        lab.restart(members[0])
    wait_for(lambda: reached(stranger, members, BUS) == {("h1", BUS)}, "a server without its table", 300)
    assert cluster.drift() == {("h1", f"table {TABLE}")}
    warned = cluster.deploy()
    assert "Out of memory" in repr(warned)
    assert "[bus-not-filtered]" in repr(warned)
    members[0].exec("rm /usr/local/sbin/nft")

    cluster.change(firewall={"members": [stranger.address]})
    cluster.deploy()
    assert reached(stranger, members, BUS) == every(members, BUS)
    cluster.change(firewall={"clients": [cluster.machine]})
    cluster.deploy("--data", "allow=locks-out-clients")
    assert reached(stranger, members, CLIENT, BUS) == set()
    cluster.change(firewall=None)
    cluster.deploy("--data", "allow=locks-out-clients")
    assert reached(stranger, members, CLIENT, BUS) == every(members, CLIENT)
    assert members[1].exec("ufw status verbose").stdout == their_rules

    cluster.change(security=TRUSTED)
    cluster.deploy()
    assert reached(stranger, members, BUS) == every(members, BUS)
    assert traces(members) == ""


@pytest.mark.long
def test_a_new_cluster_is_refused_where_nothing_filters(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    hosts[0].exec("dpkg --purge nftables")
    cluster = plain(tmp_path, hosts, engine="bundled")
    for options in (("--dry",), ()):
        assert "h1 can't filter it, as it lacks the package nftables" in cluster.refuses("[bus-unprotected]", *options)
    hosts[0].exec(r"printf 'Package: nftables\nPin: version *\nPin-Priority: -1\n' >/etc/apt/preferences.d/no-nft")
    cluster.change(engine="redis")
    assert "offer no package nftables" in cluster.refuses("[bus-unprotected]")
    assert not any(host.exec("ls -d /etc/shardwright /usr/bin/redis-server", check=False).stdout for host in hosts)

    # This shows only when the table is loaded. Ansible's tasks then start the servers, but don't let them meet.
    hosts[0].exec(f"rm /etc/apt/preferences.d/no-nft && {INSTALL} nftables && {BROKEN_NFT}", timeout=300)
    assert "its nftables table is not loaded" in cluster.refuses("[bus-unprotected]")
    assert not has_servers(hosts)
    played = cluster.play("--tags", "host,cluster", timeout=900)
    assert "bus-unprotected" in played.out, played
    cluster.refuses("[bus-unprotected]")
    assert [known_nodes(host.address) for host in hosts] == [1, 1, 1]

    cluster.change(security=TRUSTED)
    cluster.deploy()
    cluster.change(security=PASSWORD)
    hosts[0].exec("rm /usr/local/sbin/nft && dpkg --purge nftables")
    hosts[0].exec(r"printf 'Package: nftables\nPin: version *\nPin-Priority: -1\n' >/etc/apt/preferences.d/no-nft")
    assert "[bus-not-filtered]" in repr(cluster.deploy())


@pytest.mark.long
def test_a_restore_goes_on_where_nothing_filters(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    cluster = plain(tmp_path, hosts, engine="bundled")
    cluster.deploy()
    with redis.RedisCluster(hosts[0].address, CLIENT, password=CANARY) as application:
        application.set("key", "value")
    assert cluster.shardwright("backup", ".", "--to", "backups").code == 0
    assert cluster.run("remove", "--data", "delete_data=trial").code == 0
    hosts[0].exec("dpkg --purge nftables")
    cluster.refuses("[bus-unprotected]")
    for options in (("--dry",), ()):
        restored = cluster.shardwright("deploy", ".", "--from-backup", "backups", *options)
        assert restored.code == 0, restored
    assert "[bus-not-filtered]" in restored.err
    with redis.RedisCluster(hosts[0].address, CLIENT, password=CANARY) as application:
        assert application.get("key") == b"value"


@pytest.mark.long
def test_the_upgrade_closes_the_bus_and_loses_no_write(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = lab.fresh(4)
    members[0].exec("dpkg --purge nftables")
    connect_from_second_interface(members[0], [members[1]])
    cluster = plain(tmp_path / "cache", members, replicas=1)
    cluster.change(hosts=[{"name": host.name, "address": host.address, "instances": 2} for host in members])
    variables = cluster.environ() | {"PYTHONPATH": str(check_out("0.7.0", tmp_path / "release").parent)}
    subprocess.run(
        [SHARDWRIGHT, "deploy", "cluster.yml"], cwd=cluster.directory, env=variables, check=True, timeout=600
    )
    assert reached(stranger, members, BUS) == every(members, BUS)

    with writing(CLIENT, CANARY, members[0].address, pause=0.02) as told:
        cluster.deploy()
    assert reached(stranger, members, BUS, BUS + 1) == set()
    assert reached(members[0], members, BUS, BUS + 1) == every(members, BUS, BUS + 1)
    assert told.acknowledged
    with redis.RedisCluster(members[0].address, CLIENT, password=CANARY, decode_responses=True) as application:
        assert application.mget_nonatomic(list(told.acknowledged)) == list(told.acknowledged.values())


@pytest.mark.long
def test_the_first_table_cuts_no_link_and_keeps_no_stranger(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = lab.fresh(4)
    first, second, third = members
    connect_from_second_interface(first, [second])
    cluster = plain(tmp_path, members, security=TRUSTED)
    cluster.deploy()
    holder = f"exec 3<>/dev/tcp/{third.address}/{BUS}; sleep 600"
    stranger.exec(["systemd-run", "--unit=holder", "bash", "-c", holder])
    wait_for(lambda: len(inbound_links(third)) == 3, limit=60)
    links = [inbound_links(first), inbound_links(second)]
    assert any(link.startswith(f"{second_address(first)}:") for link in links[1])

    cluster.change(security=PASSWORD)
    cluster.deploy()
    assert [inbound_links(first), inbound_links(second)] == links
    assert reached(first, members, BUS) == every(members, BUS)
    assert reached(stranger, members, BUS) == set()
    assert cluster.deploy().changed_nothing
    assert cluster.drift() == set()


@pytest.mark.long
def test_the_first_table_admits_a_node_that_the_spec_does_not_list(lab: Lab, tmp_path: Path) -> None:
    *members, unlisted = lab.fresh(4)
    cluster = plain(tmp_path, members, security=TRUSTED)
    cluster.deploy()
    start_stock_server(unlisted).cluster("meet", members[0].address, CLIENT)
    wait_for(lambda: [len(inbound_links(member)) for member in members] == [3, 3, 3], limit=60)
    cluster.change(security=PASSWORD)
    cluster.deploy()
    assert reached(unlisted, members, BUS) == every(members, BUS)
    unlisted.exec("systemctl stop stock-server")
    cluster.deploy()
    assert reached(unlisted, members, BUS) == set()


@pytest.mark.long
@pytest.mark.parametrize("tls", [None, True])
def test_a_member_is_admitted_from_its_second_interface(lab: Lab, tmp_path: Path, tls: bool | None) -> None:
    *members, stranger = lab.fresh(4)
    first, second, third = members
    connect_from_second_interface(first, [second, third])
    cluster = plain(tmp_path, members, tls=tls)
    cluster.deploy()
    assert any(link.startswith(f"{second_address(first)}:") for link in inbound_links(third))
    assert reached(stranger, members, BUS) == set()
    assert cluster.deploy().changed_nothing

    # A route changes while the cluster runs.
    connect_from_second_interface(second, [third])
    second.exec("systemctl restart shardwright-trial@6379")
    assert reached(second, [third], BUS) == set()
    assert f"admit h2 from {second_address(second)}" in cluster.shardwright("plan", ".").out
    cluster.deploy()
    assert reached(second, [third], BUS) == {("h3", BUS)}
    assert cluster.drift() == set()


@pytest.mark.long
def test_members_are_admitted_from_the_addresses_that_nat_gives_them(lab: Lab, tmp_path: Path) -> None:
    """The router of h1 uses another address for outgoing connections, and its own for those that come back."""
    *members, stranger = lab.fresh(4)
    first = members[0]
    Router(first).hairpin()
    on_router = ("ip", "netns", "exec", f"{first.machine.network.namespace(first.machine.number)}-nat")
    run(*on_router, "ip", "address", "add", f"{second_address(first)}/24", "dev", "eth0")
    for device, source in (("eth0", second_address(first)), ("lan", GATEWAY)):
        rule = ("-I", "POSTROUTING", "-o", device, "-s", PRIVATE, "-j", "SNAT", "--to-source", source)
        run(*on_router, "iptables", "-w", "-t", "nat", *rule)
    rows = [{"name": host.name, "address": host.address, "instances": 2} for host in members]
    rows[0] |= {"address": PRIVATE, "announce": first.address}
    cluster = plain(tmp_path, members, replicas=1)
    cluster.change(hosts=rows)
    played = cluster.play("--tags", "host,cluster", timeout=900)
    assert played.code == 0, played
    assert {link.partition(":")[0] for link in inbound_links(first)} >= {GATEWAY}
    assert {link.partition(":")[0] for link in inbound_links(members[1])} >= {second_address(first)}
    assert reached(stranger, members, BUS, BUS + 1) == set()
    cluster.deploy()
    assert reached(first, members, BUS, BUS + 1) == every(members, BUS, BUS + 1)


@pytest.mark.long
def test_two_deployments_on_a_host_have_a_table_each(lab: Lab, tmp_path: Path) -> None:
    first, second, third, fourth = lab.fresh(4)
    one = plain(tmp_path / "one", [first, second, third])
    other = plain(tmp_path / "two", [first, second, fourth], name="other", port=7000)
    one.deploy()
    other.deploy()
    assert reached(third, [first], BUS, 17000) == {("h1", BUS)}
    assert reached(fourth, [first], BUS, 17000) == {("h1", 17000)}
    assert one.run("remove", "--data", "allow=stops-servers", timeout=900).code == 0
    assert "trial" not in traces([first, second, third])
    assert reached(third, [first], 7000, 17000) == {("h1", 7000)}


@pytest.mark.long
def test_a_cluster_on_ipv6_is_filtered(lab: Lab, tmp_path: Path) -> None:
    *members, stranger = hosts = lab.fresh(4)
    addresses = [f"fd53:57::{number}" for number in range(1, 5)]
    for host, address in zip(hosts, addresses, strict=True):
        host.exec(f"ip address add {address}/64 dev eth0 nodad")
    rows = [
        {"name": h.name, "address": a.upper(), "connect": h.address} for h, a in zip(members, addresses, strict=False)
    ]
    cluster = plain(tmp_path, members, transport="ssh")
    cluster.change(hosts=rows)
    cluster.deploy()
    assert cluster.deploy().changed_nothing
    for port, code in ((CLIENT, 0), (BUS, 124)):
        assert stranger.exec(f"timeout 4 bash -c ': <>/dev/tcp/{addresses[0]}/{port}'", check=False).returncode == code
