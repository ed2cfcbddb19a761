"""`shardwright import` with RDB files, into servers that were deployed on this machine. Judged by redis-py."""

from __future__ import annotations

import gzip
import lzma
import re
import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis
from click.testing import CliRunner
from tests.kit.conditions.huge_keys import MB, add_elements, growing_at_most
from tests.kit.engines.releases import NAMES, release_or_skip
from tests.kit.hints.advice import advised
from tests.kit.imports.importing import LATER, LIBRARY, contents, fill, in_database, old_server, raw, saved
from tests.kit.loopback.servers import bundled_binary
from tests.kit.projects.ansible_runs import Played
from tests.kit.projects.environments import CANARY, Environment, Result
from tests.kit.projects.local_cluster import Local, claimed
from tests.kit.waiting import wait_for

from shardwright.frontends.cli import main
from shardwright.imports.control.copy_keys import Copier

pytestmark = [pytest.mark.engine, pytest.mark.timeout(600)]

DONE = "imported and compared"
FADING = """
redis.call('HSET', 'fading', 'lasting', 1)
for n = 1, 10000 do
    redis.call('SET', 'string:' .. n, n, 'PX', 2 * n)
    for _, key in ipairs({'fading', 'hash:' .. math.floor(n / 3)}) do
        redis.call('HSET', key, n, n)
        redis.call('HPEXPIRE', key, 2 * n, 'FIELDS', 1, n)
    end
end
"""
"""Writes keys and fields, of which some expire at any moment of the next 20 seconds."""
SINGLE = """\
name: single-{port}
engine: {product}
mode: standalone
hosts: [{{name: here, address: 127.0.0.1, connect: "@local", ports: [{port}]}}]
ssh: {{sudo: false}}
service_manager: direct
user: ""
paths: {{base: ./base}}
persistence: {{aof: false, save: ["3600 1"]}}
security: {{password: {{env: SHARDWRIGHT_PASSWORD}}}}
"""


def run(local: Environment, *words: object) -> Result:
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


@contextmanager
def single(directory: Path, program: Path, **settings: str) -> Iterator[tuple[Environment, redis.Redis]]:
    """One server that keeps its data only in snapshots, and its environment."""
    with old_server(directory / "target", program, requirepass=CANARY, **settings) as server:
        port, product = server.get_connection_kwargs()["port"], program.name.removesuffix("-server")
        yield Environment(directory / "single", SINGLE.format(port=port, product=product)), server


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


@pytest.mark.covers("`import` from files")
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

    says(run(cluster, "backup", "--to", "sets", "--dry"), 0, "so this backup may lack keys")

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


@pytest.mark.long
def test_a_key_that_a_client_changes_fails_the_import(cluster: Local, tmp_path: Path, monkeypatch) -> None:
    file = file_with(tmp_path, "dump.rdb", {"a": "1", "b": "2", "c": "3", "d": "4"})
    words = ("import", "--from", file, "--server", bundled_binary())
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
    owner.execute_command("ACL", "SETUSER", "default", "-set")
    try:
        failed = says(run(cluster, *words), 5, "import-failed", "rejects the key 'a'", "NOPERM")
    finally:
        owner.execute_command("ACL", "SETUSER", "default", "+@all")
    assert advised("import-failed", failed.out, "shardwright") == "shardwright status ."
    says(run(cluster, *words), 0, DONE)
    assert owner.get("a") == b"1"


@pytest.mark.long
def test_an_import_that_evicts_keys_is_not_done(tmp_path: Path) -> None:
    file = file_with(tmp_path, "dump.rdb", {f"key-{n}": "x" * 1000 for n in range(10_000)})
    cache = {"maxmemory": "5mb", "maxmemory-policy": "allkeys-lru"}
    with single(tmp_path, bundled_binary(), **cache) as (environment, server):
        says(run(environment, "import", "--from", file), 4, "exceeds-memory")
        assert server.dbsize() == 0
        says(run(environment, "import", "--from", file, "--allow", "exceeds-memory"), 5, "has evicted keys")
        says(run(environment, "status"), 1, "import-unfinished")


