"""Slot moves under a limit, with large keys, and through failovers and ends that stand still, on real servers."""

from __future__ import annotations

import signal
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import NAMES, releases
from tests.kit.failures.transports import Watching
from tests.kit.loopback.clusters import assert_kept, fail_over, fill, nodes_of
from tests.kit.loopback.servers import Server
from tests.kit.loopback.slot_moves import (
    SHIFTED,
    assert_nothing_lost,
    assert_proved_once_calm,
    deploy_and_check,
    ends,
    formed,
    leaving_tag,
    move_by_key,
    moving,
    shifted,
    slots_by_port,
)
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.errors import ApplyError
from shardwright.model.slots import slot_of
from shardwright.modes.cluster.control.converge import converge
from shardwright.modes.cluster.control.migration import key_by_key, pause_replicas

pytestmark = [pytest.mark.engine, pytest.mark.independent]


@releases("redis-8.0", long=("valkey-9.1", "redis-8.8"))
def test_a_move_under_a_limit_takes_as_long_as_its_bytes_ask_for(tmp_path: Path, binary: Path) -> None:
    """About 3 MB move at 1 MB a second, where they take a fraction of one without a limit."""
    with formed(tmp_path, 6, binary=binary) as made:
        values = {f"k{n}": 12_000 for n in range(14_000)}
        with redis.RedisCluster("127.0.0.1", made.ports[0]) as client:
            leaving = sorted(slots_by_port(made)[ends(made)[0]])[-SHIFTED:]
            values = {key: size for key, size in values.items() if slot_of(key.encode()) in leaving}
            for key, size in values.items():
                client.set(key, b"x" * size)
        moments: list[float] = []
        watch = Watching(made, before=lambda commands: moments.append(time.monotonic()) if moving(commands) else None)
        made.topology = shifted(made)
        deploy_and_check(made, replace(made.context(transport=watch), bytes_per_second=2**20))
        assert moments[-1] - moments[0] > 0.6 * sum(values.values()) / 2**20
        with redis.RedisCluster("127.0.0.1", made.ports[0]) as client:
            assert {key: client.strlen(key) for key in values} == values


@releases("valkey-9.1")
def test_a_source_hands_over_no_more_keys_at_once_than_it_can_delete_quickly(tmp_path: Path, binary: Path) -> None:
    with formed(tmp_path, 6, binary=binary) as made:
        source, target = (made[made.ports.index(port)] for port in ends(made))
        leaving = sorted(slots_by_port(made)[ends(made)[0]])[-SHIFTED:]
        tags = {slot_of(b"%d" % tag): tag for tag in range(300_000)}
        for slot in leaving:
            source.eval("for n = 1, 800 do redis.call('SET', KEYS[1] .. n, n) end", 1, f"{{{tags[slot]}}}")
        made.topology = shifted(made)
        deploy_and_check(made, made.context())
        jobs = source.execute_command("CLUSTER", "GETSLOTMIGRATIONS")
        ranges = [job[job.index("slot_ranges") + 1].split("-") for job in jobs]
        assert sorted(800 * (int(last) - int(first) + 1) for first, last in ranges) == [40_000, 100_000, 100_000]
        assert (source.dbsize(), target.dbsize()) == (0, 240_000)


@pytest.mark.long
@releases("valkey-8.1")
def test_large_keys_of_one_slot_go_one_at_a_time_among_many_small_ones(tmp_path: Path, binary: Path) -> None:
    with formed(tmp_path, 6, binary=binary) as made:
        fill(made, 3_000)
        tag = f"{{{leaving_tag(made)}}}"
        source = made[made.ports.index(ends(made)[0])]
        for n in range(8):
            source.set(f"{tag}{n}", b"x" * 1_000_000)
        batches: list[int] = []

        def note(commands: list[tuple[str, ...]]) -> None:
            batches.append(sum(tag in word for c in commands if c[0] == "MIGRATE" for word in c))

        made.topology = shifted(made)
        deploy_and_check(made, made.context(transport=Watching(made, before=note)))
        assert max(batches) == 1
        assert sum(batches) == 8


