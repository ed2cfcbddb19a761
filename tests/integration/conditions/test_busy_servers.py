"""A server of a large shard is busy for minutes. It is stopped, killed and deployed to in each of these states."""

import os
import re
import signal
import socket
import subprocess

import pytest
from tests.kit.conditions.slow_shards import begin_full_copy, slow_down
from tests.kit.conditions.table import slow
from tests.kit.conditions.under_condition import under
from tests.kit.waiting import wait_for

pytestmark = [pytest.mark.engine, pytest.mark.timeout(3600)]

QUICK = slow(save=0, load=0)
"""The keys of a slow shard. Each test slows down only the work that it is about."""
BUSY = 25
"""Seconds for which a server stays in a state."""


def begin(state, made, primary, replica):
    """Make a server busy, and return its port."""
    if state in ("saves", "rewrites"):
        slow_down(made.at(primary), save=BUSY)
        made.at(primary).execute_command("BGSAVE" if state == "saves" else "BGREWRITEAOF")
        slow_down(made.at(primary))  # the child keeps its delay
        return primary
    if state in ("sends", "receives"):
        slow_down(made.at(primary), save=BUSY)
        begin_full_copy(made.at(primary), "{a0}filler")
        made.await_field(replica, "master_sync_in_progress", 1)
        slow_down(made.at(primary))
        return primary if state == "sends" else replica
    slow_down(made.at(replica), **{"load" if state == "loads" else "save": BUSY})
    begin_full_copy(made.at(primary), "{a0}filler")
    if state == "loads":
        made.await_field(replica, "loading", 1)
    else:
        made.await_field(replica, "aof_rewrite_in_progress", 1)
        slow_down(made.at(replica))
    return replica


@pytest.mark.long
@pytest.mark.parametrize(
    ("action", "mode", "engine"),
    [  # The mode decides who takes over, and the engine how a copy is saved. Each action meets both of each.
        ("stop", "cluster", "valkey"),
        ("stop", "sentinel", "redis-7.0"),
        ("kill", "cluster", "redis-7.0"),
        ("kill", "sentinel", "valkey"),
        ("deploy", "cluster", "valkey"),
        ("deploy", "sentinel", "redis-7.0"),
    ],
)
def test_a_busy_server_loses_no_write(tmp_path, action, mode, engine):
    states = ["saves", "rewrites", "sends", "receives", "loads"]
    if engine != "valkey":  # Valkey makes the copy itself its append-only file
        states.append("saves its copy")
    # With this setting, a crash loses no acknowledged write.
    with under(QUICK, tmp_path, mode, engine, persistence={"fsync": "always"}) as made, made.writing():
        for state in states:
            print(state)
            primary, replica, *_ = made.largest_shard()
            port = begin(state, made, primary, replica)
            if action == "stop":
                made.service("stop", port)
            elif action == "kill":
                made.kill(port)
            if action != "deploy":
                made.service("start", port)
            made.must("deploy", ".")
            made.assert_kept()


@pytest.mark.long
@pytest.mark.parametrize("mode", ["cluster", "sentinel"])
def test_a_copy_and_a_last_save_of_minutes_are_awaited_and_shown(tmp_path, mode):
    with under(QUICK, tmp_path, mode, persistence={"aof": False}) as made:
        primary, replica, *_ = made.largest_shard()
        slow_down(made.at(primary), save=150)
        begin_full_copy(made.at(primary), "{a0}filler")
        made.await_field(replica, "master_sync_in_progress", 1)
        slow_down(made.at(primary))
        result = made.must("apply", ".")
        assert re.search(r"serves a full sync \([0-9,]+ of 20,00. keys, about .* left\)", result.err), result

        slow_down(made.at(primary), save=140)
        result = made.must("stop", ".", "--allow", "stops-servers")
        assert f"here:{primary} saves its data (" in result.err, result
        made.must("start", ".")
        made.assert_kept()


def log_of(made, port):
    return (made.base / f"log/{made.name}/{port}.log").read_text()


def refuses_clients_while_it_saves(made, port):
    """Stop a server, and try a new and an old connection during its last save. Then let that save fail."""
    directory = made.base / f"data/{made.name}/{port}"
    pid = made.at(port).info("server")["process_id"]
    slow_down(made.at(port), save=8)
    with socket.create_connection(("127.0.0.1", port), 60) as idle:
        words = [made.base / f"prefix/{made.name}/shardwright-guard", "handover", str(port)]
        subprocess.run(words, check=True, timeout=120)
        os.kill(pid, signal.SIGTERM)
        snapshot = directory / f"temp-{pid}.rdb"
        wait_for(snapshot.exists, "the last save begins")
        snapshot.unlink()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", port), 60)
        assert idle.recv(1) == b""


@pytest.mark.parametrize(
    ("mode", "engine"),
    [
        ("cluster", "redis-7.0"),
        ("cluster", "valkey"),
        ("sentinel", "redis-7.0"),
        ("sentinel", "valkey"),
    ],
)
@pytest.mark.long
def test_a_stop_waits_for_a_successor_and_no_client_waits_for_a_last_save(tmp_path, mode, engine):
    with under(QUICK, tmp_path, mode, engine) as made, made.writing():
        primary, *replicas = made.largest_shard()
        for port in (primary, *replicas):
            slow_down(made.at(port), save=5)
        begin_full_copy(made.at(primary), "{a0}filler")
        made.await_field(primary, "rdb_bgsave_in_progress", 1)
        refuses_clients_while_it_saves(made, primary)

        # The save has failed, so the server runs on, and must open its port again.
        made.await_field(primary, "role", "slave")
        (successor,) = set(replicas) & set(made.primaries())
        before_promotion = re.split("Failover election won|(?:MASTER|PRIMARY) MODE enabled", log_of(made, successor))[
            -2
        ]
        since_copy = before_promotion.rpartition("Full resync from")[2]
        assert engine == "valkey" or "Background AOF rewrite finished successfully" in since_copy
        for port in replicas:
            slow_down(made.at(port))
        slow_down(made.at(primary))
        made.await_field(primary, "master_link_status", "up")

        saves = log_of(made, primary).count("Saving the final RDB snapshot")
        made.must("restart", ".", f"here:{primary}")
        assert log_of(made, primary).count("Saving the final RDB snapshot") == saves == 1
        made.assert_kept()


@pytest.mark.long
def test_a_stop_under_sentinels_waits_for_the_copy_of_each_replica(tmp_path):
    with under(QUICK, tmp_path, "sentinel", "redis-7.0") as made:
        primary, ready, late = made.largest_shard()
        slow_down(made.at(late), load=15, save=5)
        begin_full_copy(made.at(primary), "{a0}filler")
        made.await_field(late, "loading", 1)
        made.await_field(ready, "master_link_status", "up")

        words = [made.base / f"prefix/{made.name}/shardwright-guard", "handover", str(primary)]
        subprocess.run(words, check=True, timeout=300)

        assert "master" in (made.at(ready).info()["role"], made.at(late).info()["role"])
        since_copy = log_of(made, late).rpartition("Full resync from")[2]
        before_failover = re.split("MASTER MODE enabled|REPLICAOF", since_copy)[0]
        assert "Background AOF rewrite finished successfully" in before_failover
        slow_down(made.at(late))
