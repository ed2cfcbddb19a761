"""New servers load the snapshots of a backup themselves. The result is read with redis-py, also after a crash of all."""

from __future__ import annotations

import hashlib
import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis
from tests.integration.restore.rebuilds import clients_at_the_door, killed_pyinfra
from tests.integration.restore.seed_boots import COPIED, SEEDED, shaped
from tests.kit.backups.commands import PASSWORD, Site, engine, fill_in, program, run
from tests.kit.loopback.clusters import lab
from tests.kit.privileges import MOUNT, skip_unless_root_may
from tests.kit.projects.environments import CANARY, Result, client
from tests.kit.projects.fixtures import local
from tests.kit.projects.local_cluster import Local, read_until
from tests.kit.waiting import wait_for

from shardwright.platforms.hosts.state.preflight import LEAST_FREE_KIB

__all__ = ["local"]
pytestmark = pytest.mark.engine
READS = {
    b"string": lambda one, key: one.get(key),
    b"hash": lambda one, key: one.hgetall(key),
    b"list": lambda one, key: one.lrange(key, 0, -1),
    b"set": lambda one, key: one.smembers(key),
    b"zset": lambda one, key: one.zrange(key, 0, -1, withscores=True),
    b"stream": lambda one, key: one.xrange(key),
}


def contents(port: int, password: str) -> dict[bytes, object]:
    """All keys of a cluster, each with its value and when it expires."""
    with redis.RedisCluster("127.0.0.1", port, password=password) as one:
        return {key: (READS[one.type(key)](one, key), one.pexpiretime(key)) for key in one.scan_iter(count=1_000)}


class Backups:
    """A cluster of four shards, what it holds, and its backups: `plain` and `encrypted`."""

    def __init__(self, site: Site) -> None:
        self.site, self.key = site, site.directory / "key"
        fill_in(site, 200, largest=1_000_000)
        self.contents = contents(site.made.ports[0], PASSWORD)
        program("age-keygen", "-o", self.key)
        (site.directory / "recipients").write_bytes(program("age-keygen", "-y", self.key))

    def make(self, place: Path, *, encrypted: bool = False) -> Path:
        """Back up, and return the folder."""
        more = ("--recipients", str(self.site.directory / "recipients")) if encrypted else ()
        done = run("backup", str(self.site.directory), "--to", str(place / "sets"), *engine(), *more)
        assert done.exit_code == 0, done.output
        return next((place / "sets").iterdir())


@pytest.fixture(scope="module")
def backups(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Backups]:
    directory = tmp_path_factory.mktemp("source")
    with lab(directory, 4, password=PASSWORD) as made:
        yield Backups(Site(made, directory, "seeds", replicas=0))


def restore(local: Local, folder: Path, *more: str) -> Result:
    return local.shardwright("restore", ".", "--from", str(folder), *more)


def assert_back(local: Local, backups: Backups, shards: int) -> None:
    assert contents(local.ports[0], CANARY) == backups.contents
    servers = [client("127.0.0.1", port) for port in local.ports]
    primaries = [one for one in servers if one.info("replication")["role"] == "master"]
    assert [one.fcall("greet", 0) for one in primaries] == ["hello"] * shards
    assert sum(one.dbsize() for one in servers) == len(backups.contents) * len(servers) // shards
    assert [*local.base.rglob("*seed*")] == []


@pytest.mark.long
def test_an_encrypted_backup_shrinks_to_three_shards_and_survives_a_crash(backups: Backups, local: Local) -> None:
    """No engine on this machine takes part: the one that is named is none."""
    shaped(local, 3, 1)
    folder = backups.make(local.directory, encrypted=True)
    done = restore(local, folder, "--identity", str(backups.key), "--server", "/bin/false")
    assert (done.proved, SEEDED in done.err, COPIED in done.err) == (True, True, False), done
    assert_back(local, backups, 3)
    local.end()
    assert (again := local.run()).proved, again
    assert contents(local.ports[0], CANARY) == backups.contents


