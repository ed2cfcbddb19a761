"""Redis's atomic slot migration on real servers: what arrives, and what a run does when an end or a replica fails."""

from __future__ import annotations

import signal
from dataclasses import replace

import pytest
import redis
from tests.kit.engines.releases import releases
from tests.kit.failures.transports import Death, Watching
from tests.kit.imports import importing
from tests.kit.loopback.clusters import assert_kept, codes, fill, found, lab
from tests.kit.loopback.encrypted import BOTH, TLS, encrypted
from tests.kit.loopback.servers import Server
from tests.kit.loopback.slot_moves import (
    SHIFTED,
    SHORT,
    assert_empty_spares,
    assert_nothing_lost,
    deploy_and_check,
    ends,
    formed,
    leaving_tag,
    shifted,
    slots_by_port,
    wanted,
)
from tests.kit.loopback.users import ADMIN, at, deploy, everyone
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError, ServersSilent
from shardwright.model.slots import slot_of
from shardwright.modes.cluster.control.migration import redis_atomic, redis_atomic_replicas
from shardwright.modes.cluster.control.run import form_and_verify
from shardwright.spec.model import Security

pytestmark = [pytest.mark.engine, pytest.mark.independent]
long_redis = releases(long=("redis-8.8",))


def tasks(server):
    rows = server.execute_command("CLUSTER", "MIGRATION", "STATUS", "ALL")
    return [row if isinstance(row, dict) else dict(zip(row[::2], row[1::2], strict=True)) for row in rows]


def has_only_imported(server):
    """Whether it has completed an import, and got no key by MIGRATE. On a busy machine, a run may cancel one, too."""
    by_key = "cmdstat_restore-asking" in server.info("commandstats")
    return any(task["state"] == "completed" for task in tasks(server)) and not by_key


def index_of_replica(made, port):
    return made.ports.index(made[made.ports.index(port)].info("replication")["slave0"]["port"])


def fill_leaving(made, count):
    """Write keys into the slots that `shifted` moves, and wait until the source's replica has them."""
    port = ends(made)[0]
    source, leaving = made[made.ports.index(port)], set(sorted(slots_by_port(made)[port])[-SHIFTED:])
    pairs = {key: key for key in map(str, range(count * 55)) if slot_of(key.encode()) in leaving}
    pipeline = source.pipeline(transaction=False)
    for key in pairs:
        pipeline.set(key, key)
    assert pipeline.execute_command("WAIT", 1, 9000).execute()[-1] == 1
    return pairs


def at_import(made, number, act, when="after"):
    """A transport that calls `act` before or after the start of the import with this number."""
    started = []

    def look(commands):
        if any("IMPORT" in command for command in commands):
            started.append(True)
            if len(started) == number:
                act()

    return Watching(made, **{when: look})


@releases("redis-8.8")
def test_keys_of_each_type_are_imported_and_given_back_while_a_client_writes(tmp_path, binary):
    password = "a b\"c'#$"
    with formed(tmp_path, 8, binary=binary, password=password) as made:
        before, pairs = slots_by_port(made), fill(made)
        owner = next(port for port, slots in before.items() if 5000 in slots)
        tag = next(f"{{{n}}}" for n in range(9_999) if slot_of(b"%d" % n) in range(5000, 5400))
        importing.fill(importing.raw("127.0.0.1", owner, password), tag)
        for port in before:
            made[made.ports.index(port)].function_load(importing.LIBRARY, replace=True)

        def typed_keys():
            everything = importing.contents(importing.raw("127.0.0.1", port, password) for port in slots_by_port(made))
            return {key.removeprefix(tag.encode()): value for key, value in everything.items() if tag.encode() in key}

        originals = typed_keys()
        with writing(made.ports[0], password) as told:
            made.topology = wanted(made.servers, 4)
            assert made.deploy().healthy
            (newcomer,) = slots_by_port(made).keys() - before.keys()
            target = made[made.ports.index(newcomer)]
            assert (has_only_imported(target), target.exists(f"{tag}list:large")) == (True, 1)
            made.topology = wanted(made.servers, 3)
            deploy_and_check(made)
        assert not made.converge().changed
        assert_nothing_lost(made, told, least=20)
        assert_kept(made, pairs)
        assert_empty_spares(made, (6, 7))
        copies = typed_keys()
        # Long streams travel as commands, which drop the pending entries of deleted messages.
        assert {key for key in originals if copies[key] != originals[key]} == {b"stream:medium", b"stream:large"}
        assert copies[b"stream:large"][2][:2] == originals[b"stream:large"][2][:2]


