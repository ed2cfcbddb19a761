"""Sentinels and single servers come back from a backup with their own engine, and the same command can run again.

That engine can't read what the bundled one writes, so no test here could pass by copying keys.
"""

from __future__ import annotations

import hashlib
import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from tests.integration.restore.rebuilds import KEYS, LIBRARY, clients_at_the_door, killed_pyinfra, lose_all_hosts, play
from tests.integration.restore.seed_boots import COPIED, SEEDED
from tests.kit.backups.commands import engine
from tests.kit.backups.one_primary import described
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.projects.environments import Result
from tests.kit.projects.local_sentinels import Deployment

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]
RESTORE = ("restore", ".", "--from", "sets")


@dataclass(frozen=True)
class Saved:
    """A directory with one backup, and the engine that made it."""

    sets: Path
    product: str
    program: Path


def save(directory: Path, product: str, series: str) -> Saved:
    program = release_or_skip(product, series)
    with described(directory, product, program, sentinels=False) as made:
        assert (done := made.shardwright("deploy", ".")).code == 0, done
        server = made.at(made.ports[0])
        server.mset(KEYS)
        server.function_load(LIBRARY)
        server.pipeline(transaction=False).execute_command("SELECT", 3).set("third", 3, ex=36_000).execute()
        assert (done := made.shardwright("backup", ".", "--to", "sets", *engine())).code == 0, done
    return Saved(directory / "sets", product, program)


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Saved:
    return save(tmp_path_factory.mktemp("saved"), "redis", "7.0")


@contextmanager
def lost(directory: Path, saved: Saved, *, sentinels: bool = True, more: str = "") -> Iterator[Deployment]:
    """A deployment of which only `cluster.yml` and the backup in `sets` are left."""
    with described(directory, saved.product, saved.program, sentinels=sentinels, more=more) as made:
        manifest = next(shutil.copytree(saved.sets, directory / "sets").glob("*/manifest.json"))
        manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"cluster": made.name}))
        yield made


def is_seeded(done: Result) -> bool:
    return (done.code, "proved: 1 " in done.out, SEEDED in done.err, COPIED in done.err) == (0, True, True, False)


def primary_of(made: Deployment) -> int:
    return made.primary() if len(made.ports) > 1 else made.ports[0]


def assert_back(made: Deployment) -> None:
    for port in made.ports:
        server = made.at(port)
        assert (server.mget([*KEYS]), server.dbsize()) == ([*KEYS.values()], len(KEYS))
        assert server.fcall_ro("greet", 0) == "hello"
        assert 0 < server.pipeline(transaction=False).execute_command("SELECT", 3).ttl("third").execute()[1] <= 36_000
    roles = {port: made.at(port).info("replication")["role"] for port in made.ports}
    assert [port for port, role in roles.items() if role == "master"] == [primary_of(made)]
    assert [*made.base.rglob("*seed*")] == []


@pytest.mark.covers("rebuild of Sentinels, run twice")
def test_sentinels_are_rebuilt_and_the_same_command_keeps_later_writes(saved: Saved, tmp_path: Path) -> None:
    with lost(tmp_path, saved) as made:
        with clients_at_the_door(made.ports) as entered:
            assert is_seeded(done := made.shardwright(*RESTORE)), done
        assert {keys for _, keys in entered} <= {len(KEYS), len(KEYS) + 1}  # with the key of the proof
        assert_back(made)
        primary = made.at(made.primary())
        primary.delete("key-1")
        primary.mset({"key-2": "changed", "new": "written"})
        again = made.shardwright(*RESTORE)
        assert (again.code, again.changed_nothing, "its data is left as it is" in again.out) == (0, True, True), again
        assert primary.mget("key-1", "key-2", "new") == [None, "changed", "written"]


@pytest.mark.long
@pytest.mark.parametrize("sentinels", [True, False], ids=["sentinels", "standalone"])
def test_the_valkey_of_debian_13_is_drilled_and_rebuilt_by_pyinfra(tmp_path: Path, sentinels: bool) -> None:
    (tmp_path / "source").mkdir()
    with lost(tmp_path, save(tmp_path / "source", "valkey", "8.1"), sentinels=sentinels) as made:
        assert (done := made.shardwright("backup", "drill", ".", "--from", "sets")).proved, done
        assert (SEEDED in made.shardwright(*RESTORE, "--dry").out, made.base.exists()) == (True, False)
        assert is_seeded(done := made.run("cluster", "--data", "from_backup=sets")), done
        assert_back(made)
        assert (done := made.run("cluster", "--data", "from_backup=sets")).changed_nothing, done
        made.end()
        assert (done := made.run("cluster", "--data", "from_backup=sets")).code == 0, done
        assert_back(made)