@pytest.mark.parametrize(
    ("binary", "end"),
    [
        pytest.param(("valkey", "9.1"), "source", id="valkey-9.1-source"),
        pytest.param(("valkey", "9.1"), "target", id="valkey-9.1-target", marks=pytest.mark.long),
        pytest.param(("valkey", "8.1"), "target", id="valkey-8.1-target", marks=pytest.mark.long),
        pytest.param(("redis", "8.0"), "source", id="redis-8.0-source", marks=pytest.mark.long),
        pytest.param(("redis", "7.0"), "target", id="redis-7.0-target", marks=pytest.mark.long),
        pytest.param(("redis", "8.8"), "source", id="redis-8.8-source", marks=pytest.mark.long),
        pytest.param(("redis", "8.8"), "target", id="redis-8.8-target", marks=pytest.mark.long),
    ],
    indirect=["binary"],
)
def test_a_move_continues_after_a_failover_of_source_or_target(tmp_path: Path, binary: Path, end: str) -> None:
    """What is moving then is let go, the cluster is looked at again, and the rest moves: in the same run."""
    with formed(tmp_path, 6, binary=binary) as made:
        pairs = fill(made, 6_000)
        source, target = ends(made)
        victim = source if end == "source" else target
        rows = nodes_of(made[0])
        ids = {row["port"]: i for i, row in rows.items()}
        replica = made[made.ports.index(next(r["port"] for r in rows.values() if r["primary"] == ids[victim]))]
        former = made[made.ports.index(victim)]
        asked: list[bool] = []

        def meddle(commands: list[tuple[str, ...]]) -> None:
            if moving(commands) and not asked:
                asked.append(True)
                fail_over(replica)
                # A target takes its slots back where it gets some before it has heard of its successor.
                wait_for(lambda: end == "source" or former.info("replication")["role"] == "slave", "it follows")

        with writing(made.ports[2]) as told:
            made.topology = shifted(made)
            made.converge(transport=Watching(made, after=meddle))
        assert asked
        assert_proved_once_calm(made, unrest="the test's own failover may outlast the run")
        assert_nothing_lost(made, told, 2, least=20)  # an atomic move can be over in half a second
        assert_kept(made, pairs)
        assert not made.converge().changed


@pytest.mark.long
@releases(NAMES[1], long=(NAMES[0], *NAMES[2:]))  # each hands slots over in its own way
def test_a_failover_of_the_source_in_the_moment_of_handing_over_loses_nothing(tmp_path: Path, binary: Path) -> None:
    """Its successor and the target take its slots at once: Redis leaves it without slots then, and drops what it held."""
    with formed(tmp_path, 6, binary=binary) as made:
        pairs = fill(made, 6_000)
        rows = nodes_of(made[0])
        source = next(i for i, row in rows.items() if row["port"] == ends(made)[0])
        replica = made[made.ports.index(next(r["port"] for r in rows.values() if r["primary"] == source))]
        asked: list[bool] = []

        def meddle(commands: list[tuple[str, ...]]) -> None:
            # By key the slots are handed over next; the atomic migration does that by itself.
            next_is_giving = any(c[:2] == ("CLUSTER", "SETSLOT") and c[3] == "NODE" for c in commands)
            if (next_is_giving or any("MIGRATESLOTS" in c or "IMPORT" in c for c in commands)) and not asked:
                asked.append(replica.execute_command("CLUSTER", "FAILOVER"))

        with writing(made.ports[2]) as told:
            made.topology = shifted(made)
            made.converge(transport=Watching(made, before=meddle))
        assert asked
        assert_proved_once_calm(made, unrest="the test's own failover may outlast the run")
        assert_kept(made, pairs)
        assert_nothing_lost(made, told, 2, least=20)


@releases(long=("redis-7.0", "redis-8.8", "valkey-8.1"))
@pytest.mark.parametrize("moment", ["emptied", "taken"])
def test_a_successor_of_the_source_acknowledges_no_write_that_it_then_deletes(tmp_path, binary, moment, monkeypatch):
    """It takes over when the source has no key of a slot left, or just before the target becomes the owner."""
    move_by_key(monkeypatch)
    with formed(tmp_path, 6, binary=binary) as made:
        port, key = ends(made)[0], f"{{{leaving_tag(made)}}}"
        heir = made[made.ports.index(made[made.ports.index(port)].info("replication")["slave0"]["port"])]
        slot = str(slot_of(key.encode()))
        writes: list[Future] = []

        def write() -> object:
            with redis.RedisCluster("127.0.0.1", heir.info()["tcp_port"]) as client:
                return client.set(key, "v")

        def take_over(commands: list[tuple[str, ...]]) -> None:
            wanted = ("CLUSTER", "GETKEYSINSLOT", slot) if moment == "emptied" else ("CLUSTER", "SETSLOT", slot, "NODE")
            if not writes and any(command[: len(wanted)] == wanted for command in commands):
                heir.execute_command("CLUSTER", "FAILOVER", "FORCE")
                wait_for(lambda: heir.info("replication")["role"] == "master", "it has taken over")
                writes.append(pool.submit(write))
                wait_for(lambda: writes[0].done() or heir.info()["blocked_clients"], "the write has arrived")

        made.topology = shifted(made)
        with ThreadPoolExecutor(1) as pool:
            made.converge(transport=Watching(made, **{"after" if moment == "emptied" else "before": take_over}))
        assert writes[0].result()
        assert_kept(made, {key: "v"})
        assert_proved_once_calm(made, unrest="the test's own failover may outlast the run")