@long_redis
def test_slots_are_imported_with_users_and_without_the_default_one(tmp_path, binary):
    with lab(tmp_path, binary=binary) as made:
        made.converge()
        pairs, (_, target) = fill(made, 2000), ends(made)
        security = Security(None, users=everyone(made))
        assert deploy(made, security)[0].healthy
        made.topology = shifted(made)
        assert deploy(made, security)[0].healthy
        assert has_only_imported(at(target, "root", ADMIN))
        with redis.RedisCluster("127.0.0.1", target, username="root", password=ADMIN, decode_responses=True) as client:
            assert client.mget_nonatomic([*pairs]) == [*pairs.values()]


@long_redis
def test_slots_are_imported_when_the_servers_speak_only_tls(tmp_path, binary):
    with encrypted(tmp_path, binary) as cluster:
        _, target = ends(cluster.made)
        for ports in (BOTH, TLS):
            assert cluster.deploy(ports).report.healthy
        with cluster.writing(tls=True) as told:
            cluster.made.topology = shifted(cluster.made)
            assert cluster.deploy(TLS).report.healthy
        assert (has_only_imported(cluster.client(target)), cluster.lost(told)) == (True, [])


def converge_after_trim(made, source):
    """Deploy. The source may finish its trim once the run says that it waits for it."""
    waits = []

    def hurry(event):
        if "is deleting the keys" in event.detail:
            waits.append(source.execute_command("DEBUG", "ASM-TRIM-METHOD", "active", 0))

    report = form_and_verify(made.topology, replace(made.context(), progress=hurry)).report
    assert waits
    return report


@long_redis
def test_the_slow_trim_that_a_killed_run_leaves_is_no_damage_and_is_waited_for(tmp_path, binary):
    """A source deletes the moved keys one by one if a client caches keys."""
    with formed(tmp_path, 6, binary=binary, settings={"enable-debug-command": "yes"}) as made:
        pairs = fill_leaving(made, 1500)
        source, target = (made[made.ports.index(port)] for port in ends(made))
        source.execute_command("DEBUG", "ASM-TRIM-METHOD", "active", 50_000)  # microseconds for each key

        def die():
            raise Death

        made.topology = shifted(made)
        with pytest.raises(Death):
            made.converge(transport=at_import(made, 2, die))
        wait_for(lambda: len(tasks(source)) == 2 and tasks(source)[0]["state"] == "completed", "it has moved", 60)
        report = made.verify()
        assert found(report, "keys-uncounted")
        assert not {"replica-differs", "keys-hidden"} & codes(report, "error")
        report = converge_after_trim(made, source)
        assert (report.healthy, found(report, "keys-uncounted"), source.info("keyspace")) == (True, [], {})
        assert has_only_imported(target)
        assert_kept(made, pairs)


@long_redis
@pytest.mark.parametrize("end", ["source", "target"])
def test_an_end_that_dies_during_an_import_takes_no_key_along(tmp_path, binary, end):
    with formed(tmp_path, 6, binary=binary, settings={"appendonly": "yes"}, timeout=SHORT) as made:
        pairs, ports = fill_leaving(made, 1500), ends(made)
        source, target = (made[made.ports.index(port)] for port in ports)
        victim = made.servers[made.ports.index(ports[end == "target"])]
        heir = made[index_of_replica(made, victim.port)]
        source.config_set("rdb-key-save-delay", 3000)

        def kill():
            wait_for(lambda: target.info("keyspace").get("db0", {}).get("keys", 0) > 100, "keys have arrived")
            victim.kill()

        made.topology = shifted(made)
        with pytest.raises(ServersSilent):
            made.converge(transport=at_import(made, 2, kill), pace=10)
        wait_for(lambda: heir.info("replication")["role"] == "master", "the replica leads", 60)
        victim.start()
        report = made.deploy()
        assert report.healthy, report.findings
        assert_kept(made, pairs)
        assert sum(made[made.ports.index(port)].dbsize() for port in slots_by_port(made)) == len(pairs)


