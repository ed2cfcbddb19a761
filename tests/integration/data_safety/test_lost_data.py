"""Real servers that start without their data, by the rendered scripts: no other copy is harmed, and no client is misled."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
import redis
from tests.kit.engines.releases import both_engines, newest_valkey, oldest_redis, release_cases, releases
from tests.kit.loopback.crash_cluster import EVERYSEC, SNAPSHOTS, Cluster, cluster
from tests.kit.loopback.servers import bundled_binary
from tests.kit.waiting import wait_for

from shardwright.errors import PlanError

pytestmark = [pytest.mark.engine, pytest.mark.independent]

KEYS = 300
QUICK = ("cluster-node-timeout", "2000")


def fill(made: Cluster) -> None:
    """Write to all shards, and wait until each disk has the keys."""
    for number in range(3):
        made.write(number, KEYS)
    made.wait_for_files(*range(6))
    if not made.made.spec.persistence.aof:
        for number in range(6):
            made.client(number).save()


def keys_of(made: Cluster, number: int) -> int:
    return made.client(number).info("keyspace").get("db0", {}).get("keys", 0)


def users_of(made: Cluster, number: int) -> list[str]:
    return made.client(number).acl_users()


def is_released(made: Cluster, number: int) -> bool:
    """Whether the server runs with its own settings and users again."""
    names = ("repl-diskless-sync-delay", "cluster-replica-no-failover", "replica-serve-stale-data")
    settings = made.client(number).config_get(*names)
    return [settings[name] for name in names] == ["0", "no", "yes"] and users_of(made, number) == ["default"]


@pytest.mark.sampled(1)
@release_cases(
    "kept",
    ("valkey-9.1", EVERYSEC),
    ("redis-7.0", EVERYSEC),
    long=[("valkey-8.1", SNAPSHOTS), ("redis-8.0", SNAPSHOTS), ("redis-8.8", EVERYSEC)],
)
def test_after_all_were_killed_a_primary_without_files_follows_its_replica(tmp_path: Path, binary: Path, kept) -> None:
    with cluster(tmp_path / "host", binary, kept) as made:
        fill(made)
        made.kill(*range(6))
        made.delete_files(0)
        assert "has lost its data files" in made.start(*range(6))
        assert made.lost() == 0
        assert (made.role(0), made.role(3)) == ("slave", "master")
        assert "Reconfiguring myself" not in Path(made.made.instance(0).log).read_text(), "it never was a primary"
        wait_for(lambda: is_released(made, 0), "the guard has released it")
        assert keys_of(made, 0) == KEYS


@pytest.mark.sampled(1)
@both_engines
def test_an_empty_primary_waits_for_a_replica_that_still_loads_its_data(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC, ("key-load-delay", "1000")) as made:
        made.write(0, 4000)  # 4 s to load; meanwhile the replica answers, and calls itself a primary
        made.wait_for_files(*range(6))
        made.kill(*range(6))
        made.delete_files(0)
        said = made.start(*range(6))
        assert f"127.0.0.1:{made.first + 3} is loading its data" in said
        made.settle()  # the old primary loads its copy just as slowly, and answers no client meanwhile
        assert made.lost() == 0
        assert (made.role(0), made.role(3)) == ("slave", "master")


@pytest.mark.long
@oldest_redis
def test_an_empty_primary_waits_for_a_stopped_replica_and_consent_spares_one_that_runs(tmp_path, binary) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        fill(made)
        made.must("stop", 3)
        made.must("stop", 0)
        for file in (made.data(0) / "appendonlydir").iterdir():
            file.write_bytes(b"")
        refused = made.control("start", 0, SHARDWRIGHT_ASK_SECONDS="1")
        assert refused.returncode == 78
        assert f"[shard-silent] asked for 1 s: 127.0.0.1:{made.first + 3} does not answer" in refused.stderr
        assert "may have the last copy" in refused.stderr
        assert made.role(0) == ""

        made.delete_files(0)
        made.start(3)
        assert made.made.guard("allow", str(made.first)).returncode == 0
        made.start(0)
        assert made.lost() == 0
        assert made.role(3) == "master"


def test_a_primary_that_clients_have_emptied_stays_the_primary(tmp_path: Path) -> None:
    """Its replica was stopped before, and still has the keys."""
    with cluster(tmp_path / "host", bundled_binary(), SNAPSHOTS) as made:
        fill(made)
        made.must("stop", 3)
        made.client(0).flushall()
        made.must("stop", 0)
        made.start(0, 3)
        made.settle()
        assert (made.role(0), keys_of(made, 0), keys_of(made, 3)) == ("master", 0, 0)


@newest_valkey
def test_a_replica_without_files_serves_nobody_and_is_not_elected_before_its_copy(tmp_path: Path, binary: Path) -> None:
    """With a validity factor of 0, the servers alone would elect it. It restarts twice, so it has empty files."""
    with cluster(tmp_path / "host", binary, EVERYSEC, QUICK, ("cluster-replica-validity-factor", "0")) as made:
        fill(made)
        made.kill(0, 3)
        made.delete_files(3)
        made.start(3)
        made.must("restart", 3)
        wait_for(
            lambda: "fail" in made.view(3)[f"127.0.0.1:{made.first}"]["flags"].split(","), "the primary has failed"
        )
        time.sleep(3)  # an election takes less than two seconds
        assert made.role(3) == "slave"
        with pytest.raises(redis.ResponseError, match="Link with MASTER is down"):
            made.client(3).dbsize()

        made.start(0)
        assert made.lost() == 0
        wait_for(lambda: is_released(made, 3), "the guard has released it")
        made.kill(0)
        wait_for(lambda: made.role(3) == "master", "it is elected now")
        assert keys_of(made, 3) == KEYS


@contextmanager
def guards_frozen(root: Path) -> Iterator[None]:
    """Freeze the processes that the guard below `root` has left beside its servers."""

    def thaw(pid: int) -> None:
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)

    frozen = 0
    with ExitStack() as stack:
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                words = os.fsdecode((process / "cmdline").read_bytes()).split("\0")
                if any(word.startswith(f"{root}/") and word.endswith("/shardwright-guard") for word in words):
                    os.kill(int(process.name), signal.SIGSTOP)
                    stack.callback(thaw, int(process.name))
                    frozen += 1
        assert frozen
        yield


@release_cases(
    "primary",
    ("valkey-9.1", "restarts"),
    ("valkey-9.1", "stays away"),
    long=[("redis-7.0", "restarts"), ("redis-8.8", "stays away")],
)
def test_a_replica_is_released_if_its_primary_crashes_right_after_the_copy(tmp_path, binary, primary) -> None:
    """The guard never sees the link while it is up."""
    with cluster(tmp_path / "host", binary, SNAPSHOTS) as made:
        made.kill(3)
        made.delete_files(3)
        made.client(0).config_set("repl-diskless-sync-delay", 3600)
        made.start(3)
        with guards_frozen(tmp_path):
            made.client(0).config_set("repl-diskless-sync-delay", 0)
            wait_for(lambda: made.role(3) == "slave" and made.in_step(3), "it has its copy")
            made.write(0, KEYS)
            made.kill(0)
            if primary == "restarts":
                assert "has taken over" in made.start(0)
        wait_for(lambda: is_released(made, 3), "the guard has released it")
        if primary == "restarts":
            wait_for(lambda: keys_of(made, 0) == KEYS, "the old primary has copied it")
        assert keys_of(made, 3) == KEYS


@releases(long=("valkey-9.1", "redis-7.0", "redis-8.8"))
def test_a_replica_that_is_promoted_without_a_copy_stays_held(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        fill(made)
        made.kill(0, 3)
        made.delete_files(3)
        made.start(3)
        wait_for(lambda: made.role(3) == "slave", "it has taken its role")
        empty = made.client(3)
        empty.execute_command("CLUSTER FAILOVER TAKEOVER")
        wait_for(lambda: made.owns(empty, 0), "it takes writes")

        def looks() -> int:
            return empty.info("commandstats").get("cmdstat_quit", {}).get("calls", 0)

        earlier = looks()
        wait_for(lambda: looks() > earlier + 3, "the guard has looked again")
        assert empty.config_get("repl-diskless-sync-delay") == {"repl-diskless-sync-delay": "2147483647"}


@oldest_redis
def test_a_reinstalled_primary_feeds_nobody_and_the_plan_promotes_its_replica(tmp_path: Path, binary: Path) -> None:
    """Two primaries are gone, so no replica could win a vote. One replica has restarted, and the other has not."""
    with cluster(tmp_path / "host", binary, EVERYSEC, ("repl-diskless-sync-max-replicas", "1")) as made:
        fill(made)
        frozen = made.pid(4)
        made.kill(0, 1, 3)
        made.reinstall(0)
        made.reinstall(1)
        os.kill(frozen, signal.SIGSTOP)
        made.start(0, 1)
        made.start(3)
        os.kill(frozen, signal.SIGCONT)
        wait_for(lambda: made.client(1).info("stats")["sync_full"], "its replica asks it for a copy")
        time.sleep(2)  # a copy would begin within a second
        assert (keys_of(made, 3), keys_of(made, 4)) == (KEYS, KEYS)

        made.converge()
        assert made.lost() == 0
        assert [made.role(n) for n in range(6)] == ["slave", "slave", "master", "master", "master", "slave"]
        assert [keys_of(made, n) for n in range(6)] == [KEYS] * 6
        assert all(is_released(made, n) for n in range(6))


@newest_valkey
def test_a_replica_without_files_is_no_copy_of_a_reinstalled_primary(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        fill(made)
        made.kill(0, 3)
        made.reinstall(0)
        made.delete_files(3)
        made.start(0, 3)
        with pytest.raises(PlanError, match="loses-shard"):
            made.converge()
        assert made.role(3) == "slave"

        made.converge(lambda event: None, "loses-shard")
        assert made.lost() == KEYS


@releases(long=("valkey-9.1", "redis-7.0"))
def test_a_shard_that_was_empty_needs_no_consent(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        made.write(1, KEYS)
        made.kill(0, 3)
        made.reinstall(0)
        made.start(0, 3)
        made.converge()
        assert made.lost() == 0


def lose_data_and_role(made: Cluster) -> None:
    """Member 3 takes over from member 0. Then all are killed, and it is left with only its nodes.conf from before."""
    fill(made)
    made.client(3).execute_command("CLUSTER SAVECONFIG")
    earlier = (made.data(3) / "nodes.conf").read_text()
    made.client(3).execute_command("CLUSTER FAILOVER")
    wait_for(lambda: made.role(0) == "slave", "the roles are swapped")
    made.settle()
    wait_for(lambda: not made.client(0).info()["aof_rewrite_in_progress"], "its file has all keys")
    made.kill(*range(6))
    made.delete_files(3)
    (made.data(3) / "nodes.conf").write_text(earlier)


@pytest.mark.long
@releases("valkey-9.1", long=("redis-7.0",))
def test_an_empty_primary_that_takes_itself_for_a_replica_asks_its_shard(tmp_path: Path, binary: Path) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        lose_data_and_role(made)
        made.start(0, 1, 2, 4, 5)
        assert "has taken over" in made.start(3)
        assert made.lost() == 0
        assert (made.role(0), made.role(3)) == ("master", "slave")


@releases(long=("valkey-9.1", "redis-7.0"))
def test_if_its_shard_starts_later_the_plan_keeps_the_copy_and_its_hint_leads_there(tmp_path, binary) -> None:
    with cluster(tmp_path / "host", binary, EVERYSEC) as made:
        lose_data_and_role(made)
        made.start(3)
        made.start(0, 1, 2, 4, 5)
        with pytest.raises(PlanError) as refused:
            made.converge()
        assert refused.value.code == "slot-owner-missing"
        assert keys_of(made, 0) == KEYS

        assert [*made.promote_newest()] == [f"here:{made.first}"]
        made.converge()
        assert made.lost() == 0