@pytest.mark.long
@releases("redis-7.0")
def test_a_source_that_dropped_its_keys_and_follows_the_target_gets_them_again(tmp_path: Path, binary: Path) -> None:
    """One outcome of the test above: the source hears of its successor first, and then loses its last slot to the target.

    Until it has copied the target, it still has its successor's history, and would resync with it without any key.
    """
    with formed(tmp_path, 6, binary=binary) as made:
        pairs, (port, target_port) = fill(made, 600), ends(made)
        source, target = (made[made.ports.index(end)] for end in (port, target_port))
        heir = made[made.ports.index(source.info("replication")["slave0"]["port"])]
        slot = next(slot for slot in slots_by_port(made)[port] if not source.cluster("countkeysinslot", slot))
        target.config_set("repl-diskless-sync-delay", 8)  # an idle replica moves to a primary without one after 5 s
        source.config_set("cluster-allow-replica-migration", "yes")
        wait_for(lambda: heir.dbsize() == source.dbsize(), "the replica has all keys")
        with heir.pipeline(transaction=True) as at_once:  # it takes over all slots but one
            at_once.execute_command("CLUSTER DELSLOTS", slot)
            at_once.execute_command("CLUSTER FAILOVER TAKEOVER")
            at_once.execute()
        wait_for(lambda: source.dbsize() == 0, "the source has heard of its successor")
        target.execute_command("CLUSTER SETSLOT", slot, "IMPORTING", source.cluster("myid"))
        target.execute_command("CLUSTER SETSLOT", slot, "NODE", target.cluster("myid"))
        wait_for(lambda: source.info("replication").get("master_port") == target_port, "it follows the target")
        deploy_and_check(made)
        assert_kept(made, pairs)
        assert source.dbsize() == heir.dbsize() > 0


@pytest.mark.long
@releases("redis-7.0", long=("redis-8.0", "redis-8.8"))
def test_a_failover_of_the_source_takes_no_slots_back_from_a_slow_target(tmp_path, binary, monkeypatch):
    """The target stands still with its order to take the slots. If it then lost them, it would delete their keys."""
    move_by_key(monkeypatch)
    monkeypatch.setattr(pause_replicas, "PAUSE_MS", 60_000)  # on a busy machine, the target may stand still for long
    with formed(tmp_path, 6, binary=binary) as made:
        pairs, (port, target_port) = fill(made, 2_000), ends(made)
        heir = made[made.ports.index(made[made.ports.index(port)].info("replication")["slave0"]["port"])]
        target = made.servers[made.ports.index(target_port)].process
        failovers: list[Future] = []
        # As after an earlier window, it needs no new epoch. Otherwise the node IDs would decide between equal ones.
        made[made.ports.index(target_port)].execute_command("CLUSTER", "BUMPEPOCH")

        def ask_for_failover() -> object:
            try:
                time.sleep(0.2)  # the order reaches the target before the request for its vote
                reply = heir.execute_command("CLUSTER", "FAILOVER")
                time.sleep(1)  # enough for an election, unless something holds it back
                return reply
            finally:
                target.send_signal(signal.SIGCONT)

        def freeze(commands: list[tuple[str, ...]]) -> None:
            if not failovers and any(c[:2] == ("CLUSTER", "SETSLOT") and c[3] == "NODE" for c in commands):
                target.send_signal(signal.SIGSTOP)
                failovers.append(pool.submit(ask_for_failover))

        made.topology = shifted(made)
        with ThreadPoolExecutor(1) as pool:
            made.converge(transport=Watching(made, before=freeze))
        assert failovers[0].result()
        assert_kept(made, pairs)
        assert_proved_once_calm(made, unrest="the test's own failover may outlast the run")


@pytest.mark.long
@releases("redis-7.0")
def test_slots_change_their_owner_only_after_the_source_takes_writes_again(tmp_path, binary):
    """It holds writes, as it does during a failover that began before its replica was paused."""
    with formed(tmp_path, 6, binary=binary) as made:
        pairs, source = fill(made, 600), made[made.ports.index(ends(made)[0])]
        pauses, waiting_clients = [], []

        def meddle(commands: list[tuple[str, ...]]) -> None:
            if not pauses and any(c[:2] == ("CLIENT", "PAUSE") for c in commands):
                pauses.append(source.client_pause(3_000, all=False))
                pool.submit(source.publish, "probe", "held")
                wait_for(lambda: source.info()["blocked_clients"], "it holds writes")
            if any(c[:2] == ("CLUSTER", "SETSLOT") and c[3] == "NODE" for c in commands):
                waiting_clients.append(source.info()["blocked_clients"])

        made.topology = shifted(made)
        with ThreadPoolExecutor(1) as pool:
            made.converge(transport=Watching(made, before=meddle))
        assert (pauses, set(waiting_clients)) == ([True], {0})
        assert_kept(made, pairs)
        assert_proved_once_calm(made, unrest="the test has paused the source")


