"""A second import never undoes what clients did since the first, whether that one finished or not. redis-py judges."""

from __future__ import annotations

import signal

import pytest
import redis
from tests.kit.backups.commands import PASSWORD
from tests.kit.engines.releases import release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.imports.importing import LIBRARY, contents, fill, old_server, saved
from tests.kit.imports.live_imports import CUT_OVER, deployment, url_of
from tests.kit.loopback.servers import bundled_binary

pytestmark = [pytest.mark.engine, pytest.mark.independent]
long = pytest.mark.long
FOLLOWS = "following: to cut over"
AT_ONCE = {"repl-diskless-sync-delay": "0"}
SERVER = ("--server", bundled_binary())
AFTER = {
    "mark": "imports.control.other_writers.OtherWriters.note",
    "copy": "imports.control.copy_keys.Copier.copy_all",
    "comparison": "imports.control.live_copy.LiveCopy.compare_all",
    "fence": "imports.control.fence.Fence.require_set",
    "proof": "app.imports.cut_over.CutOver.fence_and_prove",
    "end": "imports.control.target.Target.finish",
}


@pytest.fixture
def source(tmp_path):
    with old_server(tmp_path / "old", bundled_binary(), **AT_ONCE) as server:
        server.mset({f"key:{n}": n for n in range(100)})
        yield server


@pytest.fixture
def into(tmp_path):
    with deployment(tmp_path / "new") as made:
        yield made


def test_clients_that_were_moved_by_hand_keep_their_writes(source, into) -> None:
    url, (target,) = url_of(source), into.primaries()
    follower = into.imports(url, *SERVER)
    follower.says(FOLLOWS)
    follower.process.terminate()
    follower.ends(143)
    target.mset({"new": 1, "key:1": "changed"})
    target.delete("key:2")
    kept = contents([target])
    printed = into.imports(url, *SERVER, *CUT_OVER).ends(4)
    assert contents([target]) == kept
    for words in ("replace 1 key ('key:1')", "delete 1 key that only the target has ('new')", "lacks 1 key ('key:2')"):
        assert words in printed
    assert "FUNCTION DELETE shardwright_import" in printed
    into.imports(url, *SERVER, *CUT_OVER, *advised("hazard-not-allowed", printed, "--allow").split()).ends()
    assert contents([target]) == contents([source])


@pytest.mark.parametrize(
    ("way", "stage"),
    [
        ("file", "end"),
        *(pytest.param("file", stage, marks=long) for stage in ("mark", "copy")),
        *(pytest.param("scan", stage, marks=long) for stage in ("copy", "end")),
        *(pytest.param("live", stage, marks=long) for stage in AFTER),
    ],
)
def test_one_deleted_key_stays_deleted_after_a_kill(source, into, tmp_path, way: str, stage: str) -> None:
    words = {
        "file": (saved(source, tmp_path / "dump.rdb"), *SERVER),
        "scan": (url_of(source), "--writers-stopped"),
        "live": (url_of(source), *SERVER, *CUT_OVER),
    }[way]
    into.signalled("SIGKILL", AFTER[stage], *words).ends(-signal.SIGKILL)
    (target,) = into.primaries()
    if stage == "mark":
        target.mset({"key:1": 1, "key:2": 2})
    assert target.delete("key:2") == 1
    kept = contents([target])
    printed = into.imports(*words).ends(0 if stage == "proof" else 4)
    assert ("no key is copied again" if stage == "proof" else "would bring them back") in printed
    assert contents([target]) == kept


@long
@pytest.mark.parametrize("has_new_keys", [False, True])
def test_a_proof_does_not_count_for_a_shard_that_has_lost_its_data_since(source, tmp_path, has_new_keys: bool) -> None:
    words = (url_of(source), *SERVER, *CUT_OVER)
    with deployment(tmp_path / "new", 3) as into:
        into.signalled("SIGKILL", AFTER["proof"], *words).ends(-signal.SIGKILL)
        emptied = into.primaries()[1]
        key = emptied.randomkey()
        value = emptied.get(key)
        emptied.flushall()  # as after a start without files
        emptied.function_flush()
        if has_new_keys:
            emptied.set(key, value)
            assert "lacks the mark of that run" in into.imports(*words).ends()
        printed = into.imports(*words).ends(4)
        assert "would bring them back" in printed
        into.imports(*words, *advised("hazard-not-allowed", printed, "--allow").split()).ends()
        assert contents(into.primaries()) == contents([source])


@long
@pytest.mark.parametrize("engine", ["valkey", "redis"])
def test_its_own_writes_of_each_kind_and_verify_are_not_taken_for_clients(tmp_path, engine: str) -> None:
    """Redis goes into Valkey by commands, and Valkey by DUMP."""
    program = release_or_skip("redis", "8.8") if engine == "redis" else bundled_binary()
    with old_server(tmp_path / "old", program, **AT_ONCE) as source, deployment(tmp_path / "new", 3) as into:
        fill(source)
        words = (url_of(source), "--server", program, *CUT_OVER)
        into.signalled("SIGKILL", AFTER["comparison"], *words).ends(-signal.SIGKILL)
        assert "[import-unfinished]" in into.run("verify", ".").ends(1)
        source.rename("string:1", "renamed")
        source.set("string:2", "changed")
        source.function_load(LIBRARY.replace("hello", "changed"), replace=True)
        into.signalled("SIGKILL", AFTER["copy"], *words).ends(-signal.SIGKILL)
        source.delete("string:4")
        into.imports(*words).ends()
        assert contents(into.primaries()) == contents([source])


@long
@pytest.mark.parametrize("doubt", ["CONFIG RESETSTAT", "SCRIPT FLUSH"])
def test_servers_that_have_forgotten_their_counts_prove_nothing(source, into, doubt: str) -> None:
    words, (target,) = (url_of(source), *SERVER, *CUT_OVER), into.primaries()
    into.signalled("SIGKILL", AFTER["copy"], *words).ends(-signal.SIGKILL)
    target.set("key:1", "changed")
    target.execute_command(*doubt.split())
    assert "overwrites-keys" in into.imports(*words).ends(4)
    assert target.get("key:1") == b"changed"


@long
def test_an_import_that_starts_again_by_itself_keeps_the_writes_of_clients(source, tmp_path) -> None:
    with (
        deployment(tmp_path / "new", 3) as into,
        redis.RedisCluster(port=into.ports[0], host="127.0.0.1", password=PASSWORD) as user,
    ):
        follower = into.imports(url_of(source), *SERVER)
        follower.says(FOLLOWS)
        user.set("new", 1)
        follower.says("others write to the target")
        source.execute_command("REPLICAOF", "127.0.0.1", into.ports[0])  # it lacks the password, so it keeps its keys
        source.execute_command("REPLICAOF", "NO", "ONE")
        assert "deletes-keys" in follower.ends(4)
        assert user.get("new") == b"1"