@pytest.mark.long
def test_without_append_only_files_and_with_a_chosen_primary(saved: Saved, tmp_path: Path) -> None:
    with lost(tmp_path, saved, more='persistence: {aof: false, save: ["3600 1"]}') as made:
        assert is_seeded(done := made.shardwright(*RESTORE, "--primary", f"here:{made.ports[2]}")), done
        assert_back(made)
        assert made.primary() == made.ports[2]


@pytest.mark.long
def test_a_server_that_saves_nothing_does_not_find_the_backup_at_a_later_start(saved: Saved, tmp_path: Path) -> None:
    with lost(tmp_path, saved, sentinels=False, more="persistence: {aof: false, save: []}") as made:
        assert is_seeded(done := made.shardwright(*RESTORE)), done
        assert_back(made)
        assert [*made.base.rglob("*.rdb")] == []


@pytest.mark.long
@pytest.mark.parametrize("error", [-5, 5])
def test_a_backup_that_no_engine_here_has_read_is_rebuilt_despite_its_estimate(tmp_path: Path, error: int) -> None:
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    saved = save(tmp_path / "old", "redis", "8.0")
    (file,) = saved.sets.glob("*/manifest.json")
    manifest = json.loads(file.read_text())
    (shard,) = manifest["shards"]
    assert (shard["checked"], shard["counts"]["keys"]) == ("checksum", len(KEYS) + 1)
    shard["counts"] |= {"keys": len(KEYS) + error, "expiring": 0}  # as if clients had written meanwhile
    file.write_text(json.dumps(manifest))
    with lost(tmp_path / "new", saved, sentinels=False) as made:
        assert is_seeded(done := made.shardwright(*RESTORE)), done
        assert "expired" not in done.out
        assert_back(made)


KILLS = ("1 after mark", "1 after upload", "1 after empty", "1 after SET", "1 after FUNCTION", "1 after note")


@pytest.mark.long
@pytest.mark.parametrize("sentinels", [True, False], ids=["sentinels", "standalone"])
def test_a_kill_at_each_kind_of_effect_lets_nobody_in(saved: Saved, tmp_path: Path, sentinels: bool) -> None:
    """Each run starts from what the last one left. The last two kills leave data that is proved."""
    with lost(tmp_path, saved, sentinels=sentinels) as made:
        words = made.words("restore", "--data", "from_backup=sets")[1:]
        with clients_at_the_door(made.ports) as entered:
            for number, moment, effect in map(str.split, (*KILLS, "1 after unmark", "1 before DEL")):
                done = killed_pyinfra(made, f"{number}:{effect}", moment, "tool", words)
                assert (" effect " in done.stdout, COPIED in done.stderr, entered) == (True, False, []), done.stderr
                if effect == "FUNCTION":  # all are killed, while the Sentinels watch the seed
                    made.end()
        done = killed_pyinfra(made, "0", "after", "tool", words)
        assert (done.returncode, COPIED in done.stderr) == (0, False), done.stderr
        assert_back(made)


@pytest.mark.long
def test_a_snapshot_that_the_server_cannot_load_does_not_block_a_good_one(saved: Saved, tmp_path: Path) -> None:
    with lost(tmp_path, saved) as made:
        (file,) = tmp_path.glob("sets/*/shard-1.rdb")
        manifest = file.with_name("manifest.json")
        good, text = file.read_bytes(), manifest.read_text()
        file.write_bytes(bad := good[:-8] + b"\x01" * 8)
        manifest.write_text(text.replace(*(hashlib.sha256(content).hexdigest() for content in (good, bad))))
        refused = made.shardwright(*RESTORE)
        assert (refused.code, "did not start with its snapshot" in refused.err) == (5, True), refused
        file.write_bytes(good)
        manifest.write_text(text)
        assert is_seeded(done := made.shardwright(*RESTORE)), done
        assert_back(made)


