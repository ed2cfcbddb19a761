"""From one server to two and a small third host, on real hosts under systemd. Judged by redis-py."""

from __future__ import annotations

from pathlib import Path

import pytest
import redis
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Result, client
from tests.kit.traffic.writer import SINGLE, writing
from tests.kit.waiting import wait_for

from shardwright.app.health.members import members_script, parse_members

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.timeout(1500)]

SPEC = """\
name: trial
engine: bundled
ssh: {{user: deploy, key: {host.ssh_key}, known_hosts: {host.known_hosts}}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
{mode}
hosts:
"""
SENTINELS = "mode: sentinel\nreplicas: 1\nsentinel: {primary_name: cache, down_after: 5, failover_timeout: 10}"
LIMIT = 180.0


def spec(mode: str, hosts: dict[LabHost, str]) -> str:
    rows = (f"  - {{name: {host.name}, address: {host.address}{more}}}\n" for host, more in hosts.items())
    return SPEC.format(host=next(iter(hosts)), mode=mode) + "".join(rows)


def is_proved(result: Result) -> bool:
    return result.code == 0 and "proved: 1 primary, 1 replica, 3 Sentinels" in result.out


def primary_of(sentinel: LabHost) -> str:
    return client(sentinel.address, 26379).sentinel_master("cache")["ip"]


def follows(replica: LabHost, primary: LabHost) -> bool:
    try:
        info = client(replica.address, 6379).info("replication")
    except redis.ConnectionError:
        return False
    return (info.get("master_host"), info.get("master_link_status")) == (primary.address, "up")


def test_one_server_gets_a_replica_and_a_small_host_and_survives_the_loss_of_its_host(lab: Lab, tmp_path: Path) -> None:
    one, two, small, spare = lab.fresh(4)
    made = Played(tmp_path, spec("mode: standalone", {one: ""}))
    assert "proved: 1 server, no failover" in (done := made.run(timeout=500)).out, done
    client(one.address, 6379).set("greeting", "hello")
    lab.restart(one.name)
    assert "proved: 1 server, no failover" in (done := made.run()).out, done

    made.write(spec(SENTINELS, {one: "", two: "", small: ", instances: 0"}))
    with writing(6379, CANARY, host=one.address, name=SINGLE) as told:
        done = made.play(timeout=700)
    assert done.code == 0, done
    assert (told.failed, told.misread) == ([], [])
    again = made.run("cluster", "--data", "restart=false")  # the first server has started without a watcher
    assert (is_proved(again), again.changed_nothing, "[roll-put-off]" in repr(again)) == (True, True, True), again
    assert "any one host of 3 may be lost" in (tmp_path / "reports/latest.json").read_text()
    units = small.exec(["systemctl", "list-units", "--plain", "--no-legend", "shardwright-*"]).stdout
    assert [line.split()[0] for line in units.splitlines()] == ["shardwright-trial-sentinel@26379.service"]
    fact = parse_members(small.exec(["sh", "-c", members_script("trial", "", 60)]).stdout.splitlines())
    assert (fact["state"], len(fact["members"]), len(fact["sentinels"])) == ("healthy", 2, 3)
    assert (done := made.shardwright("drift", ".")).code == 0, done

    lab.stop(one.name)
    wait_for(lambda: primary_of(small) == two.address, limit=LIMIT)
    survivor = client(two.address, 6379)
    assert (survivor.get("greeting"), survivor.set("after", "the failover")) == ("hello", True)
    assert survivor.mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    lab.start(one.name)
    wait_for(lambda: follows(one, two), limit=LIMIT)
    assert client(one.address, 6379).get("after") == "the failover"

    made.write(spec(SENTINELS, {one: "", two: "", small: ", instances: 0, leaving: true", spare: ", instances: 0"}))
    assert is_proved(done := made.run(timeout=500)), done
    known = client(one.address, 26379).sentinel_sentinels("cache")
    assert {sentinel["ip"] for sentinel in known} == {two.address, spare.address}
    assert (done := made.run("remove", "--data", "delete_data=trial")).code == 0, done
    assert small.exec(["find", "/etc", "/var/lib", "-ipath", "*shardwright*trial*", "-type", "f"]).stdout == ""


def test_two_hosts_fail_over_only_if_the_one_with_two_sentinels_is_left(lab: Lab, tmp_path: Path) -> None:
    one, two, small = lab.fresh(3)
    made = Played(tmp_path, spec(SENTINELS, {one: "", two: ""}))
    done = made.run(timeout=500)
    assert (is_proved(done), "sentinels-share-host" in done.out + done.err) == (True, True), done
    assert f"would not survive the loss of host {two.name}:" in (tmp_path / "reports/latest.json").read_text()

    lab.stop(one.name)
    wait_for(lambda: primary_of(two) == two.address, limit=LIMIT)
    assert client(two.address, 6379).set("greeting", "hello")
    lab.start(one.name)
    wait_for(lambda: follows(one, two) and primary_of(one) == two.address, limit=LIMIT)

    lab.stop(two.name)
    left = client(one.address, 26379)
    wait_for(lambda: all(other["is_sdown"] for other in left.sentinel_sentinels("cache")), limit=LIMIT)
    with pytest.raises(redis.ResponseError, match="NOQUORUM"):
        left.execute_command("SENTINEL", "CKQUORUM", "cache")
    lab.start(two.name)
    assert is_proved(done := made.run(timeout=500)), done

    made.write(spec(SENTINELS, {one: "", two: "", small: ", instances: 0"}))
    done, stop = made.run(timeout=500), "systemctl disable --now shardwright-trial-sentinel@26380.service"
    assert stop in " ".join(f"{done.out} {done.err}".split()), done
    two.exec(stop.split())
    wait_for(lambda: any(other["is_sdown"] for other in left.sentinel_sentinels("cache")), limit=LIMIT)
    assert is_proved(done := made.run(timeout=500)), done
    assert client(one.address, 6379).get("greeting") == "hello"
