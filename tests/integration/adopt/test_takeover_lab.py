"""Takeovers in place, on real hosts with servers that others have set up. Judged by redis-py and systemctl."""

from __future__ import annotations

import json
from collections.abc import Callable
from itertools import product
from pathlib import Path

import pytest
import redis
from tests.kit.hosts import old_setups as setups
from tests.kit.hosts.old_setups import PASSWORD, Adopted, Old, install, on_all
from tests.kit.lab import Lab, LabHost
from tests.kit.projects.certificates import Authority
from tests.kit.projects.environments import Result
from tests.kit.traffic.writer import SINGLE, writing
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.lab, pytest.mark.timeout(1200)]

ALONE = ("deploy", ".", "--allow", "take-over,restarts-without-replica")
KEYS = {f"old:{number}": str(number) for number in range(500)}
LIMIT = 300.0
UNFINISHED = """
- hosts: all
  gather_facts: false
  tasks:
    - shardwright.deploy.inspect_host: {spec: cluster.yml, allow: [take-over, restarts-without-replica]}
      register: looked
    - shardwright.deploy.save_nodes_conf: {spec: cluster.yml, looked: "{{ looked }}", formed: {restart: true}}
"""
"""A play that reaches the end of the role `cluster` while the old server still runs."""


def words(result: Result) -> str:
    return " ".join(f"{result.out} {result.err}".split())


def is_ours(old: Old) -> bool:
    return old.runs_under().startswith("shardwright-trial")


def has_moved(old: Old) -> bool:
    """Like `is_ours`, but quick, and false while the server is down."""
    try:
        return "shardwright" in old.client.config_get("dir")["dir"]
    except redis.RedisError:
        return False


def assert_taken_over(olds: list[Old]) -> None:
    assert [old for old in olds if not is_ours(old)] == []
    assert {old.unit_state() for old in olds if old.unit} <= {("inactive", "disabled")}


def assert_given_back(olds: list[Old]) -> None:
    assert [old.runs_under() for old in olds] == [old.unit for old in olds]
    assert {old.unit_state() for old in olds} == {("active", "enabled")}


def is_linked(old: Old) -> bool:
    return old.answers() and old.client.info("replication").get("master_link_status", "up") == "up"


def form_cluster(hosts: list[LabHost], *lines: str) -> list[Old]:
    on_all(lambda host: install(host, "redis-server"), hosts)
    settings = ("cluster-enabled yes", "repl-diskless-sync-delay 0", *lines)
    olds = [setups.debian_server(host, *settings) for host in hosts]
    olds += [setups.debian_instance(host, 6380, *settings) for host in hosts]
    members = " ".join(f"{old.host.address}:{old.port}" for old in olds)
    hosts[0].exec(f"redis-cli -a {PASSWORD} --cluster create {members} --cluster-replicas 1 --cluster-yes")
    wait_for(lambda: all(map(is_linked, olds)) and all(roles(old).count("slave") == 3 for old in olds), limit=LIMIT)
    return olds


def roles(old: Old) -> list[str]:
    return [flag for node in old.client.cluster("nodes").values() for flag in node["flags"].split(",")]


def node_ids(olds: list[Old]) -> list[str]:
    return [old.client.execute_command("CLUSTER MYID") for old in olds]


def missing_in_cluster(old: Old, wanted: dict[str, str]) -> list[str]:
    with redis.RedisCluster(old.host.address, old.port, password=PASSWORD, decode_responses=True) as cluster:
        found = cluster.mget_nonatomic([*wanted])
    return [key for key, value in zip(wanted, found, strict=True) if value != wanted[key]]


@pytest.mark.long
def test_a_cluster_of_debians_packages_is_taken_over_under_a_writer_and_given_back(lab: Lab, tmp_path: Path) -> None:
    olds = form_cluster(lab.fresh(3), "appendonly yes")
    first, ids = olds[0], node_ids(olds)
    made = Adopted(tmp_path, first)

    preview = made.shardwright("deploy", ".", "--dry", "--full")
    assert preview.code == 4, preview
    step = "take over h1:{0.port} after a rewrite of its append-only file: it runs under {0.unit}"
    assert all(step.format(old) in words(preview) for old in olds[::3]), preview
    assert "--allow take-over" in words(preview), preview

    with writing(6379, PASSWORD, host=first.host.address, pause=0.01) as told:
        run = made.start("cluster", "--data", "allow=take-over")
        try:
            wait_for(lambda: run.poll() is not None or any(map(has_moved, olds)), limit=LIMIT)
            assert run.poll() is None, run.communicate()
        finally:
            made.end_runs()
        assert not all(map(has_moved, olds))
        done = made.shardwright("deploy", ".", "--allow", "take-over", timeout=600)
    assert done.proved, done
    assert (told.failed, told.misread) == ([], [])
    assert_taken_over(olds)
    assert (node_ids(olds), missing_in_cluster(first, told.acknowledged)) == (ids, [])
    assert told.acknowledged

    first.give_back()
    assert_given_back([first])
    assert (node_ids([first]), missing_in_cluster(first, told.acknowledged)) == (ids[:1], [])