@pytest.mark.long
def test_no_other_backup_replaces_a_rebuilt_deployment(saved: Saved, tmp_path: Path) -> None:
    with lost(tmp_path, saved, sentinels=False) as made:
        (first,) = (tmp_path / "sets").iterdir()
        assert is_seeded(done := made.shardwright(*RESTORE)), done
        server = made.at(made.ports[0])
        server.set("new", "written")
        preview = made.shardwright(*RESTORE, "--dry")
        assert (preview.code, "would restore nothing" in preview.out) == (0, True), preview

        assert made.shardwright("backup", ".", "--to", "sets", *engine()).code == 0
        (later,) = {*(tmp_path / "sets").iterdir()} - {first}
        server.delete("new")
        done = made.shardwright(*RESTORE)
        assert (done.code, "is a later backup of it" in " ".join(done.out.split())) == (0, True), done
        refused = made.shardwright("restore", ".", "--from", str(later))
        assert (refused.code, first.name in refused.err, "remove" in refused.err) == (4, True, False), refused
        assert server.get("new") is None

        words = advised("restore-not-empty", refused.err, "shardwright restore").replace("'", "").split()[1:]
        assert (done := made.shardwright(*words, "--server", str(saved.program))).code == 0, done
        assert server.get("new") == "written"

        lose_all_hosts(made)
        assert is_seeded(done := made.shardwright(*RESTORE)), done
        assert made.at(made.ports[0]).get("new") == "written"


@pytest.mark.long
def test_pyinfra_and_ansible_bring_back_chosen_keys_of_each_database(saved: Saved, tmp_path: Path) -> None:
    with lost(tmp_path, saved) as made:
        assert is_seeded(done := made.shardwright(*RESTORE)), done
        primary = made.at(made.primary())
        primary.flushall()
        options = ("--data", "from_backup=sets", "--data", "keys=key-1?")
        refused = made.run("restore", *options)
        option = advised("restore-engine-older", refused.err, "--data").replace("FILE", str(saved.program))
        assert (refused.code, "--server" in refused.err, primary.dbsize()) == (4, False, 0), refused
        assert (done := made.run("restore", *options, *option.split())).code == 0, done
        assert [sorted(made.at(port).keys()) for port in made.ports] == [[f"key-1{n}" for n in range(10)]] * 3
        play(made, "restore", f"shardwright_keys=th* shardwright_server={saved.program} shardwright_from_backup")
        assert {name: one["keys"] for name, one in primary.info("keyspace").items()} == {"db0": 10, "db3": 1}


@pytest.mark.long
def test_keys_of_each_type_are_copied_to_valkey_8_without_its_program(tmp_path: Path) -> None:
    def contents() -> list[object]:
        values = [server.get("text"), server.hgetall("hash"), server.smembers("set"), server.lrange("list", 0, -1)]
        return [
            *values,
            server.zrange("ranks", 0, -1, withscores=True),
            server.xrange("stream"),
            server.ttl("text") > 0,
        ]

    with described(tmp_path, "valkey", release_or_skip("valkey", "8.1"), sentinels=False) as made:
        assert made.shardwright("deploy", ".").code == 0
        server = made.at(made.ports[0])
        server.set("text", "x" * 5000, ex=36_000)
        server.hset("hash", mapping=KEYS)
        server.sadd("set", "a", "b")
        server.rpush("list", *KEYS)
        server.zadd("ranks", {"a": 1.5})
        server.xadd("stream", {"field": "value"})
        before = contents()
        assert made.shardwright("backup", ".", "--to", "sets").code == 0
        server.flushall()
        assert (done := made.shardwright(*RESTORE, "--keys", "*")).code == 0, done
        assert contents() == before


PODS = """\
name: {name}
mode: standalone
engine: redis
platform: kubernetes
kubernetes: {{namespace: default, image: "registry.example.com/redis:7.0"}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""


@pytest.mark.long
def test_a_drill_fails_where_the_rebuild_would(saved: Saved, tmp_path: Path) -> None:
    drill = ("backup", "drill", ".", "--from", "sets")
    with lost(tmp_path, saved, sentinels=False) as made:
        text = (tmp_path / "cluster.yml").read_text()
        assert ((done := made.shardwright(*drill)).proved, SEEDED in " ".join(done.out.split())) == (True, True), done
        assert "restore-needs-password" not in done.out

        made.write(text.replace("settings: {", "settings: {databases: 2, "))
        for words in (drill, RESTORE):
            assert ((done := made.shardwright(*words)).code, "[backup-does-not-fit]" in done.err) == (4, True), done

        made.write(PODS.format(name=made.name))
        assert (done := made.shardwright(*drill)).proved, done
        assert SEEDED in " ".join(done.out.split())

        # Without a password, keys are copied.
        made.write("\n".join(line for line in text.splitlines() if not line.startswith("security:")))
        refused = made.shardwright(*drill)
        option = advised("restore-engine-older", refused.err, "--server").replace("FILE", str(saved.program))
        done = made.shardwright(*drill, *option.split())
        assert (done.proved, "[restore-needs-password]" in done.out) == (True, True), done
