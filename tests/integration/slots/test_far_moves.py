"""Moves by key from a machine that is far away, where many batches share one round trip."""

import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import cache

import pytest
from redis.crc import key_slot
from tests.kit.conditions.distance import far_streams
from tests.kit.engines.releases import releases
from tests.kit.failures.transports import Death, Watching
from tests.kit.loopback.clusters import assert_proved, fail_over, lab
from tests.kit.loopback.servers import LocalAddresses
from tests.kit.loopback.slot_moves import (
    assert_no_slot_is_open,
    assert_nothing_lost,
    assert_proved_once_calm,
    ends,
    formed,
    move_by_key,
    moving,
    shifted,
    slots_by_port,
)
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.adapters.resp import RespTransport
from shardwright.engines.product import Capability
from shardwright.errors import ApplyError
from shardwright.members.replication.control.large_keys import keys_of_at_least
from shardwright.model.progress import no_progress
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.observation.observe import read_state
from shardwright.modes.cluster.control.run import preview_plan
from shardwright.modes.cluster.server_features import supports

pytestmark = [pytest.mark.engine, pytest.mark.independent]

SLOTS, KEYS_OF_SLOT = 128, 100
FILL = "for n = 1, ARGV[1] do redis.call('SET', KEYS[1] .. n, KEYS[1] .. n) end"


@cache
def tags():
    return {key_slot(b"%d" % tag): f"{{{tag}}}" for tag in range(200_000)}


class Move:
    """One window of slots with keys, which the next run moves."""

    def __init__(self, made):
        self.made, ports = made, ends(made)
        self.source, self.target = (made[made.ports.index(port)] for port in ports)
        self.target_process = made.servers[made.ports.index(ports[1])].process
        self.tags = [tags()[slot] for slot in sorted(slots_by_port(made)[ports[0]])[-SLOTS:]]
        for tag in self.tags:
            self.source.eval(FILL, 1, tag, KEYS_OF_SLOT)
        made.topology = shifted(made, SLOTS)
        self.pipelines = []

    def run(self, at_long_series=None):
        """Calls `at_long_series` once, before a pipeline with many MIGRATEs."""
        actions = [at_long_series] if at_long_series else []

        def note(commands):
            if moving(commands):
                self.pipelines.append([command[0] for command in commands])
                if actions and self.pipelines[-1].count("MIGRATE") > 10:
                    actions.pop()()

        self.made.converge(transport=Watching(self.made, before=note))
        assert not actions

    def assert_done(self):
        owner = self.made[self.made.ports.index(ends(self.made)[1])]
        for tag in self.tags:
            keys = [f"{tag}{n + 1}" for n in range(KEYS_OF_SLOT)]
            assert owner.mget(keys) == keys
        assert_no_slot_is_open(self.made)


@contextmanager
def far_move(directory, binary, round_trip=0.01, unrest="", **options):
    """Without `unrest`, the cluster is whole as soon as the slots have moved: no member or role changes."""
    with formed(directory, 6, binary=binary, **options) as made:
        move, near = Move(made), made.transport
        with far_streams(round_trip) as connect, closing(RespTransport(LocalAddresses(), connect=connect)) as far:
            made.transport = far
            yield move
        made.transport = near
        move.assert_done()
        if unrest:
            assert_proved_once_calm(made, unrest=unrest)
        else:
            assert_proved(made)


@releases("redis-7.0", long=("valkey-8.1", "redis-8.8"))
@pytest.mark.covers("a move by key from 80 ms away")
def test_a_far_move_needs_few_round_trips_and_its_estimate_counts_them(tmp_path, binary, monkeypatch):
    move_by_key(monkeypatch)
    with far_move(tmp_path, binary, 0.08) as move:
        made = move.made
        assert preview_plan(made.topology, made.context()).price.total.seconds > 2.5  # 1.2 without round trips
        with writing(made.ports[2]) as told:
            move.run()
        batches = move.source.info("commandstats")["cmdstat_migrate"]["calls"]
        assert batches >= max(SLOTS, 2 * len(move.pipelines))
        assert move.source.info("commandstats")["cmdstat_wait"]["calls"] >= batches
        assert_nothing_lost(made, told, 2, least=20)


@releases("redis-7.0", long=("valkey-8.1", "redis-8.8"))
def test_a_frozen_target_does_not_block_the_source_for_each_batch_under_way(tmp_path, binary, monkeypatch):
    """The limits are a fifth of the real ones. The target later takes the keys that had timed out."""
    move_by_key(monkeypatch)
    monkeypatch.setattr("shardwright.modes.cluster.control.migration.key_by_key.MIGRATE_MS", 1_000)
    monkeypatch.setattr("shardwright.ports.WithBreaks.STALL", 0.6)
    with far_move(tmp_path, binary, 0.004, unrest="the target was frozen") as move, ThreadPoolExecutor(1) as pool:
        timeouts = []

        def count_timeouts():
            try:
                wait_for(lambda: "errorstat_IOERR" in move.source.info("errorstats"), "a MIGRATE times out")
                wait_for(lambda: not move.source.info("clients")["blocked_clients"], "the series has ended", 10)
                return move.source.info("errorstats")["errorstat_IOERR"]["count"]
            finally:
                move.target_process.send_signal(signal.SIGCONT)

        def freeze():
            move.target_process.send_signal(signal.SIGSTOP)
            move.source.config_resetstat()
            timeouts.append(pool.submit(count_timeouts))

        move.run(freeze)
        assert timeouts[0].result() <= 3


