"""The copies of a shard differ, and a user types the usual command. The newest one must lead; redis-py reads the keys."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator

import pytest
from tests.integration.data_safety.copies import NEW, OLD, QUICK, SNAPSHOTS, Cluster, frozen, pid_of, start_alone
from tests.kit.failures.bad_disks import (
    at,
    await_disks,
    damage,
    data_of,
    delete_files,
    kill_all,
    put_snapshot_back,
    reinstall,
    take_snapshot,
)
from tests.kit.hints.advice import advised
from tests.kit.hints.incidents import on_page
from tests.kit.ports import block
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.projects.local_sentinels import Deployment, is_proved
from tests.kit.waiting import wait_for

pytestmark = pytest.mark.engine

STOP = ("stop", ".", "--allow", "stops-servers")


def outage(made: Local | Deployment, kind: str) -> None:
    if kind == "stop":
        assert (done := made.shardwright(*STOP)).code == 0, done
    else:
        kill_all(made)


class TestCluster:
    @pytest.fixture
    def made(self, tmp_path) -> Iterator[Local]:
        with claimed(tmp_path) as made:
            yield made

    @pytest.mark.long
    def test_an_older_disk_and_a_damaged_one_follow_their_replicas_as_the_preview_says(self, made: Local) -> None:
        cluster = Cluster(made)
        (older, first_heir), (damaged, second_heir), whole = cluster.shards()
        take_snapshot(made, older)
        time.sleep(0.3)
        cluster.write(NEW)
        kill_all(made)
        put_snapshot_back(made, older)
        damage(made, damaged)

        steps = json.loads(cluster.run("plan --json").out)["recovery"]
        assert sorted(step.partition(": ")[0] for step in steps) == [
            *sorted(f"make here:{port} the primary" for port in (first_heir, second_heir)),
            *(f"move the files of here:{port} aside" for port in (older, damaged)),
        ]
        assert made.servers() == []

        assert (done := cluster.type(on_page("Damaged files", "deploy"))).proved, done
        assert cluster.values() == NEW
        assert whole in cluster.shards()
        assert all(any(data_of(made, port).glob("aside/*/appendonlydir/*.aof")) for port in (older, damaged))

    @pytest.mark.long
    @pytest.mark.parametrize(
        ("kind", "verb", "more"),
        [("kill", "start", ""), ("stop", "deploy", ""), ("stop", "start", SNAPSHOTS)],
    )
    def test_an_older_disk_follows(self, made: Local, kind: str, verb: str, more: str) -> None:
        cluster = Cluster(made, more)
        (primary, _), *_ = cluster.shards()
        at(primary).save()
        take_snapshot(made, primary)
        time.sleep(0.3)
        cluster.write(NEW)
        outage(made, kind)
        put_snapshot_back(made, primary)
        cluster.recovers(verb)

    @pytest.mark.long
    def test_an_older_disk_follows_under_the_roles_that_deploy_in_parts(self, made: Local) -> None:
        cluster = Cluster(made)
        (primary, _), *_ = cluster.shards()
        take_snapshot(made, primary)
        time.sleep(0.3)
        cluster.write(NEW)
        kill_all(made)
        put_snapshot_back(made, primary)
        played = Played(made.directory, made.spec(QUICK)).play("--skip-tags", "storage")
        assert (played.code, cluster.values()) == (0, NEW), played

    @pytest.mark.long
    @pytest.mark.parametrize("kind", ["stop", "kill"])
    def test_whole_disks_keep_their_primaries(self, made: Local, kind: str) -> None:
        cluster = Cluster(made)
        cluster.write(NEW)
        before = cluster.shards()
        outage(made, kind)
        assert json.loads(cluster.run("plan --json").out)["recovery"] == []
        cluster.recovers("start")
        assert cluster.shards() == before

    @pytest.mark.long
    def test_a_primary_that_clients_have_emptied_is_newer_than_a_full_replica(self, made: Local) -> None:
        cluster = Cluster(made)
        (primary, replica), *_ = cluster.shards()
        deleted = set(at(primary).keys("k*"))
        Deployment.kill(made, replica)
        time.sleep(0.3)
        at(primary).flushall()
        kill_all(made)
        assert (done := cluster.run("deploy")).proved, done
        assert cluster.values() == {key: value for key, value in OLD.items() if key not in deleted}

    @pytest.mark.long
    def test_a_disk_from_before_a_failover_follows(self, made: Local) -> None:
        """Each of the two members takes the other for its primary."""
        cluster = Cluster(made)
        (former, promoted), *_ = cluster.shards()
        take_snapshot(made, promoted)
        at(promoted).execute_command("CLUSTER FAILOVER")
        wait_for(lambda: at(former).info().get("master_link_status") == "up", "the former primary follows")
        time.sleep(0.3)
        cluster.write(NEW)
        kill_all(made)
        put_snapshot_back(made, promoted)
        cluster.recovers()

    @pytest.mark.long
    def test_the_newer_of_two_replicas_that_have_booted_replaces_a_lost_primary(self, made: Local) -> None:
        """All servers run, and those that have restarted from append-only files can't tell which is newer."""
        cluster = Cluster(made, replicas=2)
        (primary, older), (_, newer), *_ = cluster.shards()
        take_snapshot(made, older)
        time.sleep(0.3)
        cluster.write(NEW)
        kill_all(made)
        put_snapshot_back(made, older)
        delete_files(made, primary)
        (data_of(made, primary) / "nodes.conf").unlink()
        start_alone(made, *made.ports)

        refused = cluster.run("restart")
        assert (done := cluster.type(advised("slot-owner-missing", refused.err, "shardwright"))).proved, done
        assert cluster.values() == NEW
        assert f"make here:{newer} the primary" in (made.directory / "reports/ledger.jsonl").read_text()

    @pytest.mark.long
    def test_a_primary_that_has_booted_from_an_older_disk_is_replaced_only_by_choice(self, made: Local) -> None:
        cluster = Cluster(made)
        (primary, replica), *_ = cluster.shards()
        take_snapshot(made, primary)
        time.sleep(2.5)
        cluster.write(NEW)
        outage(made, "stop")
        put_snapshot_back(made, primary)
        start_alone(made, primary)

        running = made.servers()
        for line in ("deploy --dry", "start", "deploy"):
            refused = cluster.run(line)
            assert (refused.code, "[primary-unclear]" in refused.err) == (4, True), refused
        assert set(made.servers()) <= set(running)
        assert (done := cluster.type(advised("primary-unclear", refused.err, "shardwright"))).proved, done
        assert cluster.values() == NEW
        assert cluster.run(f"deploy --primary here:{replica}").proved

    @pytest.mark.long
    def test_after_a_boot_from_an_older_disk_the_manual_brings_the_newer_keys_back(self, made: Local) -> None:
        cluster = Cluster(made)
        (primary, replica), *others = cluster.shards()
        take_snapshot(made, primary)
        time.sleep(2.5)
        cluster.write(NEW)
        kill_all(made)
        put_snapshot_back(made, primary)
        start_alone(made, primary, replica, *(port for shard in others for port in shard))
        # Until the replica has synced, it has the newer keys in memory, and a deploy asks which copy is right.
        wait_for(lambda: at(replica).info("replication")["master_link_status"] == "up")

        done = cluster.run("deploy")
        assert (done.proved, "[newer-files-aside]" in done.out, cluster.values() == NEW) == (True, True, False), done
        own = {"cache-2:6379/aside/20260314T021500Z": advised("newer-files-aside", done.out, "here:")}
        added = cluster.type(on_page("Older copy in use", "import", own))
        assert added.code == 0, added
        assert cluster.values().keys() == NEW.keys()
        assert "old" in cluster.values().values()
        imported = cluster.type(on_page("Older copy in use", "overwrites-keys", own))
        assert imported.code == 0, imported
        assert cluster.values() == NEW

    @pytest.mark.long
    def test_a_replica_whose_link_broke_long_before_leads_only_with_consent(self, made: Local) -> None:
        cluster = Cluster(made)
        (primary, replica), *_ = cluster.shards()
        missed = set(at(primary).keys("k*"))
        Deployment.kill(made, replica)
        time.sleep(35)
        cluster.write(dict.fromkeys(OLD, "new"), [port for port in made.ports if port != replica])
        kill_all(made)
        reinstall(made, primary)

        refused = cluster.run("deploy")
        assert (refused.code, "its link broke" in refused.err, made.servers()) == (4, True, []), refused
        assert (done := cluster.run(f"deploy {advised('hazard-not-allowed', refused.err, '--')}")).proved, done
        assert cluster.values() == {key: "old" if key in missed else "new" for key in OLD}

    @pytest.mark.long
    @pytest.mark.parametrize("verb", ["deploy", "apply"])
    def test_replicas_take_over_from_all_silent_primaries_and_these_follow_later(self, made: Local, verb: str) -> None:
        cluster = Cluster(made)
        cluster.write(NEW)
        primaries, replicas = zip(*cluster.shards(), strict=True)
        with frozen([pid_of(made, port) for port in primaries]):
            time.sleep(5)
            status = cluster.run("status")
            assert all(f"copy is on here:{port}" in status.out + status.err for port in replicas), status
            preview = cluster.run(f"{verb} --dry")
            assert "to promote here:" in preview.err, preview
            typed = advised("majority-lost", cluster.run("verify").out, "shardwright deploy")
            refused = cluster.type(typed.replace("deploy", verb, 1))
            assert [at(port).info()["role"] for port in replicas] == ["slave"] * 3
            promoting = advised("nodes-silent", refused.err, "shardwright deploy")
            assert (typed, promoting) == (on_page("Cluster down", "deploy"), on_page("Cluster down", "--allow"))
            done = cluster.type(promoting)
            assert (done.code, "promoted" in done.err) == (3, True), done
            wait_for(lambda: all(at(port).cluster("info")["cluster_state"] == "ok" for port in replicas))
            assert sum(at(port).dbsize() for port in replicas if at(port).info()["role"] == "master") >= len(NEW)
            votes = [
                int(at(port).cluster("info").get("cluster_stats_messages_auth-ack_received", 0)) for port in replicas
            ]
            assert sorted(map(bool, votes)) == [False, False, True]
        cluster.recovers()


