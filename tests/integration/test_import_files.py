"""`shardwright import` with RDB files, into servers that were deployed on this machine. Judged by redis-py."""

from __future__ import annotations

import gzip
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import redis
from click.testing import CliRunner
from tests.kit.environments import CANARY, Result
from tests.kit.hints import advised
from tests.kit.importing import LATER, LIBRARY, contents, fill, old_server, raw, saved
from tests.kit.local_cluster import Local, claimed
from tests.kit.releases import release_or_skip
from tests.kit.servers import bundled_binary
from tests.kit.waiting import wait_for

from shardwright.frontends.cli import main
from shardwright.imports.control.copy_keys import Copier

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

DONE = "imported and compared"


def run(local: Local, *words: object) -> Result:
    """Run a verb for the environment, in this process. Its lines are all in `out`."""
    verb, *options = map(str, words)
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(local.directory)
        done = CliRunner(env={"SHARDWRIGHT_PASSWORD": CANARY}).invoke(
            main, [verb, ".", *options], catch_exceptions=False
        )
    return Result(done.exit_code, done.output, "")


def says(result: Result, code: int, *texts: str) -> Result:
    """Require this exit code, and these texts in the output."""
    output = " ".join(f"{result.out} {result.err}".split())
    assert (result.code, [text for text in texts if text not in output]) == (code, []), result
    return result


def servers(local: Local, role: bytes = b"master") -> list[redis.Redis]:
    clients = [raw("127.0.0.1", port, CANARY) for port in local.ports]
    return [client for client in clients if client.execute_command("ROLE")[0] == role]


def client(local: Local) -> redis.RedisCluster:
    return redis.RedisCluster("127.0.0.1", local.ports[0], password=CANARY, socket_timeout=120)


def file_with(directory: Path, name: str, keys: dict[str, str]) -> Path:
    with old_server(directory, bundled_binary()) as old:
        old.mset(keys)
        return saved(old, directory / name)


def after_the_copy(monkeypatch: pytest.MonkeyPatch, harm: Callable[[], object]) -> None:
    """Do some harm once, between the copy of a file and its comparison."""
    copy_all = Copier.copy_all

    def copy_and_harm(copier: Copier) -> object:
        monkeypatch.setattr(Copier, "copy_all", copy_all)
        copied = copy_all(copier)
        harm()
        return copied

    monkeypatch.setattr(Copier, "copy_all", copy_and_harm)


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Local]:
    with claimed(tmp_path_factory.mktemp("import")) as local:
        says(local.shardwright("deploy", "."), 0, "proved")
        yield local


@pytest.fixture
def cluster(deployed: Local) -> Local:
    """Three empty shards of the bundled Valkey, each with a replica."""
    for primary in servers(deployed):
        primary.execute_command("FLUSHALL")
        primary.execute_command("FUNCTION", "FLUSH")
    return deployed


def test_files_of_redis_8_and_valkey_arrive_whole_after_a_kill(cluster: Local, tmp_path: Path, monkeypatch) -> None:
    redis_8, wanted = release_or_skip("redis", "8.8"), {}
    for name, program in (("redis", redis_8), ("valkey", bundled_binary())):
        with old_server(tmp_path, program) as old:
            fill(old, name)
            wanted |= contents([old])
            saved(old, tmp_path / f"{name}.rdb")
    killed = cluster.start_shardwright("import", ".", "--from", str(tmp_path / "valkey.rdb"), "--bandwidth", "10b")
    wait_for(lambda: any(primary.dbsize() for primary in servers(cluster)), "keys arrive", 240)
    killed.kill()
    killed.communicate()
    for verb in ("status", "verify"):
        assert says(done := run(cluster, verb), 1, "import-unfinished", "the import of valkey.rdb has not finished"), (
            done
        )

    monkeypatch.setenv("PATH", f"{redis_8.parent}:/usr/bin:/bin")
    done = says(run(cluster, "import", "--from", tmp_path), 4, "import-unfinished")
    consent = advised("import-unfinished", done.out, "--allow").split()
    says(run(cluster, "import", "--from", tmp_path, *consent), 0, DONE, "there already")
    assert contents(servers(cluster)) == wanted
    replicas = servers(cluster, b"slave")
    assert sum(replica.dbsize() for replica in replicas) == len(wanted)
    for server in (*servers(cluster), *replicas):
        assert [row[-1].decode() for row in server.execute_command("FUNCTION", "LIST", "WITHCODE")] == [LIBRARY]
    says(run(cluster, "status"), 0)


