"""Crashes and planned stops of real servers, by the rendered scripts: no write that a replica has is lost."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path

import pytest
from redis import ResponseError
from tests.kit.engines.releases import releases
from tests.kit.failures.oom_killer import kill_for_memory
from tests.kit.loopback.crash_cluster import EVERYSEC, PASSWORD, SNAPSHOTS, Cluster, alive, cluster, text
from tests.kit.loopback.servers import LocalAddresses, bundled_binary
from tests.kit.traffic.write_gap import gap_of
from tests.kit.waiting import wait_for

from shardwright.adapters.clock import RealClock
from shardwright.adapters.resp import RespTransport
from shardwright.app.environment import topology_of
from shardwright.members.replication.control.compare_replicas import replica_findings
from shardwright.members.run_context import RunContext
from shardwright.model.login import Login
from shardwright.model.secret import Secret
from shardwright.spec.model import Persistence

pytestmark = [pytest.mark.engine, pytest.mark.independent]

each_engine = releases("valkey-9.1", "redis-7.0", long=("valkey-8.1",))
TAKEN = "has taken over: this server starts as its replica"
ALIGNED = "giving replicas the shard ID of their primary"


def without_shard_ids(said: str) -> str:
    """The output of a start without the line about shard IDs, which depends on the timing of gossip."""
    return re.sub(rf"(?m)^shardwright-guard: {ALIGNED} in .*\n", "", said)


@pytest.mark.sampled(1)
@each_engine
def test_a_killed_primary_comes_back_as_replica_of_its_replica(tmp_path: Path, binary: Path) -> None:
    """With snapshots only, as long as nobody has missed it: its own disk has none of the keys."""
    with cluster(tmp_path / "a host", binary, SNAPSHOTS) as made:
        made.write(0)
        made.kill(0)
        said = made.start(0)
        assert f"127.0.0.1:{made.first + 3} has newer data" in said
        assert TAKEN in said
        assert made.lost() == 0
        assert (made.role(0), made.role(3)) == ("slave", "master")
        assert PASSWORD not in said

        made.settle()
        gap = gap_of(made, 3, lambda: made.must("restart", 3))
        print(f"\nrestart of a primary: {gap:.2f} s without an accepted write")
        wait_for(lambda: made.role(3), "the restarted server answers")
        assert (made.role(0), made.role(3)) == ("master", "slave")
        gap = gap_of(made, 1, lambda: made.must("stop", 1))
        print(f"stop of a primary: {gap:.2f} s without an accepted write")
        assert made.role(4) == "master", "it took over before the stop, long before the node timeout"
        assert without_shard_ids(made.start(1)) == "", "it had ended in order"
        assert made.lost() == 0


@pytest.mark.sampled(1)
@releases("valkey-9.1", "redis-7.0")
def test_what_a_slow_disk_held_back_is_not_lost(tmp_path: Path, binary: Path) -> None:
    """AOF everysec: while an fsync is slow, a server keeps its writes in memory for up to 2 s, and confirms them."""
    if shutil.which("strace") is None:
        pytest.skip("no strace here, which makes fsync slow")
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        slow = ["strace", "-qq", "-f", "-e", "trace=fdatasync", "-e", "inject=fdatasync:delay_enter=9000000"]
        tracer = subprocess.Popen([*slow, "-p", str(made.pid(0))], stderr=subprocess.DEVNULL)
        try:
            wait_for(lambda: "TracerPid:\t0" not in Path(f"/proc/{made.pid(0)}/status").read_text(), "fsync is slow")
            made.write(0, 10, confirmed=False)
            wait_for(lambda: made.client(0).info("persistence")["aof_pending_bio_fsync"] > 0, "an fsync hangs")
            late = made.write(0)
            made.kill(0)
        finally:
            tracer.kill()
            tracer.wait()
        disk = b"".join(path.read_bytes() for path in made.data(0).glob("appendonlydir/*"))
        assert sum(key.encode() not in disk for key in late) > 1000, "the fault did not bite"
        assert TAKEN in made.start(0)
        assert made.lost() == 0


@pytest.mark.sampled(1)
@releases("redis-7.0", long=("valkey-8.1", "redis-8.8"))  # they differ in what they know of open slots
@pytest.mark.parametrize("killed", [0, 1], ids=["source", "target"])
def test_a_crash_at_one_end_of_a_half_moved_slot_loses_no_key(tmp_path: Path, binary: Path, killed: int) -> None:
    """On Redis, the new primary does not know that the slot is open, and a target without its source refuses clients."""
    with cluster(tmp_path / "host", binary, SNAPSHOTS) as made:
        move_half_a_slot(made)
        made.kill(killed)
        assert TAKEN in made.start(killed)
        wait_for(lambda: made.agrees() and made.in_step(killed), "it follows its replica")
        made.converge()
        assert made.lost() == 0


@pytest.mark.long
@releases("redis-7.0", "valkey-8.1", "redis-8.8")
def test_a_crash_of_a_new_primary_during_its_first_slot_loses_no_key(tmp_path: Path, binary: Path) -> None:
    """It owns no slot yet, but it has keys. It has two replicas: on Redis, one of them still follows it afterwards."""
    with cluster(tmp_path / "host", binary, SNAPSHOTS) as made:
        for number in (1, 0, 2, 3, 4, 5):
            with suppress(ResponseError):  # it has heard that these slots have no owner
                made.client(number).execute_command("CLUSTER DELSLOTSRANGE", 5461, 10922)
        made.client(2).execute_command("CLUSTER ADDSLOTSRANGE", 5461, 10922)
        new = text(made.client(1).execute_command("CLUSTER MYID"))
        made.client(5).execute_command("CLUSTER REPLICATE", new)
        wait_for(lambda: [*made.followed(1).values()].count(new) == 2, "it knows both replicas")
        made.settle()
        move_half_a_slot(made)
        made.kill(1)
        assert TAKEN in made.start(1)
        wait_for(lambda: made.agrees() and all(map(made.in_step, (1, 4, 5))), "it follows its replica")
        assert (made.role(1), held(made, 1)) == ("slave", 120)
        made.converge()
        assert made.lost() == 0


@pytest.mark.long
@releases("valkey-8.1", "valkey-9.1")
@pytest.mark.parametrize(
    ("kept", "in_order"),
    [(SNAPSHOTS, False), (replace(EVERYSEC, fsync="always"), False), (EVERYSEC, True)],
    ids=["snapshots", "always", "stopped in order"],
)
def test_a_replaced_target_does_not_win_its_slots_back(tmp_path, binary, kept, in_order):
    """The move was finished without it. With its old marks, Valkey takes a new epoch if it hears from the source first."""
    with cluster(tmp_path / "host", binary, kept) as made:
        move_half_a_slot(made)
        source, heir, nodes = made.client(0), made.client(4), made.data(1) / "nodes.conf"
        if in_order:
            pid = made.pid(1)
            made.client(1).execute_command("CLUSTER SAVECONFIG")
            os.kill(pid, signal.SIGTERM)  # without a handover
            wait_for(lambda: not alive(pid), "it has ended")
        else:
            made.kill(1)
        heir.execute_command("CLUSTER FAILOVER TAKEOVER")
        wait_for(lambda: len(made.followed(0)) == 2, "the source knows the new primary")
        slot, heir_id = source.execute_command("CLUSTER KEYSLOT", "{a0}"), heir.execute_command("CLUSTER MYID")
        heir.execute_command("CLUSTER SETSLOT", slot, "IMPORTING", source.execute_command("CLUSTER MYID"))
        source.migrate("127.0.0.1", made.first + 4, source.keys(), 0, 10_000, auth=PASSWORD)
        for end in (heir, source):
            end.execute_command("CLUSTER SETSLOT", slot, "NODE", heir_id)
        made.write(4, 100, confirmed=False)
        assert "-<-" in nodes.read_text()
        assert made.made.guard("ready", str(made.first + 1)).returncode == 0
        assert "-<-" not in nodes.read_text()
        made.start(1)
        wait_for(lambda: made.role(1) == "slave" and made.in_step(1), "it follows its successor")
        assert (made.lost(), heir.dbsize(), made.client(1).dbsize()) == (0, 300, 300)


def test_a_replica_that_starts_from_a_snapshot_keeps_writes_in_their_database(tmp_path):
    """The stream selects a database only when it changes, and Valkey forgets the one in the snapshot."""
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS, ("cluster-databases", "4")) as made:
        for database, resumes in ((0, 1), (2, 0)):
            with made.client(0).client() as primary:
                primary.select(database)
                primary.set("{a0}before", "x")
                wait_for(lambda: primary.wait(1, 100) == 1, "the replica has the key")
                made.must("stop", 3)
                resumed = primary.info("stats")["sync_partial_ok"]
                primary.set("{a0}meanwhile", "x")
                made.start(3)
                wait_for(lambda: primary.wait(1, 100) == 1, "the replica has both keys")
                resumed = primary.info("stats")["sync_partial_ok"] - resumed
            assert (made.client(3).info("keyspace")[f"db{database}"]["keys"], resumed) == (2, resumes)


def move_half_a_slot(made: Cluster) -> None:
    """Write 200 keys to one slot of member 0, and move 120 of them to member 1."""
    keys, source, target = [*made.write(0, 200)], made.client(0), made.client(1)
    slot = source.execute_command("CLUSTER KEYSLOT", keys[0])
    target.execute_command("CLUSTER SETSLOT", slot, "IMPORTING", source.execute_command("CLUSTER MYID"))
    source.execute_command("CLUSTER SETSLOT", slot, "MIGRATING", target.execute_command("CLUSTER MYID"))
    source.migrate("127.0.0.1", made.first + 1, keys[:120], 0, 10_000, auth=PASSWORD)
    wait_for(lambda: (held(made, 3), held(made, 4)) == (80, 120), "the replicas have followed")


def held(made: Cluster, number: int) -> int:
    """DBSIZE of a Redis 8.8 replica leaves out the slots that its primary does not own."""
    return made.client(number).info("keyspace").get("db0", {}).get("keys", 0)


@pytest.mark.long
def test_a_kill_for_lack_of_memory_and_a_majority_that_is_gone(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        made.write(1)
        kill_for_memory(made.pid(1), made.client(1), "{a1}large")
        assert TAKEN in made.start(1)
        assert made.lost() == 0
        made.settle()
        for number in (0, 4, 2):
            made.write(number)
        made.kill(0, 4, 2)
        said = made.start(0, 4, 2)
        assert "CLUSTER FAILOVER TAKEOVER" in said
        assert said.count(TAKEN) == 3
        assert made.lost() == 0
        assert [made.role(n) for n in (3, 1, 5)] == ["master"] * 3


@pytest.mark.sampled(1)
@pytest.mark.parametrize("kept", [SNAPSHOTS, EVERYSEC], ids=["snapshots", "everysec"])
def test_a_replica_that_was_behind_is_not_preferred_to_the_disk(tmp_path: Path, kept: Persistence) -> None:
    with cluster(tmp_path / "host", bundled_binary(), kept) as made:
        made.write(0)
        made.unlink(0, 3)
        time.sleep(5)  # the guard allows for 2 s, and times are rounded to whole seconds
        later = made.write(0, 500, confirmed=False)
        if kept is SNAPSHOTS:
            made.client(0).save()
        made.wait_for_files(0)
        made.kill(0)
        assert f"older: 127.0.0.1:{made.first + 3}" in made.start(0)
        assert made.role(0) == "master"
        assert made.lost([*made.confirmed, *later]) == 0
        made.client(3).config_set("masterauth", PASSWORD)
        made.settle()

        if kept is SNAPSHOTS:
            made.client(0).save()
        made.write(0)
        if kept is SNAPSHOTS:  # both are killed, and only the replica has saved what was confirmed last
            made.client(3).save()
        made.wait_for_files(0, 3)
        made.kill(0, 3)
        said = made.start(0, 3)
        assert (TAKEN in said) is (kept is SNAPSHOTS)
        assert made.lost([*made.confirmed, *later]) == 0


def test_a_primary_without_a_replica_starts_with_what_its_disk_has(tmp_path: Path) -> None:
    """The replica of member 0 is down. That of member 1 has left for another shard."""
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        made.write(0, 500)
        made.write(1, 500)
        made.wait_for_files(0, 1)
        made.kill(3)
        made.kill(0)
        assert TAKEN not in made.start(0)
        made.start(3)

        for number in (4, 5):
            made.client(number).config_set("cluster-allow-replica-migration", "no")
        left, other = (text(made.client(n).execute_command("CLUSTER MYID")) for n in (1, 2))
        made.client(4).execute_command("CLUSTER REPLICATE", other)
        wait_for(lambda: left not in made.followed(1).values(), "it knows that it has no replica")
        made.client(1).execute_command("CLUSTER SAVECONFIG")
        made.kill(1)
        assert TAKEN not in made.start(1)
        assert (made.lost(), made.role(0), made.role(1)) == (0, "master", "master")


@pytest.mark.long
@releases("valkey-9.1", "valkey-8.1")
@pytest.mark.parametrize("case", ["after a stop", "after an early crash", "replicas of each other"])
def test_a_server_starts_although_it_saved_two_ids_for_a_shard(tmp_path: Path, binary: Path, case: str) -> None:
    """Servers write such a nodes.conf while gossip is under way. Valkey 8.1.1 crashes when it reads one."""
    with cluster(tmp_path / "host", binary, SNAPSHOTS) as made:
        made.write(0, 500)
        made.must("stop", 3)
        nodes = made.data(3) / "nodes.conf"
        *lines, epochs = nodes.read_text().splitlines()
        lines.sort(key=lambda line: "myself" in line)  # it crashes only if the primary comes first
        lines[-1] = re.sub(r"shard-id=\w+", f"shard-id={'f' * 40}", lines[-1])
        own, _, _, primary, *_ = lines[-1].split()
        if case == "replicas of each other":
            lines = [re.sub(rf"^({primary} \S+) master - (.*connected).*", rf"\1 slave {own} \2", x) for x in lines]
            assert any(f" slave {own} " in line for line in lines)
        nodes.write_text("\n".join([*lines, epochs, ""]))
        if case == "after an early crash":  # the guard then tries whether the server can read the file
            started = int(time.clock_gettime(time.CLOCK_BOOTTIME) * 100)
            (made.data(3) / ".shardwright-running").write_text(f"1-{started}\n")

        assert ALIGNED in made.start(3)
        made.settle()
        assert text(made.client(3).execute_command("CLUSTER MYID")) == own
        assert len({made.client(n).execute_command("CLUSTER MYSHARDID") for n in (0, 3)}) == 1
        assert made.client(3).dbsize() == 500


@pytest.mark.long
def test_the_flag_nofailover_is_no_failure(tmp_path: Path) -> None:
    """A first deploy turns elections off for a moment. Peers of a Redis 7.0 still show that for seconds after it."""
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        for number in range(6):
            made.client(number).config_set("cluster-replica-no-failover", "yes")
        wait_for(lambda: all("nofailover" in row["flags"] for row in made.view(0).values()), "it sees the flags")
        made.write(0, 500)
        said = made.control("stop", 0).stderr
        assert "takes over before this server stops" in said
        wait_for(lambda: made.role(3) == "master", "the replica is the primary")
        made.start(0)
        assert made.lost() == 0


@releases(long=("redis-7.0",))
def test_a_stop_hands_over_to_a_replica_at_offset_0(tmp_path, binary):
    """After a start from an append-only file, Redis 7.0 counts from 0 until a write or a ping."""
    settings = ("cluster-node-timeout", "120000"), ("repl-ping-replica-period", "100"), ("repl-timeout", "120")
    with cluster(tmp_path / "host", binary, EVERYSEC, *settings) as made:
        made.write(0, 500)
        made.must("stop", 3)
        made.must("stop", 0)
        made.start(0)
        wait_for(lambda: made.client(0).info()["uptime_in_seconds"] > 2, "the replica has missed the first ping")
        made.start(3)
        made.settle()
        assert made.client(3).info()["slave_repl_offset"] == 0

        assert "takes over before this server stops" in made.must("stop", 0)
        assert made.role(3) == "master"
        made.start(0)
        assert made.lost() == 0


def test_a_stop_hands_nothing_over_to_a_replica_that_lacks_keys(tmp_path):
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        made.write(0, 500)
        replica = made.client(3)
        wait_for(lambda: replica.dbsize() == 500, "the replica has all keys")
        replica.config_set("cluster-replica-no-failover", "yes")  # only a handover can promote it
        replica.config_set("replica-read-only", "no")
        replica.flushall()
        assert "has other data than this server" in made.control("stop", 0).stderr
        assert made.role(3) == "slave"
        made.start(0)
        assert made.lost() == 0


def move_slots(made: Cluster, last: int, source: int, target: int) -> None:
    """Move the slots from 0 to `last` atomically."""
    target_id = text(made.client(target).execute_command("CLUSTER MYID"))
    made.client(source).execute_command("CLUSTER MIGRATESLOTS SLOTSRANGE", 0, last, "NODE", target_id)

    def has_moved(number: int) -> bool:
        owners = (row["node_id"] for row in made.view(number).values() if any(r[0] == "0" for r in row["slots"]))
        return list(owners) == [target_id]

    wait_for(lambda: all(has_moved(n) for n in range(6)), "all know the new owner")


def differing(made: Cluster, replica: int, primary: int) -> str:
    """How a run says that the replica differs; empty if it does not."""
    seats = {seat.name.rpartition(":")[2]: seat for seat in topology_of(made.made.spec).nodes}
    links = {seats[str(made.first + replica)]: seats[str(made.first + primary)]}
    with closing(RespTransport(LocalAddresses(), Login(Secret(PASSWORD)))) as transport:
        (finding,) = replica_findings("cache", links, RunContext(transport, RealClock()), deep=False)
    return "" if finding.code == "replicas-match" else finding.message


def test_errors_from_loading_slot_moves_hinder_no_handover_but_a_failed_write_does(tmp_path):
    """At a start, Valkey 9 fails to replay an import whose slots now belong to two shards."""
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        made.write(1, 50)
        move_slots(made, 1, source=0, target=1)
        move_slots(made, 0, source=1, target=2)
        for number, primary in ((4, 1), (1, 4)):
            made.must("stop", number)
            assert made.role(primary) == "master"
            made.start(number)
            made.settle()
            assert made.client(number).info("stats")["unexpected_error_replies"] == 2
            with pytest.raises(ResponseError):  # a client's mistake
                made.client(number).config_set("maxmemory", "no number")
            assert differing(made, number, primary) == ""
        assert made.lost() == 0

        replica = made.client(1)
        replica.config_set("cluster-replica-no-failover", "yes")  # only a handover can promote it
        replica.config_set("replica-read-only", "no")
        replica.flushall()
        replica.config_set("replica-read-only", "yes")
        # Both servers end without keys, so only the statistics tell.
        made.client(4).rename(next(iter(made.confirmed)), "{a1}:renamed")
        made.client(4).flushall()
        wait_for(lambda: "cmdstat_rename" in replica.info("commandstats"), "the replica has failed to rename")
        assert "it could not run 1 replicated command" in differing(made, 1, 4)
        assert "has other data than this server" in made.control("stop", 4).stderr
        assert made.role(1) == "slave"


@pytest.mark.long
def test_after_all_were_killed_everything_comes_up_by_itself(tmp_path: Path) -> None:
    """All are killed at once, and /run is empty."""
    with cluster(tmp_path / "host", bundled_binary(), EVERYSEC) as made:
        for number in range(3):
            made.write(number, 500)
        made.wait_for_files(*range(3))  # what no file has is lost
        made.kill(*range(6))
        shutil.rmtree(made.made.root / "run")
        said = made.start(*range(6))
        assert said.count("no replica has newer data than this disk") == 3
        assert made.lost() == 0
        assert [made.role(n) for n in range(6)] == ["master"] * 3 + ["slave"] * 3

        # One that syncs each write until its crash keeps its role.
        made.settle()
        made.made.keep(aof=True, save=(), fsync="always")
        assert made.control("restart", *range(6)).returncode == 0
        made.settle()
        primary = next(n for n in (0, 3) if made.role(n) == "master")
        made.write(primary, 100)
        made.kill(primary)
        assert without_shard_ids(made.start(primary)) == ""
        assert made.lost() == 0
        assert made.role(primary) == "master"


def test_a_silent_replica_is_waited_for_then_the_operator_decides(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        made.write(0)
        replica = made.pid(3)
        os.kill(replica, signal.SIGSTOP)
        made.kill(0)
        refused = made.control("start", 0, SHARDWRIGHT_ASK_SECONDS="3")
        assert refused.returncode == 78
        assert f"[shard-silent] asked for 3 s: 127.0.0.1:{made.first + 3} does not answer" in refused.stderr
        assert f"shardwright-guard allow {made.first}' starts it once" in refused.stderr
        assert made.role(0) == ""

        waiting = started_meanwhile(made, 0)
        time.sleep(1)
        os.kill(replica, signal.SIGCONT)
        assert TAKEN in waiting.communicate(timeout=60)[1]
        assert made.lost() == 0
        made.settle()

        os.kill(made.pid(0), signal.SIGSTOP)  # the replica of now
        pid = made.pid(3)
        os.kill(pid, signal.SIGKILL)
        waiting = started_meanwhile(made, 3)
        assert made.made.guard("allow", str(made.first + 3)).returncode == 0
        assert "allowed by the operator" in waiting.communicate(timeout=60)[1]
        assert not (made.data(3) / ".shardwright-allowed").exists(), "it holds once"


def started_meanwhile(made: Cluster, number: int) -> subprocess.Popen[str]:
    words = [made.made.blueprint.control, "start", str(made.first + number)]
    return subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def test_servers_that_ran_before_there_were_marks_are_marked_by_the_next_deploy(tmp_path: Path) -> None:
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        run = Path(made.made.instance(0).pidfile).parent
        for path in (made.data(0) / ".shardwright-running", run / "life"):
            path.unlink()
        for _ in range(2):
            assert made.made.guard("running", str(made.first), str(made.first + 3)).returncode == 0
        made.write(0)
        made.kill(0)
        assert TAKEN in made.start(0)
        assert made.lost() == 0
        assert made.made.guard("running", str(made.first)).returncode == 0
        assert made.control("stop", 0).returncode == 0
        assert not (made.data(0) / ".shardwright-running").exists()
        assert made.made.guard("running", str(made.first)).returncode == 0, "nothing runs, so nothing is marked"
        assert not (made.data(0) / ".shardwright-running").exists()
