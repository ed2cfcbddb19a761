"""Backups of real servers, made while clients write, and restored into another cluster; read by redis-py and the engine."""

from __future__ import annotations

import grp
import hashlib
import itertools
import json
import os
import random
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from click.testing import Result
from tests.kit.backups.commands import PASSWORD, Site, backed_up, engine, fill_in, killed, program, run
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.loopback.clusters import client, lab
from tests.kit.loopback.servers import Servers, bundled_binary
from tests.kit.ports import block
from tests.kit.processes import working_in
from tests.kit.traffic.writer import writing
from tests.kit.waiting import wait_for

from shardwright.app.backup import second_copy as copy_backup
from shardwright.backups.control.copy_shard import ShardCopier
from shardwright.backups.control.restore_keys import StreamKeyWriter
from shardwright.backups.control.snapshot_server import SEAT, loaded_snapshot
from shardwright.model.backup import CopyShard
from shardwright.platforms.hosts.control.send_set import archive

pytestmark = [pytest.mark.engine, pytest.mark.independent]
RESTORE = ("restore", "--into=running", "--allow=serves-partial-data")
FILL = """
for n = 1, 500 do
    local key = KEYS[1] .. n
    local kinds = {{'HSET', key, 'f', n}, {'RPUSH', key, n}, {'SADD', key, n}, {'ZADD', key, n / 3, 'm'}}
    redis.call(unpack(n == 1 and {'XADD', key, '*', 'f', n} or kinds[n % 8] or {'SET', key, key}))
    if n % 7 == 0 then redis.call('EXPIRE', key, 86400) end
end
"""
THROW_AWAY = """
import pathlib, sys, time
from shardwright.backups.control.snapshot_server import SnapshotServer
with SnapshotServer(*map(pathlib.Path, sys.argv[1:])) as server:
    print(server._path, flush=True)
    time.sleep(60)
"""


def assert_refused(done: Result, code: str) -> None:
    assert (done.exit_code in (3, 4, 5), code in done.stderr) == (True, True), done.output


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A cluster whose keys no test changes, so it stays equal to `folder`."""
    directory = tmp_path_factory.mktemp("source")
    with lab(directory, 6, password=PASSWORD) as made:
        found = Site(made, directory, "source")
        fill_in(found, 1_000, largest=1_000_000)
        found.clients().hexpire("hash", 3_600, "f1")
        yield found


@pytest.fixture(scope="module")
def folder(site: Site, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A set that tests only read."""
    return backed_up(site, tmp_path_factory.mktemp("sets"))


def loaded(folder: Path, directory: Path) -> dict[str, str]:
    """The strings in all snapshots of a set, as servers give them that have started from these files."""
    found: dict[str, str] = {}
    for file in folder.glob("*.rdb"):
        with block(1) as ports:
            settings = {"dir": str(folder), "dbfilename": file.name, "cluster-enabled": "no"}
            with Servers(directory, list(ports)[:1], settings=settings) as servers:
                one = client(servers[0].port)
                wait_for(lambda one=one: one.info("persistence")["loading"] == 0, "the snapshot is loaded")  # type: ignore[misc]
                names = list(one.scan_iter("w:*", 1_000))
                found.update(zip(names, one.mget(names), strict=True) if names else ())
    return found


@pytest.mark.covers("`backup`")
def test_a_backup_has_every_write_from_before_it_while_clients_go_on(tmp_path: Path) -> None:
    with lab(tmp_path, 6, password=PASSWORD) as made:
        site = Site(made, tmp_path, "written")
        fill_in(site, 1_000, largest=1_000_000)
        with writing(made.ports[0], PASSWORD) as earlier:
            time.sleep(1)
        with writing(made.ports[0], PASSWORD) as later:  # writes the same keys again, with new values
            folder = backed_up(site, tmp_path / "sets")
    assert later.failed + later.misread == []
    held = loaded(folder, tmp_path / "servers")
    assert earlier.acknowledged
    values = {key: {value, later.acknowledged.get(key)} for key, value in earlier.acknowledged.items()}
    assert [key for key, allowed in values.items() if held.get(key) not in allowed] == []
    assert [key for key, value in held.items() if value not in values.get(key, {later.acknowledged.get(key)})] == []


