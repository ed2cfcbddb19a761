"""The Sentinel mode on every engine that this project is held against. No platform takes part."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import each_release, oldest_redis, release_or_skip, releases
from tests.kit.loopback.sentinels import FAILOVER_LIMIT, NEXT, OPTIONS, PASSWORD, WORDS, Machine, machine_in
from tests.kit.projects.environments import logs_in
from tests.kit.traffic.writer import Told, writing
from tests.kit.waiting import wait_for

from shardwright.app.adopt.cluster import PasswordSource, adopt_environment, adoption_text
from shardwright.app.deploy.plan_file import read_plan, write_plan
from shardwright.errors import PlanError, ServersSilent

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@pytest.fixture
def machine(tmp_path: Path, binary: Path) -> Iterator[Machine]:
    with machine_in(tmp_path, binary) as made:
        yield made


def lost(machine: Machine, told: Told) -> list[str]:
    """Acknowledged writes that the primary does not have."""
    assert len(told.acknowledged) > 10
    keys = [*told.acknowledged]
    found = machine.at(machine.primary()).mget(keys)
    return [key for key, value in zip(keys, found, strict=True) if value != told.acknowledged[key]]


@each_release
def test_it_is_formed_fails_over_and_takes_the_old_primary_back(machine: Machine) -> None:
    machine.start()
    assert machine.deploy()["write-confirmed"] == "ok"
    assert machine.deploy()["changed"] == "False"
    old = machine.ports[0]
    assert machine.primary() == old
    machine.kill(old)
    wait_for(lambda: machine.primary() not in (0, old), limit=FAILOVER_LIMIT)
    machine.start()
    machine.deploy()
    new = machine.primary()
    assert new not in (0, old)
    assert machine.at(old).role()[:3] == ["slave", "127.0.0.1", new]


@releases("valkey-9.1")
def test_a_busy_server_is_not_taken_for_one_that_is_down(machine: Machine) -> None:
    machine.start()
    machine.deploy()
    replica = machine.at(machine.ports[1])
    replica.config_set("busy-reply-threshold", 1)
    stuck = replica.connection_pool.get_connection()
    try:
        stuck.send_command("EVAL", "while true do end", 0)
        wait_for(lambda: "BUSY" in reply_to_info(replica), "the script runs")
        with pytest.raises(ServersSilent, match="SCRIPT KILL"):
            machine.deploy()
    finally:
        replica.script_kill()
    assert machine.deploy()["write-confirmed"] == "ok"


def reply_to_info(server: redis.Redis) -> str:
    try:
        return str(server.info("server"))
    except redis.ResponseError as error:
        return str(error)


@oldest_redis
def test_the_primary_is_moved_under_a_writer_without_a_lost_write(machine: Machine) -> None:
    machine.start()
    machine.deploy()
    target = machine.ports[2]
    with writing(machine.sentinel_ports, PASSWORD, name="cache") as told:
        done = machine.deploy(primary=f"here:{target}")
    assert f"fail over from here:{machine.ports[0]} to here:{target}" in done["steps"]
    assert machine.primary() == target
    print(f"\nplanned failover: {told.gap:.2f} s without an acknowledged write, {len(told.failed)} refused")
    assert told.gap < 8
    assert (lost(machine, told), told.misread) == ([], [])
    assert machine.deploy(primary=f"here:{target}")["changed"] == "False"
    assert [machine.at(port).config_get("replica-priority") for port in machine.ports] == [
        {"replica-priority": "100"}
    ] * 3


@releases("redis-7.0", long=("valkey-8.1",))
def test_a_new_engine_and_new_settings_reach_all_under_a_writer(machine: Machine) -> None:
    machine.start()
    machine.deploy()
    machine.binary = release_or_skip("valkey", "9.1")
    machine.more += "\nsettings: {maxmemory: 300mb, tcp-backlog: 600}"
    with writing(machine.sentinel_ports, PASSWORD, name="cache") as told:
        done = machine.deploy()
    assert done["steps"].count("restart ") == 6
    print(f"\nupgrade: {told.gap:.2f} s without an acknowledged write, {len(told.failed)} refused")
    assert told.gap < 8
    assert (lost(machine, told), told.misread) == ([], [])
    for port in machine.running:
        assert machine.at(port).info("server")["valkey_version"].startswith("9.1.")
    found = [machine.at(port).config_get("maxmemory", "tcp-backlog") for port in machine.ports]
    assert found == [{"maxmemory": str(300 << 20), "tcp-backlog": "600"}] * 3
    assert machine.deploy()["changed"] == "False"


@pytest.mark.long
@releases("valkey-9.1")
def test_replicas_and_sentinels_are_added_and_removed(machine: Machine) -> None:
    three, five = machine.ports, [*machine.ports, machine.ports[-1] + 1, machine.ports[-1] + 2]
    machine.start()
    machine.deploy()
    machine.at(three[0]).set("kept", "yes")
    machine.ports, machine.more = five, "replicas: 4\n" + OPTIONS.replace("down_after", "count: 5, down_after")
    machine.start()
    machine.deploy()
    assert [machine.at(port).get("kept") for port in five] == ["yes"] * 5
    for port in machine.sentinel_ports:
        assert machine.at(port).execute_command("SENTINEL CKQUORUM cache").startswith("OK 5 usable Sentinels")
        assert machine.at(port).sentinel_master("cache")["quorum"] == 3

    for port in five[3:]:
        machine.kill(port)
        machine.kill(port + 20_000)
    machine.ports, machine.more = three, OPTIONS
    wait_for(lambda: "s_down" in str(machine.at(three[0] + 20_000).sentinel_slaves("cache")), limit=FAILOVER_LIMIT)
    done = machine.deploy()
    assert done["steps"].count("forget lost replicas and Sentinels") == 3
    for port in machine.sentinel_ports:
        assert machine.at(port).execute_command("SENTINEL CKQUORUM cache").startswith("OK 3 usable Sentinels")
        assert len(machine.at(port).sentinel_slaves("cache")) == 2


@releases("valkey-9.1", long=("redis-7.0",))
def test_a_new_password_is_used_by_all_before_the_old_one_is_refused(machine: Machine) -> None:
    machine.start()
    machine.deploy()
    with writing(machine.sentinel_ports, PASSWORD, name="cache") as told:
        machine.security, machine.password = "{password: {env: NEXT}, previous: {env: PASSWORD}}", NEXT
        assert machine.deploy()["password-previous"] == "info"
        assert all(logs_in("127.0.0.1", port, word) for port in machine.running for word in (PASSWORD, NEXT))
    assert (told.failed, told.misread) == ([], [])
    machine.security = "{password: {env: NEXT}, retired: {env: PASSWORD}}"
    assert machine.deploy()["password-retired"] == "ok"
    found = [(logs_in("127.0.0.1", port, PASSWORD), logs_in("127.0.0.1", port, NEXT)) for port in machine.running]
    assert found == [(False, True)] * 6
    assert machine.deploy()["changed"] == "False"

    # A Sentinel that starts logs in to all others anew, and they to it.
    port = machine.sentinel_ports[0]
    machine.kill(port)
    machine.start()
    for each in machine.sentinel_ports:
        wait_for(
            lambda each=each: "OK 3 usable" in str(machine.at(each).execute_command("SENTINEL CKQUORUM cache")),
            limit=FAILOVER_LIMIT,
        )
    old = machine.primary()
    machine.kill(old)
    wait_for(lambda: machine.primary() not in (0, old), limit=FAILOVER_LIMIT)


USERS = """
users:
  default: {role: none}
  admin: {role: operator, password: {env: admin}}
  copy: {role: replication, password: {env: copy}}
  watch: {role: sentinel, password: {env: watch}}
  shop: {role: app, password: {env: shop}, keys: ["shop:*"]}
