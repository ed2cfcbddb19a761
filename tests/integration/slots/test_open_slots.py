"""Slots that somebody left marked as moving, in all combinations: nothing is lost, or nothing is done."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from itertools import product
from pathlib import Path

import pytest
import redis
from redis.crc import key_slot
from tests.kit.engines.releases import releases
from tests.kit.failures.transports import Watching
from tests.kit.loopback.clusters import Lab, assert_kept, assert_proved, fill, lab, nodes_of
from tests.kit.loopback.slot_moves import formed
from tests.kit.traffic.cluster_client import ClusterClient
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError, PlanError

pytestmark = [pytest.mark.engine, pytest.mark.independent]

SLOT = 1_584  # of the hash tag {3}, owned by the first primary
KEYS = {"{3}a": "1", "{3}b": "2", "{3}c": "3"}
SOURCE, TARGET, THIRD = 0, 1, 2


def ids(made: Lab) -> list[str]:
    return [made[n].execute_command("CLUSTER MYID") for n in range(6)]


def slot_keys(made: Lab, index: int, slot: int) -> list[str]:
    return sorted(made[index].execute_command("CLUSTER", "GETKEYSINSLOT", slot, 100))


def mark(made: Lab, slot: int, *, migrating: bool, importing: bool) -> None:
    known = ids(made)
    if importing:
        made[TARGET].execute_command("CLUSTER", "SETSLOT", slot, "IMPORTING", known[SOURCE])
    if migrating:
        made[SOURCE].execute_command("CLUSTER", "SETSLOT", slot, "MIGRATING", known[TARGET])


def unmark(made: Lab, slot: int, *ends: int) -> None:
    for end in ends:
        made[end].execute_command("CLUSTER", "SETSLOT", slot, "STABLE")


def put(made: Lab, index: int, key: str, value: str) -> None:
    """Write a key at a node that only imports its slot."""
    with made[index].client() as one:
        connection = one.connection
        assert connection is not None
        connection.send_command("ASKING")
        connection.read_response()
        connection.send_command("SET", key, value)
        connection.read_response()


def move(made: Lab, *keys: str) -> None:
    made[SOURCE].execute_command("MIGRATE", "127.0.0.1", made.ports[TARGET], "", 0, 5000, "KEYS", *keys)


def leave_open(made: Lab) -> None:
    """Form the cluster, and begin to move the slot of `KEYS`."""
    made.converge()
    for key, value in KEYS.items():
        made[SOURCE].set(key, value)
    mark(made, SLOT, migrating=True, importing=True)


MARKS = [pair for pair in product([True, False], repeat=2) if any(pair)]
PLACES = ["nowhere", "source", "both", "target"]


@pytest.mark.long
@releases("redis-7.0")
def test_redis_py_needs_help_to_follow_an_ask_to_a_new_primary(tmp_path: Path, binary: Path) -> None:
    """When it no longer does, delete `ClusterClient` and the warning in docs/operate/growing.md."""
    with formed(tmp_path, 7, binary=binary) as made:
        source, spare = made[SOURCE], made[6]
        spare.execute_command("CLUSTER", "MEET", "127.0.0.1", made.ports[SOURCE])
        wait_for(lambda: spare.cluster("info")["cluster_state"] == "ok", "the spare to know all slots")
        spare_id = spare.execute_command("CLUSTER MYID")
        wait_for(lambda: spare_id in str(source.execute_command("CLUSTER", "NODES")), "the source to know the spare")
        spare.execute_command("CLUSTER", "SETSLOT", SLOT, "IMPORTING", source.execute_command("CLUSTER MYID"))
        source.execute_command("CLUSTER", "SETSLOT", SLOT, "MIGRATING", spare_id)
        with redis.RedisCluster("127.0.0.1", made.ports[0]) as client, pytest.raises(AttributeError):
            client.set("{3}a", 1)
        with ClusterClient("127.0.0.1", made.ports[0]) as client:
            client.set("{3}b", 1)
        assert (slot_keys(made, SOURCE, SLOT), slot_keys(made, 6, SLOT)) == ([], ["{3}b"])


def test_slots_left_open_in_every_way_are_closed_and_no_key_is_lost(tmp_path: Path) -> None:
    """One slot each for every combination of marks and places of its keys."""
    with lab(tmp_path) as made:
        made.converge()
        pairs = fill(made, 100)
        wanted: dict[int, tuple[int, list[str]]] = {}
        for tag, ((migrating, importing), where) in zip(tags(pairs), product(MARKS, PLACES), strict=False):
            slot = key_slot(tag.encode())
            keys = [] if where == "nowhere" else [f"{{{tag}}}{letter}" for letter in "abc"]
            for key in keys:
                made[SOURCE].set(key, "1")
            mark(made, slot, migrating=True, importing=True)
            moved = {"both": keys[:1], "target": keys}.get(where, [])
            if moved:
                move(made, *moved)
            unmark(made, slot, *(end for end, stays in ((SOURCE, migrating), (TARGET, importing)) if not stays))
            wanted[slot] = TARGET if moved or (migrating and importing) else SOURCE, keys
            pairs |= dict.fromkeys(keys, "1")
        assert len(wanted) == 12
        assert made.deploy().healthy
        rows = {row["port"]: row for row in nodes_of(made[THIRD]).values()}
        for slot, (owner, keys) in wanted.items():
            assert slot in rows[made.ports[owner]]["slots"]
            assert slot_keys(made, SOURCE + TARGET - owner, slot) == []
            assert slot_keys(made, owner, slot) == keys
        assert_kept(made, pairs)
        assert not made.converge().changed


def test_a_slot_with_keys_is_closed_although_another_slot_has_no_owner(tmp_path: Path) -> None:
    """Servers move no key while the cluster is down."""
    with lab(tmp_path) as made:
        leave_open(made)
        move(made, "{3}a")
        for n in range(6):
            made[n].execute_command("CLUSTER", "DELSLOTS", 16_000)
        assert made.deploy().healthy
        assert slot_keys(made, TARGET, SLOT) == sorted(KEYS)
        assert_kept(made, KEYS)


def tags(pairs: dict[str, str]) -> Iterator[str]:
    """Hash tags of different slots of the first primary, none of which has any of these keys."""
    taken = {key_slot(key.encode()) for key in pairs}
    for number in range(1_000):
        slot = key_slot(f"t{number}".encode())
        if slot < 5_000 and slot not in taken:
            taken.add(slot)
            yield f"t{number}"


@releases("redis-7.0", "valkey-8.1", "redis-8.0", long=("redis-8.8",))
def test_other_servers_close_a_slot_with_keys_on_both_sides(tmp_path: Path, binary: Path) -> None:
    with lab(tmp_path, binary=binary, password="pa$$w%rd#1") as made:
        leave_open(made)
        made[SOURCE].execute_command(
            "MIGRATE", "127.0.0.1", made.ports[TARGET], "", 0, 5000, "AUTH", made.password, "KEYS", "{3}a"
        )
        assert made.deploy().healthy
        assert slot_keys(made, TARGET, SLOT) == sorted(KEYS)
        assert_kept(made, KEYS)


@pytest.mark.long
@pytest.mark.parametrize(
    ("binary", "end"),
    [
        pytest.param(("valkey", "8.1"), SOURCE, id="valkey-8.1-source"),
        pytest.param(("valkey", "9.1"), TARGET, id="valkey-9.1-target"),
    ],
    indirect=["binary"],
)
def test_a_replica_that_stands_still_for_a_while_does_not_end_the_run(tmp_path: Path, binary: Path, end: int) -> None:
    """Valkey changes a slot only once all replicas have the change, and gives them 2 s."""
    with lab(tmp_path, binary=binary) as made:
        leave_open(made)
        primary = ids(made)[end]
        replica = next(row["port"] for row in nodes_of(made[THIRD]).values() if row["primary"] == primary)
        process = made.servers[made.ports.index(replica)].process
        assert process is not None
        still: list[bool] = []

        def stand_still(commands: list[tuple[str, ...]]) -> None:
            if not still and any("SETSLOT" in command for command in commands):
                still.append(True)
                process.send_signal(signal.SIGSTOP)
                threading.Timer(3, process.send_signal, (signal.SIGCONT,)).start()

        made.converge(transport=Watching(made, before=stand_still))
        assert still
        assert slot_keys(made, TARGET, SLOT) == sorted(KEYS)
        assert_kept(made, KEYS)


def test_a_key_on_both_nodes_stops_the_run_and_both_copies_stay(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        leave_open(made)
        put(made, TARGET, "{3}b", "other")
        for _ in range(2):
            with pytest.raises(ApplyError) as raised:
                made.converge()
            assert raised.value.code == "step-refused"
            assert f"slot {SLOT}" in raised.value.message
            assert "BUSYKEY" in raised.value.message
            assert raised.value.hint
        held = {key for end in (SOURCE, TARGET) for key in slot_keys(made, end, SLOT)}
        assert held == set(KEYS)
        assert "{3}b" in slot_keys(made, SOURCE, SLOT)
        assert "{3}b" in slot_keys(made, TARGET, SLOT)
        made[SOURCE].execute_command("DEL", "{3}b")
        assert made.deploy().healthy
        assert_kept(made, {**KEYS, "{3}b": "other"})


@pytest.mark.long
def test_a_source_that_is_not_marked_gets_no_key_while_the_move_is_finished(tmp_path: Path) -> None:
    """Only the target has a mark: keys that clients write meanwhile must not be deleted when it takes the slot over."""
    with lab(tmp_path) as made:
        made.converge()
        for key, value in KEYS.items():
            made[SOURCE].set(key, value)
        many = {f"{{3}}{n}": str(n) for n in range(20_000)}
        with made[SOURCE].pipeline(transaction=False) as batch:
            for key, value in many.items():
                batch.set(key, value)
            batch.execute()
        mark(made, SLOT, migrating=False, importing=True)
        put(made, TARGET, "{3}at-target", "x")
        acked: list[str] = []
        done = threading.Event()

        def write() -> None:
            with redis.RedisCluster(host="127.0.0.1", port=made.ports[THIRD], decode_responses=True) as everywhere:
                while not done.is_set():
                    key = f"{{3}}w{len(acked)}"
                    everywhere.set(key, "1")
                    acked.append(key)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            made.converge()
        finally:
            done.set()
            writer.join()
        assert len(acked) > 20
        assert_kept(made, {**KEYS, **many, **dict.fromkeys(acked, "1"), "{3}at-target": "x"})


def test_keys_on_a_node_that_takes_no_part_in_the_move_are_refused(tmp_path: Path) -> None:
    """Two nodes import the slot, and both hold keys of it."""
    with lab(tmp_path) as made:
        made.converge()
        known = ids(made)
        made[SOURCE].set("{3}a", "1")
        for end, key in ((TARGET, "{3}b"), (THIRD, "{3}c")):
            made[end].execute_command("CLUSTER", "SETSLOT", SLOT, "IMPORTING", known[SOURCE])
            put(made, end, key, "2")
        with pytest.raises(PlanError) as raised:
            made.converge()
        assert raised.value.code == "stray-keys"
        for index in (SOURCE, TARGET, THIRD):
            assert str(made.ports[index]) in raised.value.message
        assert [slot_keys(made, end, SLOT) for end in (SOURCE, TARGET, THIRD)] == [["{3}a"], ["{3}b"], ["{3}c"]]


def test_both_marks_of_a_moving_slot_are_removed(tmp_path: Path) -> None:
    with lab(tmp_path) as made:
        made.converge()
        known = ids(made)
        for end in (TARGET, THIRD):
            made[end].execute_command("CLUSTER", "SETSLOT", SLOT, "IMPORTING", known[SOURCE])
        made[SOURCE].set("{3}a", "1")
        assert made.deploy().healthy
        assert_kept(made, {"{3}a": "1"})
        assert_proved(made)


def test_slots_that_were_given_up_come_back_to_the_node_that_holds_their_keys(tmp_path: Path) -> None:
    """A few of two primaries, and all of another one. Nobody else could take them: the others still list them as theirs."""
    with lab(tmp_path) as made:
        made.converge()
        before = made.primary_ports()
        pairs = fill(made, 300)
        for n, bounds in enumerate([(10, 20), (5462, 10922), (16000, 16001)]):
            made[n].execute_command("CLUSTER", "DELSLOTSRANGE", *bounds)
        assert made.deploy().healthy
        assert made.primary_ports() == before
        assert_proved(made)
        assert_kept(made, pairs)