@pytest.mark.long
def test_an_old_primary_that_restarts_in_a_half_done_takeover_keeps_its_replica(lab: Lab, tmp_path: Path) -> None:
    olds = form_cluster(lab.fresh(3), 'rename-command SYNC ""')
    made = Adopted(tmp_path, olds[0])
    assert "shardwright-replica" in made.text
    primaries = [old for old in olds if old.client.role()[0] == "master"]
    run = made.start("cluster", "--data", "allow=take-over")
    try:
        wait_for(lambda: run.poll() is not None or any(map(has_moved, olds)), limit=LIMIT)
        assert run.poll() is None, run.communicate()
    finally:
        made.end_runs()
    for old in primaries:
        old.host.exec(["systemctl", "restart", old.unit])
    wait_for(lambda: all(map(is_linked, olds)), "all replicas have logged in again", LIMIT)
    assert (done := made.shardwright("deploy", ".", "--allow", "take-over", timeout=600)).proved, done
    assert_taken_over(olds)


@pytest.mark.long
def test_ansible_takes_over_a_cluster_with_snapshots_and_all_of_it_goes_back(lab: Lab, tmp_path: Path) -> None:
    olds = form_cluster(lab.fresh(3))
    first, ids = olds[0], node_ids(olds)
    made = Adopted(tmp_path, first)
    plan = made.shardwright("plan", ".")
    assert (plan.code, "take over h1:6379 from redis-server.service" in words(plan)) == (0, True), plan
    assert (done := made.shardwright("apply", ".", "--restart")).proved, done
    refused = made.play()
    assert (refused.code != 0, "take-over" in words(refused)) == (True, True), refused
    assert first.host.exec(["test", "-e", "/etc/shardwright"], check=False).returncode

    with writing(6379, PASSWORD, host=first.host.address, pause=0.01) as told:
        done = made.play("-e", json.dumps({"shardwright_allow": ["take-over"]}), timeout=800)
        assert done.code == 0, done
        assert_taken_over(olds)
        assert (again := made.play()).changed_nothing, again
        for old in olds:
            old.give_back()
            wait_for(lambda: all(map(is_linked, olds)), limit=LIMIT)
    assert (told.failed, told.misread) == ([], [])
    assert_given_back(olds)
    assert (node_ids(olds), missing_in_cluster(first, told.acknowledged)) == (ids, [])


def debian_with_sentinels(hosts: list[LabHost]) -> tuple[list[Old], list[Old]]:
    on_all(lambda host: install(host, "redis-server", "redis-sentinel"), hosts)
    servers = [setups.debian_server(hosts[0])]
    servers += [setups.debian_server(host, f"replicaof {hosts[0].address} 6379") for host in hosts[1:]]
    return servers, [setups.debian_sentinel(host, servers[0]) for host in hosts]


def role_with_sentinels(hosts: list[LabHost]) -> tuple[list[Old], list[Old]]:
    on_all(setups.install_own_build, hosts)
    servers = [setups.role_server(hosts[0], "appendonly yes")]
    servers += [setups.role_server(host, "appendonly yes", f"slaveof {hosts[0].address} 6379") for host in hosts[1:]]
    return servers, [setups.role_sentinel(host, servers[0], 5000) for host in hosts]


def primary_of(servers: list[Old], sentinels: list[Old]) -> Old | None:
    """The primary, if all Sentinels name it and reach all others, and the replicas follow it."""
    watches = [sentinel.client.sentinel_master("cache") for sentinel in sentinels]
    named = {(watch["ip"], watch["num-slaves"], watch["num-other-sentinels"], watch["flags"]) for watch in watches}
    for server in servers:
        if named == {(server.host.address, 2, 2, "master")} and all(map(is_linked, servers)):
            return server if server.client.info("replication")["connected_slaves"] == 2 else None
    return None


