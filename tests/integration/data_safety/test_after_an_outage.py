"""What a run does where the guards can't decide alone, and what it leaves on disk. redis-py reads the keys."""

from __future__ import annotations

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
import redis
from tests.integration.data_safety.copies import NEW, OLD, SNAPSHOTS, Cluster, Keys, frozen, pid_of, start_alone
from tests.integration.data_safety.outages import boot, deploy_with_keys, made, watched
from tests.kit.failures.bad_disks import at, await_disks, damage, data_of, kill_all, reinstall
from tests.kit.failures.power import cut_power, disk_at
from tests.kit.hints.advice import advised
from tests.kit.hints.incidents import on_page
from tests.kit.projects.local_cluster import Local
from tests.kit.projects.local_sentinels import Deployment, is_proved
from tests.kit.waiting import wait_for

__all__ = ["made", "watched"]
pytestmark = pytest.mark.engine


def back_up(made) -> None:
    assert (done := made.shardwright("backup", "create", ".", "--to", "backups")).code == 0, done


class TestOnDiskWhenProved:
    def resize(self, made: Local, shards: int, more: str) -> None:
        """Four servers without replicas, of which one may be a spare."""
        made.ports = made.ports[:4]
        made.write(made.spec(more).replace("shards: 3", f"shards: {shards}").replace("replicas: 1", "replicas: 0"))
        assert (done := made.shardwright("deploy", ".", "--allow", "shortens-durability")).code == 0, done

    @pytest.mark.parametrize(
        ("before", "after", "persistence"),
        [
            (3, 4, SNAPSHOTS),
            pytest.param(4, 3, SNAPSHOTS, marks=pytest.mark.long),
            pytest.param(3, 4, "", marks=pytest.mark.long),
            pytest.param(3, 4, 'persistence: {fsync: "no"}', marks=pytest.mark.long),
        ],
        ids=["grow", "shrink", "everysec", "no-fsync"],
    )
    @pytest.mark.covers("grow, then a power cut")
    def test_moved_keys_survive_a_power_cut(self, made: Local, before: int, after: int, persistence: str) -> None:
        with disk_at(made.base, "ext4") as disk:
            self.resize(made, before, persistence)
            cluster = Keys(made)
            cluster.client().mset_nonatomic(NEW)
            for port in made.ports:
                at(port).save()
            disk.sync()
            self.resize(made, after, persistence)
            cut_power(disk)
            boot(made)
            assert len(cluster.values()) == len(NEW)

    @pytest.mark.long
    def test_keys_survive_a_power_cut_after_each_change_of_persistence(self, made: Local) -> None:
        with disk_at(made.base, "ext4") as disk:
            self.resize(made, 3, "persistence: {aof: false, save: []}")
            cluster = Keys(made)
            for number, persistence in enumerate((SNAPSHOTS, "", SNAPSHOTS)):
                keys = dict.fromkeys(NEW, str(number))
                cluster.client().mset_nonatomic(keys)
                self.resize(made, 3, persistence)
                cut_power(disk)
                boot(made)
                assert len(keys.items() - cluster.values().items()) == 0, number

    @pytest.mark.long
    @pytest.mark.parametrize("persistence", [SNAPSHOTS, "", 'persistence: {fsync: "no"}'], ids=["rdb", "aof", "no"])
    def test_restored_and_imported_keys_survive_a_power_cut(self, made: Local, persistence: str) -> None:
        with disk_at(made.base, "ext4") as disk:
            self.resize(made, 3, persistence)
            cluster = Keys(made)
            cluster.client().mset_nonatomic(NEW)
            back_up(made)
            files = " ".join(f"--from {file}" for file in made.directory.glob("backups/**/*.rdb"))
            for line in ("restore --from backups --into running --allow serves-partial-data", f"import {files}"):
                cluster.client().flushall()
                disk.sync()
                assert (done := cluster.run(line)).code == 0, done
                cut_power(disk)
                boot(made)
                assert len(cluster.values()) == len(NEW), line