@pytest.mark.long
@releases("redis-7.0")
def test_a_key_whose_migrate_timed_out_and_was_done_all_the_same_is_moved(tmp_path: Path, binary: Path) -> None:
    """The target stands still while keys are under way, and takes them when the source waits no more."""
    with formed(tmp_path, 6, binary=binary) as made:
        pairs = fill(made, 1_000)
        frozen: list[Server] = []

        def freeze(commands: list[tuple[str, ...]]) -> None:
            if moving(commands) and not frozen:
                frozen.append(made.servers[made.ports.index(ends(made)[1])])
                process = frozen[0].process
                assert process is not None
                process.send_signal(signal.SIGSTOP)
                threading.Timer(6.5, process.send_signal, (signal.SIGCONT,)).start()

        target_keys = made[made.ports.index(ends(made)[1])].dbsize()
        with writing(made.ports[2]) as told:
            made.topology = shifted(made)
            made.converge(transport=Watching(made, before=freeze))
        assert frozen
        assert made[made.ports.index(ends(made)[1])].dbsize() > target_keys
        assert_proved_once_calm(made, unrest="the test has frozen the target")
        assert_kept(made, pairs)
        assert_nothing_lost(made, told, 2, least=20)


@releases("redis-8.0", long=("redis-8.8",))
def test_a_key_that_can_not_be_moved_in_time_is_named_and_its_slot_repaired_by_the_next_run(
    tmp_path: Path, binary: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The target stands still for longer than any try may take."""
    move_by_key(monkeypatch)
    with formed(tmp_path, 6, binary=binary) as made:
        key = f"{{{leaving_tag(made)}}}huge"
        source, target = (made.servers[made.ports.index(port)] for port in ends(made))
        made[made.ports.index(source.port)].set(key, b"x" * 20_000_000)
        process = target.process
        assert process is not None

        def freeze(commands: list[tuple[str, ...]]) -> None:
            if any(key in c for c in commands if c[0] == "MIGRATE"):
                process.send_signal(signal.SIGSTOP)

        def thaw(commands: list[tuple[str, ...]]) -> None:
            if any(key in c for c in commands if c[0] == "MIGRATE"):
                process.send_signal(signal.SIGCONT)

        made.topology = shifted(made)
        monkeypatch.setattr(key_by_key, "retry_timeout", lambda _reply: 1_000)
        monkeypatch.setattr(key_by_key, "MIGRATE_MS", 1_000)
        with pytest.raises(ApplyError) as raised:
            made.converge(transport=Watching(made, before=freeze, after=thaw))
        assert raised.value.code == "step-refused"
        assert key in raised.value.message
        assert "cluster-node-timeout" in raised.value.message
        deploy_and_check(made)
        with redis.RedisCluster("127.0.0.1", made.ports[2]) as client:
            assert client.strlen(key) == 20_000_000


@releases("redis-7.0")
def test_no_key_moves_while_the_replica_of_the_target_stands_still(tmp_path, binary):
    """Redis does not wait for replicas. If the target died, all keys that moved meanwhile would be lost."""
    with formed(tmp_path, 6, binary=binary, timeout="60000") as made:
        source, target = (made[made.ports.index(port)] for port in ends(made))
        key = f"{{{leaving_tag(made)}}}"
        source.set(key, "v")
        link = target.info("replication")["slave0"]
        replica = made.servers[made.ports.index(link["port"])].process
        seen = []

        def stall(commands):
            if any("IMPORTING" in command for command in commands) and not seen:
                seen.append("stalled")
                replica.send_signal(signal.SIGSTOP)
                time.sleep(1)  # the move looks once a second
                wait_for(lambda: target.info("replication")["slave0"]["lag"] >= 3, "the link has stalled")

        def resume(event):
            if event.detail.startswith("paused") and len(seen) == 1:
                seen.append(target.dbsize())
                replica.send_signal(signal.SIGCONT)

        context = replace(made.context(transport=Watching(made, before=stall)), progress=resume)
        try:
            converge(shifted(made), context)
        finally:
            replica.send_signal(signal.SIGCONT)
        assert (seen, target.get(key)) == (["stalled", 0], "v")
