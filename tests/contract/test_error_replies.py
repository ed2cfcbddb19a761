"""What the servers say when they refuse, and that it is taken for what it is: fake and real servers of each release."""

from __future__ import annotations

import socket

import pytest
from tests.contract.conftest import KINDS, MakeBench
from tests.kit.loopback.bench import Bench, RealBench

from shardwright.members.replication.silence_remedies import remedy
from shardwright.model.wire import ReplyError, Silence
from shardwright.modes.cluster.control.observation.observe import observe
from shardwright.server.error_replies import RefusalReason, reason_of

# Slots of the keys: b 3300, foo 12182.
NOBODY = "f" * 40
real_servers = pytest.mark.parametrize("bench", [kind for kind in KINDS if kind.marks], indirect=True)
"""For what the fake does not do."""


def reason(b: Bench, i: int, command: str) -> RefusalReason:
    return reason_of(b.error(i, command))


def test_an_unknown_node(bench: MakeBench) -> None:
    b = bench(4)
    b.form(3)
    assert reason(b, 3, f"CLUSTER REPLICATE {b.ids[0]}") is RefusalReason.UNKNOWN_NODE
    assert reason(b, 0, f"CLUSTER FORGET {NOBODY}") is RefusalReason.UNKNOWN_NODE
    assert reason(b, 0, f"CLUSTER SETSLOT 0 MIGRATING {NOBODY}") is RefusalReason.UNKNOWN_NODE


def test_commands_that_are_for_other_nodes(bench: MakeBench) -> None:
    b = bench(4)
    b.form(3, 1)
    assert reason(b, 0, "CLUSTER FAILOVER") is RefusalReason.NOT_A_REPLICA
    assert reason(b, 0, "CLUSTER SET-CONFIG-EPOCH 9") is RefusalReason.KNOWS_OTHERS
    assert reason(b, 3, "FUNCTION FLUSH SYNC") is RefusalReason.READONLY
    assert reason(b, 0, f"CLUSTER SETSLOT 0 IMPORTING {b.ids[1]}") is RefusalReason.OWNS_SLOT
    assert reason(b, 1, f"CLUSTER SETSLOT 0 MIGRATING {b.ids[2]}") is RefusalReason.LACKS_SLOT
    assert reason(b, 1, "SET b 1") is RefusalReason.MOVED
    if isinstance(b, RealBench):
        assert reason(b, 0, "RESTORE b 0 not-a-dumped-value") is RefusalReason.UNREADABLE_VALUE


def test_a_setting_that_is_read_only_at_the_start(bench: MakeBench) -> None:
    assert reason(bench(1), 0, "CONFIG SET databases 3") is RefusalReason.IMMUTABLE


def test_a_replica_whose_primary_is_gone_does_not_hand_over(bench: MakeBench) -> None:
    b = bench(4, settings={"cluster-node-timeout": "60000"})
    b.form(3, 1)
    b.kill(0)
    b.until(lambda: b.info(3)["master_link_status"] == "down", "the link is lost")
    assert reason(b, 3, "CLUSTER FAILOVER") is RefusalReason.PRIMARY_DOWN


def test_what_a_migrate_says(bench: MakeBench) -> None:
    b = bench(4, settings={"cluster-node-timeout": "60000"})
    b.form(3)
    target = b.endpoints[1]
    b.ok(0, "SET b 1")
    b.ok(1, f"CLUSTER SETSLOT 3300 IMPORTING {b.ids[0]}")
    b.ok(0, f"CLUSTER SETSLOT 3300 MIGRATING {b.ids[1]}")
    assert b.pipeline(1, "ASKING", "SET b other") == [b"OK", b"OK"]
    assert reason(b, 0, f"MIGRATE {target.host} {target.port} b 0 1000") is RefusalReason.KEY_EXISTS
    b.freeze(1)
    assert reason(b, 0, f"MIGRATE {target.host} {target.port} b 0 200") is RefusalReason.IO_ERROR
    b.thaw(1)


def test_a_slot_change_that_replicas_do_not_confirm(bench: MakeBench) -> None:
    """Redis does not wait for its replicas here."""
    b = bench(4, settings={"cluster-node-timeout": "60000"})
    b.form(3, 1)
    b.until(lambda: "state=online" in b.info(0)["slave0"], "the primary counts on its replica")
    b.freeze(3)
    reply = b.pipeline(0, f"CLUSTER SETSLOT 0 MIGRATING {b.ids[1]}", timeout=10)
    b.thaw(3)
    (said,) = reply if isinstance(reply, list) else [None]
    if b.valkey:
        assert isinstance(said, ReplyError)
        assert reason_of(said.message) is RefusalReason.NOREPLICAS
    else:
        assert said == b"OK"