class TestStaleReplica:
    @pytest.mark.long
    def test_it_needs_a_consent_after_the_others_have_booted_twice(self, made: Local) -> None:
        cluster = Cluster(made)
        (primary, replica), *_ = cluster.shards()
        missed = set(at(primary).keys("k*"))
        Deployment.kill(made, replica)
        time.sleep(35)
        for key in missed:  # the other shards are idle, so their files don't show when the outage began
            at(primary).set(key, "new")
        back_up(made)
        for _ in range(2):
            kill_all(made)
            start_alone(made, *(port for port in made.ports if port != primary))
        reinstall(made, primary)

        refused = cluster.run("deploy")
        assert (refused.code, "has the writes until" in refused.err) == (4, True), refused
        assert at(replica).info()["role"] == "slave"
        assert (done := cluster.run(f"deploy {advised('hazard-not-allowed', refused.err, '--')}")).proved, done
        assert cluster.values() == OLD
        assert (done := cluster.type(advised("hazard-not-allowed", refused.err, "shardwright"))).code == 0, done
        assert cluster.values() == OLD | dict.fromkeys(missed, "new")

    @pytest.mark.long
    @pytest.mark.parametrize("verb", ["deploy", "start"])
    def test_it_does_not_replace_an_intact_primary(self, watched: Deployment, verb: str) -> None:
        primary = self.outage_without_replicas(watched)
        assert is_proved(done := watched.shardwright(verb, ".")), done
        assert (watched.primary(), at(primary).dbsize()) == (primary, len(NEW))

    @pytest.mark.long
    def test_a_run_is_red_if_somebody_promotes_it_meanwhile(self, watched: Deployment) -> None:
        primary = self.outage_without_replicas(watched)
        stale = min({*watched.ports} - {primary})
        guard, gate = watched.base / f"prefix/{watched.name}/shardwright-guard", watched.directory / "gate"
        pause = f'[ "$1 $2" != "ready {primary}" ] || {{ touch {gate}; while [ -e {gate} ]; do sleep 0.2; done; }}'
        guard.write_text(guard.read_text().replace("\nset -u\n", f"\n{pause}\nset -u\n", 1))
        start_alone(watched, stale, *(port + 20_000 for port in watched.ports))

        def is_promoted() -> bool:
            with suppress(redis.ResponseError):
                if at(stale).info()["role"] == "slave":
                    at(stale + 20_000).execute_command("SENTINEL", "FAILOVER", "cache")
            return watched.primary() == stale

        with ThreadPoolExecutor() as pool:
            run = pool.submit(watched.shardwright, "start", ".")
            try:
                wait_for(gate.exists, "the run starts the primary")
                at(stale).config_set("replica-priority", 100)
                wait_for(is_promoted)
            finally:
                (data_of(watched, primary) / ".shardwright-allowed").unlink(missing_ok=True)
                gate.unlink(missing_ok=True)
        done = run.result()
        assert (done.code, "[keys-lost]" in done.out, "[newer-files-aside]" in done.out) == (1, True, True), done
        assert at(primary).dbsize() == len(OLD)
        assert any(data_of(watched, primary).glob("aside/*/facts"))
        assert not any(data_of(watched, primary).glob("aside/*/reported"))  # so the guard keeps them
        assert "[newer-files-aside]" in watched.shardwright("verify", ".").out

    def outage_without_replicas(self, watched: Deployment) -> int:
        deploy_with_keys(watched, "settings: {min-replicas-to-write: 0}")
        await_disks(watched.ports)
        primary = watched.primary()
        for port in watched.replicas():
            watched.kill(port)
        time.sleep(3)
        at(primary).mset(NEW)
        kill_all(watched)
        return primary