@pytest.mark.long
@pytest.mark.parametrize("set_up", [debian_with_sentinels, role_with_sentinels])
def test_sentinels_keep_their_ids_and_all_writes(lab: Lab, tmp_path: Path, set_up: Callable) -> None:
    servers, sentinels = set_up(lab.fresh(3))
    wait_for(lambda: primary_of(servers, sentinels), limit=LIMIT)
    ids = [sentinel.client.execute_command("SENTINEL MYID") for sentinel in sentinels]
    made = Adopted(tmp_path, sentinels[0])

    with writing(sentinels[0].port, PASSWORD, host=sentinels[0].host.address, name="cache") as told:
        done = made.shardwright("deploy", ".", "--allow", "take-over", timeout=600)
    assert done.code == 0, done
    # The failover closes the writer's connection, and this client never repeats a command.
    assert [failure for failure in told.failed if "ConnectionError" not in failure] == told.misread == []
    print(f"\ntakeover with Sentinels: {told.gap:.2f} s without an acknowledged write; failed: {told.failed}")
    assert_taken_over([*servers, *sentinels])
    assert [sentinel.client.execute_command("SENTINEL MYID") for sentinel in sentinels] == ids
    wait_for(lambda: primary_of(servers, sentinels), limit=LIMIT)
    primary = primary_of(servers, sentinels)
    assert primary.client.mget([*told.acknowledged]) == [*told.acknowledged.values()] != []

    assert (again := made.shardwright("deploy", ".")).changed_nothing, again
    primary.client.mset(KEYS)
    for old in [*sorted(servers, key=lambda server: server == primary), *sentinels]:
        old.give_back()
        wait_for(lambda: primary_of(servers, sentinels), limit=LIMIT)
    assert_given_back([*servers, *sentinels])
    wanted = KEYS | told.acknowledged
    assert all(server.client.mget([*wanted]) == [*wanted.values()] for server in servers)


