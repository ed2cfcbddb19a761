"""Members change while each host filters the bus. Real failovers and the servers' own links are the judges."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

import pytest
from tests.integration.network.walled import (
    BUS,
    CLIENT,
    PASSWORD,
    TABLE,
    TRUSTED,
    Walled,
    connect_from_second_interface,
    every,
    reached,
    rows,
    second_address,
)
from tests.kit.hints.advice import advised
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, Result
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(900)]

PORTS = [CLIENT, CLIENT + 1]
SKIP = ("--data", "allow=skips-down-members")
LIMIT = ("--limit", "h1", "--limit", "h4")
DEPLOY = "shardwright deploy"
Server = tuple[LabHost, int]


class Members(Walled):
    """Three shards with one replica each, and the default filter."""

    def __init__(self, directory: Path, hosts: list[LabHost], **fields: object) -> None:
        super().__init__(directory, hosts, firewall=None, shards=3, replicas=1, settings={"cluster-node-timeout": 3000})
        self.change(**fields)
        self.use(hosts)

    def use(self, hosts: list[LabHost]) -> None:
        self.change(hosts=[row | {"ports": PORTS} for row in rows(hosts)])

    def types(self, line: str) -> Result:
        return self.shardwright(*shlex.split(line)[1:], timeout=600)

    def errors(self) -> list[tuple[str, str]]:
        findings = json.loads((self.directory / "reports" / "latest.json").read_text())["findings"]
        return [(one["code"], one["message"]) for one in findings if one["severity"] == "error"]


def cli(server: Server, *words: str) -> str:
    host, port = server
    command = ["redis-cli", "-h", host.address, "-p", str(port), *words]
    return host.exec(["env", f"REDISCLI_AUTH={CANARY}", *command], check=False).stdout


def servers(hosts: list[LabHost]) -> list[Server]:
    return [(host, port) for host in hosts for port in PORTS]


def primaries(running: list[Server]) -> list[Server]:
    return [server for server in running if "myself,master" in cli(server, "CLUSTER", "NODES")]


def is_calm(running: list[Server]) -> bool:
    for server in running:
        nodes = cli(server, "CLUSTER", "NODES")
        if not nodes or "fail" in nodes or "master_link_status:down" in cli(server, "INFO", "replication"):
            return False
    return True


def each_primary_fails_over(hosts: list[LabHost]) -> None:
    """With three primaries, a replica needs the votes of both others."""
    everyone = servers(hosts)
    assert len(primaries(everyone)) == 3
    # After the first round, the former replicas are the primaries. So each server must win an election.
    for host, port in (server for _ in range(2) for server in primaries(everyone)):
        wait_for(lambda: is_calm(everyone), "all servers", 120)
        others = [server for server in everyone if server != (host, port)]
        pid = cli((host, port), "INFO", "server").partition("process_id:")[2].split()[0]
        unit = host.exec(f"ps -o unit= -p {pid}").stdout.strip()
        host.exec(f"kill -STOP {pid}")  # systemd would start a killed one again at once
        wait_for(lambda others=others: len(primaries(others)) == 3, f"the failover of {host.name}:{port}", 60)
        host.exec(f"kill -KILL {pid}; systemctl start {unit}")
    wait_for(lambda: is_calm(everyone), "all servers", 120)


def tables(hosts: list[LabHost]) -> list[str]:
    return [host.exec("nft list ruleset").stdout for host in hosts]


def bus_connections(host: LabHost) -> set[str]:
    return {line.split()[-1] for line in host.exec(f"ss -Htn state established sport = :{BUS}").stdout.splitlines()}


@pytest.mark.long
def test_no_address_joins_past_an_old_list_and_verify_finds_one(lab: Lab, tmp_path: Path) -> None:
    *members, new = lab.fresh(4)
    third = members[2]
    cluster = Members(tmp_path, members, engine="bundled", replicas=0)
    cluster.change(hosts=rows(members))
    cluster.deploy()
    old_list = third.exec("cat /etc/shardwright/trial/firewall.nft").stdout
    before = tables([*members, new])

    cluster.change(hosts=rows([*members, new]), shards=4)
    refused = cluster.shardwright("deploy", "cluster.yml", *LIMIT, "--limit", "h2")
    assert refused.code == 4, refused
    assert f"h4 ({new.address}) can't connect to the cluster bus of h3;" in " ".join(refused.err.split())
    assert tables([*members, new]) == before
    assert new.exec("ls /etc/shardwright", check=False).stdout == ""
    assert cluster.types(advised("member-not-admitted", refused.err, DEPLOY)).proved
    assert reached(new, members, BUS) == every(members, BUS)

    third.exec(f"printf %s {shlex.quote(old_list)} | nft -f -")
    failed = cluster.shardwright("verify", "cluster.yml")
    assert failed.code == 1, failed
    text = f"the nftables table of h3 does not admit h4 ({new.address}), so a failover may fail"
    assert ("firewall-list-old", text) in cluster.errors()
    assert cluster.types(advised("firewall-list-old", failed.out + failed.err, DEPLOY)).proved
    assert reached(new, members, BUS) == every(members, BUS)


@pytest.mark.long
@pytest.mark.parametrize("way", ["pyinfra", "ansible", "clients"])
def test_each_primary_fails_over_after_a_host_is_replaced(lab: Lab, tmp_path: Path, way: str) -> None:
    first, second, lost, new = lab.fresh(4)
    cluster = Members(tmp_path, [first, second, lost])
    if way == "clients":
        cluster.admit()
    cluster.deploy()
    lab.stop(lost)
    wait_for(lambda: len(primaries(servers([first, second]))) == 3, "the failover", 60)

    cluster.use([first, second, new])
    before = tables([first, second, new])
    if way == "ansible":
        played = cluster.play("--tags", "host,cluster", "--limit", "h1,h4", timeout=600)
        assert "member-not-admitted" in played.out, played
    else:
        for options in (("--dry",), ()):
            assert "cluster bus of h2;" in cluster.refuses("[member-not-admitted]", *LIMIT, *options)
    assert tables([first, second, new]) == before

    if way == "ansible":
        played = cluster.play("--tags", "host,cluster", timeout=600)
        assert played.code == 0, played
    else:
        cluster.deploy()
    assert lost.address not in "".join(tables([first, second, new]))
    assert "trial.trial" not in "".join(tables([first, second, new]))
    each_primary_fails_over([first, second, new])


@pytest.mark.long
def test_a_host_that_has_missed_a_growth_returns(lab: Lab, tmp_path: Path) -> None:
    *members, new = lab.fresh(4)
    first, second, late = members
    cluster = Members(tmp_path, members)
    cluster.deploy()
    for number in range(50):
        assert cli((first, CLIENT), "-c", "SET", f"key{number}", str(number)).strip() == "OK"
    cluster.use([*members, new])
    cluster.change(shards=4)

    # Its servers run, so it is not down.
    lab.faults.block_ssh(late, refuse=True)
    before = tables([first, second, new])
    assert "as running" in cluster.refuses("does not apply", *SKIP)
    assert tables([first, second, new]) == before
    lab.faults.heal(late)

    lab.stop(late)
    wait_for(lambda: len(primaries(servers([first, second]))) == 3, "the failover", 60)
    skipping = cluster.run("cluster", *SKIP, timeout=600)
    assert skipping.code == 0, skipping
    assert new.address in cli((first, CLIENT), "CLUSTER", "NODES")

    lab.start(late)
    wait_for(lambda: cli((late, CLIENT), "PING").strip() == "PONG", limit=120)
    assert reached(new, [late], BUS) == set()
    failed = cluster.shardwright("verify", "cluster.yml")
    assert failed.code == 1, failed
    assert f"h3 does not admit h4 ({new.address})" in dict(cluster.errors())["firewall-list-old"]
    told = cluster.deploy().err
    assert "h3: close ports" in next(line for line in told.splitlines() if re.match(r"\[ *[\d.]+ s\]", line))
    assert reached(new, [late], BUS) == {("h3", BUS)}
    for number in range(50):
        assert cli((late, CLIENT), "-c", "GET", f"key{number}").strip() == str(number)


@pytest.mark.long
def test_verify_finds_a_link_that_is_dropped_one_way_without_a_login(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    first, _, third = hosts
    cluster = Members(tmp_path, hosts)
    cluster.deploy()
    for host in hosts:
        lab.faults.block_ssh(host, refuse=True)
    assert cluster.shardwright("verify", "cluster.yml").proved

    third.exec(f"nft insert rule {TABLE} members ip saddr {first.address} drop")
    wait_for(lambda: first.exec(f"ss -Htn state syn-sent dst {third.address}").stdout, "new attempts", 60)
    assert all("cluster_state:ok" in cli(server, "CLUSTER", "INFO") for server in servers(hosts))
    failed = cluster.shardwright("verify", "cluster.yml")
    assert failed.code == 1, failed
    text = f"h3 does not admit h1 ({first.address}) to its cluster bus, so a failover may lack votes"
    assert ("link-down", text) in cluster.errors()

    lab.faults.heal(*hosts)
    # A node may report its own link as down, too. That earlier finding has another hint.
    printed = failed.out[failed.out.rindex("[link-down]") :]
    assert cluster.types(advised("link-down", printed, DEPLOY)).proved
    each_primary_fails_over(hosts)


@pytest.mark.long
def test_rules_that_would_break_a_link_do_not_come_into_force(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    first, second, third = hosts
    cluster = Members(tmp_path, hosts, security=TRUSTED)
    cluster.deploy()
    roles, links = primaries(servers(hosts)), bus_connections(second)
    # Only new connections have the other address, and only those to the bus.
    source = second_address(first)
    connect_from_second_interface(first, [])
    rule = f"ip daddr {second.address} tcp dport {{ {BUS}, {BUS + 1} }} tcp flags syn snat to {source}"
    chain = f"chain out {{ type nat hook postrouting priority 100; {rule}; }}"
    first.exec(["nft", f"table ip theirs {{ {chain}; }}"])

    cluster.admit()
    cluster.change(security=PASSWORD)
    assert f"h1 to h2. In a trial, they dropped connections from {source}" in cluster.refuses(
        "[firewall-blocks-member]"
    )
    assert "shardwright" not in "".join(tables(hosts))

    # The default rules are left out on that host, and the run does its other work.
    cluster.change(firewall=None, settings={"cluster-node-timeout": 3000, "slowlog-max-len": 77})
    assert cluster.run("cluster", timeout=600).code != 0
    assert [code for code, _ in cluster.errors()] == ["firewall-blocks-member"]
    assert ["shardwright" in table for table in tables(hosts)] == [True, False, True]
    assert cli((second, CLIENT), "CONFIG", "GET", "slowlog-max-len").split()[1] == "77"
    assert bus_connections(second) == links
    assert primaries(servers(hosts)) == roles

    # A link that was broken before is no reason against the rules.
    lab.faults.block_port(second, BUS, third)
    cluster.change(firewall={"members": [source]})
    assert cluster.run("cluster", timeout=600).code != 0
    assert "firewall-blocks-member" not in dict(cluster.errors())
    assert "shardwright" in tables(hosts)[1]
    lab.faults.heal(second)
    cluster.deploy()
    assert reached(first, hosts, BUS) == every(hosts, BUS)


@pytest.mark.long
def test_apply_adds_no_address_that_a_member_drops(lab: Lab, tmp_path: Path) -> None:
    *members, new = hosts = lab.fresh(4)
    third = members[2]
    cluster = Members(tmp_path, members)
    cluster.deploy()
    old_list = third.exec("cat /etc/shardwright/trial/firewall.nft").stdout
    cluster.use(hosts)
    cluster.change(shards=4)
    played = cluster.play("--tags", "host", timeout=600)
    assert played.code == 0, played
    third.exec(f"printf %s {shlex.quote(old_list)} | nft -f -")

    refused = cluster.shardwright("apply", "cluster.yml")
    assert refused.code == 4, refused
    assert "can't connect to the cluster bus of h3; and this run changes no firewall" in " ".join(refused.err.split())
    assert new.address not in cli((third, CLIENT), "CLUSTER", "NODES")
    third.exec("nft -f /etc/shardwright/trial/firewall.nft")
    assert cluster.shardwright("apply", "cluster.yml", timeout=600).proved
    assert new.address in cli((third, CLIENT), "CLUSTER", "NODES")