@pytest.mark.long
@pytest.mark.parametrize(
    ("shards", "save", "files"), [(6, '["3600 1"]', 6), pytest.param(4, "[]", 0, marks=pytest.mark.long)]
)
def test_without_append_only_files(backups: Backups, local: Local, shards: int, save: str, files: int) -> None:
    """A server that saves nothing must not find the backup again at a later start."""
    shaped(local, shards, 0, f"persistence: {{aof: false, save: {save}}}")
    folder = backups.make(local.directory)
    assert (SEEDED in restore(local, folder, "--dry").out, local.base.exists()) == (True, False)
    done = restore(local, folder)
    assert (done.proved, COPIED in done.err) == (True, False), done
    assert_back(local, backups, shards)
    assert len([*local.base.glob("data/*/*/dump.rdb")]) == files
    if files:
        local.end()
        assert local.run().proved
        assert_back(local, backups, shards)


@pytest.mark.long
def test_a_proof_without_counts_for_slots_says_so(backups: Backups, local: Local) -> None:
    """As for the snapshots of Redis."""
    shaped(local, 4, 0)
    manifest = backups.make(local.directory) / "manifest.json"
    manifest.write_text(re.sub(r'"keys_per_slot": "[^"]*"', '"keys_per_slot": ""', manifest.read_text()))
    done = restore(local, manifest.parent)
    assert (done.proved, SEEDED in done.err, "keys were not counted by slot" in done.out) == (True,) * 3, done
    assert_back(local, backups, 4)


@pytest.mark.long
def test_keys_in_slots_of_another_shard_are_left_out_by_copying(backups: Backups, local: Local) -> None:
    shaped(local, 4, 0)
    folder = backups.make(local.directory)
    manifest = json.loads((folder / "manifest.json").read_text())
    one, other = manifest["shards"][:2]
    one["slots"], other["slots"] = other["slots"], one["slots"]
    (folder / "manifest.json").write_text(json.dumps(manifest))
    done = restore(local, folder, *engine())
    assert (done.proved, COPIED in done.err, "keys in slots that it does not own" in done.err) == (True,) * 3, done
    assert len(contents(local.ports[0], CANARY)) == sum(shard["counts"]["keys"] for shard in manifest["shards"][2:])


@pytest.mark.long
def test_keys_are_copied_if_no_server_has_room_for_a_whole_snapshot(backups: Backups, local: Local) -> None:
    shaped(local, 6, 0)
    local.write((local.directory / "cluster.yml").read_text().replace("settings: {", "settings: {maxmemory: 100mb, "))
    manifest = backups.make(local.directory) / "manifest.json"
    manifest.write_text(re.sub(r'"memory": \d+', f'"memory": {120 << 20}', manifest.read_text()))
    done = restore(local, manifest.parent, *engine())
    assert (done.proved, SEEDED in done.err) == (True, False), done
    assert re.search(f"{COPIED}: .*maxmemory, has room for", done.err), done
    assert_back(local, backups, 6)


@pytest.mark.long
def test_a_snapshot_that_no_server_can_load_does_not_block_another_backup(backups: Backups, local: Local) -> None:
    shaped(local, 4, 0)
    folder = backups.make(local.directory)
    manifest, file = (folder / "manifest.json").read_text(), folder / "shard-2.rdb"
    good = file.read_bytes()
    file.write_bytes(bad := good[:-8] + b"\x01" * 8)
    (folder / "manifest.json").write_text(manifest.replace(*(hashlib.sha256(b).hexdigest() for b in (good, bad))))
    words = local.words("restore", "--data", f"from_backup={folder}")[1:]
    with clients_at_the_door(local.ports) as entered:
        assert killed_pyinfra(local, "2:empty", "before", "tool", words).returncode == -9  # as if its lock were lost
        assert len(local.servers()) == 3
        status = local.shardwright("status", ".")
        refused = restore(local, folder, *engine())
    assert (status.code, "[restore-unfinished]" in status.out, "password-refused" in status.err) == (1, True, False)
    assert (refused.code, "did not start with its snapshot" in refused.err, entered) == (5, True, []), refused
    file.write_bytes(good)
    (folder / "manifest.json").write_text(manifest)
    assert (done := restore(local, folder, *engine())).proved, done
    assert_back(local, backups, 4)


