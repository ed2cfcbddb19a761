"""Keys and hash fields have expired since the backup. Each way to restore ends with a proof, and with true counts."""

import time

import pytest
import redis
from tests.integration.restore.rebuilds import killed_pyinfra
from tests.integration.restore.seed_boots import COPIED, SEEDED, shaped
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, run
from tests.kit.backups.lost_shards import lose
from tests.kit.backups.lost_shards import restore as restore_lost
from tests.kit.loopback.clusters import lab
from tests.kit.ports import block
from tests.kit.projects.environments import CANARY
from tests.kit.projects.fixtures import local
from tests.kit.projects.local_sentinels import Deployment, is_proved

from shardwright.app.backup_drill import drill
from shardwright.backups.control import restore_samples, snapshot_keys
from shardwright.backups.control.restore_keys import StreamKeyWriter
from shardwright.modes.cluster.control import run as cluster_run

__all__ = ["local"]
pytestmark = pytest.mark.engine
LATER = 4_000_000_000_000
PLAIN = {f"plain{n}": f"{n}" for n in range(20)}
KEPT = sorted([*PLAIN, "partly", "later", "mixed"])
COUNTS = ("23 keys", "80 keys expired since the backup")


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    directory = tmp_path_factory.mktemp("expiry")
    with lab(directory, 3, replicas=0, password=PASSWORD, settings={"enable-debug-command": "yes"}) as made:
        yield Site(made, directory, "expiry", replicas=0)


@pytest.fixture(scope="module")
def folder(source):
    """The servers don't delete what expires until they are backed up, so the test does not depend on its speed."""
    for primary in source.primaries():
        primary.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    with source.clients() as clients:
        clients.mset_nonatomic(PLAIN)
        for name in ("partly", "later", "mixed"):
            clients.hset(name, mapping={"first": 1, "second": 2})
        clients.hpexpireat("later", LATER, "first", "second")
        clients.hpexpireat("mixed", LATER, "second")
        for name in ("partly", "mixed"):
            clients.hpexpire(name, 100, "first")
        for n in range(50):
            clients.set(f"string{n}", n, px=100)
        for n in range(30):
            clients.hset(f"session{n}", "field", n)
            clients.hpexpire(f"session{n}", 100, "field")
    time.sleep(0.1)
    made = backed_up(source, source.directory / "sets")
    for primary in source.primaries():
        primary.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    return made


def assert_restored(clients, output):
    assert [text for text in COUNTS if text not in output] == [], output
    assert sorted(key.decode() for key in clients.scan_iter()) == KEPT
    assert [clients.hgetall(name) for name in ("partly", "mixed")] == [{b"second": b"2"}] * 2
    assert clients.hpexpiretime("later", "first", "second") == [LATER, LATER]


def into_running(source, folder):
    source.clients().flushall()
    return run(
        "restore",
        str(source.directory),
        "--from",
        str(folder),
        "--into=running",
        "--allow=serves-partial-data",
        *engine(),
    )


def test_into_a_running_cluster(source, folder):
    done = into_running(source, folder)
    assert done.exit_code == 0, done.output
    assert_restored(source.clients(), done.stdout)


@pytest.mark.covers("`restore` to Sentinels")
def test_into_sentinels_after_a_killed_run(folder, tmp_path):
    with block(3) as ports:
        made = Deployment(tmp_path, ports)
        made.write(made.spec("settings: {repl-diskless-sync-delay: 0}", down_after=30))
        try:
            data = ("--data", f"from_backup={folder}", "--data", f"server={engine()[1]}")
            assert killed_pyinfra(made, "2:keys", "before", "tool", made.words("restore", *data)[1:]).returncode == -9
            status = made.shardwright("status", ".")
            assert (status.code, status.out.count("error: "), "[restore-unfinished]" in status.out) == (1, 1, True), (
                status
            )
            done = made.shardwright("restore", ".", "--from", str(folder), *engine())
            assert is_proved(done), done
            assert_restored(made.client.master_for("cache"), done.out)
        finally:
            made.end()


@pytest.mark.long
def test_by_a_seed_boot(folder, local):
    shaped(local, 3, 0)
    done = local.shardwright("restore", ".", "--from", str(folder))
    assert (done.proved, SEEDED in done.err, COPIED in done.err) == (True, True, False), done
    assert_restored(redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY), done.out)


@pytest.mark.long
def test_into_a_lost_shard(source, folder, monkeypatch):
    monkeypatch.setenv("SHARDWRIGHT_PASSWORD", PASSWORD)
    monkeypatch.setattr(cluster_run, "BAN", 3.0)
    done = into_running(source, folder)
    lose(source, source.clients().keyslot("mixed"))
    assert "restored" in restore_lost(source)
    assert_restored(source.clients(), done.stdout)


@pytest.mark.parametrize(
    ("command", "fault"),
    [
        (("HPERSIST", "later", "FIELDS", 1, "first"), "the hash b'later'"),
        pytest.param(("HDEL", "partly", "second"), "the hash b'partly'", marks=pytest.mark.long),
    ],
)
def test_a_hash_that_differs_fails_the_proof(source, folder, monkeypatch, command, fault):
    finish = StreamKeyWriter.finish

    def finish_and_change(writer):
        finish(writer)
        source.clients().execute_command(*command)

    monkeypatch.setattr(StreamKeyWriter, "finish", finish_and_change)
    done = into_running(source, folder)
    assert (done.exit_code, fault in done.stderr, "nothing was changed" in done.output) == (5, True, False), done.output
    status = run("status", str(source.directory))
    assert (status.exit_code, f"the restore of {folder.name} has not finished" in status.stdout) == (1, True)


def test_a_missing_key_is_not_taken_for_an_expired_hash(source, folder, monkeypatch):
    """Without samples, only the counts can show it."""
    finish = StreamKeyWriter.finish

    def finish_and_delete(writer):
        finish(writer)
        source.clients().delete("plain1")

    monkeypatch.setattr(StreamKeyWriter, "finish", finish_and_delete)
    monkeypatch.setattr(restore_samples, "_READS", {})
    done = into_running(source, folder)
    assert (done.exit_code, "keys without a time to live" in done.stderr) == (5, True), done.output


def drilled(source, folder, *more):
    return run(
        "backup", "drill", str(source.directory), "--from", str(folder), "--reports", str(source.directory), *more
    )


def test_a_drill_holds_one_portion_at_a_time(source, folder, monkeypatch):
    finish, held = StreamKeyWriter.finish, []

    def finish_and_count(writer):
        finish(writer)
        held.extend(writer.ask([("DBSIZE",)], 0))

    monkeypatch.setattr(StreamKeyWriter, "finish", finish_and_count)
    monkeypatch.setattr(drill, "PORTION", 1)
    monkeypatch.setattr(snapshot_keys, "LISTED", 5)
    done = drilled(source, folder, *engine())
    assert (done.exit_code, [text for text in COUNTS if text not in done.stdout]) == (0, []), done.output
    assert (sum(held), len(held) > 3 * 3) == (len(KEPT), True)


def test_a_drill_refuses_a_shard_that_this_machine_has_no_room_for(source, folder, monkeypatch):
    monkeypatch.setattr(drill, "available_memory", lambda: 100_000)
    refused = drilled(source, folder, *engine())
    assert (refused.exit_code, "--allow exceeds-memory" in refused.stderr) == (4, True), refused.output
    assert "keys of shard-" not in refused.stderr
    assert drilled(source, folder, *engine(), "--allow", "exceeds-memory").exit_code == 0