def test_a_backup_comes_from_replicas_is_private_and_holds_no_password(site: Site, folder: Path) -> None:
    manifest = json.loads((folder / "manifest.json").read_text())
    ports = [int(shard["node"].rpartition(":")[2]) for shard in manifest["shards"]]
    assert [client(port, PASSWORD).info("replication")["role"] for port in ports] == ["slave"] * 3
    assert folder.stat().st_mode & 0o777 == 0o700
    assert {file.stat().st_mode & 0o777 for file in folder.iterdir()} == {0o600}
    assert [file for file in folder.iterdir() if PASSWORD.encode() in file.read_bytes()] == []
    assert hashlib.sha256(PASSWORD.encode()).hexdigest() in (folder / "users.acl").read_text()
    assert (folder / "cluster.yml").read_text() == (site.directory / "cluster.yml").read_text()
    for shard in manifest["shards"]:
        words = [bundled_binary().with_name("valkey-check-rdb"), folder / shard["file"]]
        said = subprocess.run(words, capture_output=True, text=True, check=True).stdout
        assert f"{shard['counts']['keys']} keys read" in said
        assert sum(map(int, shard["keys_per_slot"].split())) == shard["counts"]["keys"] - shard["counts"]["expiring"]
    checked = run("backup", "check", str(folder)).stdout  # it counts the keys of each slot itself
    assert ("good: 3 shards" in checked, "not counted by slot" in checked) == (True, False), checked


def test_a_backup_that_is_killed_is_no_good_one(site: Site, tmp_path: Path) -> None:
    words = ["backup", str(site.directory), "--to", str(tmp_path / "sets")]
    command = [sys.executable, "-c", "from shardwright.frontends.cli import main; main()", *words]
    environment = {"SHARDWRIGHT_PASSWORD": PASSWORD, "PATH": "/usr/bin:/bin"}
    environment["TMPDIR"] = str(tmp_path)  # what a killed command leaves
    site.delay_snapshots(20)
    with subprocess.Popen(command, env=environment) as process:
        wait_for(lambda: any((tmp_path / "sets").glob("*/shard-1.rdb")), "the first shard is asked for", 60)
        assert "[locked]" in run("backup", str(site.directory), "--to", str(tmp_path)).stderr
        process.kill()
    site.delay_snapshots(0)
    (left,) = (tmp_path / "sets").iterdir()
    assert f"{left}  incomplete" in run("backup", "list", str(tmp_path / "sets")).stdout
    for verb in (("backup", "check", str(left)), (*RESTORE, str(site.directory), "--from", str(left))):
        refused = run(*verb)
        assert (refused.exit_code, "[backup-incomplete]" in refused.stderr) == (4, True), refused.output
    older = backed_up(site, tmp_path / "sets")  # the lock of the killed one is gone
    done = run("backup", str(site.directory), "--to", str(tmp_path / "sets"), "--keep", "1")
    (newest,) = (tmp_path / "sets").iterdir()
    assert (done.exit_code, newest in (left, older)) == (0, False), done.output
    refused = run("backup", "delete", str(newest))
    assert (refused.exit_code, "[backup-newest]" in refused.stderr) == (4, True), refused.output
    checked = json.loads(run("backup", "check", str(newest), "--json").stdout)
    assert (checked["path"], checked["complete"]) == (str(newest), True)