@pytest.mark.long
def test_after_a_kill_only_marked_servers_are_emptied_and_load_again(backups: Backups, local: Local) -> None:
    shaped(local, 4, 0)
    words = local.words("restore", "--data", f"from_backup={backups.make(local.directory)}")[1:]
    assert killed_pyinfra(local, "1:ADDSLOTS", "before", "tool", words).returncode == -9
    held = [client_of(local, port).dbsize() for port in local.ports]
    mark = next(local.base.rglob(f"{local.ports[1]}.seed"))
    hidden = mark.rename(local.directory / "mark")
    refused = killed_pyinfra(local, "0", "after", "tool", words)
    assert (refused.returncode, "resets-nonempty-node" in refused.stderr) == (4, True), refused.stderr
    assert [client_of(local, port).dbsize() for port in local.ports] == held
    assert sum(held) == len(backups.contents)

    hidden.rename(mark)
    result = killed_pyinfra(local, "0", "after", "tool", words)
    assert result.returncode == 0, result.stderr
    assert COPIED not in result.stderr
    assert_back(local, backups, 4)


def client_of(local: Local, port: int) -> redis.Redis:
    """Logs in with the password of the configuration file, which no client has."""
    password = local.config(port).partition("\nrequirepass ")[2].split()[0]
    return redis.Redis("127.0.0.1", port, password=password)


KILLS = {
    "tool": (
        *("1 after mark", "2 after upload", "1 after copy", "1 after empty", "1 after RESET", "1 after ADDSLOTS"),
        *("1 after MEET", "1 after REPLICATE", "1 after MIGRATESLOTS", "3 after RESET", "1 after FUNCTION"),
        "1 before unmark",
    ),
    "server": ("1 after ADDSLOTS", "1 after REPLICATE", "1 after MIGRATESLOTS", "1 after FUNCTION"),
}


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("victim", KILLS)
def test_a_kill_at_each_kind_of_effect_serves_no_half(backups: Backups, local: Local, victim: str) -> None:
    """Each run starts from what the last one left."""
    shaped(local, 3, 1)
    words = local.words("restore", "--data", f"from_backup={backups.make(local.directory)}")[1:]
    with clients_at_the_door(local.ports) as entered:
        for number, moment, effect in map(str.split, KILLS[victim]):
            done = killed_pyinfra(local, f"{number}:{effect}", moment, victim, words)
            assert (" effect " in done.stdout, COPIED in done.stderr, entered) == (True, False, []), done.stderr
        done = killed_pyinfra(local, "0", "after", victim, words)
    assert (done.returncode, COPIED in done.stderr) == (0, False), done.stderr
    assert [(port, keys) for port, keys in entered if keys < client("127.0.0.1", port).dbsize()] == []
    assert_back(local, backups, 3)


@pytest.mark.long
@pytest.mark.parametrize("moment", ["before", "after"])
def test_a_kill_while_marks_are_removed_mixes_no_backups(backups: Backups, local: Local, moment: str) -> None:
    """The data can't be replaced any more. So only the same backup may go on, and keys that are lost by then are copied."""
    shaped(local, 4, 0)
    folder = backups.make(local.directory)
    words = local.words("restore", "--data", f"from_backup={folder}")[1:]
    assert killed_pyinfra(local, "1:unmark", moment, "tool", words).returncode == -9
    for mark in local.base.rglob(f"{local.ports[1]}.seed"):
        mark.unlink()
    one = client_of(local, local.ports[2])
    assert one.delete(one.keys("k*1")[0]) == 1
    other = restore(local, backups.make(local.directory / "other"), *engine())
    assert (other.code, "[restore-unfinished]" in other.err) == (4, True), other
    done = restore(local, folder, *engine())
    assert (done.proved, COPIED in done.err) == (True, True), done
    assert_back(local, backups, 4)