@real_servers
def test_commands_without_the_password(bench: MakeBench) -> None:
    """By a plain socket: the transport makes silences of these."""
    b = bench(1, password="right")
    with socket.create_connection((b.endpoints[0].host, b.endpoints[0].port), timeout=5) as stream:
        said = stream.makefile("rw", newline="\r\n")
        for command, code in (("DBSIZE", "NOAUTH"), ("AUTH default wrong", "WRONGPASS"), ("AUTH default right", "")):
            said.write(f"{command}\n")
            said.flush()
            reply = said.readline().strip()
            assert reply.startswith(f"-{code} ") if code else reply == "+OK"
            assert (reason_of(reply[1:]) is RefusalReason.UNAUTHORISED) == bool(code)


@real_servers
def test_a_command_that_the_user_may_not_use(bench: MakeBench) -> None:
    b = bench(1)
    b.ok(0, "ACL SETUSER default -dbsize")
    assert reason(b, 0, "DBSIZE") is RefusalReason.UNAUTHORISED


@real_servers
def test_a_server_that_is_no_cluster_node(bench: MakeBench) -> None:
    b = bench(1)
    b.kill(0)
    assert isinstance(b, RealBench)
    b.servers[0].settings = {**b.servers[0].settings, "cluster-enabled": "no"}
    b.start(0)
    assert reason(b, 0, "CLUSTER INFO") is RefusalReason.CLUSTER_DISABLED


@real_servers
def test_more_clients_than_the_process_may_open_files(bench: MakeBench) -> None:
    """The fake has no limit of files."""
    b = bench(1)
    assert reason(b, 0, "CONFIG SET maxclients 4000000") is RefusalReason.TOO_FEW_FILES


@real_servers
def test_a_server_that_saves_another_file(bench: MakeBench) -> None:
    b = bench(1, settings={"rdb-key-save-delay": "300000"})
    b.ok(0, "CLUSTER ADDSLOTSRANGE 0 16383")
    b.until(lambda: b.ask(0, "SET b 1") == b"OK", "the cluster takes writes")
    for commands in (("BGSAVE", "BGSAVE"), ("BGREWRITEAOF", "BGREWRITEAOF", "BGSAVE")):
        b.until(lambda: "rdb_bgsave_in_progress:0" in str(b.ask(0, "INFO persistence")), "the snapshot is written")
        replies = b.pipeline(0, *commands)
        assert isinstance(replies, list)
        refused = [reply.message for reply in replies[1:] if isinstance(reply, ReplyError)]
        assert [reason_of(message) for message in refused] == [RefusalReason.SAVING] * (len(commands) - 1), replies


@real_servers
def test_a_server_that_runs_a_script_or_takes_no_more_clients_says_so_and_how_to_end_it(bench: MakeBench) -> None:
    """What a look makes of it; the server closes the connection right after its word."""
    b = bench(1, settings={"lua-time-limit": "1"})
    b.ok(0, "CLUSTER ADDSLOTSRANGE 0 16383")
    at, seat = (b.endpoints[0].host, b.endpoints[0].port), b.seats[0]

    def silence() -> Silence:
        transport = b.connect(None)
        found = observe(transport, b.seats, ()).silences[seat]
        transport.close()
        return found

    with socket.create_connection(at, timeout=5) as stream:
        stream.sendall(b"EVAL 'while true do end' 0\r\n")
        b.until(lambda: isinstance(b.ask(0, "PING"), ReplyError), "the script is slow")
        found = silence()
        assert found.reason == "busy"
        assert "SCRIPT KILL" in remedy(found)
        b.ok(0, "SCRIPT KILL")
        b.until(lambda: b.ask(0, "PING") == b"PONG", "the script has ended")
    b.ok(0, "CONFIG SET maxclients 2")
    with socket.create_connection(at, timeout=5), socket.create_connection(at, timeout=5):
        found = silence()
    assert found.reason == "clients-full"
    assert "max number of clients" in found.detail
    assert f"ss -Htn sport = :{at[1]}" in remedy(found)


@pytest.mark.parametrize(
    ("message", "wanted"),
    [
        ("LOADING Redis is loading the dataset in memory", RefusalReason.LOADING),
        ("ERR To set a master the node must be empty and without assigned slots.", RefusalReason.OTHER),
        ("ERR Unknown subcommand or wrong number of arguments", RefusalReason.OTHER),
        ("", RefusalReason.OTHER),
    ],
)
def test_other_replies(message: str, wanted: RefusalReason) -> None:
    assert reason_of(message) is wanted