def test_a_set_is_deleted_only_if_a_newer_one_is_good(folder: Path, tmp_path: Path) -> None:
    old, new = (Path(shutil.copytree(folder, tmp_path / name)) for name in ("old", "new"))
    manifest = (old / "manifest.json").read_text()
    (old / "manifest.json").write_text(re.sub('"made": "....', '"made": "2000', manifest))
    data = (new / "shard-1.rdb").read_bytes()
    (new / "shard-1.rdb").write_bytes(data[:-1])
    assert "[backup-newest]" in run("backup", "delete", str(old)).stderr
    (new / "shard-1.rdb").write_bytes(data)
    assert run("backup", "delete", str(old)).exit_code == 0
    assert [*tmp_path.iterdir()] == [new]
    foreign = tmp_path / "redis"
    foreign.mkdir()
    (foreign / "dump.rdb").write_bytes(data)
    assert "[backup-not-deleted]" in run("backup", "delete", str(foreign)).stderr
    assert (foreign / "dump.rdb").exists()


def test_a_drill_proves_a_backup_in_a_cluster_that_is_gone_afterwards(
    site: Site, folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "temporary"))
    (tmp_path / "temporary").mkdir()
    done = run(
        "backup", "drill", str(site.directory), "--from", str(folder.parent), "--reports", str(tmp_path / "reports")
    )
    assert (done.exit_code, "16,384 of 16,384 slots served" in done.stdout) == (0, True), done.output
    reported = done.output + (tmp_path / "reports/latest.json").read_text()
    assert [code for code in ("host-loss-fatal", "version-insecure") if code in reported] == [], done.output
    recorded = json.loads((tmp_path / "reports/ledger.jsonl").read_text())["run"]
    assert (recorded["command"], recorded["cluster"], recorded["verdict"]) == ("backup-drill", "source", "proved")
    assert folder.name in (tmp_path / "reports/latest.xml").read_text()
    assert [*(tmp_path / "temporary").iterdir()] == []
    assert not working_in(tmp_path)


@pytest.mark.long
def test_a_torn_newest_backup_fails_a_drill_and_is_named_by_a_restore(site: Site, folder: Path, tmp_path: Path) -> None:
    good = Path(shutil.copytree(folder, tmp_path / "sets" / "source-20000101T000000Z-0000"))
    torn = Path(shutil.copytree(folder, good.with_name(folder.name)))
    (torn / "shard-2.rdb").write_bytes(b"")
    made = json.loads((good / "manifest.json").read_text())["made"]
    words = (str(site.directory), "--from", str(good.parent), "--reports", str(tmp_path / "reports"))
    drilled = run("backup", "drill", *words)
    assert (drilled.exit_code, "[backup-torn]" in drilled.stdout) == (1, True), drilled.output
    previewed = run(*RESTORE, *words, "--allow", "overwrites-keys", "--dry")
    assert previewed.exit_code == 0, previewed.output
    assert [word for word in ("[backup-torn]", torn.name, made) if word not in previewed.stderr] == []
    assert run(*advised("backup-torn", drilled.stdout, "shardwright").split()[1:]).exit_code == 0
    assert "[backup-torn]" not in run(*RESTORE, *words, "--allow", "overwrites-keys", "--dry").stderr


def test_the_last_backup_before_a_flush_stays_here_and_on_a_host(tmp_path: Path) -> None:
    server = release_or_skip("redis", "7.0")
    with lab(tmp_path, 3, replicas=0, password=PASSWORD, binary=server) as made:
        flushed, sets, there = Site(made, tmp_path, "flushed", 0), tmp_path / "sets", tmp_path / "there"
        there.mkdir()
        with (tmp_path / "cluster.yml").open("a") as spec:
            spec.write(f"storage: [{{use: backup, path: {there}}}]\n")
        flushed.clients().mset_nonatomic({f"key{n}": n for n in range(50)})
        words = ("backup", str(tmp_path), "--to", str(sets), "--keep", "1", "--copy-to", str(there), "--via", "here")
        assert "collapsed" not in run(*words).stderr
        (full,) = sets.iterdir()
        flushed.clients().flushall()
        for _ in range(2):
            done = run(*words)
            assert (done.exit_code, "[backup-keys-collapsed]" in done.stderr) == (0, True), done.output
    assert [(len([*place.iterdir()]), (place / full.name).is_dir()) for place in (sets, there)] == [(2, True)] * 2
    drilled = run(
        "backup", "drill", str(tmp_path), "--from", str(full), "--server", str(server), "--reports", str(tmp_path)
    )
    assert (drilled.exit_code, "50 keys" in drilled.stdout) == (0, True), drilled.output
    assert run(*advised("backup-keys-collapsed", done.stderr, "shardwright").split()[1:]).exit_code == 0
    assert not full.exists()