class TestDamagedFiles:
    @pytest.mark.long
    def test_a_restore_replaces_a_shard_whose_copies_are_all_damaged(self, made: Local) -> None:
        cluster = Cluster(made)
        back_up(made)
        cluster.write(NEW)
        shard, *_ = cluster.shards()
        lost = set(at(shard[0]).keys("k*"))
        kill_all(made)
        for port in shard:
            damage(made, port)

        refused = cluster.run("deploy")
        restore = advised("data-damaged", refused.err, "shardwright restore")
        for line in (restore, on_page("Damaged files", "lost-shards", {"/backups": "backups"})):
            assert (done := cluster.type(line)).proved, done
            assert cluster.values() == OLD | {key: "new" for key in NEW if key not in lost}
        assert all(any(data_of(made, port).glob("aside/*/appendonlydir/*.aof")) for port in shard)

    @pytest.mark.covers("`restore` over damaged files")
    def test_a_restore_replaces_servers_whose_copies_are_all_damaged(self, watched: Deployment) -> None:
        deploy_with_keys(watched)
        back_up(watched)
        await_disks(watched.ports)
        kill_all(watched)
        for port in watched.ports:
            damage(watched, port)

        refused = watched.shardwright("restore", ".", "--from", "backups")
        assert (refused.code, "damaged" in refused.err) == (4, True), refused
        consent = advised("hazard-not-allowed", refused.err, "--").split()
        words = on_page("Damaged files", "--into new", {"/backups": "backups"}).split()[1:]
        assert words[-4:] == consent
        assert is_proved(done := watched.shardwright(*words)), done
        assert at(watched.primary()).mget([*OLD]) == [*OLD.values()]
        assert all(any(data_of(watched, port).glob("aside/*/appendonlydir/*.aof")) for port in watched.ports)


class TestWaitingGuard:
    @pytest.mark.long
    def test_status_says_why_and_the_consent_ends_it(self, made: Local) -> None:
        cluster = Cluster(made, SNAPSHOTS)
        (primary, replica), *_ = cluster.shards()
        at(primary).save()
        service = made.base / f"prefix/{made.name}/shardwright-service"
        with frozen([pid_of(made, replica)]):
            Deployment.kill(made, primary)
            with subprocess.Popen([service, "start", str(primary)]):
                wait_for((data_of(made, primary) / ".shardwright-waiting").exists, limit=60)
                status = cluster.run("status")
                assert f"127.0.0.1:{replica} does not answer" in status.out, status
                deploy = advised("shard-silent", status.out + status.err, "shardwright")
                assert deploy == on_page("Power cut", "deploy")
                refused = cluster.type(deploy)
                assert (refused.code, f"here:{replica}" in refused.err) == (4, True), refused
                cluster.type(on_page("Power cut", "--allow"))
            wait_for(lambda: at(primary).cluster("info")["cluster_state"] == "ok", limit=60)
        assert (done := cluster.run("deploy")).proved, done
        assert cluster.values() == OLD
        assert not (data_of(made, primary) / ".shardwright-allowed").exists()


@pytest.mark.long
def test_a_deploy_does_not_wait_for_sentinels_that_pause_after_a_split_vote(watched: Deployment) -> None:
    """A Sentinel that has voted begins no failover for twice the failover timeout: here, for longer than a run waits."""
    watched.write(watched.spec().replace("failover_timeout: 5", "failover_timeout: 300"))
    assert is_proved(done := watched.shardwright("deploy", ".")), done
    primary = watched.primary()
    at(primary).mset(OLD)
    await_disks(watched.ports)
    for port in watched.ports:
        at(port + 20_000).execute_command("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "127.0.0.1", primary, 1, f"{port:040}")
    watched.kill(primary)
    # From now on, Valkey's Sentinels find no replica recent enough for a forced failover.
    replica = at(next(port for port in watched.ports if port != primary))
    (down_after,) = down_afters(watched)
    wait_for(lambda: replica.info().get("master_link_down_since_seconds", 0) > down_after / 100, limit=90)
    assert is_proved(done := watched.shardwright("deploy", ".")), done
    assert (watched.primary() != primary, at(watched.primary()).dbsize()) == (True, len(OLD))
    assert down_afters(watched) == {down_after}
    assert "down-after" not in str(done), "the guard has set it back, not the deploy"


def down_afters(watched: Deployment) -> set[int]:
    milliseconds = set()
    for port in watched.ports:
        (primary,) = at(port + 20_000).sentinel_masters().values()
        milliseconds.add(primary["down-after-milliseconds"])
    return milliseconds