@long_redis
def test_a_target_that_dies_ahead_of_its_replica_loses_one_window_and_no_more(tmp_path, binary, monkeypatch):
    """Redis does not wait for the replica, and the source has deleted the keys."""
    monkeypatch.setattr(redis_atomic, "SMALLEST", 1)
    monkeypatch.setattr(redis_atomic_replicas, "LONGEST", 2.0)
    with formed(tmp_path, 6, binary=binary, timeout=SHORT) as made:
        pairs, (_, port) = fill_leaving(made, 1500), ends(made)
        target, heir = made[made.ports.index(port)], made[index_of_replica(made, port)]

        def cut():
            heir.config_set("masterauth", "wrong")
            assert heir.client_kill_filter(_type="master") == 1
            wait_for(lambda: target.info("replication")["connected_slaves"] == 0, "the link is gone")

        made.topology = shifted(made)
        with pytest.raises(ApplyError) as raised:
            made.converge(transport=at_import(made, 3, cut, "before"))
        assert (raised.value.code, len(tasks(target))) == ("replicas-unconfirmed", 3)
        first, last = map(int, tasks(target)[0]["slots"].split("-"))
        made.servers[made.ports.index(port)].kill()
        wait_for(lambda: heir.info("replication")["role"] == "master", "the replica leads", 60)
        alive = [server for server in made if server.get_connection_kwargs()["port"] != port]
        wait_for(lambda: all(server.cluster("info")["cluster_state"] == "ok" for server in alive), "all serve")
        with redis.RedisCluster("127.0.0.1", heir.info()["tcp_port"]) as client:
            lost = {key for key in pairs if client.get(key) is None}
        assert lost == {key for key in pairs if first <= slot_of(key.encode()) <= last}
        assert 0 < len(lost) < len(pairs) / 10


@long_redis
def test_no_window_follows_while_the_replica_of_the_target_stands_still(tmp_path, binary, monkeypatch):
    monkeypatch.setattr(redis_atomic_replicas, "TIMEOUT", 5.0)
    with formed(tmp_path, 6, binary=binary) as made:
        pairs, (_, port) = fill_leaving(made, 500), ends(made)
        target, replica = made[made.ports.index(port)], made.servers[index_of_replica(made, port)].process
        made.topology = shifted(made)
        try:
            with pytest.raises(ServersSilent):
                made.converge(transport=at_import(made, 1, lambda: replica.send_signal(signal.SIGSTOP), "before"))
        finally:
            replica.send_signal(signal.SIGCONT)
        assert len(tasks(target)) == 1
        made.converge()
        assert_kept(made, pairs)


def converge_by_key(made):
    """Move the slots of `shifted`. Returns why they moved key by key."""
    events = []
    made.topology = shifted(made)
    deploy_and_check(made, replace(made.context(), progress=events.append))
    return next(event.detail for event in events if event.phase == "change to key by key")


@long_redis
def test_keys_move_one_by_one_if_restore_is_renamed(tmp_path, binary, monkeypatch):
    """Redis would drop the hash, and report the import as completed."""
    configuration = Server._configuration
    monkeypatch.setattr(Server, "_configuration", lambda self: configuration(self) + 'rename-command RESTORE ""\n')
    with formed(tmp_path, 6, binary=binary) as made:
        source, target = (made[made.ports.index(port)] for port in ends(made))
        key = f"{{{leaving_tag(made)}}}"
        source.hset(key, "field", "value")
        assert "RESTORE" in converge_by_key(made)
        assert (target.hget(key, "field"), tasks(target)) == ("value", [])


@long_redis
def test_a_run_ends_if_the_target_has_dropped_keys_for_an_unforeseen_reason(tmp_path, binary, monkeypatch):
    configuration = Server._configuration
    monkeypatch.setattr(Server, "_configuration", lambda self: configuration(self) + 'rename-command RESTORE ""\n')
    monkeypatch.setattr(redis_atomic, "DESCRIBE_IMPORT_COMMANDS", ("COMMAND", "INFO", "GET"))
    with formed(tmp_path, 6, binary=binary) as made:
        source = made[made.ports.index(ends(made)[0])]
        source.hset(f"{{{leaving_tag(made)}}}", "field", "value")
        made.topology = shifted(made)
        with pytest.raises(ApplyError, match=r"could not run 1 command|commands have failed"):
            made.converge()


@long_redis
def test_keys_move_one_by_one_if_the_import_keeps_failing(tmp_path, binary):
    with formed(tmp_path, 6, binary=binary, settings={"enable-debug-command": "yes"}) as made:
        pairs = fill_leaving(made, 500)
        source, target = (made[made.ports.index(port)] for port in ends(made))
        source.execute_command("DEBUG", "ASM-FAILPOINT", "migrate-rdb-channel", "send-bulk-and-stream")
        target.execute_command("DEBUG", "ASM-TRIM-METHOD", "active", 0)
        assert "failed 4 times" in converge_by_key(made)
        assert [task["state"] for task in (*tasks(target), *tasks(source))] == ["canceled", "canceled"]
        assert_kept(made, pairs)
