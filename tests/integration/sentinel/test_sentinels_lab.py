"""One primary, its replicas and Sentinels on three real hosts, under systemd; judged by redis-py's Sentinel client."""

from __future__ import annotations

import json
import time
from collections.abc import Callable

import pytest
import redis
from tests.kit.hosts.lab_sentinels import SENTINEL, SERVER, Deployment, is_proved, row, through_haproxy
from tests.kit.lab import Lab, LabHost
from tests.kit.monitoring.logs import following
from tests.kit.projects.environments import CANARY, client, logs_in
from tests.kit.traffic.writer import SINGLE, writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]

PAUSE = 0.05
WINDOW = 5 + 2
"""Seconds of writes that a cut may lose: `min-replicas-max-lag`, which a server rounds down and checks once a second."""
LIMIT = 60.0
"""Seconds for a failover: at times no Sentinel is elected at the first attempt."""


def say(host: LabHost, text: str) -> None:
    """Make a server write to its log."""
    client(host.address, 6379).eval("redis.log(redis.LOG_WARNING, ARGV[1])", 0, text)


def follows_journal(host: LabHost) -> bool:
    return "journalctl" in host.exec("cat /proc/[0-9]*/comm", check=False).stdout.split()


@pytest.fixture(scope="module")
def made(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    """Formed once; each test leaves it proved."""
    deployment = Deployment(tmp_path_factory.mktemp("sentinels"), lab.fresh(3), "redis")
    first = deployment.run(timeout=500)
    assert is_proved(first), first
    assert "zone-loss-survived" in (deployment.directory / "reports/latest.json").read_text()
    return deployment


def test_each_host_runs_a_server_and_a_sentinel_of_its_own(made: Deployment) -> None:
    for address, host in made.hosts.items():
        active = host.exec(["systemctl", "is-active", SERVER, SENTINEL]).stdout.split()
        masked = host.exec(["systemctl", "is-enabled", "redis-server", "redis-sentinel"], check=False).stdout.split()
        assert (active, masked) == (["active"] * 2, ["masked"] * 2)
        assert not logs_in(address, 6379, None)
        assert not logs_in(address, 26379, None)
    assert made.run().changed_nothing


@pytest.mark.long
def test_proxies_reload_under_systemd_and_keep_their_clients(made: Deployment) -> None:
    spec = (made.directory / "cluster.yml").read_text()
    address, host = next(iter(made.hosts.items()))
    with client(address, 16379).client() as held:
        before = held.client_id()
        made.write(spec.replace("down_after: 3", "down_after: 4"))
        changed = made.run()
        assert is_proved(changed), changed
        made.write(spec.replace("haproxy: true", "haproxy: {reads: true}"))
        changed = made.run()
        assert is_proved(changed), changed
        assert [client(one, 17379).info()["role"] for one in made.hosts] == ["slave"] * 3
        made.write(spec)
        assert "disconnects-clients" in made.run().err
        changed = made.run("cluster", "--data", "allow=disconnects-clients")
        assert is_proved(changed), changed
        assert held.client_id() == before
    assert "17379" not in host.exec("ls /etc/shardwright/trial; systemctl list-units --state=active").stdout
    assert host.exec("journalctl -u shardwright-trial-haproxy@16379").stdout.count("New worker") == 3
    assert made.run().changed_nothing


@pytest.mark.covers("`deploy` with Sentinels, a lost host")
def test_a_lost_host_is_replaced_and_comes_back_as_a_replica(lab: Lab, made: Deployment) -> None:
    old = made.primary()
    assert old is not None
    made.write_everywhere("hello")
    with following(made.start_shardwright("logs", ".", "--follow", "-n", "all")) as log:
        say(old, "before the loss")
        log.wait(f"{old.name}:6379 ", "before the loss")
        lab.stop(old.name)
        wait_for(lambda: made.primary() not in (None, old))
        new = made.primary()
        assert made.client.master_for("cache").get("greeting") == b"hello"
        wait_for(lambda: through_haproxy(new) == "hello")
        made.client.master_for("cache").set("greeting", "again")
        found = made.shardwright("status", ".")
        assert (found.code, "[node-silent]" in found.out) == (1, True), found
        log.wait(f"{new.name}:6379/sentinel", "+switch-master")

        lab.start(old.name)
        wait_for(lambda: old.address in made.replicas())
        wait_for(lambda: through_haproxy(old) == "again")
        say(old, "after the loss")
        log.wait(f"{old.name}:6379 ", "after the loss")
        assert log.count("before the loss") == 1
        assert follows_journal(old)
    wait_for(lambda: not any(map(follows_journal, made.hosts.values())), "no journalctl is left")
    again = made.run()
    assert is_proved(again), again
    assert made.primary() == new
    assert client(old.address, 6379).get("greeting") == "again"


def test_a_crashed_primary_starts_only_after_the_sentinels_have_replaced_it(lab: Lab, made: Deployment) -> None:
    """Its disk is emptied, the worst that a crash can leave: started as the primary, it would empty the others."""
    old = made.primary()
    assert old is not None
    made.write_everywhere("kept")
    data = "/var/lib/shardwright/trial/6379"
    pid = old.exec(["systemctl", "show", "-p", "MainPID", "--value", SERVER]).stdout.strip()
    old.exec(["sh", "-c", f"rm -rf {data}/appendonlydir {data}/dump.rdb; kill -9 {pid}"])
    wait_for(lambda: made.primary() not in (None, old))
    wait_for(lambda: old.exec(["systemctl", "is-active", SERVER], check=False).stdout.strip() == "active")
    wait_for(lambda: client(old.address, 6379).info().get("master_link_status") == "up", "it has its copy")
    assert client(old.address, 6379).get("greeting") == "kept"
    assert made.client.master_for("cache").get("greeting") == b"kept"

    say(old, "colour: \x1b[31m")
    wait_for(lambda: "colour" in old.exec(["journalctl", "--all", "-u", SERVER]).stdout)
    journal = old.exec(["journalctl", "-o", "cat", "-u", SERVER]).stdout.splitlines()
    other = next(host for host in made.hosts.values() if host != old)
    lab.faults.block_port(other, 22, refuse=True)
    try:
        found = made.shardwright("logs", ".", "--json", "--since", "1h")
    finally:
        lab.faults.heal(other)
    assert (found.code, f"{other.name} ({other.address}" in found.err) == (3, True), found
    lines = [json.loads(line) for line in found.out.splitlines()]
    assert len({(line["server"], line["process"]) for line in lines}) == 4
    assert [line["time"] for line in lines] == sorted(line["time"] for line in lines)
    messages = [
        line["message"] for line in lines if (line["server"], line["process"]) == (f"{old.name}:6379", "server")
    ]
    guard = [line for line in journal if line.startswith("shardwright-guard: ")]
    assert guard
    assert [message for message in messages if message in guard] == guard
    assert any(message.startswith("systemd: ") and "status=9/KILL" in message for message in messages)
    assert any(message.endswith("colour: \x1b[31m") for message in messages)


@pytest.mark.long
@pytest.mark.parametrize("how", ["restart", "reboot"])  # a stop is the first half of a restart
def test_a_primary_hands_over_before_a_planned_stop(lab: Lab, made: Deployment, how: str) -> None:
    """No Sentinel misses the primary in time, so only a handover can replace it."""
    old = made.primary()
    assert old is not None
    others = [address for address in made.hosts if address != old.address]
    for address in made.hosts:
        client(address, 26379).sentinel_set("cache", "down-after-milliseconds", 300_000)
    with writing(26379, CANARY, host=others[0], name="cache") as told:
        if how == "reboot":
            lab.restart(old.name)
        else:
            old.exec(["systemctl", how, SERVER], timeout=120)
        (new,) = [client(address, 6379) for address in others if client(address, 6379).role()[0] == "master"]
        sets = new.info("commandstats")["cmdstat_set"]["calls"]
        wait_for(lambda: new.info("commandstats")["cmdstat_set"]["calls"] > sets + 1)
    print(f"\n{how}: longest time without a write: {told.gap:.2f} s")
    assert new.mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    old.exec(["systemctl", "start", SERVER])
    assert client(old.address, 6379).role()[0] == "slave"
    assert SENTINEL in old.exec(["systemctl", "show", "-p", "After", SERVER]).stdout
    again = made.run()
    assert is_proved(again), again
    assert "/aside/" not in again.out + again.err


@pytest.mark.long
def test_a_stop_of_all_outlasts_a_reboot_and_a_start_keeps_the_primary(lab: Lab, made: Deployment) -> None:
    def states(question: str) -> set[str]:
        units = ["systemctl", question, SERVER, SENTINEL, "shardwright-trial-haproxy@16379"]
        return {word for host in made.hosts.values() for word in host.exec(units, check=False).stdout.split()}

    primary = made.primary()
    assert primary is not None
    epoch = client(primary.address, 26379).sentinel_masters()["cache"]["config-epoch"]
    with writing(6379, CANARY, primary.address, name=SINGLE) as told:
        done = made.shardwright("stop", ".", "--allow", "stops-servers")
    assert done.code == 0, done
    lab.stop(primary.name)
    lab.start(primary.name)
    assert (states("is-active"), states("is-enabled")) == ({"inactive"}, {"disabled"})

    assert is_proved(done := made.shardwright("start", ".")), done
    assert (states("is-active"), states("is-enabled")) == ({"active"}, {"enabled"})
    assert (made.primary(), client(primary.address, 26379).sentinel_masters()["cache"]["config-epoch"]) == (
        primary,
        epoch,
    )
    assert client(primary.address, 6379).mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    assert is_proved(done := made.shardwright("restart", ".", primary.name)), done
    assert made.primary() != primary
    assert made.run().changed_nothing


@pytest.mark.long
def test_a_replaced_program_restarts_sentinels_and_servers(made: Deployment) -> None:
    """As an upgrade of the package does: the file is another one, and what runs is the deleted one."""

    def pids() -> set[str]:
        shown = ["systemctl", "show", "-p", "MainPID", "--value", SERVER, SENTINEL]
        return {f"{name} {pid}" for name, host in made.hosts.items() for pid in host.exec(shown).stdout.split()}

    made.write_everywhere("upgraded")
    before = pids()
    program = "$(readlink -f /usr/bin/redis-server)"
    for host in made.hosts.values():
        host.exec(["sh", "-c", f"cp -p {program} /usr/bin/new && mv /usr/bin/new {program}"])
    again = made.run()
    assert is_proved(again), again
    assert (len(before), pids() & before) == (6, set())
    assert made.client.master_for("cache").get("greeting") == b"upgraded"
    assert made.run().changed_nothing


def cut_under_a_writer(lab: Lab, made: Deployment, cut: Callable[[LabHost, list[LabHost]], object]) -> tuple[int, int]:
    """Write to the primary until `cut` makes it refuse. Returns how many writes it acknowledged, and how many are lost.

    Writes are at least `PAUSE` apart. So a slow machine loses fewer, never more.
    """
    old, acknowledged = made.primary(), []
    assert old is not None
    made.write_everywhere("before the cut")
    cut(old, [host for host in made.hosts.values() if host != old])
    try:
        with client(old.address, 6379) as one, pytest.raises(redis.ResponseError, match="NOREPLICAS"):  # noqa: PT012
            for _ in range(round(LIMIT / PAUSE)):
                one.set(key := f"cut:{time.monotonic_ns()}", 1)
                acknowledged.append(key)
                time.sleep(PAUSE)
        others = [client(address, 26379) for address in made.hosts if address != old.address]
        wait_for(lambda: all(one.sentinel_master("cache")["ip"] != old.address for one in others))
        assert made.shardwright("status", ".").code == 1
    finally:
        lab.faults.heal(*made.hosts.values())
    wait_for(lambda: client(old.address, 6379).role()[0] == "slave", "the Sentinels attach the old primary")
    again = made.shardwright("apply", ".")
    assert is_proved(again), again
    assert made.primary() not in (None, old)
    primary = made.client.master_for("cache")
    assert primary.get("greeting") == b"before the cut"
    return len(acknowledged), len(acknowledged) - primary.exists("none", *acknowledged)


@pytest.mark.long
@pytest.mark.parametrize("alone", [False, True], ids=["halves", "primary alone"])
def test_a_primary_that_is_cut_off_loses_no_more_than_its_settings_allow(
    lab: Lab, made: Deployment, alone: bool
) -> None:
    def cut(old: LabHost, others: list[LabHost]) -> None:
        if alone:
            lab.faults.block_port(old, 6379, old, *others)
        else:
            lab.faults.partition(old, *others)

    acknowledged, lost = cut_under_a_writer(lab, made, cut)
    print(f"\n{acknowledged} writes acknowledged during the cut, {lost} lost")
    assert lost <= WINDOW / PAUSE + 1


@pytest.mark.long
def test_a_sentinel_that_is_cut_off_causes_no_failover_and_no_loss(lab: Lab, made: Deployment) -> None:
    primary = made.primary()
    assert primary is not None
    lone = next(host for host in made.hosts.values() if host != primary)
    with writing(26379, CANARY, host=primary.address, name="cache") as told:
        lab.faults.partition(lone, *(host for host in made.hosts.values() if host != lone))
        try:
            wait_for(lambda: client(lone.address, 26379).sentinel_master("cache")["is_sdown"])
            wait_for(lambda: "[sentinel-no-quorum]" in made.shardwright("status", ".").out)
        finally:
            lab.faults.heal(*made.hosts.values())
        again = made.shardwright("apply", ".")
    assert is_proved(again), again
    assert (made.primary(), told.failed) == (primary, [])
    assert client(primary.address, 6379).mget([*told.acknowledged]) == [*told.acknowledged.values()] != []


@pytest.mark.long
def test_a_drill_cuts_off_the_primary_with_its_sentinel(made: Deployment) -> None:
    """Each zone has one host here, so the drill of a host would make the same cut."""
    old = made.primary()
    assert old is not None
    old.exec(["sh", "-c", "command -v iptables || apt-get install -y iptables"])
    epoch = client(old.address, 26379).sentinel_master("cache")["config-epoch"]
    done = made.run("drill", "--data", "confirm_drill=trial", "--data", "drill=zone", timeout=280)
    assert is_proved(done), done
    assert made.primary() == old
    assert client(old.address, 26379).sentinel_master("cache")["config-epoch"] >= epoch + 2


@pytest.mark.long
@pytest.mark.timeout(900)
def test_ansible_replaces_the_host_of_the_primary(lab: Lab, made: Deployment) -> None:
    old, new, text = made.primary(), lab.ensure(4)[3], (made.directory / "cluster.yml").read_text()
    assert old is not None
    made.write_everywhere("moved")
    added = row(new).replace(f"zone: {new.zone}", f"zone: {old.zone}")
    made.write(text.replace(row(old), f"{row(old, ', leaving: true')}\n{added}"))
    played = made.play(timeout=600)
    assert played.code == 0, played
    removed = made.run("remove", "--limit", old.name, "--data", "allow=stops-servers")
    assert removed.code == 0, removed
    made.write(text.replace(row(old), added))
    made.hosts[new.address] = new
    del made.hosts[old.address]
    again = made.run()
    assert is_proved(again), again
    for address in made.hosts:
        said = client(address, 26379).sentinel_master("cache")
        assert (said["ip"] in made.hosts, said["num-slaves"], said["num-other-sentinels"]) == (True, 2, 2)
    wait_for(lambda: through_haproxy(new) == "moved")


@pytest.mark.long
@pytest.mark.parametrize("apart", [False, True], ids=["at once", "host by host"])
def test_a_removal_keeps_the_keys_for_the_next_deploy(made: Deployment, apart: bool) -> None:
    """Host by host, the primary hands over to a server that is stopped next."""
    assert is_proved(made.shardwright("apply", ".", "--primary", f"{next(iter(made.hosts.values())).name}:6379"))
    made.write_everywhere(word := f"removed {apart}")
    for options in [("--limit", host.name) for host in made.hosts.values()] if apart else [()]:
        removed = made.run("remove", "--data", "allow=stops-servers", *options)
        assert removed.code == 0, removed
    again = made.run()
    assert is_proved(again), again
    assert [client(address, 6379).get("greeting") for address in made.hosts] == [word] * 3


def test_remove_leaves_nothing(made: Deployment) -> None:
    removed = made.run("remove", "--data", "delete_data=trial")
    assert removed.code == 0, removed
    for host in made.hosts.values():
        left = host.exec(["sh", "-c", "find / -xdev -name '*shardwright*' -not -path '/run/*'; pgrep -l redis; true"])
        assert left.stdout == ""