"""


def give_users(machine: Machine) -> None:
    """Take a running deployment from no password to one, and then to users."""
    closed, machine.security = machine.security, "{}"
    machine.start()
    machine.deploy()
    machine.security = closed
    assert machine.deploy()["passwords-alike"] == "ok"
    assert not any(logs_in("127.0.0.1", port, None) for port in machine.running)
    machine.more += USERS
    machine.user, machine.password = "admin", WORDS["admin"]
    assert machine.planned() == machine.deploy()["steps"] != ""
    assert not any(logs_in("127.0.0.1", port, PASSWORD) for port in machine.running)


@releases("redis-7.0", long=("valkey-9.1", "valkey-8.1", "redis-8.0", "redis-8.8"))
def test_an_open_deployment_gets_a_password_and_then_users(machine: Machine) -> None:
    give_users(machine)
    shop = {"username": "shop", "password": WORDS["shop"]}
    client = redis.Sentinel([("127.0.0.1", port) for port in machine.sentinel_ports], sentinel_kwargs=shop, **shop)
    assert client.master_for("cache").set("shop:1", "sold")
    assert client.sentinels[0].execute_command("CLIENT TRACKING OFF")
    harmful = ("SENTINEL FAILOVER cache", "SENTINEL CONFIG GET *", "PUBLISH __sentinel__:hello x", "ACL LIST")
    for command in (*harmful, "CLIENT KILL ID 1", "CLIENT PAUSE 1", "CLIENT LIST"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.sentinels[0].execute_command(*command.split())
    assert machine.deploy()["changed"] == "False"


@releases("redis-7.0")
def test_a_monitor_is_found_on_a_server_with_many_clients(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shardwright.members.settings.control.monitor_clients.MANY_CLIENTS", 0)
    machine.start()
    machine.deploy()
    with machine.at(machine.ports[1]).monitor():
        assert machine.deploy()["monitor-attached"] == "warning"


@pytest.mark.long
@pytest.mark.timeout(300)
@releases("valkey-9.1", "redis-7.0", "redis-8.8")
def test_restarted_sentinels_fail_over_with_their_own_user(machine: Machine) -> None:
    give_users(machine)
    for port in machine.sentinel_ports:
        machine.kill(port)
    machine.start()
    old_primary, target = machine.ports[0], machine.ports[2]
    machine.deploy(primary=f"here:{target}")
    for port in machine.running:
        assert {one["user"] for one in machine.at(port).client_list() if one["name"].startswith("sentinel-")} == {
            "watch"
        }
        denied = {one["object"] for one in machine.at(port).acl_log() if one["username"] == "watch"}
        assert denied <= ({"__sentinel__:hello"} if port == old_primary else set())  # on purpose, during its pause
    machine.kill(target)
    wait_for(lambda: machine.primary() not in (0, target), limit=FAILOVER_LIMIT)


@releases("valkey-9.1")
def test_it_is_adopted_and_a_saved_plan_undoes_drift(machine: Machine) -> None:
    machine.more = "sentinel: {primary_name: cache, down_after: 30}\nsettings: {maxmemory: 77mb}"
    machine.start()
    machine.deploy()
    port, source = machine.sentinel_ports[1], PasswordSource("WORD")
    adopted = adopt_environment(
        f"127.0.0.1:{port}", directory=machine.directory, name="taken", source=source, env={"WORD": PASSWORD}
    )
    assert "the first plan is empty" in "".join(adoption_text(adopted))
    assert f'maxmemory: "{77 << 20}"' in adopted.files[0].read_text()

    mode, sentinel, file = machine.environment.mode, machine.at(port), machine.directory / "plan.json"
    with machine.context() as context:
        assert mode.drift(context, hosts=None).report.drift == ()
        sentinel.sentinel_set("cache", "quorum", 3)
        machine.at(machine.ports[1]).config_set("hz", 20)
        assert [row.code for row in mode.drift(context, hosts=None).report.drift] == [
            "sentinel-option",
            "drift-setting-undeclared",
        ]
        seen = mode.preview_plan(context)
        write_plan(file, machine.environment, seen.made, seen.price, seen.basis)
        sentinel.sentinel_set("cache", "parallel-syncs", 2)
        with pytest.raises(PlanError, match="other settings: parallel-syncs"):
            mode.deploy(context, extra_findings=(), saved_plan=read_plan(file))
        sentinel.sentinel_set("cache", "parallel-syncs", 1)
        mode.deploy(context, extra_findings=(), saved_plan=read_plan(file))
    assert sentinel.sentinel_master("cache")["quorum"] == 2
