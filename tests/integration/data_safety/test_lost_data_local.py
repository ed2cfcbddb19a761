"""Two things break at once on this machine, and a user types the usual command. redis-py counts the keys."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator

import pytest
import redis
from tests.kit.failures.bad_disks import at, await_disks, data_of, delete_files, kill_all, reinstall
from tests.kit.failures.lost_data import KEYS, STOP, USERS
from tests.kit.hints.advice import advised
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.projects.local_sentinels import Deployment, is_proved
from tests.kit.waiting import wait_for

pytestmark = pytest.mark.engine


class TestCluster:
    @pytest.fixture
    def made(self, tmp_path) -> Iterator[Local]:
        with claimed(tmp_path) as made:
            assert (done := made.shardwright("deploy", ".")).proved, done
            self.whole(made).mset_nonatomic(KEYS)
            await_disks(made.ports)
            yield made

    def whole(self, made: Local) -> redis.RedisCluster:
        return redis.RedisCluster("127.0.0.1", made.ports[0], password=CANARY, decode_responses=True)

    def found(self, made: Local) -> dict[str, str]:
        return dict(zip(KEYS, self.whole(made).mget_nonatomic([*KEYS]), strict=True))

    def shards(self, made: Local) -> list[tuple[int, int]]:
        """The ports of each primary and its replica."""
        return sorted((above, port) for port in made.ports if (above := at(port).info().get("master_port")))

    @pytest.mark.long
    def test_start_after_the_files_of_a_primary_were_deleted(self, made: Local) -> None:
        (primary, replica), *_ = self.shards(made)
        assert made.shardwright(*STOP).code == 0
        delete_files(made, primary)
        guard = made.base / f"prefix/{made.name}/shardwright-guard"
        current = guard.read_text()
        guard.write_text(f"{current}# as an earlier release wrote it\n")
        refused = made.shardwright("start", ".")
        assert (refused.code, "[changes-pending]" in refused.err, made.servers()) == (4, True, []), refused

        guard.write_text(current)
        assert (done := made.shardwright("start", ".")).proved, done
        assert self.found(made) == KEYS
        assert (replica, primary) in self.shards(made)

    @pytest.mark.long
    def test_an_old_snapshot_does_not_stand_in_for_a_deleted_append_only_file(self, made: Local) -> None:
        (primary, replica), *_ = self.shards(made)
        at(primary).save()
        later = dict.fromkeys(KEYS, "later")
        self.whole(made).mset_nonatomic(later)
        await_disks(made.ports)
        kill_all(made)
        shutil.rmtree(data_of(made, primary) / "appendonlydir")
        assert (done := made.shardwright("deploy", ".")).proved, done
        assert self.found(made) == later
        assert (replica, primary) in self.shards(made)

    @pytest.mark.long
    def test_a_start_with_two_emptied_primaries_is_red_and_its_hints_bring_all_keys_back(self, made: Local) -> None:
        *emptied, _ = self.shards(made)
        kill_all(made)
        for primary, _ in emptied:
            delete_files(made, primary)
            (data_of(made, primary) / "nodes.conf").unlink()
        started = made.shardwright("start", ".")
        assert started.code == 1, started
        verified = made.shardwright("verify", ".")
        assert "16,384 of 16,384 slots served" in verified.out, "the start has promoted both replicas"
        typed = advised("setting-differs", verified.out, "shardwright")
        assert (done := made.shardwright(*typed.split()[1:])).proved, done
        assert self.found(made) == KEYS
        assert made.run().changed_nothing

    @pytest.mark.long
    def test_only_the_shard_without_a_copy_comes_from_the_backup(self, made: Local) -> None:
        """As with two of three hosts reinstalled: one shard loses both members, and another one its primary."""
        lost, (primary, replica), _ = self.shards(made)
        assert made.shardwright("backup", "create", ".", "--to", "sets").code == 0
        later = dict.fromkeys(KEYS, "later")
        self.whole(made).mset_nonatomic(later)
        await_disks(made.ports)
        expected = later | {key: KEYS[key] for key in at(lost[0]).keys("k*")}
        held = at(replica).dbsize()
        kill_all(made)
        for port in (*lost, primary):
            reinstall(made, port)

        refused = made.shardwright("deploy", ".")
        assert (refused.code, "loses-shard" in refused.err) == (4, True), refused
        assert at(replica).dbsize() == held
        status = made.shardwright("status", ".")
        assert (status.code, f"newest copy is on here:{replica}" in status.out + status.err) == (1, True), status

        done = made.shardwright("restore", ".", "--from", "sets", "--into", "lost-shards", "--allow", "loses-shard")
        assert done.proved, done
        assert self.found(made) == expected


class TestSentinels:
    @pytest.fixture
    def made(self, tmp_path) -> Iterator[Deployment]:
        """Its replicas log in as a user who may not change settings."""
        with block(3) as ports:
            made = Deployment(tmp_path, ports)
            made.write(made.spec(USERS))
            try:
                assert is_proved(done := made.shardwright("deploy", ".")), done
                at(made.primary()).mset(KEYS)
                await_disks(made.ports)
                yield made
            finally:
                made.end()

    def copies(self, made: Deployment) -> list[bool]:
        return [at(port).mget([*KEYS]) == [*KEYS.values()] for port in made.ports]

    @pytest.mark.long
    def test_start_after_the_files_of_the_primary_and_a_replica_were_deleted(self, made: Deployment) -> None:
        primary, (emptied, whole) = made.primary(), made.replicas()
        assert made.shardwright(*STOP).code == 0
        delete_files(made, primary)
        delete_files(made, emptied)
        assert is_proved(done := made.shardwright("start", ".")), done
        assert (made.primary(), self.copies(made)) == (whole, [True] * 3)
        wait_for(lambda: all(at(port).acl_users() == ["copy", "default"] for port in made.ports), "no user is left")

    @pytest.mark.long
    def test_empty_replicas_are_not_elected_while_the_last_copy_is_down(self, made: Deployment) -> None:
        primary, replicas = made.primary(), made.replicas()
        sentinel = at(made.ports[0] + 20_000)
        for port in (*replicas, primary):
            made.kill(port)
        for port in replicas:
            delete_files(made, port)
            made.script("service", "start", port)
        wait_for(lambda: sentinel.sentinel_master("cache")["is_odown"], "the Sentinels miss the primary")
        time.sleep(12)  # they try again after twice the failover timeout
        for port in replicas:
            assert at(port).info()["role"] == "slave"
            with pytest.raises(redis.ResponseError, match="Link with MASTER is down"):
                at(port).get("k1")

        assert "no replica has newer data" in made.script("service", "start", primary)
        wait_for(lambda: all(at(port).info()["slave_priority"] == 100 for port in replicas), "both are released")
        assert self.copies(made) == [True] * 3

    @pytest.mark.long
    def test_a_deploy_after_a_crash_of_all_and_two_reinstalled_hosts(self, made: Deployment) -> None:
        """One Sentinel is left, and can't replace the primary that it names."""
        primary, (reinstalled, whole) = made.primary(), made.replicas()
        kill_all(made)
        for port in (primary, reinstalled):
            reinstall(made, port)
            reinstall(made, port + 20_000)
        assert is_proved(done := made.run()), done
        assert (made.primary(), self.copies(made)) == (whole, [True] * 3)

    @pytest.mark.long
    def test_servers_that_have_all_lost_their_files_start_again(self, made: Deployment) -> None:
        assert made.shardwright(*STOP).code == 0
        for port in made.ports:
            delete_files(made, port)
        assert is_proved(done := made.shardwright("start", ".")), done
        assert made.client.master_for("cache").set("new", "yes")