def test_all_that_does_not_fit_is_named_before_the_first_write(cluster: Local, tmp_path: Path) -> None:
    program = release_or_skip("redis", "8.8")
    with old_server(tmp_path, program) as old:
        old.mset({"taken": "new", "same": "1", "twice": "1", "heavy": "x" * (12 << 20)})
        old.execute_command("ARSET", "seats", 7, "x")
        old.execute_command("VADD", "faces", "VALUES", 2, 1, 1, "x")
        old.execute_command("SET", "elsewhere", "1")
        old.execute_command("MOVE", "elsewhere", 3)
        first = saved(old, tmp_path / "first.rdb")
    with old_server(tmp_path, program) as old:
        old.set("twice", "2")
        second = saved(old, tmp_path / "second.rdb")
    client(cluster).mset_nonatomic({"taken": "old", "same": "1"})
    words = ("import", "--from", first, "--from", second)
    done = says(run(cluster, *words, "--server", bundled_binary()), 4, "redis 8.8 or newer")
    assert advised("import-engine-missing", done.out, "--server") == "--server redis/bin/redis-server"
    (cluster.directory / "redis").symlink_to(program.parent.parent)

    before = contents(servers(cluster))
    owner = raw("127.0.0.1", client(cluster).get_node_from_key("heavy").port, CANARY)
    owner.execute_command("CONFIG", "SET", "maxmemory", "12mb")
    try:
        for dry in ((), ("--dry",)):
            done = run(cluster, *words, "--server", "redis/bin/redis-server", *dry)
            types = ("('seats') of the type array", "('faces') of the type vectorset")
            others = ("1 key in database 3", "both have 1 key ('twice')", "replace 1 key ('taken')", "exceeds-memory")
            says(done, 4, "import-does-not-fit", *types, *others)
    finally:
        owner.execute_command("CONFIG", "SET", "maxmemory", "0")
    assert contents(servers(cluster)) == before
    assert not any(primary.execute_command("FUNCTION", "LIST") for primary in servers(cluster))


def test_a_key_that_a_client_changes_fails_the_import(cluster: Local, tmp_path: Path, monkeypatch) -> None:
    words = ("import", "--from", file_with(tmp_path, "dump.rdb", {"a": "1", "b": "2", "c": "3", "d": "4"}))
    user = client(cluster)
    user.set("own", "0")
    says(run(cluster, *words, "--dry"), 0, "would import 4 keys")
    assert user.keys(target_nodes="primaries") == [b"own"]
    after_the_copy(monkeypatch, lambda: (user.set("a", "x"), user.delete("b"), user.pexpireat("c", LATER)))
    differences = (
        "'a' in database 0 has another value",
        "'b' in database 0 is missing",
        "'c' in database 0 has another TTL",
    )
    failed = says(run(cluster, *words), 5, *differences)
    says(run(cluster, *words), 4, "would replace 2 keys")
    says(run(cluster, *words, *advised("import-differs", failed.out, "--allow").split()), 0, DONE)
    assert (user.mget_nonatomic("a", "b", "c", "own"), user.ttl("c")) == ([b"1", b"2", b"3", b"0"], -1)
    says(run(cluster, *words), 0, "nothing to import", "nothing was changed")


@pytest.mark.long
def test_a_failover_during_the_import_is_noticed(cluster: Local, tmp_path: Path, monkeypatch) -> None:
    words = ("import", "--from", file_with(tmp_path, "dump.rdb", {"a": "1", "b": "2", "c": "3"}))
    replica = servers(cluster, b"slave")[0]

    def fail_over() -> None:
        replica.execute_command("CLUSTER", "FAILOVER", "TAKEOVER")

    after_the_copy(monkeypatch, fail_over)
    failed = says(run(cluster, *words), 5, "import-target-changed")
    _, verb, place = shlex.split(advised("import-target-changed", failed.out, "shardwright"))
    assert (verb, place) == ("status", ".")
    says(run(cluster, verb), 1, "import-unfinished")
    wait_for(lambda: run(cluster, *words).code == 0, "the cluster has settled", 120)
    assert client(cluster).mget_nonatomic("a", "b", "c") == [b"1", b"2", b"3"]
    wait_for(lambda: run(cluster, "status").code == 0, "the old primary follows", 120)


@pytest.mark.long
def test_a_refused_key_fails_the_import(cluster: Local, tmp_path: Path) -> None:
    words = ("import", "--from", file_with(tmp_path, "dump.rdb", {"a": "1"}))
    owner = raw("127.0.0.1", client(cluster).get_node_from_key("a").port, CANARY)
    owner.execute_command("ACL", "SETUSER", "default", "-restore")
    try:
        failed = says(run(cluster, *words), 5, "import-failed", "rejects the key 'a'", "NOPERM")
    finally:
        owner.execute_command("ACL", "SETUSER", "default", "+@all")
    assert advised("import-failed", failed.out, "shardwright") == "shardwright status ."
    says(run(cluster, *words), 0, DONE)
    assert owner.get("a") == b"1"


def test_files_that_are_no_whole_snapshots_are_refused(cluster: Local, tmp_path: Path) -> None:
    good = file_with(tmp_path, "good.rdb", {f"key-{n}": f"value-{n}" for n in range(100)})
    data, bad = good.read_bytes(), tmp_path / "bad"
    says(run(cluster, "import", "--from", bad), 4, "bad can't be read: No such file")
    for content, words in (
        (b"", "is empty"),
        (gzip.compress(data), "is compressed with gzip"),
        (data[:-100], "Unexpected EOF"),
        (data.replace(b"value-42", b"value-24"), "CRC error"),
    ):
        bad.write_bytes(content)
        assert says(
            done := run(cluster, "import", "--from", good, "--from", bad), 4, "import-file-unreadable", words
        ), done
    assert advised("import-file-unreadable", done.out, "--server") == "--server"
    assert contents(servers(cluster)) == {}