@pytest.mark.parametrize("length", [75, 80, 200])
def test_a_snapshot_is_read_in_a_temporary_directory_of_any_length(
    folder: Path, monkeypatch: pytest.MonkeyPatch, length: int
) -> None:
    """The server listens on a socket there, and the path of a socket has at most 107 bytes."""
    with tempfile.TemporaryDirectory(dir="/tmp") as short:
        os.mkdir(place := f"{short}/".ljust(length, "x"))
        monkeypatch.setattr(tempfile, "tempdir", place)
        with loaded_snapshot(bundled_binary(), folder / "shard-1.rdb") as reader:
            assert reader.ask({SEAT: [("PING",)]}, timeout=30)[SEAT] == [b"PONG"]


def test_the_throw_away_server_ends_with_the_command_that_is_killed(folder: Path) -> None:
    words = [sys.executable, "-c", THROW_AWAY, str(bundled_binary()), str(folder / "shard-1.rdb")]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        path = process.stdout.readline().strip()
        wait_for(lambda: answers(path), "it has started")
        process.kill()
    wait_for(lambda: not answers(path), "it has ended")
    shutil.rmtree(Path(path).parent, ignore_errors=True)  # any other run may have deleted it


def answers(path: str) -> bool:
    """Whether a server listens on that socket."""
    try:
        return bool(redis.Redis(unix_socket_path=path).ping())
    except redis.ConnectionError:
        return False