@pytest.mark.long
def test_a_server_that_restarts_fails_the_proof(backups: Backups, local: Local) -> None:
    """It has all keys again, but the counts could not have shown the loss of keys with a time to live."""
    shaped(local, 4, 0)
    run = local.start("restore", "--data", f"from_backup={backups.make(local.directory)}")
    read_until(run, "join the seeds: done")
    run.send_signal(signal.SIGSTOP)
    service = local.base / f"prefix/{local.name}/shardwright-service"
    subprocess.run([service, "restart", str(local.ports[0])], check=True, capture_output=True, timeout=120)
    wait_for(lambda: {client_of(local, p).cluster("info")["cluster_state"] for p in local.ports} == {"ok"}, "all serve")
    run.send_signal(signal.SIGCONT)
    assert f"here:{local.ports[0]} has restarted" in run.communicate(timeout=240)[1]
    assert run.returncode == 5


@pytest.mark.long
@skip_unless_root_may(MOUNT)
def test_keys_are_copied_if_a_disk_has_no_room_for_a_snapshot(backups: Backups, local: Local) -> None:
    shaped(local, 4, 0, "persistence: {aof: false, save: []}")
    with backups.site.clients() as source:
        source.set("large", os.urandom((LEAST_FREE_KIB + 2048) * 1024))
        folder = backups.make(local.directory)
        source.delete("large")
    (data := local.base / "data").mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={LEAST_FREE_KIB + 1024}k", "tmpfs", data], check=True)
    try:
        done = restore(local, folder, *engine())
        assert (done.proved, COPIED in done.err, "No space left" in done.err) == (True, True, True), done
        with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as restored:
            assert restored.delete("large") == 1
        assert_back(local, backups, 4)
    finally:
        local.end()
        subprocess.run(["umount", "--lazy", data], check=True)  # threads of killed servers may still hold it


@pytest.mark.long
def test_a_value_of_more_than_512_mib(backups: Backups, local: Local) -> None:
    shaped(local, 4, 0)
    element = os.urandom(1 << 20)
    with backups.site.clients() as source:
        for _ in range(520):
            source.rpush("large", element)
        folder = backups.make(local.directory)
        source.delete("large")
    assert (done := restore(local, folder)).proved, done
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as restored:
        assert (restored.llen("large"), restored.lindex("large", -1)) == (520, element)


SCRIPT = """\
from pyinfra.operations import server
from shardwright.deploys import cluster

cluster("cluster.yml")
server.shell(commands=["test -e mended"])
"""


@pytest.mark.long
def test_a_script_that_failed_after_the_rebuild_can_run_again(backups: Backups, local: Local) -> None:
    shaped(local, 4, 0)
    (local.directory / "deploy.py").write_text(SCRIPT)
    words = [*local.words("cluster", "--data", f"from_backup={backups.make(local.directory)}")[:-1], "deploy.py"]

    def deploy() -> subprocess.CompletedProcess[str]:
        given = {"cwd": local.directory, "env": local.environ(), "input": "", "timeout": 240}
        return subprocess.run(words, **given, capture_output=True, text=True, check=False)

    assert (first := deploy()).returncode == 1, first
    assert_back(local, backups, 4)
    with redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY) as clients:
        clients.delete("k1")
        clients.mset_nonatomic({"k2": "changed", "new": "written"})
    written = contents(local.ports[0], CANARY)
    (local.directory / "mended").touch()
    again = deploy()
    assert (again.returncode, "its data is left as it is" in again.stdout) == (0, True), again
    assert contents(local.ports[0], CANARY) == written
