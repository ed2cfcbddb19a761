"""Which consents a stop needs, by what the servers say."""

from dataclasses import replace

import pytest

from shardwright.members.replication.stop_hazards import (
    CopyState,
    copy_state,
    last_copy_hazards,
    last_in_memory,
    removal_hazards,
    stop_hazards,
)
from shardwright.model.seat import Seat
from shardwright.model.wire import Silence

A, B = Seat("a:6379", "a"), Seat("b:6379", "b")
PRIMARY = {"role": "master", "aof_enabled": "0", "db0": "keys=2,expires=0,avg_ttl=0", "db3": "keys=5,expires=1"}
REPLICA = {"role": "slave", "master_link_status": "up", "slave_repl_offset": "9"}
SAVES = {"save": "3600 1", "shutdown-on-sigterm": "default"}


def codes(*infos, settings=SAVES, silences=None, sharded=False, aof=False):
    copies = {seat: copy_state(info, settings) for seat, info in zip((A, B), infos, strict=False)}
    return [(hazard.code, hazard.subject) for hazard in stop_hazards(copies, silences or {}, sharded=sharded, aof=aof)]


@pytest.mark.parametrize(
    ("aof", "save", "on_exit", "loses"),
    [
        ("0", "3600 1", "default", False),
        ("1", "", "nosave", False),
        ("0", "", "save", False),
        ("0", "", "default", True),
        ("0", "3600 1", "nosave now", True),
    ],
)
def test_a_primary_that_saves_nothing_at_its_exit_loses_its_keys(aof, save, on_exit, loses):
    found = codes(PRIMARY | {"aof_enabled": aof}, REPLICA, settings={"save": save, "shutdown-on-sigterm": on_exit})
    assert found == [("restart-loses-keys", A.name)] * loses


def test_doubts_about_the_newest_copy_need_a_consent():
    assert codes(PRIMARY, REPLICA | {"master_link_status": "down"}) == [("discards-writes", B.name)]
    assert codes(PRIMARY | {"rdb_last_bgsave_status": "err"}, REPLICA) == [("discards-writes", A.name)]
    assert codes(PRIMARY, silences={B: Silence(B, "timed-out", "no answer")}) == [("discards-writes", B.name)]
    assert codes(PRIMARY, REPLICA, aof=True) == [("discards-writes", A.name)]
    assert codes(PRIMARY | {"aof_enabled": "1"}, REPLICA, aof=True) == []
    assert codes(PRIMARY, PRIMARY) == [("discards-writes", A.name)]
    assert codes(PRIMARY, PRIMARY, sharded=True) == []


def test_only_linked_replicas_are_waited_for():
    replicas = {
        "slave0": "ip=10.0.0.2,port=6379,state=online,offset=70,lag=0",
        "slave1": "ip=10.0.0.3,port=6379,state=wait_bgsave,offset=0,lag=0",
    }
    copy = copy_state(PRIMARY | replicas | {"master_repl_offset": "98"}, SAVES)
    assert (copy.keys, copy.offset, copy.acknowledged) == (7, 98, (70,))


LEADS, FOLLOWS = PRIMARY | {"master_replid": "one"}, REPLICA | {"master_replid": "one", "db0": "keys=2"}


@pytest.mark.parametrize(
    ("other", "stopping", "losing", "refused"),
    [
        (FOLLOWS, [A, B], [], []),
        (FOLLOWS, [A, B], [A], []),
        (FOLLOWS, [A, B], [B], []),
        (FOLLOWS, [A, B], [A, B], [A, B]),
        (FOLLOWS, [A], [A, B], []),
        (FOLLOWS | {"master_link_status": "down"}, [A], [A], [A]),
        (FOLLOWS | {"rdb_last_bgsave_status": "err"}, [A, B], [A], [A]),
        (PRIMARY | {"master_replid": "another shard"}, [A], [A], [A]),
        (None, [A], [A], [A]),
        (None, [A, B], [B], [B]),
    ],
)
def test_a_server_that_would_come_back_empty_stops_only_if_its_shard_keeps_a_copy(other, stopping, losing, refused):
    copies = {seat: copy_state(info, SAVES) for seat, info in ((A, LEADS), (B, other)) if info}
    hazards = last_copy_hazards(stopping, copies, dict.fromkeys(losing, "its files were deleted"))
    assert [(one.code, one.subject) for one in hazards] == [("restart-loses-keys", seat.name) for seat in refused]


CACHE = CopyState(is_primary=True, keys=7, saves=False, history="one")
CACHE_REPLICA = replace(CACHE, is_primary=False)
LEAVING = replace(A, leaving=True)


@pytest.mark.parametrize(
    ("stopping", "copies", "losing"),
    [
        pytest.param([A, B], {A: CACHE, B: CACHE_REPLICA}, [A], id="a whole shard"),
        pytest.param([A], {A: replace(CACHE, keys=0)}, [A], id="clients may still write"),
        pytest.param([A, B], {A: replace(CACHE, saves=True), B: CACHE_REPLICA}, [], id="the primary saves"),
        pytest.param([A], {A: CACHE, B: CACHE_REPLICA}, [], id="the replica stays"),
        pytest.param([B], {A: CACHE, B: CACHE_REPLICA}, [], id="the primary stays"),
        pytest.param([A], {A: CACHE, B: replace(CACHE_REPLICA, linked=False)}, [A], id="a stale replica stays"),
        pytest.param([A], {A: CACHE, B: replace(CACHE, history="two")}, [A], id="another shard stays"),
        pytest.param([B], {B: replace(CACHE_REPLICA, linked=False)}, [B], id="the primary is dead"),
        pytest.param([LEAVING], {LEAVING: replace(CACHE, keys=0)}, [], id="it has left"),
        pytest.param([LEAVING], {LEAVING: CACHE, B: replace(CACHE, history="two")}, [A], id="it has yet to leave"),
    ],
)
def test_a_removal_asks_for_the_last_copy_in_memory(stopping, copies, losing):
    hazards = removal_hazards(last_in_memory(stopping, copies, sharded=True))
    assert [(one.code, one.subject) for one in hazards] == [("restart-loses-keys", seat.name) for seat in losing]


def test_the_old_keys_of_a_server_that_has_left_its_sentinels_are_no_loss():
    assert last_in_memory([LEAVING], {LEAVING: CACHE, B: replace(CACHE, history="two")}, sharded=False) == {}


def test_a_removal_asks_if_the_last_copy_can_not_be_saved():
    full_disk = copy_state({**PRIMARY, "rdb_last_bgsave_status": "err"}, SAVES)
    assert [hazard.code for hazard in removal_hazards({A: full_disk})] == ["discards-writes"]