@pytest.mark.long
def test_the_bundled_engine_reads_plain_files_of_redis_8(tmp_path: Path, monkeypatch) -> None:
    program = release_or_skip("redis", "8.8")
    with old_server(tmp_path, program) as old, single(tmp_path, bundled_binary()) as (environment, server):
        old.execute_command("HSET", "user", "name", "a")
        monkeypatch.setattr("shardwright.app.imports.program.shutil.which", lambda _: None)
        says(run(environment, "import", "--from", saved(old, tmp_path / "dump.rdb")), 0, DONE)
        assert contents([server]) == contents([old])
        old.execute_command("XADD", "events", "*", "a", "b")
        says(run(environment, "import", "--from", saved(old, tmp_path / "dump.rdb")), 4, "needs redis 8.8 or newer")


@pytest.mark.long
def test_files_that_are_no_whole_snapshots_are_refused(cluster: Local, tmp_path: Path) -> None:
    good = file_with(tmp_path, "good.rdb", {f"key-{n}": f"value-{n}" for n in range(100)})
    data, bad = good.read_bytes(), tmp_path / "bad"
    says(run(cluster, "import", "--from", bad), 4, "bad can't be read: No such file")
    for content, words in (
        (b"", "is empty"),
        (lzma.compress(data), "is compressed with xz"),
        (gzip.compress(data)[:-20], "can't be unpacked"),
        (gzip.compress(b"text"), "does not start with REDIS"),
        (data + data, f"{len(data):,} more bytes behind its snapshot"),
        (gzip.compress(data) * 2, "more bytes behind its snapshot"),
        (data + b"*1\r\n$5\r\nMULTI\r\n", "15 more bytes behind its snapshot"),
        (data[:-100], "Unexpected EOF"),
        (data.replace(b"value-42", b"value-24"), "CRC error"),
    ):
        bad.write_bytes(content)
        assert says(
            done := run(cluster, "import", "--from", good, "--from", bad, "--server", bundled_binary()),
            4,
            "import-file-unreadable",
            words,
        ), done
    assert advised("import-file-unreadable", done.out, "--server") == "--server FILE"
    with old_server(tmp_path, bundled_binary(), appendonly="yes") as old:
        old.set("later", "1")
        says(run(cluster, "import", "--from", next(tmp_path.rglob("appendonlydir"))), 4, "part of an append-only file")
    assert contents(servers(cluster)) == {}


def test_the_newest_data_of_a_directory_is_imported_or_named(cluster: Local, tmp_path: Path) -> None:
    with old_server(tmp_path / "old", bundled_binary(), appendonly="yes") as old:
        old.set("a", "old")
        snapshot = saved(old, tmp_path / "copy").read_bytes()
        old.set("a", "new")
        directory = Path(old.execute_command("CONFIG", "GET", "dir")[1].decode())
        (directory / "dump.rdb").touch()  # as a copy of the directory does
        words = ("import", "--server", bundled_binary(), "--from")
        says(run(cluster, *words, directory), 4, "import-file-unreadable", "incr.aof was written after")
        says(run(cluster, *words, directory / "dump.rdb", "--dry"), 0, "the later writes are not imported")
    assert contents(servers(cluster)) == {}
    (tmp_path / "dump.rdb.gz").write_bytes(gzip.compress(snapshot + b"0f" * 20))  # redis-cli --rdb - | gzip
    says(run(cluster, *words, tmp_path), 0, f"{DONE} 1 key of dump.rdb.gz")
    assert client(cluster).get("a") == b"old"


@pytest.mark.long
def test_data_of_an_unknown_series_is_converted_only_with_consent(cluster: Local, tmp_path: Path) -> None:
    program = release_or_skip("redis", "8.8")
    with old_server(tmp_path, program, rdbchecksum="no") as old:
        old.sadd("members", "a")
        file = saved(old, tmp_path / "dump.rdb")
    file.write_bytes(re.sub(rb"(?s)redis-ver.8\.8\.\d+", b"redis-ver\x0699.0.0", file.read_bytes()))
    words = ("import", "--from", file, "--server", program)
    refused = says(run(cluster, *words), 4, "is from redis 99.0.0", "would be converted for valkey")
    assert contents(servers(cluster)) == {}
    says(run(cluster, *words, *advised("hazard-not-allowed", refused.out, "--allow").split()), 0, "nor compared")
    assert client(cluster).smembers("members") == {b"a"}


def has_field_ttls(name: str) -> bool:
    return name not in ("redis-7.0", "valkey-8.1")


