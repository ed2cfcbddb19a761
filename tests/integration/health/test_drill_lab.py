"""Drills on real hosts: a host that is cut off and killed, a zone that is cut off; nothing is left afterwards. A reboot."""

from __future__ import annotations

import shlex
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from tests.kit.hints.advice import advised
from tests.kit.hosts.lab_cluster import Deployed
from tests.kit.hosts.reboots import COUNT, boot_ids, patches, primaries, rebooted
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.environments import CANARY, client
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.platforms.hosts.state.host_questions import script_text

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]
FASTER = "settings: {cluster-node-timeout: 3000}"
SCRIPT = script_text("other_users.sh") + script_text("drill.sh")
TRY = "timeout 1 bash -c 'exec 3<>/dev/tcp/{}/{}'"


@pytest.fixture(scope="module")
def cluster(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Deployed:
    """Six hosts in three zones; those of zone a can cut themselves off, one by nft and one by iptables."""
    hosts = lab.fresh(6)
    made = Deployed(tmp_path_factory.mktemp("drills"), hosts, "bundled", FASTER)
    made.write(made.spec("bundled", FASTER).replace("security: {", "security: {trusted_network: true, "))
    for host in hosts[1:]:
        host.exec("rm /usr/sbin/nft")
    hosts[3].exec("apt-get -q update && apt-get -q install -y --no-install-recommends iptables", timeout=300)
    assert made.run().proved
    return made


@contextmanager
def watched(asker: LabHost, asked: LabHost, port: int) -> Iterator[list[bool]]:
    """Whether one host reaches a port of another, again and again meanwhile."""
    seen: list[bool] = []
    over = threading.Event()

    def watch() -> None:
        while not over.wait(0.3):
            seen.append(asker.exec(TRY.format(asked.address, port), check=False).returncode == 0)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield seen
    finally:
        over.set()
        thread.join()


def left(host: LabHost) -> str:
    """What of a drill is left on a host: rules, timer, directory."""
    rules = "nft list tables 2>/dev/null | grep drill; iptables -S 2>/dev/null | grep SWDRILL"
    rest = "systemctl list-units --all --no-legend 'shardwright-drill*'; ls -d /run/shardwright-drill* 2>/dev/null"
    return host.exec(f"{rules}; {rest}; true").stdout.strip()


@pytest.mark.long
def test_a_lost_host_is_failed_over_and_comes_back(cluster: Deployed) -> None:
    one, other = cluster.hosts[0], cluster.hosts[1]
    pid = one.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout.strip()
    with (
        watched(other, one, 6379) as client_port,
        watched(other, one, 16379) as bus_port,
        watched(other, one, 22) as ssh,
    ):
        done = cluster.run(
            "drill", "--data", "confirm_drill=trial", "--data", "drill=host", "--data", "drill_target=h1"
        )
    assert done.code == 0, done
    for word in ("drill-served-again", "shard-1 went from h1:6379 to", "drill-whole-again"):
        assert word in done.out, done
    assert not all(client_port)
    assert not all(bus_port)
    assert all(ssh), "only the cluster is cut"
    assert one.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout.strip() != pid
    assert client(one.address, 6379).info("replication")["role"] == "master", "it leads again"
    assert [left(host) for host in cluster.hosts] == [""] * 6


@pytest.mark.long
def test_a_drill_that_was_killed_is_told_and_can_be_ended_by_hand(cluster: Deployed) -> None:
    one = cluster.hosts[0]
    words = ("--data", "confirm_drill=trial", "--data", "drill=host", "--data", "drill_target=h1")
    limited = cluster.run("drill", *words, "--limit", "h2")
    assert limited.code == 4, limited
    assert advised("drill-host-left-out", limited.err, "run it again on all hosts")
    assert "Traceback" not in limited.err, limited
    process = cluster.start("drill", *words)
    try:
        wait_for(lambda: "shardwright_drill_trial" in left(one), "the cut of h1", limit=120)
    finally:
        process.kill()
        process.communicate(timeout=60)
    for script in ("cluster", "verify"):
        told = cluster.run(script)
        assert told.code == 4, told
        assert "[drill-left] h1" in told.err, told
    hint = next(line for line in told.err.splitlines() if "SW_VERB=lift" in line)
    one.ssh(hint.partition("there: ")[2])
    assert left(one) == ""
    assert cluster.run().proved


@pytest.mark.long
def test_a_zone_is_cut_off_by_whatever_its_hosts_have(cluster: Deployed) -> None:
    one, mate, other = cluster.hosts[0], cluster.hosts[3], cluster.hosts[1]
    pids = [h.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout for h in cluster.hosts]
    with watched(one, mate, 6379) as inside, watched(other, one, 6379) as first, watched(other, mate, 6379) as second:
        done = cluster.run("drill", "--data", "confirm_drill=trial", "--data", "drill=zone", "--data", "drill_target=a")
    assert done.code == 0, done
    assert "drill-whole-again" in done.out
    assert not all(first)
    assert not all(second)
    assert all(inside), "a zone is whole in itself"
    assert [left(host) for host in cluster.hosts] == [""] * 6
    assert pids == [h.exec("systemctl show -p MainPID --value shardwright-trial@6379").stdout for h in cluster.hosts]


@pytest.mark.long
def test_a_host_without_a_firewall_tool_is_refused_and_not_changed(cluster: Deployed) -> None:
    done = cluster.run("drill", "--data", "confirm_drill=trial", "--data", "drill=zone", "--data", "drill_target=b")
    assert done.code == 5, done
    assert "[drill-not-broken]" in done.err
    assert "h2 (" in done.err
    assert [left(host) for host in cluster.hosts] == [""] * 6
    assert cluster.run("verify").code == 0


@pytest.mark.long
def test_a_host_without_a_firewall_tool_can_still_lose_a_server(cluster: Deployed) -> None:
    done = cluster.run("drill", "--data", "confirm_drill=trial", "--data", "drill=host", "--data", "drill_target=h2")
    done = cluster.shardwright(*shlex.split(advised("drill-not-broken", done.err, "shardwright"))[1:])
    assert (done.code, "drill-whole-again" in done.out) == (0, True), done


@pytest.mark.long
def test_two_primaries_in_one_zone_are_parted_as_the_hint_says(cluster: Deployed) -> None:
    def zones() -> list[str]:
        return sorted(h.zone for h in cluster.hosts if client(h.address, 6379).role()[0] == "master")

    replica = next(server for h in cluster.hosts if (server := client(h.address, 6379)).role()[0] == "slave")
    replica.execute_command("CLUSTER FAILOVER", "TAKEOVER")
    wait_for(lambda: len(found := zones()) == 3 and len({*found}) == 2, "one zone has two of three primaries")
    said = cluster.shardwright("verify", ".").out
    done = cluster.shardwright(*shlex.split(advised("zone-loss-fatal", said, "shardwright"))[1:])
    assert (done.proved, zones()) == (True, ["a", "b", "c"]), done


@pytest.mark.long
def test_a_cut_ends_by_itself_if_the_drill_is_killed(cluster: Deployed, tmp_path: Path) -> None:
    one, other = cluster.hosts[0], cluster.hosts[1]
    values = {"NAME": "trial", "KIND": "zone", "SECONDS": "3", "PORTS": "6379 16379", "MATES": "", "MANAGER": "systemd"}
    values |= {"CONTROL": "", "USER": "", "VICTIMS": "", "VERB": "strike"}
    text = "\n".join(f"SW_{k}=${{SW_{k}-{shlex.quote(v)}}}" for k, v in values.items())
    one.exec("mkdir /root/drill && cat >/root/drill/script", stdin=f"{text}\n{SCRIPT}")
    assert "struck" in one.exec("sh /root/drill/script /root/drill").stdout
    reach = TRY.format(one.address, 6379)
    assert other.exec(reach, check=False).returncode != 0
    one.exec("timeout 30 sh -c 'while ls -d /run/shardwright-drill* 2>/dev/null; do sleep 0.2; done'")
    assert other.exec(reach, check=False).returncode == 0
    assert left(one) == ""


def kept_after_cuts(hosts: list[LabHost]) -> set[str]:
    listing = "ls /var/lib/shardwright/*/*/aside/*/replaced"
    return {f"{host.name}:{mark}" for host in hosts for mark in host.exec(listing, check=False).stdout.split()}


@pytest.mark.covers("`reboot`")
def test_a_reboot_stops_at_a_failed_command_and_resumes_there(cluster: Deployed) -> None:
    """It is here for the hosts. The command fails on a host whose server is a primary, too."""
    hosts, booted = cluster.hosts, boot_ids(cluster.hosts)
    broken, kept = primaries(hosts)[0], kept_after_cuts(hosts)
    broken.exec("touch /root/broken")
    command = f"""{COUNT}; grep -q myself,slave /var/lib/shardwright/trial/6379/nodes.conf
        if [ -e /root/broken ]; then echo "it's broken: $((6 * 7))"; exit 3; fi"""
    with writing(6379, CANARY, hosts[0].address, pause=0.02) as told:
        stopped = cluster.shardwright("reboot", ".", "--run", command, timeout=500)
        assert stopped.code == 5, stopped
        assert "[reboot-command-failed]" in stopped.err
        assert "it's broken: 42" in stopped.err
        finished, halfway = rebooted(hosts, booted), boot_ids(hosts)
        assert {name for name, times in patches(hosts).items() if times} - finished == {broken.name}
        broken.exec("rm /root/broken")
        resumed = cluster.shardwright("reboot", ".", "--run", command, timeout=500)
    assert resumed.proved, resumed
    assert kept_after_cuts(hosts) <= kept
    assert finished
    assert rebooted(hosts, halfway) == booted.keys() - finished
    assert patches(hosts) == dict.fromkeys(booted, 1) | {broken.name: 2}
    assert sorted(host.zone for host in primaries(hosts)) == ["a", "b", "c"]
    assert not any(host.exec("ls -d /var/lib/shardwright-reboot-*; true").stdout for host in hosts)
    assert told.acknowledged
    with redis.RedisCluster(hosts[0].address, 6379, password=CANARY, decode_responses=True) as whole:
        assert whole.mget_nonatomic(list(told.acknowledged)) == list(told.acknowledged.values())