@releases(long=("redis-7.0", "valkey-8.1"))
@pytest.mark.parametrize("end", ["source", "target"])
def test_a_failover_during_a_series_loses_no_key(tmp_path, binary, end):
    with far_move(tmp_path, binary, unrest="the test made a failover") as move, ThreadPoolExecutor(1) as pool:
        made, failovers = move.made, []
        replica = made[made.ports.index(getattr(move, end).info("replication")["slave0"]["port"])]
        with writing(made.ports[2]) as told:
            move.run(lambda: failovers.append(pool.submit(fail_over, replica)))
        failovers[0].result()
        if made.topology.product == "redis":
            told.misread.clear()  # the successor has no marks, so clients miss moved keys until the run sets them again
        assert_nothing_lost(made, told, 2, least=20)


@releases(long=("redis-7.0", "valkey-8.1"))
def test_the_open_slots_of_a_killed_run_are_finished_together(tmp_path, binary):
    def die():
        raise Death

    with far_move(tmp_path, binary) as move:
        with pytest.raises(Death):
            move.run(die)
        assert min(move.source.dbsize(), move.target.dbsize()) > 0
        move.run()
        assert len(move.pipelines) < SLOTS / 2


@releases(long=("redis-7.0",))
def test_no_series_begins_while_the_replica_of_the_target_stands_still(tmp_path, binary):
    with far_move(tmp_path, binary, unrest="a replica was frozen", timeout="60000") as move:
        made, seen = move.made, []
        replica = made.servers[made.ports.index(move.target.info("replication")["slave0"]["port"])].process

        def stall(commands):
            if any("IMPORTING" in command for command in commands) and not seen:
                seen.append("stalled")
                replica.send_signal(signal.SIGSTOP)
                wait_for(lambda: move.target.info("replication")["slave0"]["lag"] >= 3, "the link has stalled")

        def resume(event):
            if event.detail.startswith("paused") and len(seen) == 1:
                seen.append(move.target.dbsize())
                replica.send_signal(signal.SIGCONT)

        try:
            converge(made.topology, replace(made.context(transport=Watching(made, before=stall)), progress=resume))
        finally:
            replica.send_signal(signal.SIGCONT)
        assert seen == ["stalled", 0]


@releases(long=("redis-7.0",))
def test_a_key_with_two_values_stops_only_its_own_slot(tmp_path, binary):
    with far_move(tmp_path, binary) as move:
        key = f"{move.tags[-1]}7"

        def on_target(*command):
            return move.target.pipeline(False).execute_command("ASKING").execute_command(*command).execute()[1]

        with pytest.raises(ApplyError, match="with different values") as raised:
            move.run(lambda: on_target("SET", key, "other"))
        assert key in raised.value.message
        assert (move.source.keys(), move.source.get(key), on_target("GETDEL", key)) == ([key], key, "other")
        move.run()


@releases(long=("redis-7.0",))
def test_a_server_that_takes_no_breaks_gets_no_series(tmp_path, binary):
    with far_move(tmp_path, binary) as move:
        move.source.execute_command("ACL", "SETUSER", "default", "-wait")
        move.run()
        move.source.execute_command("ACL", "SETUSER", "default", "+@all")
        assert {names.count("TIME") for names in move.pipelines} == {2}


@releases(long=("valkey-9.1",))
def test_a_series_moves_the_keys_of_another_database(tmp_path, binary):
    with far_move(tmp_path, binary, settings={"cluster-databases": "4"}) as move:
        with move.source.client() as other:
            other.select(2)
            for tag in move.tags:
                other.eval(FILL, 1, tag, 30)
            other.select(0)
        move.run()
        assert (move.source.info("keyspace"), move.target.info("keyspace")["db2"]["keys"]) == ({}, 30 * SLOTS)


@releases(long=("redis-7.0", "valkey-8.1", "valkey-9.1", "redis-8.0", "redis-8.8"))
def test_a_search_in_parts_finds_every_large_key(tmp_path, binary):
    """Also if the server's cursors are not what its version suggests, but only with more round trips."""
    with lab(tmp_path, 3, replicas=0, binary=binary) as made:
        made.converge()
        slots = sorted(slots_by_port(made)[made.ports[1]])
        large = {f"{tags()[slot]}large".encode() for slot in slots[::20]}
        with made[1].pipeline(transaction=False) as writes:
            for key in large:
                writes.setrange(key, 200_000, "x").eval(FILL, 1, key, 200)
            writes.execute()
        nodes = read_state(made.topology, made.transport).nodes
        (node,) = (node for node in nodes.values() if node.view.keys)
        trips = {}
        for by_slot in (False, True):
            rounds, far = [], {node.seat: node.slots if by_slot else None}
            watch = Watching(made, before=rounds.append)
            keys = keys_of_at_least(200_000, {node.seat: node.view.load}, far, watch, no_progress)[node.seat]
            assert {key.name for key in keys} == large
            trips[by_slot] = len(rounds)
        by_slot = supports(node.view, Capability.TABLE_PER_SLOT)
        assert trips[by_slot] < 25 < trips[not by_slot]
