"""A deploy is refused or ends early. Then a server restarts from its files, with no second run."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.faults.engines import rebuilt_bundle
from tests.kit.engines.releases import release_or_skip
from tests.kit.ports import block
from tests.kit.projects.edits import DEPLOY, KEYS, Edited, deploy_until, reasons
from tests.kit.projects.environments import SHARDWRIGHT
from tests.kit.projects.ways_back import HERE, PASSWORDS, WITH_SENTINELS, document, env
from tests.kit.waiting import wait_for

from shardwright.app.deploy.stages import Deploy
from shardwright.app.hosts.site import HostSite
from shardwright.errors import ApplyError
from shardwright.members.security.control.tls_change import TlsChange
from shardwright.modes.cluster.control.phases.carry_out import PhaseRunner
from shardwright.platforms.hosts.control.supervisor import HostsSupervisor

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]

CACHE = {"settings.maxmemory": "100mb", "settings.maxmemory-policy": "allkeys-lru", "settings.maxclients": 60}
SMALLER = {"settings.maxmemory": "8mb"}
ALONE = document(HERE, {"mode": "standalone", "hosts.0.instances": 1})
THREE_SHARDS = document(HERE, {"replicas": 0, "hosts.0.instances": 3})
BOTH_PORTS = document(THREE_SHARDS, {"tls": {"port_offset": 10, "plain": True}})
REPLICATED = [pytest.param(HERE, id="cluster"), pytest.param(WITH_SENTINELS, id="sentinel")]


@pytest.fixture
def edited(tmp_path):
    with block(20) as ports:
        deployment = Edited(tmp_path, ports[0])
        yield deployment
        deployment.end()


def client(port, password="A", user=None):
    return redis.Redis(
        "127.0.0.1", port, username=user, password=PASSWORDS[password], decode_responses=True, socket_timeout=60
    )


def answers(port):
    with suppress(redis.ConnectionError), client(port) as server:
        return server.ping()
    return False


def service(edited, verb, port):
    (script,) = edited.directory.glob("base/**/shardwright-service")
    edited.on_hosts(f"SHARDWRIGHT_START_SECONDS=180 sh {script} {verb} {port}")
    if verb != "stop":
        wait_for(lambda: answers(port), "the server answers", 180)


def files(edited):
    return [next(edited.directory.glob(f"base/**/{port}.conf")) for _, port in edited.addresses()]


def files_with(edited, line):
    return sum(line in file.read_text().splitlines() for file in files(edited))


def fill(port):
    """Give this server 20 MB. Returns the number of its keys."""
    with client(port) as server:
        tag = server.randomkey()
        for number in range(200):
            server.set(f"{{{tag}}}{number}", "x" * 100_000)
        return server.dbsize()


def key_count(port):
    with client(port) as server:
        return server.dbsize()


@contextmanager
def all_connections(port):
    with client(port) as server:
        server.config_set("maxclients", 1)
        yield
        server.config_set("maxclients", CACHE["settings.maxclients"])


@pytest.mark.long
@pytest.mark.parametrize("base", [ALONE, THREE_SHARDS], ids=["alone", "cluster"])
def test_a_server_at_maxclients_gets_more_clients_but_no_lower_maxmemory(edited, base):
    edited.begin(document(base, CACHE))
    port = edited.first_port
    keys = fill(port)
    edited.write(document(base, CACHE, SMALLER, {"settings.maxclients": 500}))
    with all_connections(port):
        assert reasons(edited.types(DEPLOY)[1]) == {"nodes-silent"}
    service(edited, "restart", port)
    assert key_count(port) == keys
    with client(port) as server:
        assert server.config_get("maxclients") == {"maxclients": "500"}
    assert "evicts-keys" in reasons(edited.types(DEPLOY)[1])


@pytest.mark.parametrize("base", [ALONE, pytest.param(THREE_SHARDS, marks=pytest.mark.long)], ids=["alone", "cluster"])
def test_a_stopped_server_with_a_bad_file_is_repaired_and_then_judged(edited, base):
    edited.begin(document(base, CACHE))
    port = edited.first_port
    keys = fill(port)
    service(edited, "stop", port)
    with files(edited)[0].open("a") as file:
        file.write("no-such-directive 1\nlocale-collate no-such-locale\nmaxmemory-policy none\n")
    edited.write(document(base, CACHE, SMALLER))
    assert "evicts-keys" in reasons(edited.types(DEPLOY)[1])
    assert key_count(port) == keys
    assert files_with(edited, "maxmemory 8mb") == 0
    edited.does(f"{DEPLOY} --allow evicts-keys")
    assert files_with(edited, "maxmemory 8mb") == len(files(edited))


@pytest.mark.long
def test_persistence_is_not_switched_for_a_server_that_can_not_be_asked(edited):
    edited.begin(document(ALONE, CACHE))
    before = files(edited)[0].read_text()
    edited.write(document(ALONE, CACHE, {"persistence.aof": False}))
    with all_connections(edited.first_port):
        assert reasons(edited.types(DEPLOY)[1]) == {"nodes-silent"}
    assert files(edited)[0].read_text() == before


@pytest.mark.long
def test_snapshots_stay_until_the_file_has_the_append_only_file(edited):
    edited.begin(document(ALONE, {"persistence.aof": False}))
    only_aof = document(ALONE, {"persistence.save": []})
    deploy_until(edited, only_aof, Deploy, "converge")
    service(edited, "restart", edited.first_port)
    with client(edited.first_port) as server:
        server.set("key:later", "1")
    service(edited, "restart", edited.first_port)
    assert edited.keys() == KEYS | {"key:later": "1"}
    edited.deploy(only_aof)
    assert files_with(edited, "appendonly yes") == 1
    assert files_with(edited, 'save ""') == 1


@pytest.mark.long
@pytest.mark.parametrize("base", REPLICATED)
def test_a_rejected_setting_reaches_no_file_and_the_revert_undoes_its_trial(edited, base):
    edited.begin(base)
    before = [file.read_text() for file in files(edited)]
    edited.write(document(base, {"settings.hz": 20, "settings.locale-collate": "no-such-locale"}))
    assert "step-refused" in reasons(edited.types(DEPLOY)[1])
    ports = {server.config_get("hz")["hz"]: server.info()["tcp_port"] for server in edited.servers()}
    assert ports.keys() == {"10", "20"}
    service(edited, "restart", ports["10"])
    edited.deploy(base)
    assert {server.config_get("hz")["hz"] for server in edited.servers()} == {"10"}
    assert [file.read_text() for file in files(edited)] == before


@pytest.mark.long
@pytest.mark.parametrize("base", REPLICATED)
def test_files_get_each_setting_once_a_server_runs_with_it(edited, base):
    edited.begin(base)
    changed = document(base, {"settings.hz": 20, "settings.tcp-backlog": 100})
    deploy_until(edited, changed, HostSite, "save_settings", after=True, when=lambda _, names: "hz" in names)
    assert files_with(edited, "hz 20") == len(files(edited))
    assert files_with(edited, "tcp-backlog 100") == 0
    deploy_until(edited, changed, HostsSupervisor, "restart", after=True)
    assert files_with(edited, "tcp-backlog 100") == 1
    edited.deploy(changed)
    assert files_with(edited, "tcp-backlog 100") == len(files(edited))
    assert {server.config_get("tcp-backlog")["tcp-backlog"] for server in edited.servers()} == {"100"}
    assert edited.keys() == KEYS


@pytest.mark.long
def test_all_accept_a_new_password_before_the_files_have_it_and_use_it_only_then(edited):
    edited.begin(WITH_SENTINELS)
    rotated = document(WITH_SENTINELS, {"security.password": env("B"), "security.previous": env("A")})
    deploy_until(edited, rotated, Deploy, "prepare")
    for _, port in edited.addresses():
        with client(port, "B") as server, client(port + 20_000, "B") as sentinel:
            assert server.config_get("masterauth") == {"masterauth": PASSWORDS["A"]}
            assert PASSWORDS["B"] not in str(sentinel.execute_command("SENTINEL", "CONFIG", "GET", "sentinel-pass"))
    edited.deploy(rotated)
    assert {server.config_get("masterauth")["masterauth"] for server in edited.servers()} == {PASSWORDS["B"]}


def restart_replica_and_await_link(edited, password):
    def link(port):
        with client(port, password, "default") as server:
            return server.info("replication").get("master_link_status")

    port = next(port for _, port in edited.addresses() if link(port))
    service(edited, "restart", port)
    wait_for(lambda: link(port) == "up", "the replica has its link again", 120)
    return port


@pytest.mark.long
def test_the_old_files_accept_the_new_users_of_the_members(edited):
    edited.begin(WITH_SENTINELS)
    with_operator = document(WITH_SENTINELS, {"users": {"admin": {"role": "operator", "password": env("B")}}})
    deploy_until(edited, with_operator, Deploy, "prepare")
    port = restart_replica_and_await_link(edited, "A")
    service(edited, "restart", port + 20_000)
    for restarted in (port, port + 20_000):
        with client(restarted, "B", "admin") as member:
            assert member.ping()
    edited.deploy(with_operator)


@pytest.mark.long
def test_members_that_return_with_a_leaked_password_lose_it_in_the_next_deploy(edited):
    edited.begin(WITH_SENTINELS)
    rotated = document(WITH_SENTINELS, {"security.password": env("B"), "security.retired": env("A")})
    port = next(port for _, port in edited.addresses() if client(port).role()[0] == "slave")
    deploy_until(edited, rotated, Deploy, "prepare")
    assert not answers(port)
    for member in (port, port + 20_000):
        service(edited, "restart", member)
    assert answers(port)

    edited.deploy(rotated)
    assert not answers(port)
    assert not answers(port + 20_000)
    with client(port, "B") as replica:
        assert replica.info("replication")["master_link_status"] == "up"


@pytest.mark.long
def test_a_replica_with_its_first_password_follows_an_open_primary(edited):
    edited.begin(document(WITH_SENTINELS, {"security": {"open": True}}))
    deploy_until(edited, WITH_SENTINELS, Deploy, "converge")
    restart_replica_and_await_link(edited, "A")
    edited.deploy(WITH_SENTINELS)
    assert files_with(edited, "masteruser default") == 0


@pytest.mark.long
def test_the_files_switch_the_encryption_of_the_bus_together_with_the_servers(edited):
    def restart_and_hear_from_peers():
        service(edited, "restart", edited.first_port)
        with client(edited.first_port) as server:
            wait_for(lambda: "cluster_stats_messages_pong_received" in server.cluster("INFO"), "a peer answers")

    edited.begin(THREE_SHARDS)
    deploy_until(edited, BOTH_PORTS, TlsChange, "apply")
    restart_and_hear_from_peers()
    deploy_until(edited, BOTH_PORTS, HostSite, "save_settings", after=True)
    assert files_with(edited, "tls-cluster yes") == 3
    restart_and_hear_from_peers()
    edited.deploy(BOTH_PORTS)
    deploy_until(edited, THREE_SHARDS, TlsChange, "apply")
    restart_and_hear_from_peers()
    edited.deploy(THREE_SHARDS)
    assert files_with(edited, "tls-cluster yes") == 0
    assert edited.keys() == KEYS


def bus_of_servers(edited):
    values = []
    for _, port in edited.addresses():
        with client(port) as server:
            values.append(server.config_get("tls-cluster")["tls-cluster"])
    return values


def deploy_until_one_server_switches(edited, fields):
    send = TlsChange._set

    def to_one_server(change, settings):
        first = min(settings)
        if "tls-cluster" not in dict(settings[first]):
            return send(change, settings)
        send(change, {first: settings[first]})
        raise ApplyError("step-refused", "the test ends the run here")

    edited.write(fields)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(TlsChange, "_set", to_one_server)
        assert "the test ends the run here" in edited.types(DEPLOY)[1]


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "value"),
    [(THREE_SHARDS, BOTH_PORTS, "yes"), (BOTH_PORTS, THREE_SHARDS, "no")],
    ids=["on", "off"],
)
def test_the_hosts_finish_a_switch_of_the_bus(edited, before, after, value):
    edited.begin(before)
    deploy_until_one_server_switches(edited, after)
    wait_for(lambda: bus_of_servers(edited) == [value] * 3, "all servers have switched", 120)
    wait_for(lambda: files_with(edited, "tls-cluster yes") == (3 if value == "yes" else 0), "the files follow", 120)
    edited.deploy(after)
    assert edited.keys() == KEYS


@pytest.mark.long
def test_a_stopped_server_starts_with_the_bus_of_its_peers(edited):
    edited.begin(THREE_SHARDS)
    service(edited, "stop", edited.first_port)
    deploy_until(edited, BOTH_PORTS, HostSite, "follow_bus", after=True)
    assert bus_of_servers(edited) == ["no"] * 3
    assert files_with(edited, "tls-cluster yes") == 0
    edited.deploy(BOTH_PORTS)
    assert files_with(edited, "tls-cluster yes") == 3


@pytest.mark.long
def test_a_run_that_is_killed_while_servers_close_their_links_leaves_them_open(edited):
    def limit():
        return server.config_get("cluster-link-sendbuf-limit")["cluster-link-sendbuf-limit"]

    edited.begin(THREE_SHARDS)
    edited.write(BOTH_PORTS)
    words, environ = [SHARDWRIGHT, "deploy", edited.directory], {**os.environ, "PASSWORD_A": PASSWORDS["A"]}
    with client(edited.first_port) as server, subprocess.Popen(words, env=environ, start_new_session=True) as run:
        while limit() != "1":
            assert run.poll() is None
        os.killpg(run.pid, signal.SIGKILL)
        wait_for(lambda: limit() == "0", "the host has restored the limit", 120)


@pytest.mark.long
@pytest.mark.parametrize("is_noted", [True, False], ids=["noted", "unknown"])
def test_a_lower_maxmemory_after_a_removal_needs_its_consent(edited, is_noted):
    edited.begin(document(ALONE, CACHE))
    keys = fill(edited.first_port)
    edited.does("shardwright remove . --allow stops-servers")
    if not is_noted:
        (note,) = edited.directory.glob("base/**/.shardwright-evicts-from")
        note.unlink()
    edited.write(document(ALONE, CACHE, SMALLER))
    assert "evicts-keys" in reasons(edited.types(DEPLOY)[1])
    assert key_count(edited.first_port) == keys
    edited.deploy(document(ALONE, CACHE))
    assert key_count(edited.first_port) == keys
    assert files_with(edited, "maxmemory-policy allkeys-lru") == 1


@pytest.mark.long
def test_a_backup_undoes_what_a_killed_run_has_left_but_not_the_mark_of_a_stop(edited):
    edited.begin(ALONE)
    left = {"repl-ping-replica-period": "3600", "acllog-max-len": "137"}
    with client(edited.first_port) as server:
        for pair in left.items():
            server.config_set(*pair)
        edited.does("shardwright backup . --to backups --dry")
        assert server.config_get(*left) == left
        edited.does("shardwright backup . --to backups")
        assert server.config_get(*left) == left | {"repl-ping-replica-period": "1"}


@pytest.mark.long
def test_a_lower_maxmemory_needs_its_consent_although_the_file_was_deleted(edited):
    edited.begin(document(ALONE, CACHE))
    keys = fill(edited.first_port)
    service(edited, "stop", edited.first_port)
    files(edited)[0].unlink()
    edited.write(document(ALONE, CACHE, SMALLER))
    assert "evicts-keys" in reasons(edited.types(DEPLOY)[1])
    edited.deploy(document(ALONE, CACHE))
    assert key_count(edited.first_port) == keys
    assert files_with(edited, "maxmemory-policy allkeys-lru") == 1


def replication(port):
    with client(port) as server:
        return server.info("replication")


def linked_pair(edited):
    """The ports of a primary and its replica."""
    replica = next(port for _, port in edited.addresses() if replication(port)["role"] == "slave")
    wait_for(lambda: replication(replica)["master_link_status"] == "up", "the replica has its copy", 120)
    return replication(replica)["master_port"], replica


def crash(port):
    with client(port) as server:
        os.kill(server.info("server")["process_id"], signal.SIGKILL)


def deploy_until_phase(edited, fields, name, **options):
    deploy_until(edited, fields, PhaseRunner, "carry_out", when=lambda _, phase, _state: phase.name == name, **options)
    edited.fields = fields


@pytest.fixture(params=["/var/tmp", "/dev/shm"], ids=["disk", "tmpfs"])
def stored(request):
    with block(20) as ports, tempfile.TemporaryDirectory(dir=request.param) as directory:
        deployment = Edited(Path(directory), ports[0])
        yield deployment
        deployment.end()


@pytest.mark.long
def test_a_first_deploy_ends_with_elections_off_and_a_dead_primary_is_replaced(stored):
    deploy_until_phase(stored, HERE, "join", after=True)
    primary, replica = linked_pair(stored)
    crash(primary)
    wait_for(lambda: replication(replica)["role"] == "master", "the replica is elected", 120)
    with client(replica) as server:
        assert server.config_get("cluster-node-timeout") == {"cluster-node-timeout": "15000"}
    stored.deploy(HERE)


@pytest.mark.long
def test_a_cluster_without_keys_keeps_its_elections_while_servers_join(edited):
    edited.deploy(THREE_SHARDS)
    deploy_until_phase(edited, HERE, "replicate", after=True)
    for server in edited.servers():
        assert server.config_get("cluster-replica-no-failover") == {"cluster-replica-no-failover": "no"}
    edited.deploy(HERE)


@pytest.mark.long
def test_a_cluster_whose_guards_may_not_change_settings_forms_with_elections(edited):
    fields = document(HERE, {"users": {"copier": {"role": "replication", "password": env("B")}}})
    deploy_until_phase(edited, fields, "join", after=True)
    for server in edited.servers():
        assert server.config_get("cluster-replica-no-failover") == {"cluster-replica-no-failover": "no"}
    edited.deploy(fields)


@pytest.mark.long
def test_a_new_replica_that_takes_over_before_its_release_gives_a_full_copy(edited):
    edited.begin(THREE_SHARDS)
    deploy_until_phase(edited, HERE, "release new replicas")
    primary, replica = linked_pair(edited)
    crash(primary)
    with client(replica) as server:
        server.execute_command("CLUSTER FAILOVER", "TAKEOVER")
    service(edited, "restart", primary)
    wait_for(lambda: replication(primary).get("master_link_status") == "up", "the old primary has a copy", 120)
    edited.deploy(HERE)
    assert edited.keys() == KEYS
    for server in edited.servers():
        assert server.config_get("repl-diskless-sync-max-replicas") == {"repl-diskless-sync-max-replicas": "0"}


@pytest.mark.long
@pytest.mark.parametrize("turns_on", [True, False], ids=["on", "off"])
def test_a_replaced_primary_that_has_missed_the_switch_of_the_bus_takes_no_write(edited, monkeypatch, turns_on):
    both_ports = document(HERE, {"tls": BOTH_PORTS["tls"]})
    before, after = (HERE, both_ports) if turns_on else (both_ports, HERE)
    edited.begin(before)
    primary, replica = linked_pair(edited)
    primary -= 0 if turns_on else BOTH_PORTS["tls"]["port_offset"]
    paths = [next(edited.directory.glob(f"base/**/{name}")) for name in (f"{primary}.conf", "shardwright-guard")]
    old_files = {path: path.read_text() for path in paths}
    nodes = next(edited.directory.glob(f"base/**/{primary}/nodes.conf"))
    old_files[nodes] = nodes.read_text()
    monkeypatch.setattr(HostSite, "follow_bus", lambda *_: None)  # a power cut ends that process
    deploy_until(edited, after, HostSite, "save_settings", after=True)
    crash(primary)
    for path, text in old_files.items():
        path.write_text(text)
    with client(replica) as server:
        server.execute_command("CLUSTER FAILOVER", "TAKEOVER")
    if turns_on:
        service(edited, "restart", primary)
        wait_for(lambda: replication(primary)["role"] == "slave", "the old primary knows its role", 60)
    else:
        (script,) = edited.directory.glob("base/**/shardwright-service")
        assert "shard-silent" in edited.on_hosts(f"! SHARDWRIGHT_ASK_SECONDS=5 sh {script} restart {primary} 2>&1")
        assert not answers(primary)
    edited.deploy(after)
    assert edited.keys() == KEYS


@pytest.mark.long
def test_a_host_is_not_renamed_during_a_switch_of_the_bus(edited):
    edited.begin(THREE_SHARDS)
    renamed = document(BOTH_PORTS, {"hosts.0.name": "there"})
    assert "deploy with the name here first, and then with there" in edited.attempt(renamed)
    edited.deploy(BOTH_PORTS)
    edited.deploy(renamed)
    assert edited.keys() == KEYS


@pytest.mark.long
@pytest.mark.parametrize(
    ("base", "hazard"),
    [
        (THREE_SHARDS, "restarts-without-replica"),
        (document(WITH_SENTINELS, {"settings.min-replicas-to-write": 2}), "pauses-writes"),
    ],
    ids=["cluster", "sentinel"],
)
def test_no_engine_is_installed_before_the_consents_although_a_member_is_stopped(edited, base, hazard):
    edited.begin(base)
    service(edited, "stop", edited.first_port + 2)
    edited.runs = False
    upgraded = document(base, {"engine.bundle": str(rebuilt_bundle())})
    refusal = edited.attempt(upgraded)
    assert hazard in reasons(refusal)
    assert "shardwright start ." in refusal
    edited.does("shardwright start .")
    service(edited, "stop", edited.first_port + 2)
    edited.deploy(upgraded, f"{DEPLOY} --allow {hazard}")
    assert edited.keys() == KEYS


@pytest.mark.long
def test_no_guard_gets_an_installed_engine_before_the_consents_although_a_member_is_stopped(edited):
    def with_engine(series):
        engine = {"product": "valkey", "version": series, "program": str(release_or_skip("valkey", series))}
        return document(THREE_SHARDS, {"engine": engine})

    edited.begin(with_engine("8.1"))
    service(edited, "stop", edited.first_port + 2)
    edited.runs = False
    refusal = edited.attempt(with_engine("9.1"))
    assert "restarts-without-replica" in reasons(refusal)
    assert "shardwright start ." in refusal