class TestSentinels:
    @pytest.fixture
    def made(self, tmp_path) -> Iterator[Deployment]:
        with block(3) as ports:
            made = Deployment(tmp_path, ports)
            try:
                assert is_proved(done := made.shardwright("deploy", ".")), done
                at(made.primary()).mset(OLD)
                await_disks(made.ports)
                yield made
            finally:
                made.end()

    def write(self, made: Deployment) -> None:
        time.sleep(0.3)
        at(made.primary()).mset(NEW)
        await_disks(made.ports)

    def recovers(self, made: Deployment, verb: str = "deploy") -> None:
        assert is_proved(done := made.shardwright(verb, ".")), done
        assert [at(port).mget([*NEW]) == [*NEW.values()] for port in made.ports] == [True] * 3

    @pytest.mark.long
    @pytest.mark.parametrize(("kind", "verb"), [("stop", "start"), ("kill", "deploy")])
    def test_an_older_disk_of_the_primary_and_a_damaged_replica(self, made: Deployment, kind: str, verb: str) -> None:
        primary, (damaged, _) = made.primary(), made.replicas()
        take_snapshot(made, primary)
        self.write(made)
        outage(made, kind)
        put_snapshot_back(made, primary)
        damage(made, damaged)
        self.recovers(made, verb)

    @pytest.mark.long
    @pytest.mark.parametrize("lose", [delete_files, reinstall])
    def test_the_newer_of_two_restarted_replicas_replaces_a_lost_primary(self, made: Deployment, lose) -> None:
        primary, older = made.primary(), min(made.replicas())
        take_snapshot(made, older)
        self.write(made)
        kill_all(made)
        put_snapshot_back(made, older)
        lose(made, primary)
        self.recovers(made)

    @pytest.mark.long
    def test_two_equal_replicas_need_no_choice_even_without_sentinels(self, made: Deployment) -> None:
        primary = made.primary()
        self.write(made)
        kill_all(made)
        for port in (primary, *(port + 20_000 for port in made.ports)):
            reinstall(made, port)
        self.recovers(made)

    @pytest.mark.long
    def test_the_last_replica_takes_over_with_consent_while_most_sentinels_are_silent(self, made: Deployment) -> None:
        primary, (silent, survivor) = made.primary(), made.replicas()
        self.write(made)
        with frozen([pid_of(made, port + offset) for port in (primary, silent) for offset in (0, 20_000)]):
            time.sleep(4)
            refused = made.shardwright("deploy", ".")
            assert (refused.code, at(survivor).info()["role"]) == (3, "slave"), refused
            made.shardwright(*advised("nodes-silent", refused.err, "shardwright deploy").split()[1:])
            assert at(survivor).info()["role"] == "master"
        wait_for(lambda: at(primary).info()["role"] == "slave", "the former primary follows", 120)
        self.recovers(made)
        assert made.primary() == survivor