@pytest.mark.long
def test_without_sentinels_the_primary_stays_at_its_address(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    on_all(lambda host: install(host, "redis-server"), hosts)
    primary = setups.debian_server(hosts[0])
    olds = [primary, *(setups.debian_server(host, f"replicaof {hosts[0].address} 6379") for host in hosts[1:])]
    wait_for(lambda: all(map(is_linked, olds)), limit=LIMIT)
    made = Adopted(tmp_path, primary)
    refused = made.shardwright("deploy", ".", "--dry", "--allow", "take-over")
    assert (refused.code, "restarts-without-replica: no Sentinel runs" in words(refused)) == (4, True), refused

    with writing(6379, PASSWORD, host=primary.host.address, name=SINGLE) as told:
        done = made.shardwright(*ALONE, timeout=600)
    assert done.code == 0, done
    assert_taken_over(olds)
    assert [failure for failure in told.failed if "ReadOnly" in failure] == told.misread == []
    assert primary.client.mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    named = {Old(host, 26379, "").client.sentinel_master("trial")["ip"] for host in hosts}
    assert named == {primary.host.address}


@pytest.mark.long
def test_the_roles_in_parts_refuse_a_takeover_without_sentinels_before_they_write(lab: Lab, tmp_path: Path) -> None:
    """No host knows by itself that no Sentinel runs anywhere."""
    hosts = lab.fresh(3)
    on_all(lambda host: install(host, "redis-server"), hosts)
    primary = setups.debian_server(hosts[0])
    olds = [primary, *(setups.debian_server(host, f"replicaof {hosts[0].address} 6379") for host in hosts[1:])]
    wait_for(lambda: all(map(is_linked, olds)), limit=LIMIT)
    made = Adopted(tmp_path, primary)

    refused = made.play("--skip-tags", "storage", "-e", "shardwright_allow=take-over")
    assert (refused.code, "restarts-without-replica: no Sentinel runs" in words(refused)) == (2, True), refused
    ours = "find /etc /opt /var/lib -name 'shardwright*'"
    assert [host.exec(ours).stdout for host in hosts] == ["", "", ""]
    assert_given_back(olds)

    done = made.play("--skip-tags", "storage", "-e", f"shardwright_allow={ALONE[-1]}", timeout=800)
    assert done.code == 0, done
    assert_taken_over(olds)


@pytest.mark.long
def test_tls_users_and_disabled_commands_stay(lab: Lab, tmp_path: Path) -> None:
    hosts = lab.fresh(3)
    on_all(lambda host: install(host, "redis-server"), hosts)
    authority = Authority(tmp_path)
    cert, key = authority.leaf("redis", ",IP:".join(host.address for host in hosts))
    files = {"tls-ca-cert-file": authority.cert, "tls-cert-file": cert, "tls-key-file": key}
    lines = ["port 0", "tls-port 6379", "tls-replication yes", "tls-cluster yes", "tls-auth-clients no"]
    lines += [f"{name} /etc/redis/{path.name}" for name, path in files.items()]
    lines += ["cluster-enabled yes", "user shop on >secret ~shop:* +@all -@admin", 'rename-command FLUSHALL ""']
    for host, path in product(hosts, files.values()):
        setups.write(host, f"/etc/redis/{path.name}", path.read_text(), "redis")
    olds = [setups.debian_server(host, *lines, ca=authority.cert) for host in hosts]
    members = " ".join(f"{host.address}:6379" for host in hosts)
    hosts[0].exec(f"redis-cli --tls --cacert /etc/redis/ca.crt -a {PASSWORD} --cluster create {members} --cluster-yes")
    wait_for(lambda: all(old.client.cluster("info")["cluster_state"] == "ok" for old in olds), limit=LIMIT)
    login = {"username": "shop", "password": "secret", "ssl": True, "ssl_ca_certs": str(authority.cert)}
    with redis.RedisCluster(hosts[0].address, 6379, **login) as shop:
        shop.set("shop:greeting", "hello")
    ids = node_ids(olds)
    made = Adopted(tmp_path, olds[0], "--cacert", str(authority.cert), "--cert", str(cert), "--key", str(key))

    assert (done := made.shardwright(*ALONE, timeout=600)).proved, done
    assert_taken_over(olds)
    assert node_ids(olds) == ids
    with redis.RedisCluster(hosts[0].address, 6379, **login) as shop:
        assert shop.get("shop:greeting") == b"hello"
    with pytest.raises(redis.exceptions.NoPermissionError):
        olds[0].client.flushall()
    assert (again := made.shardwright("deploy", ".")).changed_nothing, again


def single(lab: Lab, tmp_path: Path, start: Callable[..., Old], *lines: str) -> tuple[Old, Adopted]:
    (host,) = lab.fresh(1)
    if start is setups.debian_server:
        install(host, "redis-server")
    else:
        setups.install_own_build(host)
    old = start(host, *lines)
    old.client.mset(KEYS)
    return old, Adopted(tmp_path, old, "--standalone")


def has_keys(old: Old) -> bool:
    return old.client.mget([*KEYS]) == [*KEYS.values()]


def role_with_the_name_of_debians_alias(host: LabHost, *lines: str) -> Old:
    return setups.role_server(host, *lines, name="redis")


@pytest.mark.long
@pytest.mark.parametrize(
    ("start", "setting"),
    [
        (setups.debian_server, "appendonly yes"),
        (role_with_the_name_of_debians_alias, "dbfilename 'my data.rdb'"),
        (setups.init_script_server, "appendonly no"),
    ],
)
def test_one_server_survives_a_reboot_and_goes_back(lab: Lab, tmp_path: Path, start: Callable, setting: str) -> None:
    old, made = single(lab, tmp_path, start, setting)
    refused = made.shardwright("deploy", ".")
    assert (refused.code, old.runs_under()) == (4, old.unit), refused
    assert "--allow restarts-without-replica --allow take-over" in refused.err

    with writing(6379, PASSWORD, host=old.host.address, name=SINGLE) as told:
        done = made.shardwright(*ALONE)
    assert (done.code, "/etc/shardwright/trial/6379.give-back" in words(done)) == (0, True), done
    print(f"\ntakeover of one server: {told.gap:.2f} s without an acknowledged write")
    assert old.client.mget([*told.acknowledged]) == [*told.acknowledged.values()] != []
    old.host.exec(["systemctl", "start", old.unit])  # as the old role would
    assert_taken_over([old])
    lab.restart(old.host.name)
    wait_for(old.answers, limit=LIMIT)
    assert (is_ours(old), has_keys(old)) == (True, True)
    assert (again := made.shardwright("deploy", ".")).changed_nothing, again

    old.client.set("after", "the takeover")
    old.give_back()
    lab.restart(old.host.name)
    wait_for(old.answers, limit=LIMIT)
    assert_given_back([old])
    assert (has_keys(old), old.client.getset("after", "the way back")) == (True, "the takeover")

    assert (done := made.shardwright(*ALONE)).code == 0, done
    assert (is_ours(old), has_keys(old), old.client.get("after")) == (True, True, "the way back")


@pytest.mark.long
def test_the_way_back_fails_if_the_old_service_starts_without_the_keys(lab: Lab, tmp_path: Path) -> None:
    old, made = single(lab, tmp_path, setups.debian_server)
    host, keys = old.host, old.client.dbsize()
    assert (done := made.shardwright(*ALONE, timeout=600)).code == 0, done
    host.exec("sed -i '/^ExecStart=/s/$/ --dbfilename other.rdb/' /lib/systemd/system/redis-server.service")
    failed = host.exec("sh /etc/shardwright/trial/6379.give-back", check=False, timeout=300)
    assert (failed.returncode, f"and our server had {keys}." in failed.stderr) == (1, True), failed
    assert old.client.dbsize() == 0
    host.exec("redis-check-rdb /var/lib/shardwright/trial/6379/given-back.*/dump.rdb")


@pytest.mark.long
def test_a_server_without_a_service_and_one_that_cron_has_started(lab: Lab, tmp_path: Path) -> None:
    old, made = single(lab, tmp_path, setups.server_by_hand)
    old.client.shutdown(save=True)
    start = "/opt/redis/bin/redis-server /etc/redis/by-hand.conf"
    old.host.exec(
        ["systemd-run", "--unit=jobs", "-p", "KillMode=process", "--uid=redis", "sh", "-c", f"{start}; sleep 999"]
    )
    wait_for(old.answers)
    refused = made.shardwright(*ALONE)
    assert (refused.code, "[takeover-unsupported]" in refused.err, "jobs.service" in refused.err) == (4, True, True), (
        refused
    )

    old.client.shutdown(save=True)
    wait_for(lambda: not old.answers())
    old.host.ssh(f"sudo -u redis {start}")
    wait_for(old.answers)
    (tmp_path / "unfinished.yml").write_text(UNFINISHED)
    unfinished = made.play(playbook="unfinished.yml")
    assert (unfinished.code != 0, "takeover-incomplete" in words(unfinished)) == (True, True), unfinished
    allow = json.dumps({"shardwright_allow": ALONE[-1].split(",")})
    assert (done := made.play("--skip-tags", "storage", "-e", allow)).code == 0, done  # the roles host and cluster
    assert (is_ours(old), has_keys(old)) == (True, True)


@pytest.mark.long
@pytest.mark.parametrize("death", ["of the script on the host", "of the host"])
def test_a_takeover_resumes_after_the_old_server_has_stopped(lab: Lab, tmp_path: Path, death: str) -> None:
    old, made = single(lab, tmp_path, setups.debian_server)
    hook = "[Service]\nExecStopPost=+/bin/sh -c 'while [ -e /run/hold ]; do sleep 0.1; done'\n"
    setups.write(old.host, "/etc/systemd/system/redis-server.service.d/hook.conf", hook)
    old.host.exec("touch /run/hold && systemctl daemon-reload")
    made.start_shardwright(*ALONE)
    try:
        wait_for(lambda: old.unit_state()[0] == "deactivating", limit=LIMIT)
    finally:
        made.end_runs()
    if death == "of the host":
        lab.stop(old.host.name)
        lab.start(old.host.name)
        wait_for(old.answers, "the old service is back by itself", limit=LIMIT)
        old.client.set("meanwhile", "written")
    else:
        old.host.exec("systemctl kill -s KILL ssh; rm /run/hold; systemctl restart ssh")
        refused = made.shardwright("deploy", ".")
        assert (refused.code, "was interrupted" in words(refused), old.answers()) == (4, True, False), refused
    assert (done := made.shardwright(*ALONE)).code == 0, done
    assert_taken_over([old])
    assert (has_keys(old), old.client.exists("meanwhile")) == (True, death == "of the host")


@pytest.mark.long
def test_the_old_service_serves_on_if_ours_has_no_room_or_does_not_start(lab: Lab, tmp_path: Path) -> None:
    old, made = single(lab, tmp_path, setups.debian_server, "rdbcompression no")
    old.client.setrange("large", 40 << 20, "end")
    old.client.save()
    pid = old.client.info("server")["process_id"]
    old.host.exec("mkdir -p /var/lib/shardwright && mount -t tmpfs -o size=80m small /var/lib/shardwright")
    done = made.shardwright(*ALONE)
    assert (done.code, "a copy of its data needs" in words(done)) == (5, True), done
    assert old.client.info("server")["process_id"] == pid

    old.host.exec("mount -o remount,size=400m /var/lib/shardwright")
    broken = "/etc/systemd/system/shardwright-trial@.service.d/broken.conf"
    setups.write(old.host, broken, "[Service]\nExecStartPre=/bin/false\n")
    done = made.shardwright(*ALONE)
    assert (done.code, "redis-server.service runs again" in words(done)) == (5, True), done
    assert_given_back([old])
    assert has_keys(old)

    old.host.exec(["rm", broken])
    assert (done := made.shardwright(*ALONE)).code == 0, done
    assert (is_ours(old), has_keys(old)) == (True, True)


@pytest.mark.long
def test_nothing_starts_a_server_from_a_shell_again(lab: Lab, tmp_path: Path) -> None:
    (host,) = lab.fresh(1)
    setups.install_own_build(host)
    old = setups.init_script_server(host)
    old.client.mset(KEYS)
    old.client.shutdown(save=True)
    wait_for(lambda: not old.answers())
    start = "/opt/redis/bin/redis-server /etc/redis/redis_6379.conf"
    host.ssh(f"sudo {start}")
    wait_for(old.answers)
    made = Adopted(tmp_path, old, "--standalone")
    setups.write(host, "/etc/cron.d/cache", f"@reboot root {start}\n")
    refused = made.shardwright(*ALONE)
    assert (refused.code, "/etc/cron.d/cache would start it again" in words(refused)) == (4, True), refused

    host.exec("rm /etc/cron.d/cache")
    assert (done := made.shardwright(*ALONE, timeout=600)).code == 0, done
    old.client.set("after", "the takeover")
    lab.restart(host.name)
    wait_for(old.answers, limit=LIMIT)
    assert_taken_over([old])

    old.give_back(wait=False)
    lab.restart(host.name)
    wait_for(old.answers, limit=LIMIT)
    assert_given_back([old])
    assert (has_keys(old), old.client.get("after")) == (True, "the takeover")


@pytest.mark.long
def test_our_server_runs_again_if_the_old_one_does_not_start_as_it_should(lab: Lab, tmp_path: Path) -> None:
    old, made = single(lab, tmp_path, setups.debian_server, "appendonly yes")
    assert (done := made.shardwright(*ALONE, timeout=600)).code == 0, done
    old.client.set("after", "the takeover")
    drop_in = "/etc/systemd/system/redis-server.service.d/own.conf"
    command = "/usr/bin/redis-server /etc/redis/redis.conf --supervised systemd --daemonize no --appendonly no"
    setups.write(old.host, drop_in, f"[Service]\nExecStart=\nExecStart={command}\n")
    refused = old.host.exec("sh /etc/shardwright/trial/6379.give-back", check=False, timeout=LIMIT)
    assert (refused.returncode, "runs again" in refused.stderr) == (1, True), refused
    wait_for(old.answers, limit=LIMIT)
    assert_taken_over([old])
    assert old.client.getset("after", "the failure") == "the takeover"

    old.host.exec(["rm", drop_in])
    old.give_back()
    assert_given_back([old])
    assert (has_keys(old), old.client.get("after")) == (True, "the failure")


@pytest.mark.long
def test_the_server_of_the_distribution_serves_on_beside_ours(lab: Lab, tmp_path: Path) -> None:
    other, made = single(lab, tmp_path, setups.debian_server)
    # The same host and engine, but a new server.
    made.write(made.text.replace("6379", "7400").replace("redis-server.log", "7400.log"))
    pid = other.client.info("server")["process_id"]
    assert (done := made.shardwright("deploy", ".", timeout=600)).code == 0, done
    assert (other.client.info("server")["process_id"], Old(other.host, 7400, "").client.dbsize()) == (pid, 0)

    other.host.exec(["systemctl", "stop", other.unit])
    assert (again := made.shardwright("deploy", ".")).changed_nothing, again
    other.host.exec(["systemctl", "start", other.unit])
    assert_given_back([other])
    assert has_keys(other)