def test_a_damaged_or_missing_shard_is_named(site: Site, folder: Path, tmp_path: Path) -> None:
    copy = tmp_path / folder.name
    shutil.copytree(folder, copy)
    (copy / "shard-1.rdb").unlink()
    data = bytearray((copy / "shard-3.rdb").read_bytes())
    data[len(data) // 2] ^= 1
    (copy / "shard-3.rdb").write_bytes(data)
    for verb in (("backup", "check", str(copy)), (*RESTORE, str(site.directory), "--from", str(copy))):
        refused = run(*verb)
        assert (refused.exit_code, "[backup-damaged]" in refused.stderr) == (4, True), refused.output
        assert [name in refused.stderr for name in ("shard-1:", "shard-2:", "shard-3:")] == [True, False, True]
    assert f"{copy}  incomplete" in run("backup", "list", str(tmp_path)).stdout


@pytest.fixture(scope="module")
def five(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("five")
    with lab(directory, 5, replicas=0, password=PASSWORD) as made:
        yield Site(made, directory, "other", replicas=0)


@pytest.fixture
def other(five: Site) -> Site:
    """An empty cluster of five shards."""
    for primary in five.primaries():
        primary.flushall()
        primary.function_flush()
    return five


def restored(target: Site, folder: Path, *options: str) -> Result:
    return run(*RESTORE, str(target.directory), "--from", str(folder), *engine(), *options)


@pytest.mark.covers("`restore` to other shards")
def test_three_shards_are_restored_to_five_and_those_to_three(
    site: Site, folder: Path, other: Site, tmp_path: Path
) -> None:
    done = restored(other, folder)
    assert (done.exit_code, "nothing was changed" in done.output) == (0, False), done.output
    other.clients().delete("k1")
    again = restored(other, folder)
    assert (again.exit_code, other.clients().exists("k1")) == (0, 0), again.output
    assert restored(other, folder, *shlex.split(advised("not-restored", again.output, "--keys"))).exit_code == 0
    with lab(tmp_path, 3, replicas=0, password=PASSWORD) as made:
        three = Site(made, tmp_path, "three", replicas=0)
        done = restored(three, backed_up(other, tmp_path / "sets"))
        assert done.exit_code == 0, done.output
        assert_same(site, three)
        assert three.clients().hpexpiretime("hash", "f1") == site.clients().hpexpiretime("hash", "f1") != [-1]


def test_one_shard_comes_back_and_newer_keys_stay(folder: Path, other: Site) -> None:
    with other.clients() as clients:
        newer = next(f"k{n}" for n in range(100) if clients.keyslot(f"k{n}") < 5_462)
        clients.set(newer, "newer")
        assert_refused(
            run("restore", str(other.directory), "--from", str(folder), "--shard", "x"), "[shard-not-in-backup]"
        )
        done = run("restore", str(other.directory), "--from", str(folder), "--shard", "shard-1")
        assert (done.exit_code, "nothing was changed" in done.output) == (0, False), done.output
        assert clients.get(newer) == b"newer"
        lost = json.loads((folder / "manifest.json").read_text())["shards"][0]
        assert clients.dbsize(target_nodes="primaries") == lost["counts"]["keys"]


def test_a_killed_restore_is_not_proved_and_the_next_one_continues(folder: Path, other: Site, tmp_path: Path) -> None:
    assert killed(2, "after", "tool", *RESTORE, str(other.directory), "--from", str(folder)).returncode == -9
    verified = run("verify", str(other.directory), "--reports", str(tmp_path))
    assert (verified.exit_code, "[restore-unfinished]" in verified.stdout) == (1, True), verified.output
    assert_refused(run("backup", str(other.directory), "--to", str(tmp_path)), "[restore-unfinished]")
    with other.clients() as clients:
        clients.set("of a client", 1)
        done = restored(other, folder)
        assert (done.exit_code, clients.exists("shardwright:restoring")) == (0, 0), done.output
        assert clients.exists("of a client")


@pytest.mark.long
def test_a_killed_restore_of_one_shard_is_not_proved(folder: Path, other: Site, tmp_path: Path) -> None:
    words = ("restore", str(other.directory), "--from", str(folder), "--shard", "shard-1")
    assert killed(2, "after", "tool", *words).returncode == -9
    verify = ("verify", str(other.directory), "--reports", str(tmp_path))
    assert killed(2, "after", "tool", *words[:-1], "shard-2").returncode == -9
    assert run(*words).exit_code == 0
    assert "[restore-unfinished]" in run(*verify).stdout
    assert (run(*words[:-1], "shard-2").exit_code, run(*verify).exit_code) == (0, 0)


def test_a_value_that_differs_fails_the_proof(folder: Path, other: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    finish = StreamKeyWriter.finish

    def finish_and_change(writer: StreamKeyWriter) -> None:
        finish(writer)
        with other.clients() as clients:
            clients.zadd("scores", {"m7": 0.5}, xx=True)

    monkeypatch.setattr(StreamKeyWriter, "finish", finish_and_change)
    assert_refused(restored(other, folder), "the zset b'scores'")


def test_each_hazard_of_a_restore_needs_its_consent(folder: Path, other: Site, tmp_path: Path) -> None:
    small = other.primaries()[0]
    small.config_set("maxmemory", "100kb")
    refused = restored(other, folder)
    small.config_set("maxmemory", 0)
    assert_refused(refused, "--allow exceeds-memory")
    copy = Path(shutil.copytree(folder, tmp_path / folder.name))
    (copy / "shard-3.rdb").unlink()
    with other.clients() as clients:
        clients.set("k2", "newer")
        assert_refused(restored(other, copy), "--allow skips-damaged-shards")
        assert_refused(restored(other, copy, "--allow", "skips-damaged-shards"), "--allow overwrites-keys")
        assert clients.dbsize(target_nodes="primaries") == 1
        done = restored(other, copy, "--allow", "skips-damaged-shards", "--allow", "overwrites-keys")
        assert (done.exit_code, "damaged: shard-3" in done.stderr) == (0, True), done.output
        assert (clients.get("k2"), clients.get("k1")) == (b"v2", None)


def test_a_set_is_encrypted_and_signed_in_standard_formats(site: Site, other: Site, tmp_path: Path) -> None:
    identity, recipients, key, signers = (tmp_path / name for name in ("identity", "recipients", "key", "signers"))
    program("age-keygen", "-o", identity)
    recipients.write_bytes(program("age-keygen", "-y", identity))
    program("ssh-keygen", "-t", "ed25519", "-N", "", "-f", key)
    signers.write_text(f"backup {key.with_suffix('.pub').read_text()}")
    options = ("--recipients", str(recipients), "--signing-key", str(key), "--group", grp.getgrgid(os.getgid()).gr_name)
    folder = backed_up(site, tmp_path / "sets", *options)
    assert {file.stat().st_mode & 0o777 for file in folder.iterdir()} == {0o640}
    secrets = (b"#!lua", b"127.0.0.1", hashlib.sha256(PASSWORD.encode()).hexdigest().encode())
    assert [file for file in folder.iterdir() if any(secret in file.read_bytes() for secret in secrets)] == []
    assert program("age", "-d", "-i", identity, folder / "shard-1.rdb.age").startswith(b"VALKEY")
    assert_refused(refused := restored(other, folder), "[backup-encrypted]")
    assert_refused(restored(other, folder, "--identity", str(key)), "no identity matched")
    option = advised("backup-encrypted", refused.stderr, "--identity").replace("FILE", str(identity))
    keys = (*option.split(), "--signers", str(signers))
    done = restored(other, folder, *keys)
    assert (done.exit_code, other.clients().get("k1")) == (0, b"v1"), done.output
    (folder / "manifest.json").write_text((folder / "manifest.json").read_text().replace("source", "forged"))
    assert_refused(run("backup", "check", str(folder), *keys), "[backup-unsigned]")
    (folder / "manifest.json.sig").unlink()
    assert_refused(run("backup", "check", str(folder), *keys), "[backup-unsigned]")
    (folder / "manifest.json").unlink()
    assert (run("backup", "delete", str(folder)).exit_code, folder.exists()) == (0, False)


def test_a_host_keeps_only_whole_copies(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    there, spec = tmp_path / "there", (site.directory / "cluster.yml").read_text()
    (tmp_path / "cluster.yml").write_text(f"{spec}storage: [{{use: backup, path: {there}}}]\n")
    kept = [there / "source-20200102T000000Z-0000", there / "source-2-20200101T000000Z-0000"]
    damaged, noted, archived = (there / f"source-{day}T000000Z-0000" for day in (20200103, 20191231, 20191230))
    manifest = json.loads((backed_up(site, tmp_path / "sets") / "manifest.json").read_text())
    foreign = [there / f"source-{day}T000000Z-0000" for day in (20200104, 20191229)]
    for old in (*kept, *foreign, there / "source-20200101T000000Z-0000", damaged, noted, tmp_path / "archive"):
        old.mkdir(parents=True)
        digest = "0" * 16 if old in foreign else manifest["deployment"]["digest"]
        (old / "manifest.json").write_text(f'{{\n  "file": "shard-1.rdb",\n  "digest": "{digest}",\n')
        (old / "shard-1.rdb").write_text("" if old == damaged else "REDIS")
    (noted / "notes.txt").touch()
    archived.symlink_to(tmp_path / "archive")
    kept += [damaged, noted, archived, *foreign]
    words = ("backup", str(tmp_path), "--to", str(tmp_path / "sets"), "--keep", "2", *engine(), "--copy-to")
    assert_refused(run(*words, str(there), "--via", "nowhere"), "one of: here")
    assert_refused(run(*words, str(tmp_path), "--via", "here"), "use: backup")
    assert_refused(run(*words, "restic:rest:https://me:secret@vault/", "--via", "here"), "has a password")
    done = run(*words, str(there), "--via", "here")
    assert done.exit_code == 0, done.output
    folder = max((tmp_path / "sets").iterdir())
    program("diff", "-r", folder, there / folder.name)
    assert {*there.iterdir()} == {*kept, there / folder.name}
    assert [len([*old.iterdir()]) for old in kept] == [2, 2, 2, 1, 2, 2, 2]

    monkeypatch.setattr(copy_backup, "archive", lambda files: archive(f for f in files if f.name != "shard-2.rdb"))
    torn = run(*words, str(there), "--via", "here")
    assert_refused(torn, "[backup-not-copied]")
    assert ("shard-2.rdb" in torn.stderr, "complete, but only in" in torn.stderr) == (True, True), torn.output
    assert {*there.iterdir()} == {*kept, there / folder.name}


@pytest.mark.long
def test_a_backup_is_resumed_after_a_full_disk(other: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def largest_last(copier: ShardCopier, step: CopyShard, *more) -> None:
        if step.keys:
            wait_for(lambda: len([*tmp_path.glob("*/.*.done")]) == 4, "the empty shards are complete", 60)
        receive(copier, step, *more)

    receive = ShardCopier._receive
    monkeypatch.setattr(ShardCopier, "_receive", largest_last)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "none", tmp_path], check=False).returncode:
        pytest.skip("it needs the right to mount a small file system")
    try:
        other.clients().set("a", random.Random(1).randbytes(500_000))  # in the last shard
        words = ("backup", str(other.directory), "--to", str(tmp_path), *engine())
        assert_refused(refused := run(*words), "No space left on device")
        (folder,) = tmp_path.iterdir()
        assert "incomplete" in run("backup", "list", str(tmp_path)).stdout
        forks = [primary.info("stats")["sync_full"] for primary in other.primaries()]
        program("mount", "-o", "remount,size=2m", tmp_path)
        done = run(*words, advised("backup-not-written", refused.stderr, "--resume"))
        assert done.exit_code == 0, done.output
        assert sum(primary.info("stats")["sync_full"] for primary in other.primaries()) == sum(forks) + 1
        assert "good: 5 shards, 1 key" in run("backup", "check", str(folder), *engine()).stdout
    finally:
        program("umount", "--lazy", tmp_path)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("victim", ["tool", "server"])
def test_a_kill_at_each_effect_of_a_backup_leaves_no_bad_set(tmp_path: Path, victim: str) -> None:
    with lab(tmp_path, 6, password=PASSWORD) as made:
        site, wanted = Site(made, tmp_path, "killed"), {f"w:{n}": str(n) for n in range(50)}
        site.clients().mset_nonatomic(wanted)
        for number, moment in ((n, moment) for n in itertools.count(1) for moment in ("before", "after")):
            sets = tmp_path / f"sets-{number}-{moment}"
            done = killed(number, moment, victim, "backup", str(tmp_path), "--to", str(sets))
            good = [
                row
                for row in json.loads(run("backup", "list", str(sets), "--json").stdout)["backups"]
                if row["complete"]
            ]
            assert good or victim == "tool", done.stderr  # the primary stands in for its dead replica
            for row in good:
                assert loaded(Path(row["path"]), tmp_path / "servers") == wanted
            if " effect " not in done.stdout:
                break
            for server in (s for s in made.servers if s.process and s.process.poll() is not None):
                server.start()
                assert run("apply", str(tmp_path), "--reports", str(tmp_path / "reports")).exit_code == 0
        assert (done.returncode, len(good), number > 3) == (0, 1, True)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_million_keys_go_from_three_shards_to_five_and_back(tmp_path: Path) -> None:
    """The servers' own digests cover all values and which keys expire."""
    settings = {"enable-debug-command": "yes"}
    for name in "ab":
        (tmp_path / name).mkdir()
    with (
        lab(tmp_path / "a", 3, replicas=0, password=PASSWORD, settings=settings) as a,
        lab(tmp_path / "b", 5, replicas=0, password=PASSWORD, settings=settings) as b,
    ):
        three, five = Site(a, tmp_path / "a", "a", replicas=0), Site(b, tmp_path / "b", "b", replicas=0)
        fill_in(three, 100, largest=1_000_000)
        with three.clients() as clients:
            for tag in range(2_000):
                clients.eval(FILL, 1, f"{{{tag}}}")
        before = digests(three)
        for source, target in ((three, five), (five, three)):
            folder = backed_up(source, tmp_path / "sets")
            for primary in source.primaries():
                primary.flushall(asynchronous=True)
                primary.function_flush()
            done = restored(target, folder)
            assert done.exit_code == 0, done.output
            assert sum(primary.dbsize() for primary in target.primaries()) == 1_000_106
            assert {primary.fcall("greet", 0) for primary in target.primaries()} == {"hello"}
        assert digests(three) == before


def digests(site: Site) -> list[object]:
    clients = (redis.Redis("127.0.0.1", port, password=PASSWORD, socket_timeout=300) for port in site.made.ports)
    return [one.execute_command("DEBUG", "DIGEST") for one in clients]


@pytest.mark.long
def test_an_older_engine_gets_its_backup_back_by_its_own_server(tmp_path: Path) -> None:
    """The values that the bundled Valkey writes are refused by Redis 7."""
    redis_7 = release_or_skip("redis", "7.0")
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    with (
        lab(tmp_path / "old", 3, replicas=0, password=PASSWORD, binary=redis_7) as before,
        lab(tmp_path / "new", 3, replicas=0, password=PASSWORD, binary=redis_7) as after,
    ):
        old = Site(before, tmp_path / "old", "old", replicas=0)
        new = Site(after, tmp_path / "new", "new", replicas=0)
        fill_in(old, 100, largest=70_000_000)
        words = (*RESTORE, str(new.directory), "--from", str(backed_up(old, tmp_path / "sets")))
        refused = run(*words)
        assert (refused.exit_code, "[restore-engine-older]" in refused.stderr) == (4, True), refused.output
        assert [one.dbsize() + len(one.function_list()) for one in new.primaries()] == [0] * 3
        option = advised("restore-engine-older", refused.stderr, "--server").replace("FILE", str(redis_7))
        done = run(*words, *option.split())
        assert done.exit_code == 0, done.output
        assert_same(old, new)


def assert_same(one: Site, other: Site) -> None:
    """Both have the same keys, with values and times to live, and the function on every primary."""
    with one.clients() as before, other.clients() as after:
        keys = [key for primary in one.primaries() for key in raw(primary).scan_iter(count=1_000)]
        assert len(keys) > 100
        assert [key for key in keys if contents(before, key) != contents(after, key)] == []
        assert after.dbsize(target_nodes="primaries") == len(keys)
    assert {primary.fcall("greet", 0) for primary in other.primaries()} == {"hello"}


def raw(one: redis.Redis) -> redis.Redis:
    """The same server, with keys as bytes."""
    return redis.Redis("127.0.0.1", one.connection_pool.connection_kwargs["port"], password=PASSWORD)


def contents(cluster: redis.RedisCluster, key: bytes) -> object:
    """Value and time to live of a key; equal ones may be stored in different ways, so DUMP does not do."""
    kind = cluster.type(key)
    read = {
        b"string": cluster.get,
        b"list": lambda name: cluster.lrange(name, 0, -1),
        b"set": cluster.smembers,
        b"hash": cluster.hgetall,
        b"zset": lambda name: cluster.zrange(name, 0, -1, withscores=True),
        b"stream": cluster.xrange,
    }
    return kind, read[kind](key), cluster.execute_command("PEXPIRETIME", key)