@pytest.mark.parametrize(
    ("origin", "engine"),
    [
        ("valkey-9.1", "redis-8.8"),
        *(pytest.param(a, b, marks=pytest.mark.long) for a, b in zip(NAMES, (*NAMES[1:], NAMES[0]), strict=True)),
        *(pytest.param(name, name, marks=pytest.mark.long) for name in ("redis-7.0", "redis-8.8")),
        pytest.param("redis-8.8", "redis-8.0", marks=pytest.mark.long),
    ],
)
def test_one_server_gets_all_databases_and_saves_them(origin: str, engine: str, tmp_path: Path) -> None:
    reader, program = (release_or_skip(*name.split("-")) for name in (origin, engine))
    with old_server(tmp_path, reader, **{"enable-debug-command": "yes"}) as old:
        fill(in_database(old, 9), field_ttls=has_field_ttls(origin) and has_field_ttls(engine))
        old.set("first", "0")
        wanted = [contents([in_database(old, database)]) for database in (0, 9)]
        old.execute_command("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        old.set("expired", "0", px=1)
        if has_field_ttls(origin):
            old.hset("ended", "field", "0")
            old.execute_command("HPEXPIRE", "ended", 1, "FIELDS", 1, "field")
        file = saved(old, tmp_path / "dump.rdb")
        time.sleep(0.01)
    with single(tmp_path, program, **{"enable-debug-command": "yes"}) as (environment, server):
        says(run(environment, "import", "--from", file, "--server", reader), 0, DONE, "expired, and left out: 1 key")
        server.execute_command("DEBUG", "RELOAD", "NOSAVE")
        assert [contents([in_database(server, database)]) for database in (0, 9)] == wanted
        assert [row[-1].decode() for row in server.execute_command("FUNCTION", "LIST", "WITHCODE")] == [LIBRARY]


@pytest.mark.long
def test_differences_are_found_among_values_that_need_many_calls(cluster: Local, tmp_path: Path, monkeypatch) -> None:
    file = file_with(tmp_path, "dump.rdb", {f"key:{n}": f"{n:60000}" for n in range(600)})
    words, user = ("import", "--from", file, "--server", bundled_binary()), client(cluster)
    after_the_copy(monkeypatch, lambda: [user.setrange(f"key:{n}", 30_000, "x") for n in (1, 222, 599)])
    says(run(cluster, *words), 5, *(f"'key:{n}' in database 0 has another value" for n in (1, 222, 599)))


@pytest.mark.long
def test_keys_that_are_too_large_to_compare_are_named_and_replaced_only_with_consent(tmp_path: Path) -> None:
    with old_server(tmp_path, bundled_binary()) as old, single(tmp_path, bundled_binary()) as (environment, server):
        for kind in ("list", "hash", "stream"):
            add_elements(old, kind, kind, [500_000] * 50)
        words = ("import", "--from", saved(old, tmp_path / "dump.rdb"), "--server", bundled_binary())
        says(run(environment, *words), 0, DONE, "3 keys may hold over 16")
        server.lset("list", 7, "of a client")
        with growing_at_most(64 * MB, redis.Redis(port=server.get_connection_kwargs()["port"], password=CANARY)):
            says(run(environment, *words), 0, "'list' exists with the same type", "nothing to import")
        assert server.lindex("list", 7) == b"of a client"
        says(run(environment, *words, "--allow", "overwrites-keys"), 0, DONE)
        assert server.lindex("list", 7) == old.lindex("list", 7)
        server.hdel("hash", 7)
        says(run(environment, *words), 4, "would replace 1 key ('hash')")


@pytest.mark.long
def test_each_kind_of_difference_is_found(tmp_path: Path) -> None:
    last = 2**64 - 1
    harms = {
        "string:large": ("SETRANGE", (3 << 20) - 9, "different"),
        "string:7": ("APPEND", "x"),
        "list:small": ("LSET", 2, "x"),
        "set:small": ("PEXPIREAT", LATER),
        "list:large": ("LSET", 4321, "x"),
        "numbers:large": ("EVAL", "redis.call('SREM', KEYS[1], 77) redis.call('SADD', KEYS[1], -77)", 1),
        "zset:small": ("ZADD", 1, "x"),
        "hash:large": ("HSET", "x", "x"),
        "hash:medium": ("EVAL", "local f = redis.call('HKEYS', KEYS[1])[9] redis.call('HSET', KEYS[1], f, 'x')", 1),
        "hash:small": ("EVAL", "redis.call('HPERSIST', KEYS[1], 'FIELDS', 5, unpack(redis.call('HKEYS', KEYS[1])))", 1),
        "stream:large": ("XCLAIM", "slow", "worker", 0, f"4321-{last}"),
        "stream:small": ("XGROUP DELCONSUMER", "idle", "spare"),
        "stream:new": ("XSETID", "9-9"),
    }
    with old_server(tmp_path, bundled_binary()) as old, single(tmp_path, bundled_binary()) as (environment, server):
        fill(old)
        fill(server)
        words = ("import", "--from", saved(old, tmp_path / "dump.rdb"), "--server", bundled_binary(), "--dry")
        says(run(environment, *words), 0, "nothing to import")
        for key, (command, *arguments) in harms.items():
            before, after = (arguments, ()) if command == "EVAL" else ((), arguments)
            server.execute_command(*command.split(), *before, key, *after)
        says(run(environment, *words), 4, f"would replace {len(harms)} keys")


@pytest.mark.long
def test_an_older_engine_names_what_it_lacks(tmp_path: Path) -> None:
    with old_server(tmp_path, bundled_binary()) as old:
        fill(old)
        old.execute_command("FUNCTION", "LOAD", LIBRARY.replace("redis.", "server.").replace("greet", "wave"))
        file = saved(old, tmp_path / "dump.rdb")
    with single(tmp_path, release_or_skip("redis", "7.0"), **{"proto-max-bulk-len": "2mb"}) as (environment, server):
        done = run(environment, "import", "--from", file)
        says(done, 4, "3 keys ('hash:", "with fields that expire", "('string:large') with a value of more", "waveing")
        assert (server.dbsize(), server.execute_command("FUNCTION", "LIST")) == (0, [])


@pytest.mark.long
def test_fields_and_keys_that_expire_during_the_import_are_no_differences(cluster: Local, tmp_path: Path) -> None:
    program = release_or_skip("redis", "8.8")
    with old_server(tmp_path, program) as old:
        old.eval(FADING, 0)
        file = saved(old, tmp_path / "dump.rdb")
    says(run(cluster, "import", "--from", file, "--server", program), 0, DONE)
    assert client(cluster).hget("fading", "lasting") == b"1"


@pytest.mark.long
def test_keys_of_special_types_go_by_dump(tmp_path: Path) -> None:
    program = release_or_skip("redis", "8.8")
    with old_server(tmp_path, program) as old, single(tmp_path, program) as (environment, server):
        old.execute_command("ARSET", "seats", 7, "taken")
        old.execute_command("VADD", "faces", "VALUES", 2, 1, 1, "smile")
        words = ("import", "--from", saved(old, tmp_path / "dump.rdb"), "--server", program)
        says(run(environment, *words), 0, DONE, "2 keys of special types")
        assert (server.execute_command("ARGET", "seats", 7), server.execute_command("VCARD", "faces")) == (b"taken", 1)
        says(run(environment, *words), 4, "would replace 2 keys")


@pytest.mark.long
def test_pyinfra_and_ansible_import_once(cluster: Local, tmp_path: Path) -> None:
    first, second = (file_with(tmp_path, f"{name}.rdb", {name: "1"}) for name in ("first", "second"))
    says(cluster.run("import_data", "--dry", "--data", f"sources={first}"), 0, "would import 1 key")
    says(cluster.run("import_data", "--data", f"sources={first}"), 0, DONE)
    playbook = tmp_path / "play.yml"
    role = f"{{role: shardwright.deploy.import, shardwright_sources: [{first}, {second}]}}"
    playbook.write_text(f"- {{hosts: shardwright, gather_facts: false, roles: [{role}]}}")
    played = Played(cluster.directory, cluster.spec())
    says(played.play("--check", playbook=playbook), 0, "would import 2 keys", "changed=1")
    assert client(cluster).mget_nonatomic("first", "second") == [b"1", None]
    says(played.play(playbook=playbook), 0, DONE, "changed=1")
    says(played.play(playbook=playbook), 0, "nothing to import", "changed=0")
    assert client(cluster).mget_nonatomic("first", "second") == [b"1", b"1"]
